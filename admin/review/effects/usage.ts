/** The effects on the parties' usage, and the warnings about quotas and lost history. */

import { formatBytes } from "../../../client/base/text.ts";
import { latin1 } from "../../../protocol/base/bytes.ts";
import { shownName } from "../../../protocol/governance/names.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { QUOTA_PREFIX, quotaIn, quotaOfParty } from "../../../protocol/governance/rules.ts";
import { type AccessState, permissionsIn, successionOf } from "../access-state.ts";
import { rangeOf, type Transition } from "../after-steps.ts";
import { type ClusterUsage, historyWarnings, quotaWarnings, type Stage, usageEffects } from "../consequences.ts";
import type { Finding } from "../finding.ts";
import { operationsIn } from "../present.ts";

type Quotas = Stage["quotas"];

function quotasAfter(before: Quotas, steps: readonly Step[]): Quotas {
  const quotas = new Map(before);
  for (const operation of steps.flatMap(operationsIn)) {
    const { from: key } = rangeOf(operation);
    if (!key.startsWith(QUOTA_PREFIX)) continue;
    const party = key.slice(QUOTA_PREFIX.length);
    const bytes = operation.type === "put" ? quotaIn(party, latin1(operation.value)) : null;
    if (bytes === null) quotas.delete(party);
    else if (typeof bytes === "number") quotas.set(party, bytes);
  }
  return quotas;
}

function stageOf(state: AccessState, quotas: Quotas): Stage {
  return { ...successionOf(state), level: state.level, names: state.names, quotas: state.open ? new Map() : quotas };
}

/** A client that leaves its party, and may still write, leaves that party's quota too. */
function liftedQuotas({ before, after }: Transition, quotas: Quotas): Finding[] {
  const [had, has] = [permissionsIn(before), permissionsIn(after)];
  return [...after.clients.keys()].flatMap((id) => {
    const [was, will] = [had(id), has(id)];
    const [quota, most] = [quotaOfParty(quotas, was.party) ?? Infinity, quotaOfParty(quotas, will.party) ?? Infinity];
    if (was.party === null || !will.rights?.write.length || most <= quota) return [];
    const limit = most === Infinity ? "without a quota" : `within a quota of ${formatBytes(most)}`;
    const text = `${shownName(before.names.get(id), id)} may write ${limit} (before: ${formatBytes(quota)})`;
    return [{ code: "QUOTA_LIFTED", text }];
  });
}

export function predictUsage(
  transition: Transition,
  steps: readonly Step[],
  usage: ClusterUsage,
): Record<"effects" | "warnings", Finding[]> {
  const before = stageOf(transition.before, usage.quotas);
  const after = stageOf(transition.after, quotasAfter(usage.quotas, steps));
  return {
    effects: [...liftedQuotas(transition, after.quotas), ...usageEffects(usage, before, after)],
    warnings: [...historyWarnings(usage, before, after), ...quotaWarnings(usage, before, after)],
  };
}
