/**
 * Predicts what a step does to the parties' usage and to the history (docs/internals/rules.md, "Quotas", "Successors"
 * and "Bounds per party"). The usage is that of the moment: it is not signed, and changes until the step is executed.
 */

import { formatBytes, timeText } from "../../client/base/text.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import {
  BOUNDS_QUOTA_MIN,
  type HistoryUse,
  historyShare,
  SHORTENING_SHARE,
} from "../../protocol/governance/party-bounds.ts";
import { ownerNamed, partyNamed, type Succession } from "../../protocol/governance/permissions.ts";
import { PROTECTED_HISTORY_MS, quotaOfParty } from "../../protocol/governance/rules.ts";
import { CLIENT_HOLDER, HISTORY_CUTS, type UsagePage } from "../../protocol/governance/usage-read.ts";
import type { Finding } from "./finding.ts";

export interface ClusterUsage extends Omit<UsagePage, "quotas"> {
  /** The quotas in force, by party or `*`. */
  readonly quotas: ReadonlyMap<string, number>;
}

/** The state before or after a step. In an open cluster, where quotas do not count, `quotas` must be empty. */
export interface Stage extends Succession {
  readonly level: number;
  /** By party or `*`. */
  readonly quotas: ReadonlyMap<string, number>;
  /** By client id in hex. Only those of the clients given to `readUsage` are needed. */
  readonly names: Pick<ReadonlyMap<string, string>, "get">;
}

type Holder = UsagePage["holders"][number];

function nameOf({ holder }: Holder, { names }: Stage): string | null {
  return (holder.startsWith(CLIENT_HOLDER) ? names.get(holder.slice(CLIENT_HOLDER.length)) : holder) || null;
}

/** The holders whose data belongs to the party: its own clients, and those of the parties that it succeeds. */
function holdersOf(usage: ClusterUsage, stage: Stage, party: string | null): Record<"charged" | "inherited", Holder[]> {
  const owned = usage.holders.filter((holder) => ownerNamed(stage, nameOf(holder, stage)) === party);
  const inherited = owned.filter((holder) => partyNamed(stage.parties, nameOf(holder, stage)) !== party);
  const isFree = stage.level >= SINCE.freeInheritance;
  return { charged: isFree ? owned.filter((holder) => !inherited.includes(holder)) : owned, inherited };
}

// ---- the history

interface Pressure {
  /** Null for the clients without a party. */
  readonly party: string | null;
  readonly use: HistoryUse;
  readonly quota: number;
  /** How many of the oldest parts of the history must go. */
  readonly parts: number;
}

function pressuresAt(usage: ClusterUsage, stage: Stage): Pressure[] {
  if (stage.level < SINCE.partyBounds) return [];
  return [...stage.parties, ...(stage.level < SINCE.freeInheritance ? [null] : [])].flatMap((party) => {
    const quota = quotaOfParty(stage.quotas, party) ?? Infinity;
    const { charged } = holdersOf(usage, stage, party);
    const useWithout = (parts: number): HistoryUse => {
      const sum = (field: keyof HistoryUse): number =>
        charged.reduce((total, { history }) => total + ((history[parts] ?? history.at(-1))?.[field] ?? 0), 0);
      return { changes: sum("changes"), changeBytes: sum("changeBytes"), created: sum("created") };
    };
    let parts = 0;
    while (parts < HISTORY_CUTS && historyShare(useWithout(parts), quota) > SHORTENING_SHARE) parts++;
    return parts === 0 ? [] : [{ party, use: useWithout(0), quota, parts }];
  });
}

/** Warns if the step makes the cluster remove changes before their retention ends. A step may cover several levels. */
export function historyWarnings(usage: ClusterUsage, before: Stage, after: Stage): Finding[] {
  if (usage.retainedSeconds * 1_000 <= PROTECTED_HISTORY_MS) return [];
  // An upgrade passes through level 8, whose bounds are the strictest.
  const strictest =
    before.level < SINCE.partyBounds ? { ...after, level: Math.min(after.level, SINCE.partyBounds) } : after;
  const earlier = pressuresAt(usage, before);
  const share = ({ use, quota }: Pressure): number => historyShare(use, quota);
  const pressures = pressuresAt(usage, strictest).filter(
    (pressure) => !earlier.some((each) => each.party === pressure.party && share(each) >= share(pressure)),
  );
  if (pressures.length === 0) return [];
  const parts = Math.max(...pressures.map((each) => each.parts));
  const cut = usage.cuts[parts - 1];
  const loss =
    cut === undefined
      ? `may lose all of its ${usage.changes} changes (these replicas cannot tell how many)`
      : `will lose up to ${cut.changes} of its ${usage.changes} changes, those made before ${timeText(cut.untilMs)},`;
  const causes = pressures.map((pressure) => causeText(pressure, before, cut !== undefined)).join("; ");
  const text = `the history of all parties ${loss} as soon as they are 5 minutes old: ${causes}`;
  return [{ code: "HISTORY_SHORTENED", text }];
}

