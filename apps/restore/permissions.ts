/**
 * Predicts what the replicas will say to this client's changes: its rights, the rules and its quota
 * (docs/internals/rules.md). The replicas' `Guard` needs their store, so it cannot run here;
 * `test/unit/cli/restore/preview.test.ts` compares the two.
 */
import { Commands } from "../../client/commands/commands.ts";
import { type OwnerPolicy, readOwnerPolicy } from "../../client/commands/owners.ts";
import { WriterNames } from "../../client/commands/stamps.ts";
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX } from "../../protocol/base/limits.ts";
import { ownerNamed, partyNamed } from "../../protocol/governance/permissions.ts";
import {
  isFolderName,
  isPolicyKey,
  OFFER_PREFIX,
  owningKey,
  type StoredRule,
  SUCCESSOR_PREFIX,
  weightOf,
} from "../../protocol/governance/rules.ts";
import { canonicalPrefixes, prefixOf } from "../../protocol/store/key-ranges.ts";
import { OBJECTIONS } from "../../protocol/store/refusal-messages.ts";
import { JOINT_WRITER } from "../../protocol/store/stamp.ts";
import type { Change } from "./changes.ts";
import { type Space, stepsOf } from "./order.ts";
import type { BytesKv } from "./source.ts";

const JOINT = hex(bytesOf(JOINT_WRITER));
const NO_RIGHT = "this client has no right to write it";
const NO_PARTY = "this client belongs to no party";
const APPEND_ONLY = "keys under an append rule can only be created";
const INERT = "a rule or quota takes effect only through kv rule set or kv rule quota";
export const BY_PROPOSAL = "it changes only by proposal";

export interface Permissions {
  /** The changes that the replicas will refuse in any order, each with the reason. */
  readonly forbidden: ReadonlyMap<Change, string>;
  /** Those that they will refuse unless a key that this client cannot read permits them. */
  readonly doubtful: ReadonlyMap<Change, string>;
  /** Null without a quota. */
  readonly space: Space | null;
  /** The client's party, if it has one. */
  readonly party: string | null;
  /** Whether a rule gives the key an owner. */
  isOwned(key: Uint8Array): boolean;
  /** Whether the key is the name of a folder under a `per-folder` rule. */
  isName(key: Uint8Array): boolean;
}

/** For changes that this client does not make. */
export const UNJUDGED: Permissions = {
  forbidden: new Map(),
  doubtful: new Map(),
  space: null,
  party: null,
  isOwned: () => false,
  isName: () => false,
};

export async function permissionsOf(kv: BytesKv, changes: readonly Change[]): Promise<Permissions> {
  const commands = new Commands(kv.service);
  const policy = await readOwnerPolicy(commands, {});
  const judge = new Judge(kv, policy, changes);
  const forbidden = new Map<Change, string>();
  for (const step of stepsOf(changes)) {
    const objections = await Promise.all(step.map((each) => judge.objectionTo(each)));
    for (const [at, why] of objections.entries()) if (why !== null) forbidden.set(step[at] as Change, why);
  }
  return {
    forbidden,
    doubtful: judge.doubtful,
    space: await judge.spaceFor(changes),
    party: judge.party,
    isOwned: (key) => owningIn(policy, latin1(key)) !== null,
    isName: (bytes) => {
      const key = latin1(bytes);
      return isFolderName(policy.rules.of(key), key);
    },
  };
}

function owningIn({ rules }: OwnerPolicy, key: string): string | null {
  return owningKey(rules.of(key), key);
}

function unlessForbidden<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => (hasCode(error, "NOT_PERMITTED") ? undefined : Promise.reject(error)));
}

type Me = OwnerPolicy["me"];
/** An objection, null for none, or undefined if this client cannot read what decides it. */
type Objection = string | null | undefined;

class Judge {
  readonly doubtful = new Map<Change, string>();
  readonly party: string | null;
  readonly #kv: BytesKv;
  readonly #policy: OwnerPolicy;
  readonly #me: Me;
  readonly #writable: readonly string[];
  readonly #names = new Map<string | null, Promise<string | null>>();
  /** The changes under `per-folder` rules, by the name of their folder. */
  readonly #byName: ReadonlyMap<string | null, readonly Change[]>;
  readonly #folders = new Map<string, Promise<Objection>>();

  constructor(kv: BytesKv, policy: OwnerPolicy, changes: readonly Change[]) {
    const { me } = policy;
    const inFolders = changes.filter(({ key }) => policy.rules.of(latin1(key))?.variant === "per-folder");
    this.#byName = Map.groupBy(inFolders, ({ key }) => owningIn(policy, latin1(key)));
    this.party = me.usage.party || null;
    this.#kv = kv;
    this.#policy = policy;
    this.#me = me;
    this.#writable = canonicalPrefixes(me.write.map(latin1));
  }

