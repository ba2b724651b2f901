/** When a replica calls itself ready. A hanging disk does not block its status reports. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { parseReady } from "../../../protocol/config/member-file.ts";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { datedRoot } from "../../../protocol/membership/ready-age.ts";
import { Health, type HealthParts } from "../../../server/health/status.ts";
import { Metrics } from "../../../server/network/admin/metrics.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const ALARM = { code: "DISK_STALLED", detail: "the disk under /data", sinceMs: 0 };

/** The only member of a cluster, while it opens its stores. */
function opening() {
  const disk = { stalled: false, alarm: ALARM };
  const view = { id: 0, n: 1, f: 0, quorum: 1, weakQuorum: 1, members: [{ id: 0 }] };
  const host = {
    stage: { type: "opening" },
    views: { chain: { newest: view } },
    alarms: [],
    lastDiskUse: { journalBytes: 1, stateBytes: 2 },
    diskUse: vi.fn(() => new Promise(() => undefined)),
  };
  const parts = {
    config: { replica: 0, cluster: { id: "", genesis: "" } },
    host,
    disk,
    alarming: [disk],
    monitor: { alarms: [] },
    portAlarm: { list: [] },
    logNames: { alarm: (alarm: unknown) => alarm },
    voters: { hindrance: () => null },
    metrics: { faultsOfReplicas: () => [] },
    observations: { list: () => [] },
    settings: {},
  };
  return { disk, host, health: new Health(parts as unknown as HealthParts) };
}

test("a joiner signs a READY only if it can vote and date it by its clock, although it has a proven state", () => {
  const identity = newIdentity(nodeCrypto);
  const digest = "d".repeat(32);
  const view = { digest, weakQuorum: 1, members: [] };
  const core = { current: false, knowsTime: true, time: { aheadMs: 0, clockMs: 1 }, lastDecided: 1 };
  const replica = { core, requestProvenState: () => ({ instance: 1, root: digest }) };
  const member = { id: 4, host: "localhost", peerPort: 1, clientPort: 2 };
  const parts = {
    config: { replica: 4, member, cluster: { id: digest } },
    host: { stage: { type: "replica", replica, executor: { view } }, views: { chain: { newest: view } } },
    keys: { current: identity },
  };
  const health = new Health(parts as unknown as HealthParts);
  expect(health.ready()).toBeNull();
  core.current = true;
  expect(health.ready()).toEqual(expect.any(String));
  core.time.aheadMs = 10_001;
  expect(health.ready()).toBeNull();
  core.time.aheadMs = 10_000;
  expect(parseReady(health.ready() ?? "")?.ready.root).toBe(datedRoot(digest, core.time.clockMs));
  core.knowsTime = false;
  expect(health.ready()).toBeNull();
});

test("a stalled disk fails the readiness check, but not the liveness check", () => {
  const { disk, health } = opening();
  expect(health.readyz().checks).toContainEqual({ name: "disk", ok: true });
  disk.stalled = true;
  expect(health.readyz().checks).toContainEqual({ name: "disk", ok: false });
  expect(health.livez().ok).toBe(true);
});

test("while the disk hangs, the status shows the alarm and last known sizes, and queries the disk only once", async () => {
  const { host, health } = opening();
  const first = health.status();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(await first).toMatchObject({ alarms: [ALARM], disk: host.lastDiskUse });
  expect(await health.status()).toMatchObject({ alarms: [ALARM], disk: host.lastDiskUse });
  expect(host.diskUse).toHaveBeenCalledOnce();
});

