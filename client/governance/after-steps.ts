/** What signed steps do to the state that decides who may do what. A step that cannot be read changes nothing. */
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { decodeJointWrite, type JointOperation } from "../../protocol/governance/joint-write.ts";
import { decodeNaming } from "../../protocol/governance/names.ts";
import { partyRevocationIn, splitGrant } from "../../protocol/governance/party-access.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { RULE_PREFIX, ruleIn, type StoredRule, SUCCESSOR_PREFIX } from "../../protocol/governance/rules.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import { decodeUpgrade } from "../../protocol/ordering/administration.ts";
import { decodeGrant } from "../../protocol/ordering/grants.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { type KeyRange, rangeOfKey } from "../../protocol/store/key-ranges.ts";
import type { Comparison } from "../../protocol/store/store-commands.ts";
import type { AccessState, ClientRecord } from "./access-state.ts";
import { partyOfKey } from "./parties.ts";
import { planOf } from "./plan.ts";

/** Sets one part of an `AccessState`. Null deletes it. */
export type Assignment =
  | { readonly type: "client"; readonly key: string; readonly value: ClientRecord | null }
  | { readonly type: "name"; readonly key: string; readonly value: string | null }
  | { readonly type: "rule"; readonly key: string; readonly value: StoredRule | null }
  | { readonly type: "successor"; readonly key: string; readonly value: string | null }
  | { readonly type: "revokedParty"; readonly party: string; readonly except: string }
  | { readonly type: "level"; readonly level: number }
  | { readonly type: "view"; readonly view: View };

export function rangeOf(part: JointOperation | Comparison): KeyRange {
  return "key" in part ? rangeOfKey(latin1(part.key)) : { from: latin1(part.from), to: part.to && latin1(part.to) };
}

export function assignmentsOf(crypto: Crypto, before: AccessState, steps: readonly Step[]): Assignment[] {
  const all: Assignment[] = [];
  const [rules, successors] = [new Set(before.rules.map(({ prefix }) => prefix)), new Set(before.successors.keys())];
  let { view } = before;

  const grant = (body: Uint8Array): void => {
    const { grant: bytes, name } = splitGrant(body);
    const { keys, read, write, expiresMs } = decodeGrant(bytes);
    const id = hex(clientIdOf(crypto, publicKeysFrom(keys)));
    const rights = { read: read.map(bytesOf), write: write.map(bytesOf), expiresMs: expiresMs || null };
    all.push({ type: "client", key: id, value: { id, state: "granted", keys, parent: null, ...rights } });
    if (name !== null) all.push({ type: "name", key: id, value: name });
  };
  const write = (operation: JointOperation): void => {
    const { from, to } = rangeOf(operation);
    if (operation.type !== "put") {
      const isDeleted = (key: string): boolean => from <= key && (to === null || key < to);
      for (const key of rules) if (isDeleted(RULE_PREFIX + key)) all.push({ type: "rule", key, value: null });
      for (const key of successors)
        if (isDeleted(SUCCESSOR_PREFIX + key)) all.push({ type: "successor", key, value: null });
    } else if (from.startsWith(RULE_PREFIX)) {
      const rule = ruleIn(from.slice(RULE_PREFIX.length), latin1(operation.value));
      if (typeof rule === "string") return;
      rules.add(rule.prefix);
      all.push({ type: "rule", key: rule.prefix, value: rule });
    } else if (from.startsWith(SUCCESSOR_PREFIX)) {
      const key = from.slice(SUCCESSOR_PREFIX.length);
      successors.add(key);
      all.push({ type: "successor", key, value: latin1(operation.value) });
    }
  };
  const take = (step: Step): unknown => {
    const { type, body } = step;
    switch (type) {
      case "grant":
        return before.open || grant(body);
      case "revoke": {
        const whole = partyRevocationIn(step);
        if (!whole) return all.push({ type: "client", key: hex(body), value: null });
        return all.push({ type: "revokedParty", party: whole.party, except: hex(whole.except ?? "") });
      }
      case "name": {
        const { key, name } = decodeNaming(body);
        return all.push({ type: "name", key: hex(key), value: name || null });
      }
      case "apply": {
        const joint = decodeJointWrite(body);
        return joint.type === "txn" && joint.operations.forEach(write);
      }
      case "upgrade":
        return all.push({ type: "level", level: decodeUpgrade(body) });
      case "reconfigure":
        view = viewAfter(crypto, view, body);
        return all.push({ type: "view", view });
      case "invite":
      case "limit":
      case "history":
      case "encryption":
      case "move":
      case "list":
        return null;
      default:
        return assertNever(type);
    }
  };
  for (const step of steps) decoded(() => void take(step));
  return all;
}

/** The state after all assignments, in their order. */
export function stateAfter(before: AccessState, assignments: readonly Assignment[]): AccessState {
  const [names, clients, successors] = [new Map(before.names), new Map(before.clients), new Map(before.successors)];
  const rules = new Map(before.rules.map((rule) => [rule.prefix, rule]));
  let { level, view } = before;
  const assign = <V>(map: Map<string, V>, { key, value }: { key: string; value: V | null }): unknown =>
    value === null ? map.delete(key) : map.set(key, value);
  for (const each of assignments) {
    if (each.type === "client") assign(clients, each);
    else if (each.type === "name") assign(names, each);
    else if (each.type === "rule") assign(rules, each);
    else if (each.type === "successor") assign(successors, each);
    else if (each.type === "level") level = Math.max(level, each.level);
    else if (each.type === "view") view = each.view;
    else
      for (const id of clients.keys())
        if (partyOfKey(names, id) === each.party && id !== each.except) clients.delete(id);
  }
  const sorted = [...rules.values()].sort((a, b) => (a.prefix < b.prefix ? -1 : 1));
  return { ...before, level, view, names, clients, successors, rules: sorted };
}

function viewAfter(crypto: Crypto, view: View, body: Uint8Array): View {
  const { expected, change } = decodeReconfiguration(body);
  try {
    return expected === view.digest ? planOf(crypto, view, change).next : view;
  } catch (error) {
    if (error instanceof QuorateError) return view;
    throw error;
  }
}
