// Tier: external
/** docs/monitoring/alerts.yml under promtool: which alerts fire in each situation, and that no others do. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { SOAK } from "../../support/soak.ts";
import { temporaryFolder } from "../../unit/cli/streams.ts";

/** The series have one value per minute, so finer evaluation mostly repeats itself. */
const EVALUATION = SOAK ? "15s" : "1m";
const RULES = fileURLToPath(new URL("../../../docs/monitoring/alerts.yml", import.meta.url));
const MISSING = spawnSync("promtool", ["--version"]).status === 0 ? null : "promtool is not installed";

/** Maps a metric name (without `quorate_`) and its labels to a series in promtool's notation, one value per minute. */
type Replica = Readonly<Record<string, string>>;

/** One value for five minutes, then another. */
const changesTo = (before: number, after: number | "stale"): string =>
  `${before}x4 ${after === "stale" ? after : `${after}x30`}`;
const always = (value: number): string => `${value}x35`;
const RISES = "0+2000x35";
const STALLS = "0+2000x4 8000x30";

function healthy(id: number): Replica {
  const links = [0, 1, 2, 3]
    .filter((peer) => peer !== id)
    .map((peer) => [`replica_connected replica="${peer}"`, always(1)]);
  return {
    up: always(1),
    ready: always(1),
    quorum: always(3),
    weak_quorum: always(2),
    refuses_puts: always(0),
    is_leader: always(id === 0 ? 1 : 0),
    pending_requests: always(3),
    instances_decided: RISES,
    instances_executed: RISES,
    ...Object.fromEntries(links),
  };
}

function down(id: number): Replica {
  const ended = Object.entries(healthy(id)).map(([name, values]) => [name, `${values.replace("x35", "x4")} stale`]);
  return { ...Object.fromEntries(ended), up: changesTo(1, 0) };
}

const without = (...peers: number[]): Replica =>
  Object.fromEntries(peers.map((peer) => [`replica_connected replica="${peer}"`, changesTo(1, 0)]));
const IDLE: Replica = { pending_requests: always(0), instances_decided: STALLS, instances_executed: STALLS };
const UNREADY: Replica = { ...IDLE, ready: changesTo(1, 0) };
const fault = (code: string, values: string): Replica => ({
  [`rejected_total source="message",from="2",code="${code}"`]: values,
});
const lie = (replica: number, kind: string): Replica => ({
  [`lies_total replica="${replica}",kind="${kind}"`]: "_x4 1x30",
});
const disputes = (values: string): Replica => ({ 'disputes_total replica="2",leader="1"': values });
const quota = (used: number): Replica => ({
  'party_quota_bytes party="alice"': always(1_000),
  'party_used_bytes party="alice"': always(used),
  'party_quota_bytes party=""': always(0),
  'party_used_bytes party=""': always(10),
});
const onReplica0 = (series: Replica) => (id: number) => (id === 0 ? series : {});

