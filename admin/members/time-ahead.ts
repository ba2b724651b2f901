/**
 * How far the cluster's time is ahead of the clocks, by the members' reports (protocol section 4, "A lead"). With at
 * most f liars, the result lies between the reports of two correct members.
 */
import { credibleMaximum } from "../../client/requests/quorum.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { TIME_AHEAD_ADVICE, TIME_AHEAD_MS_MAX, timeAheadText } from "../../protocol/base/time-ahead.ts";
import { type Member, type View, weakQuorumOf, witnessesOf } from "../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../protocol/status.ts";
import { isVoting } from "./serving.ts";

type Sizes = Pick<View, "f" | "mode">;

const JOINS = "new members and key rotations";

/** Null with too few reports. A member that does not vote may not have seen the newest batch, so it does not count. */
function credibleLeadMs(statuses: readonly (ReportedStatus | null)[], sizes: Sizes): number | null {
  const leads = statuses.flatMap((status) => (status && isVoting(status) ? (status.timeAheadMs ?? []) : []));
  return leads.length < witnessesOf(sizes) ? null : credibleMaximum({ weakQuorum: weakQuorumOf(sizes) }, leads);
}

/** What the lead prevents and for how long. Null if it prevents nothing, or too few members report it. */
export function describeLead(statuses: readonly (ReportedStatus | null)[], sizes: Sizes): string | null {
  const leadMs = credibleLeadMs(statuses, sizes) ?? 0;
  if (leadMs <= TIME_AHEAD_MS_MAX) return null;
  const refused = sizes.mode === "bft" ? `receipts, updates of mirrors, ${JOINS}` : JOINS;
  return `${timeAheadText(leadMs, refused)}; ${TIME_AHEAD_ADVICE}`;
}

/**
 * Waits only for as many reports as it needs, because the member to be replaced is often dead. Too few reports refuse
 * nothing: the replica that signs the READY checks the time itself.
 * @throws QuorateError REFUSED if no READY is signed now
 */
export async function requireNoLead(
  statusOf: (member: Member) => Promise<ReportedStatus | null>,
  view: View,
): Promise<void> {
  const statuses: (ReportedStatus | null)[] = [];
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  const asked = view.members.map(async (member) => {
    statuses.push(await statusOf(member));
    const leadMs = credibleLeadMs(statuses, view);
    if (leadMs !== null) resolve(leadMs);
  });
  Promise.all(asked).then(() => resolve(0), reject);
  const leadMs = await promise;
  if (leadMs <= TIME_AHEAD_MS_MAX) return;
  throw new QuorateError("REFUSED", `${timeAheadText(leadMs, JOINS)}; ${TIME_AHEAD_ADVICE}`, { reason: "TIME_AHEAD" });
}
