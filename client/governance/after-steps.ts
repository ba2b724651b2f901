/** Predicts who may do what after a proposal, from its signed steps. A step that the cluster would refuse changes nothing. */
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { decoded, QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import { decodeJointWrite, type JointOperation } from "../../protocol/governance/joint-write.ts";
import { decodeNaming, partyOf } from "../../protocol/governance/names.ts";
import { partyRevocationIn, splitGrant } from "../../protocol/governance/party-access.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { RULE_PREFIX, ruleIn, SUCCESSOR_PREFIX } from "../../protocol/governance/rules.ts";
import { decodeReconfiguration } from "../../protocol/membership/reconfiguration.ts";
import { decodeUpgrade } from "../../protocol/ordering/administration.ts";
import { decodeGrant } from "../../protocol/ordering/grants.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { type KeyRange, rangeOfKey } from "../../protocol/store/key-ranges.ts";
import type { Comparison } from "../../protocol/store/store-commands.ts";
import type { AccessState } from "./access-state.ts";
import { planOf } from "./plan.ts";

export function rangeOf(part: JointOperation | Comparison): KeyRange {
  return "key" in part ? rangeOfKey(latin1(part.key)) : { from: latin1(part.from), to: part.to && latin1(part.to) };
}

export function stateAfter(crypto: Crypto, before: AccessState, steps: readonly Step[]): AccessState {
  const state = {
    ...before,
    names: new Map(before.names),
    clients: new Map(before.clients),
    successors: new Map(before.successors),
  };
  const { names, clients, successors } = state;
  const rules = new Map(before.rules.map((rule) => [rule.prefix, rule]));

  const grant = (body: Uint8Array): void => {
    const { grant: bytes, name } = splitGrant(body);
    const { keys, read, write, expiresMs } = decodeGrant(bytes);
    const id = hex(clientIdOf(crypto, publicKeysFrom(keys)));
    clients.set(id, {
      id,
      state: "granted",
      keys,
      read: read.map(bytesOf),
      write: write.map(bytesOf),
      expiresMs: expiresMs || null,
      parent: null,
    });
    if (name !== null) names.set(id, name);
  };
  const revoke = (step: Step): void => {
    const whole = partyRevocationIn(step);
    if (!whole) return void clients.delete(hex(step.body));
    for (const [id, name] of names)
      if (partyOf(name) === whole.party && id !== hex(whole.except ?? "")) clients.delete(id);
  };
  const write = (operation: JointOperation): void => {
    const { from, to } = rangeOf(operation);
    const isWritten = (key: string): boolean => from <= key && (to === null || key < to);
    for (const prefix of rules.keys()) if (isWritten(RULE_PREFIX + prefix)) rules.delete(prefix);
    for (const party of successors.keys()) if (isWritten(SUCCESSOR_PREFIX + party)) successors.delete(party);
    if (operation.type !== "put") return;
    const value = latin1(operation.value);
    const rule = from.startsWith(RULE_PREFIX) ? ruleIn(from.slice(RULE_PREFIX.length), value) : "";
    if (typeof rule !== "string") rules.set(rule.prefix, rule);
    if (from.startsWith(SUCCESSOR_PREFIX) && state.level >= SINCE.successors)
      successors.set(from.slice(SUCCESSOR_PREFIX.length), value);
  };
  const take = (step: Step): void => {
    const { type, body } = step;
    if (type === "grant" && !state.open) grant(body);
    else if (type === "revoke") revoke(step);
    else if (type === "upgrade") state.level = Math.max(state.level, decodeUpgrade(body));
    else if (type === "reconfigure") state.view = viewAfter(crypto, state.view, body);
    else if (type === "name") {
      const { key, name } = decodeNaming(body);
      if (name === "") names.delete(hex(key));
      else names.set(hex(key), name);
    } else if (type === "apply") {
      const joint = decodeJointWrite(body);
      if (joint.type === "txn") joint.operations.forEach(write);
    }
  };
  for (const step of steps) decoded(() => take(step));
  return { ...state, rules: [...rules.values()].sort((a, b) => (a.prefix < b.prefix ? -1 : 1)) };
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
