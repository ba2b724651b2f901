/** Sums the usage of groups of clients, and finds where in the history their changes are. No result of execution depends on it. */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { HistoryUse } from "../../../protocol/governance/party-bounds.ts";
import { weightOf } from "../../../protocol/governance/rules.ts";
import {
  CLIENT_HOLDER,
  changesInParts,
  HISTORY_CUTS,
  HOLDERS_MAX,
  type UsageSurvey,
} from "../../../protocol/governance/usage-read.ts";
import { JOINT_WRITER } from "../../../protocol/store/stamp.ts";
import type { Ages } from "./ages.ts";
import type { KeyIndex } from "./key-index.ts";
import { Sums } from "./usage.ts";

/** A longer history is sampled, so that the read cannot block the event loop. Totals stay exact. */
const EXAMINED_MAX = 65_536;

type Use = { -readonly [Field in keyof HistoryUse]: number };

interface Group {
  readonly total: Sums;
  /** The examined changes from each part of the history on. */
  readonly examined: Use[];
}

export function surveyUsage(index: KeyIndex, ages: Ages, holderOf: (client: Digest) => string): UsageSurvey {
  const { log } = index;
  const { groups, byWriter } = groupWriters(index, holderOf);
  const stride = Math.ceil(log.size / EXAMINED_MAX);
  const startOf = (part: number): number => log.start + changesInParts(log.size, part);
  const cutsMs: number[] = [];
  for (let part = HISTORY_CUTS - 1; part >= 0; part--) {
    const end = startOf(part + 1);
    cutsMs[part] = log.size === 0 ? 0 : ages.passedMs(log.revision(end - 1));
    for (const { examined } of groups.values())
      examined[part] = { changes: 0, changeBytes: 0, created: 0, ...examined[part + 1] };
    for (let at = startOf(part); at < end; at += stride) {
      const use = byWriter.get(log.writer(at))?.examined[part];
      if (!use) continue;
      const keyBytes = index.createdKeyBytes(at);
      use.changes += 1;
      use.changeBytes += log.entryBytes(at);
      if (keyBytes > 0) use.created += weightOf({ keys: 1, keyBytes, valueBytes: 0, leases: 0 });
    }
  }
  const holders = [...groups].map(([holder, group]) => ({
    holder,
    used: weightOf(group.total),
    history: scaled(group),
  }));
  return { changes: log.size, cutsMs, holders: holders.sort((a, b) => (a.holder < b.holder ? -1 : 1)) };
}

/** Beyond `HOLDERS_MAX` names, those with the least data join the empty holder. */
function groupWriters({ usage }: KeyIndex, holderOf: (client: Digest) => string) {
  const writers = [...usage.writers()]
    .filter(([, id]) => id !== JOINT_WRITER)
    .map(([number, id, sums]) => ({ number, sums, holder: holderOf(id) }));
  const sizes = new Map<string, number>();
  for (const { holder, sums } of writers) {
    if (!holder.startsWith(CLIENT_HOLDER))
      sizes.set(holder, (sizes.get(holder) ?? 0) + weightOf(sums) + sums.changeBytes);
  }
  const bySize = [...sizes].sort(([a, x], [b, y]) => y - x || (a < b ? -1 : 1));
  const small = new Set(bySize.slice(HOLDERS_MAX).map(([holder]) => holder));
  const groups = new Map<string, Group>();
  const byWriter = new Map<number, Group>();
  for (const { number, sums, holder: own } of writers) {
    const holder = small.has(own) ? "" : own;
    const group = groups.get(holder) ?? { total: new Sums(), examined: [] };
    group.total.add(sums, 1);
    groups.set(holder, group);
    byWriter.set(number, group);
  }
  return { groups, byWriter };
}

/** What the sample missed altogether counts as new, so that the loss of history is not understated. */
function scaled({ total, examined }: Group): HistoryUse[] {
  const scale = (use: Use, field: keyof Use): number => {
    const all = examined[0]?.[field] ?? 0;
    return all === 0 ? total[field] : Math.round(total[field] * (use[field] / all));
  };
  return examined.map((use) => ({
    changes: scale(use, "changes"),
    changeBytes: scale(use, "changeBytes"),
    created: scale(use, "created"),
  }));
}
