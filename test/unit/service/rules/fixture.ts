/** An executor for a cluster founded by four parties, whose clients are addressed by name. */

import { bytesOf, type Digest, latin1, prefixEnd, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { type Identity, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { consentBytes } from "../../../../protocol/governance/added-clients.ts";
import { encodeJointWrite, type JointOperation } from "../../../../protocol/governance/joint-write.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import {
  decodeAdministrationResult,
  encodeUpgrade,
  type Statement,
} from "../../../../protocol/ordering/administration.ts";
import { encodeGrant, type Grant } from "../../../../protocol/ordering/grants.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { decodeResults } from "../../../../protocol/store/commands.ts";
import {
  type Comparison,
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
  type StoreCommandOf,
} from "../../../../protocol/store/store-commands.ts";
import type { FirstState } from "../../../../server/service/administration/founding-entries.ts";
import type { OrderedReply } from "../../../../server/service/screening.ts";
import type { KeptHistory } from "../../../../server/service/store/contract.ts";
import { type BenchOptions, CLUSTER, request, viewWith } from "../fixtures.ts";
import { Governed, idOf } from "../record-fixture.ts";
import { deleteRange, get, type Plain, plain } from "../store/fixture.ts";
import { NOW } from "../upgrade-fixture.ts";

export const PARTIES = ["alice", "bob", "carol", "dave"] as const;
/** A client with all rights and no party. */
export const LONER = "loner";

const identities = new Map<string, Identity>();

export function keyOf(label: string): Identity {
  const identity = identities.get(label) ?? newIdentity(nodeCrypto);
  identities.set(label, identity);
  return identity;
}

export const id = (label: string): Digest => idOf(keyOf(label));
export const administratorOf = (party: string): Uint8Array => keyOf(`administrator of ${party}`).signKey;

export type Granted = Partial<Omit<Grant, "keys">>;

/** All rights by default. */
export const grantOf = (label: string, rights: Granted = {}): Grant => ({
  keys: publicKeysBytes(keyOf(label)),
  expiresMs: 0,
  read: [""],
  write: [""],
  ...rights,
});

export const only = (...prefixes: string[]): Granted => ({ read: prefixes, write: prefixes });

/** Adds the key `label`, with `label` as its name. */
export function adding(parent: string, label: string, rights: Granted = {}): StoreCommandOf<"addClient"> {
  const consent = nodeCrypto.signer(keyOf(label).signSeed)(consentBytes({ cluster: CLUSTER, parent: id(parent) }));
  return { type: "addClient", grant: encodeGrant(grantOf(label, rights)), name: label, consent };
}

export const revoking = (label: string): StoreCommand => ({ type: "revokeClient", client: bytesOf(id(label)) });
export const deletePrefix = (prefix: string): StoreCommandOf<"deleteRange"> => deleteRange(prefix, prefixEnd(prefix));

/** Null deletes the key. */
export type Writes = Readonly<Record<string, string | null>>;

export const rule = (prefix: string, value: string | null): Writes => ({ [`.quorate/rule/${prefix}`]: value });
export const quota = (party: string, bytes: number | string | null): Writes => ({
  [`.quorate/quota/${party}`]: bytes === null ? null : `${bytes}`,
});
export const successor = (party: string, heir: string | null): Writes => ({ [`.quorate/successor/${party}`]: heir });
export const offer = (key: string): string => `.quorate/offer/${key}`;

export function jointWrite(writes: Writes, conditions: Comparison[] = []): Uint8Array {
  const operations = Object.entries(writes).map(
    ([name, value]): JointOperation =>
      value === null ? { type: "delete", key: utf8(name) } : { type: "put", key: utf8(name), value: utf8(value) },
  );
  return encodeJointWrite({ type: "txn", conditions, operations });
}

/** The code of a refusal, or else the type of the result. */
export const outcome = ({ type, code }: Plain): string => (code ?? type) as string;

export function resultsIn({ request: { kind }, status, result }: OrderedReply): Plain[] {
  if (status !== "OK" || !result) return [{ type: status, code: result && `request ${latin1(result)}` }];
  if (kind === "administer") return [decodeAdministrationResult(result)];
  return decodeResults(result).map((bytes) => plain(decodeStoreResult(bytes)));
}

export class Shared extends Governed {
  nowMs = NOW;
  #sequence = 0;

  /** Each party's main client has all rights. */
  constructor(first: Partial<FirstState> = {}, options: BenchOptions = {}) {
    const names = PARTIES.flatMap((name) => [administratorOf(name), bytesOf(id(name))].map((key) => ({ key, name })));
    const grants = options.clients === "open" ? [] : [...PARTIES, LONER].map((label) => grantOf(label));
    const view = viewWith(PARTIES.map(administratorOf).sort(Buffer.compare));
    super(
      { level: LEVEL_NEWEST, grants, names, ...first },
      { view, administrator: keyOf("administrator of alice"), ...options },
    );
  }

  static with(writes: Writes, first: Partial<FirstState> = {}): Shared {
    const cluster = new Shared(first);
    const result = cluster.apply(writes);
    if (result.type !== "executed") throw new Error(`${result.message}`);
    return cluster;
  }

  requestBy(label: string, ...commands: StoreCommand[]): Request {
    const sequence = ++this.#sequence;
    // A revocation ends a client's sessions, so each request opens a new one.
    const session = this.nowMs * 1_000 + sequence;
    return request({ client: id(label), session, sequence, commands: commands.map(encodeStoreCommand) });
  }

  signed(type: Statement["type"], body: Uint8Array): Request {
    return this.requestOf({ type, number: ++this.#sequence, notAfterMs: this.nowMs + 1_000, body });
  }

  /** Executes the request in its own batch. */
  submit(value: Request): Plain {
    return resultsIn(this.one(value, this.nowMs))[0] as Plain;
  }

  run(label: string, command: StoreCommand): Plain {
    return this.submit(this.requestBy(label, command));
  }

  /** The outcome of each command. */
  tries(label: string, ...commands: StoreCommand[]): string[] {
    return commands.map((command) => outcome(this.run(label, command)));
  }

  apply(writes: Writes, conditions: Comparison[] = []): Plain {
    return this.submit(this.signed("apply", jointWrite(writes, conditions)));
  }

  grant(label: string, rights: Granted = {}): string {
    return outcome(this.submit(this.signed("grant", encodeGrant(grantOf(label, rights)))));
  }

  name(key: string, name: string): string {
    return outcome(this.submit(this.signed("name", encodeNaming({ key: bytesOf(key), name }))));
  }

  lease(label: string, seconds = 60): Uint8Array {
    return bytesOf(this.run(label, { type: "grantLease", id: null, seconds }).id as string);
  }

  value(key: string): string | null {
    return (this.run(LONER, get(key)).value as string | undefined) ?? null;
  }

  usage(party: string) {
    return this.executor.governed.rules?.usage.find((each) => each.party === party);
  }

  /** Its administrator loses the name, which ends the party. */
  removeParty(party: string): void {
    this.name(latin1(administratorOf(party)), "");
  }

  upgrade(level: number): string {
    const batch = { instance: this.executor.applied.instance + 1, timestampMs: this.nowMs, upgrade: level };
    const { replies } = this.executor.execute(
      { ...batch, requests: [this.signed("upgrade", encodeUpgrade(level))] },
      CLUSTER,
    );
    return replies.flatMap(resultsIn).map(outcome).join();
  }

  /** Executes the batches that the service asks for now. */
  settle(): void {
    do this.batch([], this.nowMs);
    while ((this.executor.wakeMs ?? Infinity) <= this.nowMs);
  }

  get kept(): KeptHistory {
    return this.executor.history?.kept as KeptHistory;
  }

  /** One empty batch a second, because the clock of leases advances no faster. */
  wait(seconds: number): void {
    for (let left = seconds; left > 0; left--) {
      this.nowMs += 1_000;
      this.batch([], this.nowMs);
    }
  }
}