test("each figure of a running replica appears under its own metric", async () => {
  const view = { n: 4, quorum: 3, weakQuorum: 2, rotation: 0, members: [{ id: 0 }, { id: 1 }] };
  const ordering = { view: 2, regency: 4, leader: 0, onProbation: [1], handovers: 5, lastDecided: { instance: 10 } };
  const state = { ...ordering, pendingRequests: 6, pendingBytes: 400 };
  const replica = {
    core: {
      state,
      leader: 0,
      lastDecided: 10,
      time: { aheadMs: 1_500, clockCorrectionMs: 250 },
      statusOf: () => undefined,
    },
    readiness: {},
    space: { refusesSome: true },
    archive: { status: { checkpoints: { confirmed: { timeMs: 7_000 } } } },
    trees: { status: [{ prefix: "pub/", keys: 5, bytes: 2048, waitingCuts: 3 }] },
    executedInstance: 9,
    watches: { count: 8 },
    requestCounts: { OK: 11 },
  };
  const usage = [{ party: "a", quota: null, used: 21, keys: 22, leases: 23, changes: 24, changeBytes: 25 }];
  const executor = {
    view,
    level: LEVEL_NEWEST,
    revision: 77,
    spaceReports: { isShort: () => false },
    governed: { grants: { expiring: () => [] }, rules: { usage } },
    history: { compacted: 12, kept: { changes: 3, bytes: 90, most: { seconds: 60, changes: 100, bytes: 1000 } } },
  };
  const links = { connected: () => [1], queuedBytes: () => 31, traffic: () => ({ sentBytes: 32, receivedBytes: 33 }) };
  const seen = [
    { replica: 1, kind: "dispute", leader: 0, count: 2 },
    { replica: 1, kind: "root", leader: null, count: 3 },
  ];
  const metrics = new Metrics();
  const parts = {
    config: { replica: 0, cluster: { view } },
    host: {
      stage: { type: "replica", replica, executor, links, gateway: { connections: 13 } },
      recovery: { phase: "log", donor: null, bytes: 41, bytesTotal: 42, bytesPerSecond: 43, secondsLeft: 44 },
      alarms: [ALARM, { ...ALARM, code: "LEVEL_LOW" }],
      diskUse: async () => ({ journalBytes: 1, stateBytes: 2 }),
    },
    metrics,
    disk: {},
    alarming: [],
    monitor: { alarms: [] },
    portAlarm: { list: [] },
    logNames: { alarm: (alarm: unknown) => alarm },
    voters: { hindrance: () => null, votes: () => true, roundTrips: { milliseconds: () => 20, leastMs: () => 10 } },
    evidence: { accused: [1] },
    observations: { list: () => seen },
    countProposals: async () => 0,
  };
  const text = await new Health(parts as unknown as HealthParts).metrics().finally(() => metrics.close());
  const samples = text.match(/^quorate_(?!process|nodejs|batch|phase).*/gm)?.filter((line) => !line.endsWith(" 0"));
  expect(samples?.join("\n")).toMatchInlineSnapshot(`
    "quorate_view 2
    quorate_regency 4
    quorate_is_leader 1
    quorate_refuses_puts 1
    quorate_members 4
    quorate_voting_members 2
    quorate_quorum 3
    quorate_weak_quorum 2
    quorate_leaders_on_probation 1
    quorate_instances_decided 10
    quorate_instances_executed 9
    quorate_store_revision 77
    quorate_pending_requests 6
    quorate_pending_bytes 400
    quorate_time_ahead_seconds 1.5
    quorate_clock_error_seconds -0.25
    quorate_client_connections 13
    quorate_watches 8
    quorate_history_oldest_revision 12
    quorate_history_changes 3
    quorate_history_bytes 90
    quorate_history_seconds_max 60
    quorate_history_changes_max 100
    quorate_history_bytes_max 1000
    quorate_alarms 1
    quorate_level_low 1
    quorate_transfer_active 1
    quorate_transfer_bytes 41
    quorate_transfer_bytes_wanted 42
    quorate_transfer_bytes_per_second 43
    quorate_transfer_seconds_left 44
    quorate_state_confirmed_timestamp_seconds 7
    quorate_leader_handovers_total 5
    quorate_requests_total{result="OK"} 11
    quorate_lies_total{replica="1",kind="root"} 3
    quorate_disputes_total{replica="1",leader="0"} 2
    quorate_replica_connected{replica="1"} 1
    quorate_replica_round_trip_seconds{replica="1"} 0.02
    quorate_contradiction{replica="1"} 1
    quorate_disk_bytes{store="journal"} 1
    quorate_disk_bytes{store="state"} 2
    quorate_transfer_phase{phase="log",donor="none"} 1
    quorate_tree_keys{prefix="pub/"} 5
    quorate_tree_bytes{prefix="pub/"} 2048
    quorate_tree_waiting_cuts{prefix="pub/"} 3
    quorate_party_used_bytes{party="a"} 21
    quorate_party_keys{party="a"} 22
    quorate_party_leases{party="a"} 23
    quorate_party_history_changes{party="a"} 24
    quorate_party_history_bytes{party="a"} 25
    quorate_replica_sent_bytes_total{replica="1"} 32
    quorate_replica_received_bytes_total{replica="1"} 33
    quorate_replica_queued_bytes{replica="1"} 31"
  `);
});
