/**
 * The effects on the parties' usage, and the warnings about quotas and lost history. Besides the end, they cover the worst case for each
 * party: its lowest possible quota, together with all data that can come to count for it.
 */
import { latin1 } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { shownName } from "../../../protocol/governance/names.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { EVERY_PARTY, QUOTA_PREFIX, quotaIn, quotaOfParty } from "../../../protocol/governance/rules.ts";
import { CLIENT_HOLDER } from "../../../protocol/governance/usage-read.ts";
import { overlaps, rangeOfKey } from "../../../protocol/store/key-ranges.ts";
import type { CallOptions } from "../../base/kv-types.ts";
import { formatBytes } from "../../base/text.ts";
import { namedClientsIn } from "../access.ts";
import { type AccessState, permissionsIn, successionOf } from "../access-state.ts";
import { rangeOf } from "../after-steps.ts";
import {
  type ClusterUsage,
  historyWarnings,
  quotaWarnings,
  readUsage,
  type Stage,
  usageEffects,
} from "../consequences.ts";
import type { Finding } from "../finding.ts";
import { concernsUsage, operationsIn, type PresentSources } from "../present.ts";
import type { Effect } from "./phrases.ts";
import { Alternatives, PossibleStates } from "./possible-states.ts";

type Quotas = Stage["quotas"];

function quotasAfter(before: Quotas, steps: readonly Step[]): { last: Quotas; lowest: Quotas } {
  const last = new Map(before);
  const possible = new Alternatives(before);
  for (const operation of steps.flatMap(operationsIn)) {
    const range = rangeOf(operation);
    if (operation.type !== "put") {
      for (const key of possible.keys.filter((party) => overlaps(range, rangeOfKey(QUOTA_PREFIX + party)))) {
        last.delete(key);
        possible.add({ key, value: null });
      }
    } else if (range.from.startsWith(QUOTA_PREFIX)) {
      const key = range.from.slice(QUOTA_PREFIX.length);
      const value = quotaIn(key, latin1(operation.value));
      if (typeof value === "string") continue;
      last.set(key, value);
      possible.add({ key, value });
    }
  }
  const lowestOf = (party: string): number =>
    Math.min(...possible.of(party).map((bytes) => bytes ?? (party === EVERY_PARTY ? Infinity : lowestOf(EVERY_PARTY))));
  return { last, lowest: new Map(possible.keys.map((party) => [party, lowestOf(party)])) };
}

function stageOf(state: AccessState, quotas: Quotas): Stage {
  return { ...successionOf(state), level: state.level, names: state.names, quotas: state.open ? new Map() : quotas };
}

function worstStage(possible: PossibleStates, quotas: Quotas): Stage {
  const { before, after, widest } = possible;
  return {
    ...stageOf(after, quotas),
    // Level 8 has the strictest bounds, and an upgrade from it may be withheld.
    level: Math.max(before.level, Math.min(after.level, SINCE.partyBounds)),
    parties: widest.parties,
    candidatesFor(holder) {
      const isClient = holder.startsWith(CLIENT_HOLDER);
      const named = isClient ? possible.partiesOf(holder.slice(CLIENT_HOLDER.length)) : [holder || null];
      return { named, owners: possible.heirsOf(named) };
    },
  };
}

/** Replicas up to release 0.4.0 do not say which part of a party's usage is that of one client. */
function unknownMoves(possible: PossibleStates, quotas: Quotas): Finding[] {
  const { before } = possible;
  return possible.names.assignedKeys
    .filter((key) => before.clients.has(key) || before.names.has(key))
    .flatMap((key) => {
      const limited = possible
        .partiesOf(key)
        .slice(1)
        .filter((party) => quotaOfParty(quotas, party) !== null);
      return limited.map((party) => ({
        code: "USAGE_UNKNOWN",
        text: `these replicas cannot tell how much data ${shownName(before.names.get(key), key)} brings to ${party ?? "the clients without a party"}; above the quota, no data can be added, and the history of all parties may be cut to 5 minutes`,
      }));
    });
}

/** A client that leaves its party, and may still write, leaves that party's quota too. */
function liftedQuotas(possible: PossibleStates, now: Quotas, last: Quotas): Effect[] {
  const [had, has] = [permissionsIn(possible.before), permissionsIn(possible.after)];
  return possible.clients.keys.flatMap((id) => {
    const [was, will] = [had(id), has(id)];
    const quota = was.party === null ? null : quotaOfParty(now, was.party);
    if (quota === null) return [];
    const writing = possible
      .permissionsOf(id)
      .filter(({ party, rights }) => party !== was.party && rights?.write.length);
    return [...new Set(writing.map(({ party }) => party))].flatMap((party) => {
      const most = Math.max(...[now, last].map((quotas) => quotaOfParty(quotas, party) ?? Infinity));
      const limit = most === Infinity ? "without a quota" : `within a quota of ${formatBytes(most)}`;
      const text = `${shownName(possible.before.names.get(id), id)} may write ${limit} (before: ${formatBytes(quota)})`;
      return most > quota ? [{ code: "QUOTA_LIFTED", text, partial: party !== will.party || !will.rights }] : [];
    });
  });
}

export function predictUsage(
  possible: PossibleStates,
  steps: readonly Step[],
  usage: ClusterUsage,
): { effects: Effect[]; warnings: Finding[] } {
  const { last, lowest } = quotasAfter(usage.quotas, steps);
  const [before, after] = [stageOf(possible.before, usage.quotas), stageOf(possible.after, last)];
  const warningsAt = (stage: Stage): Finding[] => [
    ...historyWarnings(usage, before, stage),
    ...quotaWarnings(usage, before, stage),
  ];
  const certain = warningsAt(after);
  const worst = (steps.length > 1 ? warningsAt(worstStage(possible, lowest)) : [])
    .filter(({ text }) => !certain.some((each) => each.text === text))
    .map(({ code, text }) => ({ code, text: `between its steps, or if only some run: ${text}` }));
  const unknown = usage.isExact || possible.before.open ? [] : unknownMoves(possible, lowest);
  const effects = [...liftedQuotas(possible, before.quotas, after.quotas), ...usageEffects(usage, before, after)];
  return { effects, warnings: [...certain, ...worst, ...unknown] };
}

/** For steps that get no review. @throws QuorateError the errors of `equalAnswer` */
export async function readUsageWarnings(
  sources: PresentSources,
  steps: readonly Step[],
  wait: CallOptions,
): Promise<Finding[]> {
  if (!concernsUsage(steps, SINCE.rules)) return [];
  const { crypto, reads } = sources;
  const { state } = await reads.access(wait);
  if (!state || state.level < SINCE.rules) return [];
  const usage = await readUsage(sources, namedClientsIn(crypto, steps), wait);
  return usage ? predictUsage(new PossibleStates(crypto, state, steps), steps, usage).warnings : [];
}
