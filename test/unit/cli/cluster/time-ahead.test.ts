/** What `kv status` and a join make of the members' reports that the cluster's time is ahead. */
import { describe, expect, test } from "vitest";
import { requireNoLead } from "../../../../admin/members/time-ahead.ts";
import { listFaults } from "../../../../cli/cluster/health.ts";
import { statusTable } from "../../../../cli/cluster/status-text.ts";
import type { View } from "../../../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../../../protocol/status.ts";

const HOUR_MS = 3_600_000;
const [LEAD_MS, LIE_MS] = [9 * HOUR_MS, 2_400 * HOUR_MS];
const LASTING = /^the cluster's time is 9 h ahead of the clocks, so .* refused for 9 h, or up to 18 h under steady/;
const SIZES = { mode: "bft", n: 4, f: 1, quorum: 3, rotation: 0, reachable: 4 } as const;

function reportOf(timeAheadMs: number, more: Partial<ReportedStatus> = {}): ReportedStatus {
  const at = { cluster: "", view: 0, regency: 0, leader: 0, decided: 9, executed: 9, revision: "0", historyDigest: "" };
  const alarms = timeAheadMs >= 5_000 ? [{ code: "TIME_AHEAD", detail: `${timeAheadMs} ms`, sinceMs: 0 }] : [];
  return { replica: 0, level: 12, levelNewest: 12, timeAheadMs, alarms, ...at, ...more };
}

function clusterOf(...reports: (ReportedStatus | number)[]) {
  const replicas = reports.map((report, replica) => {
    const status = typeof report === "number" ? reportOf(report) : report;
    return { replica, host: "", adminPort: 0, problem: null, status };
  });
  return { ...SIZES, replicas };
}

describe("kv status", () => {
  test.each([0, 20_000, LEAD_MS, LIE_MS])("fails with the true duration if one member claims a lead of %d ms", (ms) => {
    for (const cluster of [clusterOf(ms, LEAD_MS, LEAD_MS, LEAD_MS), clusterOf(ms, LEAD_MS, LEAD_MS)]) {
      expect(listFaults(cluster)).toEqual([expect.stringMatching(LASTING)]);
      expect(statusTable(cluster).split("\n")).toContainEqual(expect.stringMatching(LASTING));
      expect(statusTable(cluster)).not.toMatch(/TIME_AHEAD.* \d+ ms/);
    }
  });

  test("states no duration for a lead that one member claims alone", () => {
    expect(listFaults(clusterOf(0, 0, LIE_MS, 0))).toEqual(["replica 2 has the alarm TIME_AHEAD"]);
  });

  test("fails without a duration if too few voting members report to outweigh a liar", () => {
    const faults = listFaults(clusterOf(LEAD_MS, 20_000, reportOf(0, { votes: false })));
    expect(faults).toEqual(["replica 0 has the alarm TIME_AHEAD", "replica 1 has the alarm TIME_AHEAD"]);
  });

  test("passes while the lead is too small to refuse anything", () => {
    expect(listFaults(clusterOf(10_000, 10_000, 10_000, 10_000))).toEqual([]);
    expect(listFaults(clusterOf(10_001, 10_001, 10_001, 10_001))).toHaveLength(1);
  });

  test("names no receipts in crash mode, which has none", () => {
    const [fault] = listFaults({ ...clusterOf(LEAD_MS, LEAD_MS, LEAD_MS), mode: "cft" });
    expect(fault).toContain("so new members and key rotations are refused");
  });
});

describe("a change that needs a READY", () => {
  /** The fourth member never answers. */
  const check = (...leadsMs: number[]) =>
    requireNoLead(
      ({ id }) => (id < leadsMs.length ? Promise.resolve(reportOf(leadsMs[id] as number)) : new Promise(() => {})),
      { ...SIZES, members: [0, 1, 2, 3].map((id) => ({ id })) } as unknown as View,
    );

  test.each([0, LIE_MS])("is refused with the true duration if one member claims a lead of %d ms", async (ms) => {
    await expect(check(ms, LEAD_MS, LEAD_MS)).rejects.toMatchObject({
      code: "REFUSED",
      message: expect.stringMatching(LASTING),
      detail: { reason: "TIME_AHEAD" },
    });
  });

  test("is not refused on the word of one member", async () => {
    await expect(check(LIE_MS, 0, 0)).resolves.toBeUndefined();
  });
});
