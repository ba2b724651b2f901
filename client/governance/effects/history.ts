/** The history that a compaction or a lower retention deletes. */
import type { Step } from "../../../protocol/governance/proposal.ts";
import { decodeRetention, type Retention } from "../../../protocol/ordering/settings.ts";
import { formatBytes } from "../../base/text.ts";
import { credibleMaximum } from "../../requests/quorum.ts";
import type { Finding } from "../finding.ts";
import { type OlderSources, readStatuses } from "../older-usage.ts";
import { median } from "../settling.ts";

export interface PresentHistory {
  readonly revision: number;
  readonly oldest: number;
  readonly most: Retention;
}

/** Null if fewer than a quorum report it. */
export async function readHistory(sources: OlderSources): Promise<PresentHistory | null> {
  const view = sources.known().chain.newest;
  const all = (await readStatuses(sources)).flatMap(({ revision, history }) =>
    history ? [{ revision, ...history }] : [],
  );
  if (all.length < view.quorum) return null;
  const revisions = all.map(({ revision }) => Number(revision));
  const limit = (name: keyof Retention): number => median(all.map(({ most }) => most[name]));
  return {
    revision: credibleMaximum(view, revisions),
    oldest: median(all.map(({ oldest }) => Number(oldest))),
    most: { seconds: limit("seconds"), changes: limit("changes"), bytes: limit("bytes") },
  };
}

export const HISTORY_UNKNOWN: Finding = {
  code: "HISTORY_UNKNOWN",
  text: "the present revision and retention are unchecked, so this may delete any of the history, also of later changes",
};

export function compactionEffects(revision: number, { oldest, revision: newest }: PresentHistory): Finding[] {
  const text = `every party loses: the history from revision ${oldest} to ${revision - 1} (the newest is ${newest})`;
  return revision > oldest ? [{ code: "HISTORY", text }] : [];
}

export function retentionWarnings({ body }: Step, { most }: PresentHistory): Finding[] {
  const limits = decodeRetention(body);
  const lowered = (["seconds", "changes", "bytes"] as const).flatMap((name) => {
    const [will, was] = [limits, most].map((each) =>
      name === "bytes" ? formatBytes(each[name]) : `${each[name]} ${name}`,
    );
    return limits[name] < most[name] ? [`the history beyond ${will} (before: ${was})`] : [];
  });
  return lowered.length > 0 ? [{ code: "HISTORY_SHORTENED", text: `every party loses: ${lowered.join("; ")}` }] : [];
}