/** What differs from a healthy replica, and all alerts that fire within twenty minutes. */
const SITUATIONS: Readonly<Record<string, readonly [(id: number) => Replica, string]>> = {
  "busy and healthy": [() => ({}), ""],
  "idle and healthy": [() => IDLE, ""],
  "a follower is down": [(id) => (id === 3 ? down(id) : without(3)), "ReplicaDown ReplicaDisconnected"],
  "the leader of an idle cluster is down": [
    (id) => (id === 0 ? down(id) : { ...IDLE, ...without(0) }),
    "ReplicaDown ReplicaDisconnected",
  ],
  "Prometheus reaches only one replica": [(id) => (id < 3 ? down(id) : {}), "ReplicaDown"],
  "two are down": [
    (id) => (id > 1 ? down(id) : { ...UNREADY, ...without(2, 3) }),
    "NoQuorum ReplicaDown ReplicaDisconnected ReplicaNotReady",
  ],
  "all are down": [down, "NoQuorum ReplicaDown"],
  "all targets have left service discovery": [(id) => ({ ...down(id), up: changesTo(1, "stale") }), "TargetsGone"],
  "two disks are lost": [() => UNREADY, "NoQuorum ReplicaNotReady"],
  "one faulty replica claims to be ready": [(id) => (id === 3 ? IDLE : UNREADY), "NoQuorum ReplicaNotReady"],
  "a cluster on an earlier release is partitioned in halves": [
    (id) => ({ ...IDLE, ready: "_", ...(id < 2 ? without(2, 3) : without(0, 1)) }),
    "NoQuorum ReplicaDisconnected",
  ],
  "there is no leader": [() => ({ ...UNREADY, is_leader: always(0) }), "NoLeader NoQuorum ReplicaNotReady"],
  "pending requests are not decided": [() => ({ ...IDLE, pending_requests: always(3) }), "WritesStopped"],
  "the former leader is cut off": [
    (id) =>
      id === 0
        ? { ...UNREADY, ...without(1, 2, 3), pending_requests: always(3) }
        : { ...without(0), is_leader: changesTo(0, id === 1 ? 1 : 0) },
    "ReplicaBehind ReplicaDisconnected ReplicaNotReady",
  ],
  "a member is removed": [() => ({ 'replica_connected replica="4"': changesTo(1, "stale") }), ""],
  "one replica claims to be far ahead": [onReplica0({ instances_executed: always(1e9) }), ""],
  "one disk is low": [onReplica0({ refuses_puts: changesTo(0, 1), alarms: changesTo(0, 1) }), "Alarm"],
  "all disks are low": [() => ({ refuses_puts: changesTo(0, 1) }), "PutsRefused"],
  "the first invalid signature is seen": [onReplica0(fault("WRITE_SIGNATURE", "_x4 1x30")), "ReplicaMisbehaves"],
  "a correct replica earns one vote conflict": [() => fault("VOTE_CONFLICT", "_x4 1x30"), ""],
  "a correct leader earns one invalid proposal": [() => fault("PROPOSE_INVALID", "_x4 1x30"), ""],
  "one replica has seen one lie": [onReplica0(lie(2, "vote")), "ReplicaLies"],
  "there was one dispute": [onReplica0(disputes("_x2 1x32")), ""],
  "there was one burst of disputes": [onReplica0(disputes("_x2 1 50x31")), ""],
  "disputes recur": [onReplica0(disputes("0+1x35")), "DisputesRecur"],
  "disputes recur with a voter that lies": [onReplica0({ ...disputes("0+1x35"), ...lie(2, "vote") }), "ReplicaLies"],
  "disputes recur with a leader that lies": [onReplica0({ ...disputes("0+1x35"), ...lie(1, "vote") }), "ReplicaLies"],
  "a leader has crashed once": [() => fault("LEADER_DOWN", "_x4 1x30"), ""],
  "a leader has frozen once": [() => fault("LEADER_SILENT", "_x4 1x30"), ""],
  "a request was overdue once": [() => fault("REQUEST_OVERDUE", "_x4 1x30"), ""],
  "a leader is repeatedly slow": [() => fault("SLOW_LEADER", "0+2x35"), "ReplicaMisbehaves"],
  "a replica has signed two votes": [
    onReplica0({ 'contradiction replica="2"': "_x4 1x30", ...lie(2, "contradiction") }),
    "Contradiction",
  ],
  "states differ": [onReplica0({ root_mismatches_total: changesTo(0, 1) }), "StatesDiffer"],
  "leaders change often": [() => ({ regency_changes_total: "0+1x35" }), "LeaderChangesOften"],
  "administrators move the leader often": [
    () => ({ regency_changes_total: "0+1x35", leader_moves_total: "0+1x35" }),
    "",
  ],
  "requests are refused": [onReplica0({ 'requests_total result="busy"': RISES }), "TooManyRequests"],
  "a disk is slow": [
    onReplica0({
      'phase_seconds_bucket phase="journal",le="0.05"': always(0),
      'phase_seconds_bucket phase="journal",le="1"': RISES,
      'phase_seconds_bucket phase="journal",le="+Inf"': RISES,
    }),
    "DiskSlow",
  ],
  "a CPU is slow": [onReplica0({ nodejs_eventloop_lag_p99_seconds: always(0.5) }), "CpuSlow"],
  "a clock is behind": [onReplica0({ clock_error_seconds: changesTo(0, -9) }), "ClockWrong"],
  "a quota is nearly used up": [() => quota(950), "QuotaNearlyFull"],
  "one replica claims that a quota is used up": [(id) => quota(id === 0 ? 1_000 : 500), ""],
  "a proposal is pending": [() => ({ pending_proposals: always(1) }), "ProposalPending"],
  "one replica claims that a proposal is pending": [(id) => ({ pending_proposals: always(id === 0 ? 1 : 0) }), ""],
  "log lines are lost": [onReplica0({ log_lines_lost_total: changesTo(0, 9) }), "LogLinesLost"],
};

function seriesOf(id: number, replica: Replica): object[] {
  return Object.entries(replica).flatMap(([key, values]) => {
    const [name, labels = ""] = key.split(" ");
    const series = `${name === "up" ? name : `quorate_${name}`}{job="quorate",instance="${id}",${labels}}`;
    return labels === `replica="${id}"` ? [] : [{ series, values }];
  });
}

test("the Prometheus rules fire exactly the expected alerts in each scenario", ({ skip }) => {
  skip(MISSING !== null, MISSING ?? "");
  const tests = Object.entries(SITUATIONS).map(([name, [changes, alerts]]) => ({
    name,
    interval: "1m",
    input_series: [0, 1, 2, 3].flatMap((id) => seriesOf(id, { ...healthy(id), ...changes(id) })),
    promql_expr_test: [
      {
        expr: 'group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[20m]))',
        eval_time: "20m",
        exp_samples: (alerts.match(/\w+/g) ?? []).map((alert) => ({
          labels: `{alertname="Quorate${alert}"}`,
          value: 1,
        })),
      },
    ],
  }));
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  writeFileSync(
    folder.in("tests.json"),
    JSON.stringify({ rule_files: [RULES], evaluation_interval: EVALUATION, tests }),
  );
  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", folder.in("tests.json")], {
    encoding: "utf8",
  });
  expect(status, stdout + stderr).toBe(0);
});
