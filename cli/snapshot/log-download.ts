/**
 * Downloads the proven log of a plan into the file. Each request goes to the member that has taken the least time so
 * far. So one that trickles gets no more time than the fastest needs, plus one timeout, whatever the bandwidth is.
 * Log that fewer than W members have may come from faulty ones alone, so the time for it is limited.
 */
import { isRejection } from "../../protocol/base/errors.ts";
import type { Position } from "../../protocol/base/position.ts";
import { decodeMessage, encodeMessage, type MessageOf } from "../../protocol/ordering/messages.ts";
import { type Member, memberOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import { reasonOf } from "../../server/recovery/reasons.ts";
import { provenBatches, provenPrefix } from "../../server/snapshot/history-proof.ts";
import type { Download } from "./download-contract.ts";
import { PlanFailed } from "./failures.ts";
import { holdsLog } from "./plan.ts";

const SCARCE_PERIODS_MAX = 12;

type Place = Pick<Position, "instance" | "digest">;

interface Segment {
  readonly record: Uint8Array;
  readonly last: Place;
}

/** `investedMs` is what the chunks took, which another plan would cost again. @throws PlanFailed */
export async function downloadLog(download: Download, investedMs: number): Promise<void> {
  const { plan, chain, clock, periodMs, writer, onPhase } = download;
  const { header, end } = plan;
  const spentMs = new Map<ReplicaId, number>();
  let scarceMs = 0;
  for (let at: Place = header; at.instance < end; ) {
    const sinceMs = clock.monotonicMs();
    const { record, last, source, holders } = await fetchSegment(download, at, spentMs);
    if (holders.length < chain.newest.weakQuorum) scarceMs += clock.monotonicMs() - sinceMs;
    if (scarceMs > Math.max(SCARCE_PERIODS_MAX * periodMs, investedMs) && last.instance < end)
      throw new PlanFailed(`the log after its checkpoint arrives too slowly from replica ${source}`, "slow", holders);
    await writer.add("history", record);
    at = last;
    const share = (at.instance - header.instance) / (end - header.instance);
    onPhase({ phase: "log", share, bytes: writer.bytes, donor: source });
  }
}

async function fetchSegment(
  download: Download,
  after: Place,
  spentMs: Map<ReplicaId, number>,
): Promise<Segment & { source: ReplicaId; holders: ReplicaId[] }> {
  const { chain, client, clock, plan, poll } = download;
  const from = after.instance + 1;
  const sources = poll.offers.filter((offer) => holdsLog(offer, from)).map(({ replica }) => replica);
  const spentBy = (member: ReplicaId): number => spentMs.get(member) ?? 0;
  let trouble = "no replica has it";
  for (const source of sources.sort((a, b) => spentBy(a) - spentBy(b))) {
    const sinceMs = clock.monotonicMs();
    const { value, problem } = await client.history(memberOf(chain.newest, source) as Member, { from, to: plan.end });
    const segment = value?.from === from ? cutProven(download, value) : null;
    spentMs.set(source, spentBy(source) + clock.monotonicMs() - sinceMs);
    trouble = `replica ${source} ${problem ?? "provided no proof for it"}`;
    if (!segment) continue;
    // The certificate covers the digest before the segment, too.
    if (value?.previous !== after.digest) throw new PlanFailed(reasonOf("CHECKPOINT_HISTORY"), "lied", [plan.donor]);
    return { source, holders: sources.slice(sources.indexOf(source)), ...segment };
  }
  throw new PlanFailed(`the log from instance ${from} onward: ${trouble}`, "unavailable", sources);
}

/** The proven batches up to the plan's end, as a record; null if there are none. */
function cutProven({ crypto, chain, plan }: Download, history: MessageOf<"HISTORY">): Segment | null {
  const proven = provenBatches(crypto, chain, history).slice(0, plan.end - history.from + 1);
  const last = proven.at(-1);
  if (!last) return null;
  const record = encodeMessage(provenPrefix(crypto, history, proven.length));
  // Cutting adds links to the proof, perhaps too many. The invalid file would then count against the donor.
  return isRejection(decodeMessage(record)) ? null : { record, last };
}
