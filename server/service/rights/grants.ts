/**
 * The replicated rights of clients (protocol section 2, "Rights"). They depend only on the executed statements and on
 * agreed time.
 *
 * Invariants:
 * 1. In an open cluster every client has all rights, and nothing is granted.
 * 2. In any other cluster a client has the rights recorded in this table. A client without a record has all rights if
 *    the cluster file names it (a *founding client*), and otherwise none.
 * 3. An expired record gives no rights, not even to a founding client.
 * 4. There are at most `maxClients` clients with rights, counting records and founding clients together.
 * 5. A client that its party has revoked keeps its record, and never gets rights again.
 *
 * parties.ts derives the rights in force from these records.
 *
 *   g client  -> form u8 (1 granted, 2 revoked, 3 added, 4 revoked by its party), the parent (if added), body of the GRANT,
 *               the prefixes under which it may propose (if added, and it has any)
 */

import { bytesOf, type Digest, latin1Part, ownCopyOf } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection, Malformed } from "../../../protocol/base/errors.ts";
import { evictOldest } from "../../../protocol/base/eviction.ts";
import { Reader } from "../../../protocol/base/layout.ts";
import { GRANT_PREFIXES_MAX, GRANTS_PAGE_BYTES, GRANTS_PAGE_MAX } from "../../../protocol/base/limits.ts";
import { LastEntry } from "../../../protocol/base/memo.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../../protocol/crypto/identity.ts";
import { type AddedGrant, decodeAddedGrant, encodeAddedGrant } from "../../../protocol/governance/added-clients.ts";
import { type AdministrationResult, administrationRefused } from "../../../protocol/ordering/administration.ts";
import {
  ALL_RIGHTS,
  decodeGrant,
  decodeListing,
  decodeRevocation,
  encodeGrant,
  encodeListingPage,
  type Grant,
  type ListedClient,
  type Rights,
} from "../../../protocol/ordering/grants.ts";
import { covers, EVERY_KEY } from "../../../protocol/store/key-ranges.ts";
import type { MissingRight } from "../../../protocol/store/refusal-text.ts";
import type { Access } from "../contract.ts";
import { firstAbove } from "../sorted-tree.ts";
import { GRANT_SPACE, type ReplicatedState } from "../state.ts";

const GRANTED = 1;
const REVOKED = 2;
const ADDED = 3;
const FINAL = 4;
/** How many revoked clients' keys are kept in memory, to verify requests that were in flight during the revocation. */
const FORMER_KEYS_MAX = 1_024;
/** The approximate overhead in the heap of a record, and of a prefix with the range that `covers` derives from it. */
const RECORD_BYTES = 400;
const PREFIX_BYTES = 100;

/** `parent` is the main client that added this client. */
export interface HeldGrant extends AddedGrant {
  readonly parent?: Digest | undefined;
}

/** Null marks a revoked founding client, or a client revoked by its party. */
type Held = HeldGrant | null;

const EXECUTED: AdministrationResult = { type: "executed" };

export interface GrantsOptions {
  readonly crypto: Crypto;
  readonly clients: "open" | ReadonlySet<Digest>;
  readonly maxClients: () => number;
  /** The effective rights of an added client, ignoring expiry. */
  readonly rightsInForce: (client: Digest) => Rights | null;
}

export class Grants {
  readonly #crypto: Crypto;
  readonly #founding: "open" | ReadonlySet<Digest>;
  readonly #maxClients: () => number;
  readonly #rightsInForce: GrantsOptions["rightsInForce"];
  readonly #records = new Map<Digest, Held>();
  readonly #changed = new Set<Digest>();
  readonly #final = new Set<Digest>();
  /** The clients whose grant has an expiry. */
  readonly #temporary = new Set<Digest>();
  readonly #proposing = new Set<Digest>();
  /** Incremented on each change, including while records are loaded. */
  changes = 0;
  #counted: number;
  #heldBytes = 0;
  /** The sorted ids of all listed clients, by `changes`. */
  readonly #sorted = new LastEntry<number, readonly Digest[]>();
  readonly #formerKeys = new Map<Digest, Uint8Array>();

