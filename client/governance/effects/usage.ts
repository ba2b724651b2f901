/**
 * The effects on the parties' usage, and the warnings about quotas and lost history. Usage depends on several steps together, so it is
 * predicted for all of them, for each beginning, for each step alone, and for all but each one.
 */
import { latin1 } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { QUOTA_PREFIX, quotaIn } from "../../../protocol/governance/rules.ts";
import { overlaps, rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import { type AccessState, successionOf } from "../access-state.ts";
import { assignmentsOf, rangeOf, stateAfter } from "../after-steps.ts";
import { type ClusterUsage, historyWarnings, quotaWarnings, type Stage, usageEffects } from "../consequences.ts";
import { operationsIn } from "../present.ts";
import type { Effect } from "./phrases.ts";

function quotasAfter(before: Stage["quotas"], steps: readonly Step[]): Stage["quotas"] {
  const quotas = new Map(before);
  for (const operation of steps.flatMap(operationsIn)) {
    const range = rangeOf(operation);
    const party = range.from.slice(QUOTA_PREFIX.length);
    if (operation.type !== "put") {
      for (const each of quotas.keys()) if (overlaps(range, rangeOfKey(QUOTA_PREFIX + each))) quotas.delete(each);
    } else if (range.from.startsWith(QUOTA_PREFIX)) {
      const bytes = quotaIn(party, latin1(operation.value));
      if (typeof bytes === "number") quotas.set(party, bytes);
    }
  }
  return quotas;
}

function partsOf(steps: readonly Step[]): Step[][] {
  if (steps.length === 1) return [];
  return steps.flatMap((step, at) => [steps.slice(0, at), [step], steps.toSpliced(at, 1)]);
}

export function predictUsage(
  crypto: Crypto,
  steps: readonly Step[],
  { state, usage }: { readonly state: AccessState; readonly usage: ClusterUsage },
): { effects: Effect[]; warnings: Effect[] } {
  const stageAfter = (executed: readonly Step[]): Stage => {
    const after = stateAfter(state, assignmentsOf(crypto, state, executed));
    const quotas = state.open ? new Map() : quotasAfter(usage.quotas, executed);
    return { ...successionOf(after), level: after.level, names: after.names, quotas };
  };
  const before = stageAfter([]);
  const warningsAt = (stage: Stage): Effect[] => [
    ...historyWarnings(usage, before, stage),
    ...quotaWarnings(usage, before, stage),
  ];
  const after = stageAfter(steps);
  const certain = warningsAt(after);
  const partial = partsOf(steps)
    .flatMap((part) => warningsAt(stageAfter(part)))
    .filter(({ text }) => !certain.some((each) => each.text === text))
    .map((warning) => ({ ...warning, partial: true }));
  return { effects: usageEffects(usage, before, after), warnings: [...certain, ...partial] };
}
