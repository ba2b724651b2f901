/** The history that a compaction or a lower retention deletes. */

import { formatBytes } from "../../../client/base/text.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import { decodeRetention, type Retention } from "../../../protocol/ordering/settings.ts";
import type { Finding } from "../finding.ts";

export interface PresentHistory {
  readonly revision: number;
  readonly oldest: number;
  readonly most: Retention;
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
  return lowered.length > 0 ? [{ code: "RETENTION_LOWERED", text: `every party loses: ${lowered.join("; ")}` }] : [];
}