  constructor(options: GrantsOptions) {
    this.#crypto = options.crypto;
    this.#founding = options.clients;
    this.#maxClients = options.maxClients;
    this.#rightsInForce = options.rightsInForce;
    this.#counted = options.clients === "open" ? 0 : options.clients.size;
  }

  rightsOf(client: Digest, nowMs: number): Rights | null {
    if (this.#founding === "open") return ALL_RIGHTS;
    const held = this.#records.get(client);
    if (held === undefined) return this.#founding.has(client) ? ALL_RIGHTS : null;
    if (held === null || expired(held, nowMs)) return null;
    return held;
  }

  parentOf(client: Digest): Digest | null {
    return this.#records.get(client)?.parent ?? null;
  }

  /** The records that have a right to propose, sorted by client. The right may not be in force. */
  proposing(): (readonly [Digest, HeldGrant])[] {
    return [...this.#proposing].sort().map((id) => [id, this.#records.get(id) as HeldGrant]);
  }

  mayPropose(client: Digest): boolean {
    return this.#proposing.has(client);
  }

  /** 0 means no expiry. */
  expiryOf(client: Digest): number {
    return this.#records.get(client)?.expiresMs ?? 0;
  }

  isFinal(client: Digest): boolean {
    return this.#final.has(client);
  }

  isListed(client: Digest): boolean {
    return this.#records.has(client) || this.isCounted(client);
  }

  /** The public keys of a client that has or had a grant. Founding clients without a grant send their own keys. */
  keysOf(client: Digest): Uint8Array | null {
    return this.#records.get(client)?.keys ?? this.#formerKeys.get(client) ?? null;
  }

  /**
   * Whether the client may supply its own public keys. True for a revoked founding client, for which `keysOf` may
   * return null.
   */
  knows(client: Digest): boolean {
    return this.#founding === "open" || this.#founding.has(client) || this.keysOf(client) !== null;
  }

  get size(): number {
    return this.#records.size;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  get isOpen(): boolean {
    return this.#founding === "open";
  }

  /** The client that this GRANT body refers to; null if it is malformed. */
  clientOf(body: Uint8Array): Digest | null {
    const grant = decoded(() => decodeGrant(body));
    return isRejection(grant) ? null : clientIdOf(this.#crypto, publicKeysFrom(grant.keys));
  }

  /** The new rights replace all earlier ones. */
  grant(body: Uint8Array, nowMs: number): AdministrationResult {
    const grant = decoded(() => decodeGrant(body));
    if (isRejection(grant)) return administrationRefused("INVALID_ARGUMENT", `the bytes are no grant (${grant.code})`);
    if (this.#founding === "open") return administrationRefused("INVALID_ARGUMENT", OPEN_CLUSTER);
    const keys = ownCopyOf(grant.keys);
    return this.admit(clientIdOf(this.#crypto, publicKeysFrom(keys)), { ...grant, keys }, nowMs);
  }

  admit(id: Digest, grant: HeldGrant, nowMs: number): AdministrationResult {
    if (this.#final.has(id))
      return administrationRefused("REFUSED", "its party has revoked this key for good; create a new one");
    if (grant.expiresMs !== 0 && expired(grant, nowMs)) {
      return administrationRefused("INVALID_ARGUMENT", "it would have expired already; name a later time");
    }
    if (!this.isCounted(id) && this.#counted >= this.#maxClients()) this.#dropExpired(nowMs);
    if (!this.isCounted(id) && this.#counted >= this.#maxClients()) {
      const counted = `${this.#maxClients()} clients have rights, those that cluster.json lists included`;
      const message = `${counted}: that is maxClients; revoke one first`;
      return administrationRefused("REFUSED", message);
    }
    this.#set(id, grant);
    return EXECUTED;
  }

  revokeFinally(client: Digest): void {
    const held = this.#records.get(client);
    if (held) this.#rememberKeys(client, held.keys);
    this.#final.add(client);
    this.#set(client, null);
  }

  /** `client` is null if nothing was revoked. */
  revoke(body: Uint8Array): { readonly result: AdministrationResult; readonly client: Digest | null } {
    const client = decoded(() => decodeRevocation(body));
    const refused = (message: string) => ({ result: administrationRefused("INVALID_ARGUMENT", message), client: null });
    if (isRejection(client)) return refused("the bytes are no client id");
    if (this.#founding === "open") return refused(OPEN_CLUSTER);
    const held = this.#records.get(client);
    const isFounding = this.#founding.has(client);
    if (held === null || (held === undefined && !isFounding)) return refused("no client with this id has any rights");
    if (held) this.#rememberKeys(client, held.keys);
    if (isFounding) this.#set(client, null);
    else this.#delete(client);
    return { result: EXECUTED, client };
  }

  /**
   * One page of clients, by id. `number` is the highest statement number used. Added clients show their effective
   * rights.
   */
  list(
    body: Uint8Array,
    now: { nowMs: number; number: number },
    wanted = (_: Digest): boolean => true,
  ): AdministrationResult {
    const after = decoded(() => decodeListing(body));
    if (isRejection(after)) return administrationRefused("INVALID_ARGUMENT", "the bytes are no client id");
    const ids = firstAbove(this.#sortedIds(), after ?? "", GRANTS_PAGE_MAX + 1, wanted);
    const clients: ListedClient[] = [];
    let bytes = 0;
    let next: Uint8Array | null = null;
    for (const id of ids) {
      if (clients.length === GRANTS_PAGE_MAX || bytes > GRANTS_PAGE_BYTES) {
        next = clients.at(-1)?.id ?? null;
        break;
      }
      const held = this.#inForce(id);
      clients.push(this.#listed(id, held));
      bytes += held ? encodeGrant(held).length : 32;
    }
    const page = encodeListingPage({ open: this.#founding === "open", ...now, clients, next });
    return { type: "listed", page: new Uint8Array(page) };
  }

  /** The client's record, in which an added client has the rights that it was given. */
  recordOf(client: Digest): ListedClient {
    return this.#listed(client, this.#records.get(client));
  }

  /** The grants that have not expired at `nowMs`, but will within `withinMs`; the earliest first. */
  expiring(nowMs: number, withinMs: number): { readonly client: Digest; readonly expiresMs: number }[] {
    return [...this.#temporary]
      .map((client) => ({ client, expiresMs: this.expiryOf(client) }))
      .filter(({ expiresMs }) => expiresMs > nowMs && expiresMs <= nowMs + withinMs)
      .sort((a, b) => a.expiresMs - b.expiresMs);
  }

  all(): ListedClient[] {
    return this.#sortedIds().map((id) => this.#listed(id, this.#inForce(id)));
  }

  #inForce(id: Digest): Held | undefined {
    const held = this.#records.get(id);
    if (!held?.parent) return held;
    const { read = [], write = [] } = this.#rightsInForce(id) ?? {};
    return { ...held, read: read.slice(0, GRANT_PREFIXES_MAX), write: write.slice(0, GRANT_PREFIXES_MAX) };
  }

  /** @throws Malformed */
  load(key: string, value: Uint8Array): void {
    const id = latin1Part(key, GRANT_SPACE.length) as Digest;
    const form = value[0] ?? 0;
    if (id.length !== 32 || form < GRANTED || form > FINAL) throw new Malformed("STORED_GRANT");
    const reader = new Reader(new Uint8Array(value.subarray(1)));
    if (form === REVOKED || form === FINAL) {
      reader.end();
      if (form === FINAL) this.#final.add(id);
      this.#put(id, null);
      return;
    }
    const parent = form === ADDED ? reader.rawLatin1(32) : undefined;
    this.#put(id, { ...(form === ADDED ? decodeAddedGrant : decodeGrant)(reader.raw(reader.left)), parent });
  }

  writeChanges(state: ReplicatedState): void {
    for (const id of this.#changed) {
      const held = this.#records.get(id);
      if (held === undefined) state.delete(GRANT_SPACE + id);
      else if (held === null)
        state.set(GRANT_SPACE + id, this.#final.has(id) ? FINALLY_REVOKED : Uint8Array.of(REVOKED));
      else state.set(GRANT_SPACE + id, encodeGrantEntry(held));
    }
    this.#changed.clear();
  }

  #sortedIds(): readonly Digest[] {
    const founding = this.#founding === "open" ? [] : this.#founding;
    return this.#sorted.recall(this.changes, (): readonly Digest[] =>
      [...new Set([...founding, ...this.#records.keys()])].sort(),
    );
  }

  isCounted(id: Digest): boolean {
    const held = this.#records.get(id);
    if (held === undefined) return this.#founding !== "open" && this.#founding.has(id);
    return held !== null;
  }

  /** An expired founding client keeps an empty record, because without one it would regain all rights. */
  #dropExpired(nowMs: number): void {
    for (const id of this.#temporary) {
      if (!expired(this.#records.get(id) as HeldGrant, nowMs)) continue;
      if (this.#founding !== "open" && this.#founding.has(id)) this.#set(id, null);
      else this.#delete(id);
    }
  }

  #set(id: Digest, held: Held): void {
    this.#put(id, held);
    this.#changed.add(id);
  }

  #delete(id: Digest): void {
    this.#put(id, undefined);
    this.#changed.add(id);
  }

  #put(id: Digest, held: Held | undefined): void {
    this.changes++;
    this.#heldBytes += heldBytesOf(held) - heldBytesOf(this.#records.get(id));
    if (this.isCounted(id)) this.#counted--;
    if (held === undefined) this.#records.delete(id);
    else this.#records.set(id, held);
    if (held?.expiresMs) this.#temporary.add(id);
    else this.#temporary.delete(id);
    if (held?.propose) this.#proposing.add(id);
    else this.#proposing.delete(id);
    if (this.isCounted(id)) this.#counted++;
  }

  #rememberKeys(client: Digest, keys: Uint8Array): void {
    this.#formerKeys.delete(client);
    this.#formerKeys.set(client, keys);
    evictOldest(this.#formerKeys, FORMER_KEYS_MAX);
  }

  #listed(client: Digest, held: Held | undefined): ListedClient {
    const id = bytesOf(client);
    if (held === undefined) return { type: "founding", id };
    if (held === null) return { type: "revoked", id };
    const { keys, expiresMs } = held;
    return { type: "granted", id, keys, read: held.read.map(bytesOf), write: held.write.map(bytesOf), expiresMs };
  }
}

export const OPEN_CLUSTER =
  "this cluster is open: everybody may do everything; rights need a cluster made with --clients listed";

export function encodeGrantEntry(grant: HeldGrant): Uint8Array {
  const head = grant.parent === undefined ? [GRANTED] : [ADDED, ...bytesOf(grant.parent)];
  return new Uint8Array([...head, ...encodeAddedGrant(encodeGrant(grant), grant.propose)]);
}

/** The value of the entry of a client that its party has revoked. */
export const FINALLY_REVOKED: Uint8Array = Uint8Array.of(FINAL);

function heldBytesOf(held: Held | undefined): number {
  if (held === undefined) return 0;
  const prefixes = held === null ? [] : [...held.read, ...held.write, ...(held.propose ?? [])];
  return prefixes.reduce((sum, prefix) => sum + 2 * prefix.length + PREFIX_BYTES, RECORD_BYTES);
}

function expired({ expiresMs }: Grant, nowMs: number): boolean {
  return expiresMs !== 0 && nowMs >= expiresMs;
}

/** Whether the rights allow reading every key, which is required to copy the whole state. */
export function mayReadAll({ read }: Rights): boolean {
  return covers(read, EVERY_KEY);
}

export function mayDoAll(rights: Rights): boolean {
  return mayReadAll(rights) && covers(rights.write, EVERY_KEY);
}

export function permits(rights: Rights, access: Access): boolean {
  return missingRight(rights, access) === null;
}

export function missingRight(rights: Rights, { reads, writes }: Access): MissingRight | null {
  for (const range of writes) if (!covers(rights.write, range)) return { right: "write", ...range };
  for (const range of reads) if (!covers(rights.read, range)) return { right: "read", ...range };
  return null;
}