function causeText({ party, use, quota }: Pressure, before: Stage, isSure: boolean): string {
  const exceed = isSure ? "exceed" : "may exceed";
  if (party === null) {
    const todo =
      before.level < SINCE.partyBounds ? "a compaction or the retention must remove them first" : "level 9 keeps them";
    return `the changes of removed parties and of clients without a party ${exceed} what level 8 keeps for them (${todo})`;
  }
  const enough = (BOUNDS_QUOTA_MIN * historyShare(use, BOUNDS_QUOTA_MIN)) / SHORTENING_SHARE;
  const mib = Math.ceil(enough / 2 ** 20);
  return `the changes that count for ${party} ${exceed} what a quota of ${formatBytes(quota)} keeps (${mib} MiB would keep them)`;
}

// ---- quotas

interface Account {
  readonly party: string;
  readonly quota: number | null;
  readonly used: number;
  readonly inherited: number;
}

function accountOf(usage: ClusterUsage, stage: Stage, party: string): Account {
  const { charged, inherited } = holdersOf(usage, stage, party);
  const sum = (holders: readonly Holder[]): number => holders.reduce((total, { used }) => total + used, 0);
  return { party, quota: quotaOfParty(stage.quotas, party), used: sum(charged), inherited: sum(inherited) };
}

function changedAccounts(usage: ClusterUsage, before: Stage, after: Stage): (readonly [was: Account, will: Account])[] {
  return after.parties
    .map((party) => [accountOf(usage, before, party), accountOf(usage, after, party)] as const)
    .filter(([was, will]) => was.quota !== will.quota || was.used !== will.used || was.inherited !== will.inherited);
}

function accountText({ used, quota, inherited }: Account, { level }: Stage): string {
  const own = `${formatBytes(used)} ${quota === null ? "without a quota" : `of its quota of ${formatBytes(quota)}`}`;
  if (inherited === 0) return own;
  return level < SINCE.freeInheritance
    ? `${own}, including ${formatBytes(inherited)} that it inherits`
    : `${own}, and inherit ${formatBytes(inherited)}, which counts once rewritten`;
}

/** One line for each party with a quota whose usage, inheritance or quota changes. */
export function usageEffects(usage: ClusterUsage, before: Stage, after: Stage): Finding[] {
  const limited = changedAccounts(usage, before, after).filter((both) => both.some(({ quota }) => quota !== null));
  return limited.map(([was, will]) => {
    const earlier = `${formatBytes(was.used)} ${was.quota === null ? "without a quota" : `of ${formatBytes(was.quota)}`}`;
    const change = was.used === will.used && was.quota === will.quota ? "" : ` (before: ${earlier})`;
    return { code: "USAGE", text: `${will.party} will use ${accountText(will, after)}${change}` };
  });
}

/** Warns of each party that the step leaves above its quota, or that cannot rewrite all that it inherits. */
export function quotaWarnings(usage: ClusterUsage, before: Stage, after: Stage): Finding[] {
  return changedAccounts(usage, before, after).flatMap(([, will]): Finding[] => {
    const { party, used, quota, inherited } = will;
    const isCharged = after.level < SINCE.freeInheritance;
    if (quota === null || used + (isCharged ? 0 : inherited) <= quota) return [];
    const higher = `a higher quota (kv rule quota ${party} SIZE --propose)`;
    if (used <= quota) {
      const text = `${party} inherits ${formatBytes(inherited)}, but has only ${formatBytes(quota - used)} of its quota left; to write all of these keys, it needs ${higher}`;
      return [{ code: "INHERITANCE_ABOVE_QUOTA", text }];
    }
    const stuck =
      isCharged && inherited > 0
        ? "; it cannot delete inherited keys that are append-only, joint or outside its write rights, but from level 9 on they do not count"
        : "";
    const text = `${party} will use ${accountText(will, after)}, so it can add no data and take no lock until it deletes ${formatBytes(used - quota)} or gets ${higher}${stuck}`;
    return [{ code: "ABOVE_QUOTA", text }];
  });
}
