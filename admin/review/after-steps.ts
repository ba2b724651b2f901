/** What standard steps do to the state that decides who may do what. A step that cannot be read changes nothing. */
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { decoded } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { decodeJointWrite, type JointOperation } from "../../protocol/governance/joint-write.ts";
import { decodeNaming } from "../../protocol/governance/names.ts";
import { partyRevocationIn, splitGrant } from "../../protocol/governance/party-access.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { RULE_PREFIX, ruleIn, SUCCESSOR_PREFIX } from "../../protocol/governance/rules.ts";
import { decodeUpgrade } from "../../protocol/ordering/administration.ts";
import { decodeGrant } from "../../protocol/ordering/grants.ts";
import { type KeyRange, rangeOfKey } from "../../protocol/store/key-ranges.ts";
import type { Comparison } from "../../protocol/store/store-commands.ts";
import type { AccessState } from "./access-state.ts";
import { partyOfKey } from "./parties.ts";
import { reconfigurationsIn, stagesOf } from "./plan.ts";

export interface Transition {
  readonly before: AccessState;
  /** The state after all steps, in their order. */
  readonly after: AccessState;
  /** The keys and clients whose name changes. */
  readonly renamed: readonly string[];
}

export function rangeOf(part: JointOperation | Comparison): KeyRange {
  return "key" in part ? rangeOfKey(latin1(part.key)) : { from: latin1(part.from), to: part.to && latin1(part.to) };
}

export function transitionOf(crypto: Crypto, before: AccessState, steps: readonly Step[]): Transition {
  const [names, clients, successors] = [new Map(before.names), new Map(before.clients), new Map(before.successors)];
  const rules = new Map(before.rules.map((rule) => [rule.prefix, rule]));
  const { view } = stagesOf(crypto, before.view, reconfigurationsIn(steps)).at(-1) ?? before;
  let { level } = before;
  const assign = <V>(map: Map<string, V>, key: string, value: V | null): unknown =>
    value === null ? map.delete(key) : map.set(key, value);

  const grant = (body: Uint8Array): void => {
    const { keys, read, write, expiresMs } = decodeGrant(splitGrant(body).grant);
    const id = hex(clientIdOf(crypto, publicKeysFrom(keys)));
    const rights = { read: read.map(bytesOf), write: write.map(bytesOf), expiresMs: expiresMs || null };
    clients.set(id, { id, state: "granted", keys, parent: null, ...rights });
  };
  const write = (operation: JointOperation): void => {
    const { from: key } = rangeOf(operation);
    const value = operation.type === "put" ? latin1(operation.value) : null;
    if (key.startsWith(SUCCESSOR_PREFIX)) assign(successors, key.slice(SUCCESSOR_PREFIX.length), value);
    if (!key.startsWith(RULE_PREFIX)) return;
    const prefix = key.slice(RULE_PREFIX.length);
    const rule = value === null ? null : ruleIn(prefix, value);
    if (typeof rule !== "string") assign(rules, prefix, rule);
  };
  const take = ({ type, body }: Step): void => {
    const whole = partyRevocationIn({ type, body });
    if (whole) {
      for (const id of clients.keys())
        if (partyOfKey(names, id) === whole.party && id !== hex(whole.except ?? "")) clients.delete(id);
    } else if (type === "revoke") clients.delete(hex(body));
    else if (type === "grant" && !before.open) grant(body);
    else if (type === "upgrade") level = Math.max(level, decodeUpgrade(body));
    else if (type === "name") {
      const { key, name } = decodeNaming(body);
      assign(names, hex(key), name || null);
    } else if (type === "apply") {
      const joint = decodeJointWrite(body);
      if (joint.type === "txn") joint.operations.forEach(write);
    }
  };
  for (const step of steps) decoded(() => take(step));
  const sorted = [...rules.values()].sort((a, b) => (a.prefix < b.prefix ? -1 : 1));
  const renamed = keysOfBoth(before.names, names).filter((key) => before.names.get(key) !== names.get(key));
  return { before, after: { ...before, level, view, names, clients, successors, rules: sorted }, renamed };
}

export function keysOfBoth(a: ReadonlyMap<string, unknown>, b: ReadonlyMap<string, unknown>): string[] {
  return [...new Set([...a.keys(), ...b.keys()])];
}
