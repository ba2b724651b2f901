/**
 * Estimates the answer to `USAGE_READ` from the status of replicas up to release 0.4.0. They report only each party's
 * totals, so the history has a single part, and every change counts as if it had created a key.
 */

import type { CallOptions } from "../../client/base/kv-types.ts";
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import { EVERY_PARTY, QUOTA_PREFIX, quotaIn, weightOf } from "../../protocol/governance/rules.ts";
import type { UsagePage } from "../../protocol/governance/usage-read.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { ReportedStatus } from "../../protocol/status.ts";
import { JOINT_WRITER } from "../../protocol/store/stamp.ts";
import { type AbsenceSources, STATUS, statusIn } from "./absence.ts";
import type { GovernanceReads } from "./reads.ts";
import { median } from "./settling.ts";

export interface OlderSources extends Pick<AbsenceSources, "members" | "known"> {
  readonly reads: Pick<GovernanceReads, "present">;
}

type Row = NonNullable<ReportedStatus["usage"]>[number];

export async function readStatuses({ known, members }: OlderSources): Promise<ReportedStatus[]> {
  const answers = await Promise.all(reachedView(known()).members.map((member) => members.ask(member, STATUS)));
  return answers.flatMap((answer) => statusIn(answer) ?? []);
}

/** Null if fewer than a quorum report their usage. */
export async function estimateUsage(sources: OlderSources, wait: CallOptions): Promise<UsagePage | null> {
  const statuses = (await readStatuses(sources)).filter(({ usage }) => usage);
  if (statuses.length < sources.known().chain.newest.quorum) return null;
  const rowsOf = (party: string): Row[] =>
    statuses.flatMap(({ usage }) => usage?.find((row) => row.party === party) ?? []);
  const medianOf = (party: string, numberOf: (row: Row) => number | undefined): number =>
    median(rowsOf(party).map((row) => numberOf(row) ?? 0));
  const names = [...new Set(statuses.flatMap(({ usage }) => usage?.map(({ party }) => party) ?? []))].filter(
    (party) => 2 * rowsOf(party).length > statuses.length,
  );
  const holders = names.map((holder) => {
    const changes = medianOf(holder, (row) => row.changes);
    const changeBytes = medianOf(holder, (row) => row.changeBytes);
    const created = weightOf({ keys: changes, keyBytes: changeBytes, valueBytes: 0, leases: 0 });
    return { holder, used: medianOf(holder, ({ used }) => used), history: [{ changes, changeBytes, created }] };
  });
  const inForce = names
    .filter((party) => party !== "")
    .map((party) => ({ party, bytes: medianOf(party, ({ quota }) => quota ?? Infinity) }));
  return {
    quotas: await readQuotas(sources, inForce, wait),
    retainedSeconds: median(statuses.map(({ history }) => history?.most.seconds ?? 0)),
    changes: median(statuses.map(({ history }) => history?.changes ?? 0)),
    cuts: [],
    holders,
  };
}

/**
 * The status does not say whether a party's quota is its own or the default. The keys do, even to a reader that may not
 * see values.
 */
async function readQuotas(
  { reads }: OlderSources,
  inForce: UsagePage["quotas"],
  wait: CallOptions,
): Promise<UsagePage["quotas"]> {
  const keys = [...inForce.map(({ party }) => party), EVERY_PARTY].map((party) => QUOTA_PREFIX + party);
  const asked = keys.map((key) => ({ from: bytesOf(key), to: bytesOf(`${key}\0`) }));
  const { ranges } = await reads.present({ ranges: asked, clients: [] }, wait);
  const isSet = (at: number): boolean => ranges[at]?.writers.some(({ id }) => latin1(id) === JOINT_WRITER) ?? false;
  const own = inForce.filter((_, at) => isSet(at));
  if (!isSet(inForce.length)) return own;
  const value = quotaIn(EVERY_PARTY, latin1(ranges.at(-1)?.value ?? bytesOf("")));
  const bytes = typeof value === "number" ? value : (inForce.find((_, at) => !isSet(at))?.bytes ?? 0);
  return [{ party: EVERY_PARTY, bytes }, ...own];
}
