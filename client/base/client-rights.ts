/** Clients' rights as the cluster reports them, and the steps that revoke a client or name a key. */

import { bytesOf, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { assertNever, invalidArgument } from "../../protocol/base/errors.ts";
import { isName, JOINT_WRITER_ID, NAME_RULE } from "../../protocol/governance/names.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { Rule } from "../../protocol/governance/rule-forms.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import type { ListedClient } from "../../protocol/ordering/grants.ts";

/** One client and its rights in the cluster. */
export interface ClientRights {
  /** The client's id: 64 hexadecimal digits. */
  readonly id: string;
  /**
   * `founding`: the cluster file names the client, so it has all rights. `revoked`: a revoked founding client, or one
   * that its party has revoked. `granted`: administrators or its party gave it rights. `expired`: its grant has
   * expired.
   */
  readonly state: "founding" | "granted" | "expired" | "revoked";
  /** The public keys of a client with a grant, otherwise null. */
  readonly keys: Uint8Array | null;
  /** The prefixes of the keys that the client may read. */
  readonly read: readonly Uint8Array[];
  /** The prefixes of the keys that the client may write. */
  readonly write: readonly Uint8Array[];
  /** When the rights expire, in milliseconds since 1970. Null means never. */
  readonly expiresMs: number | null;
  /**
   * What the client may do now. Only `Governance.clients` sets it, and only if the replicas report it.
   */
  readonly effective?: EffectiveRights;
}

/** A client's rights in force, as `Kv.whoami` reports them to the client itself. Rules restrict its writes further. */
export interface EffectiveRights {
  /** The party that owns what the client writes, or null. */
  readonly party: string | null;
  /** Whether it may add and revoke its party's clients. */
  readonly isMain: boolean;
  /** The id of the main client that added it, or null. */
  readonly parent: string | null;
  /** The prefixes, including shared ones. Empty if the rights have expired. */
  readonly read: readonly Uint8Array[];
  readonly write: readonly Uint8Array[];
  /** When the client's or its parent's rights expire. Null means never. */
  readonly expiresMs: number | null;
}

/** The clients that a cluster knows. */
export interface ClientList {
  /** True if every client has all rights. Then the list contains no client. */
  readonly open: boolean;
  readonly clients: readonly ClientRights[];
  /** The rules in force. Set whenever `ClientRights.effective` is. */
  readonly rules?: readonly Rule[];
  /**
   * The parties that kept changing a client's rights during the call. Such a client is listed with all rights of its
   * parent.
   */
  readonly changing?: readonly string[];
}

export function clientRightsOf(client: ListedClient, nowMs: number): ClientRights {
  const id = hex(client.id);
  switch (client.type) {
    case "founding":
      return { id, state: "founding", keys: null, read: [bytesOf("")], write: [bytesOf("")], expiresMs: null };
    case "revoked":
      return { id, state: "revoked", keys: null, read: [], write: [], expiresMs: null };
    case "granted": {
      const { keys, read, write, expiresMs } = client;
      const state = expiresMs !== 0 && nowMs >= expiresMs ? "expired" : "granted";
      return { id, state, keys, read, write, expiresMs: expiresMs === 0 ? null : expiresMs };
    }
    default:
      return assertNever(client);
  }
}

/** @throws QuorateError INVALID_ARGUMENT */
export function clientIdIn(digits: string): Uint8Array {
  if (/^[0-9a-f]{64}$/.test(digits)) return fromHex(digits);
  throw invalidArgument("a client id must be 64 hexadecimal digits; see kv client list");
}

/** @throws QuorateError INVALID_ARGUMENT */
export function revocationStep(id: string): Step {
  return encodeStep("revoke", latin1(clientIdIn(id)));
}

/** @throws QuorateError INVALID_ARGUMENT */
export function nameStep({ key, name }: { readonly key: string; readonly name: string }): Step {
  if (!/^[0-9a-f]{64}$/.test(key)) {
    throw invalidArgument("the key to name must be a signing key or a client id of 64 hexadecimal digits");
  }
  const fault = namingFault(key, name);
  if (fault !== null) throw invalidArgument(fault);
  return encodeStep("name", { key: fromHex(key), name });
}

/** Why the key cannot get this name, or null. */
export function namingFault(key: string, name: string): string | null {
  if (name === "") return null;
  if (key === JOINT_WRITER_ID) return "the joint writer belongs to no party, so it cannot have a name";
  return isName(name) ? null : NAME_RULE;
}