  async objectionTo(change: Change): Promise<string | null> {
    const { hasPolicy, name } = this.#me;
    const key = latin1(change.key);
    const isOffer = hasPolicy && key.startsWith(OFFER_PREFIX);
    const offered = key.slice(OFFER_PREFIX.length);
    if (prefixOf(this.#writable, isOffer ? offered : key) === null) return NO_RIGHT;
    // The replicas would store the key, but it would protect nothing.
    if (!hasPolicy) return change.value && isPolicyKey(key) ? INERT : null;
    if (isPolicyKey(key) || key.startsWith(SUCCESSOR_PREFIX)) return BY_PROPOSAL;
    if (change.value && this.party === null && ownerNamed(this.#policy, name || null) !== null)
      return "this client's party was removed, so it can add no data";
    const rule = this.#policy.rules.of(key);
    const kind = rule?.kind;
    if (rule?.variant === "per-folder") return await this.#objectionPerFolder(rule, change);
    if (rule?.variant === "numbered" && !change.present) return OBJECTIONS.unnumbered;
    if (kind === "joint") return BY_PROPOSAL;
    if (kind === "append") return change.present ? APPEND_ONLY : null;
    if (kind === undefined && !isOffer) return null;
    if (this.party === null) return NO_PARTY;
    return await (isOffer ? this.#objectionToOffer(change, offered) : this.#objectionOfOwner(change));
  }

  async #objectionPerFolder(rule: StoredRule, change: Change): Promise<string | null> {
    const key = latin1(change.key);
    const name = owningKey(rule, key) as string;
    if (this.party === null) return NO_PARTY;
    if (name === rule.prefix) return OBJECTIONS.emptyName;
    if (name === key) return (await this.#objectionOfOwner(change)) ?? (await this.#objectionToName(rule, change));
    if (rule.kind === "append" && change.present) return APPEND_ONLY;
    const verdict = this.#folders.getOrInsertComputed(name, () => this.#objectionOfName(name));
    const why = await verdict;
    return why === undefined ? this.#doubt(change, "this client cannot read who owns its folder") : why;
  }

  async #objectionOfName(name: string): Promise<Objection> {
    const put = this.#byName.get(name)?.find(({ key, value }) => value && key.length === name.length);
    if (put && (await this.objectionTo(put)) === null) return this.doubtful.has(put) ? undefined : null;
    const entry = await this.#read(name);
    if (!entry) return entry === null ? "its folder has no owner" : undefined;
    const owner = await this.#ownerOf(entry.writer ?? null);
    return owner === this.party ? null : `its folder belongs to ${owner ?? "nobody"}`;
  }

  async #objectionToName({ kind }: StoredRule, change: Change): Promise<string | null> {
    const { key, value, present } = change;
    if (value && present) return null;
    const name = latin1(key);
    const keys = await unlessForbidden(this.#kv.count({ prefix: bytesOf(`${name}/`) }));
    if (keys === undefined) return this.#doubt(change, "this client cannot read its folder");
    if (value) return keys > 0 ? `its folder has keys but no owner, so ${BY_PROPOSAL}` : null;
    const below = this.#byName.get(name)?.filter((each) => each !== change) ?? [];
    const isEmptied = below.every((each) => !each.value) && keys === (kind === "owned" ? below.length : 0);
    return isEmptied ? null : OBJECTIONS.filledFolder;
  }

  async #objectionOfOwner(change: Change): Promise<string | null> {
    const { key, value, present } = change;
    if (!present) return null;
    const owner = await this.#ownerOf(present.writer);
    if (owner === this.party) return null;
    const offer = value && (await this.#read(OFFER_PREFIX + latin1(key)));
    if (offer === undefined)
      return this.#doubt(
        change,
        `it belongs to ${owner ?? "nobody"}, and this client cannot read whether it is offered`,
      );
    if (offer && offer.modRevision >= present.revision && latin1(offer.value) === this.party) {
      const from = partyNamed(this.#policy.parties, await this.#nameOf(offer.writer ?? null));
      if (offer.writer === JOINT || (owner !== null && from === owner)) return null;
    }
    return owner === null ? `it has no owner, so ${BY_PROPOSAL}` : `it belongs to ${owner}`;
  }

  async #objectionToOffer(change: Change, offered: string): Promise<string | null> {
    const { key, value, present } = change;
    if (value && !this.#policy.parties.includes(latin1(value))) return "its value is not the name of a party";
    const entry = owningIn(this.#policy, offered) === offered ? await this.#read(offered) : null;
    if (entry === undefined) return this.#doubt(change, "this client cannot read who owns the offered key");
    if ((await this.#ownerOf(entry?.writer ?? null)) === this.party) return null;
    if (value) return "only the owner of a key offers it";
    const offer = await this.#read(latin1(key));
    const parties = [await this.#ownerOf(present?.writer ?? null), offer && latin1(offer.value)];
    return parties.includes(this.party) ? null : "only the key's owner and the two parties of an offer may delete it";
  }

  #doubt(change: Change, why: string): null {
    this.doubtful.set(change, why);
    return null;
  }

  async spaceFor(changes: readonly Change[]): Promise<Space | null> {
    const { quota, used } = this.#me.usage;
    if (quota === null) return null;
    const own = new Set<string | null>([this.#kv.service.clientId]);
    // A client without a party reuses only its own space.
    if (this.party !== null) {
      // An inheritance is reported separately, and does not count.
      const writers = [...new Set(changes.flatMap(({ present }) => present?.writer ?? []))];
      const names = await Promise.all(writers.map((writer) => this.#nameOf(writer)));
      for (const [at, writer] of writers.entries())
        if (writer !== JOINT && partyNamed(this.#policy.parties, names[at] ?? null) === this.party) own.add(writer);
    }
    const growthOf = ({ key, value, present }: Change): number => {
      const weight = (valueBytes: number): number => weightOf({ keys: 1, keyBytes: key.length, valueBytes, leases: 0 });
      return (value ? weight(value.length) : 0) - (present && own.has(present.writer) ? weight(present.valueBytes) : 0);
    };
    return { party: this.party, quota, used, growthOf };
  }

  /** Undefined if this client may not read the key. */
  async #read(key: string) {
    return key.length > KEY_BYTES_MAX ? null : await unlessForbidden(this.#kv.get(bytesOf(key), { stamps: true }));
  }

  async #ownerOf(writer: string | null): Promise<string | null> {
    return ownerNamed(this.#policy, await this.#nameOf(writer));
  }

  #nameOf(writer: string | null): Promise<string | null> {
    return this.#names.getOrInsertComputed(writer, () => new WriterNames(this.#kv).of(writer));
  }
}
