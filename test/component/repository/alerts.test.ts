// Tier: external
/** docs/monitoring/ under promtool: exactly which alerts fire in each situation, and that the panels have data. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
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
    members: always(4),
    voting_members: always(4),
    leader: always(0),
    instances_behind: always(0),
    cluster_refuses_puts: always(0),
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
    (id) => ({ ...IDLE, ready: "_", members: "_", voting_members: "_", ...(id < 2 ? without(2, 3) : without(0, 1)) }),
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
  "the former leader is cut off, and the others are idle": [
    (id) =>
      id === 0
        ? { ...UNREADY, ...without(1, 2, 3), pending_requests: always(3) }
        : { ...IDLE, ...without(0), is_leader: changesTo(0, id === 1 ? 1 : 0) },
    "ReplicaDisconnected ReplicaNotReady",
  ],
  "a member is removed": [() => ({ 'replica_connected replica="4"': changesTo(1, "stale") }), ""],
  "one replica claims to be far ahead": [onReplica0({ instances_executed: always(1e9) }), ""],
  "one disk is low": [onReplica0({ refuses_puts: changesTo(0, 1), alarms: changesTo(0, 1) }), "Alarm"],
  "one replica claims that puts are refused": [onReplica0({ cluster_refuses_puts: always(1) }), ""],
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
  "the states are split": [onReplica0({ state_split: changesTo(0, 1) }), "StateSplit"],
  "the level is low during an upgrade": [() => ({ level_low: always(1) }), ""],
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

const voting = (members: number): Replica => ({ voting_members: changesTo(4, members) });
const STUCK_LEADER: Replica = { is_leader: always(1), pending_requests: always(3) };

/** The same for a party that scrapes only replica 1. */
const PARTY_SITUATIONS: Readonly<Record<string, readonly [Replica, string]>> = {
  "all are healthy": [{}, ""],
  "its replica is down": [down(1), "ReplicaDown"],
  "its replica has never answered": [
    { ...Object.fromEntries(Object.keys(healthy(1)).map((name) => [name, "_"])), up: always(0) },
    "ReplicaDown",
  ],
  "its replica is down, and is the only member": [
    { ...down(1), members: changesTo(1, "stale") },
    "NoQuorum ReplicaDown",
  ],
  "its replica recovers": [{ ...UNREADY, ...voting(3) }, "ReplicaNotReady"],
  "its replica lags": [{ instances_behind: changesTo(0, 5_000) }, "ReplicaBehind"],
  "its disk is full": [{ ...UNREADY, ...voting(3), refuses_puts: changesTo(0, 1) }, "ReplicaNotReady"],
  "its disk is full, and clients keep writing": [
    { ...UNREADY, ...voting(3), refuses_puts: changesTo(0, 1), 'requests_total result="busy"': "0x4 1+1x30" },
    "ReplicaNotReady",
  ],
  "its replica led, and is cut off": [
    { ...UNREADY, ...STUCK_LEADER, ...without(0, 2, 3), ...voting(0) },
    "QuorumNotSeen ReplicaDisconnected ReplicaNotReady",
  ],
  "its replica leads, and decides nothing": [{ ...IDLE, ...STUCK_LEADER }, "WritesStopped"],
  "another member is down": [{ ...without(3), ...voting(3) }, "ReplicaDisconnected"],
  "another member does not vote": [voting(3), "MemberNotVoting"],
  "two others are down": [
    { ...UNREADY, ...without(2, 3), ...voting(2) },
    "QuorumNotSeen ReplicaDisconnected ReplicaNotReady",
  ],
  "there is no leader": [{ ...UNREADY, ...voting(0) }, "QuorumNotSeen ReplicaNotReady"],
  "the cluster refuses puts": [{ refuses_puts: changesTo(0, 1), cluster_refuses_puts: changesTo(0, 1) }, "PutsRefused"],
  "a leader has crashed once": [fault("LEADER_DOWN", "_x4 1x30"), ""],
  "a leader is repeatedly slow": [fault("SLOW_LEADER", "0+2x35"), "ReplicaMisbehaves"],
};

function seriesOf(id: number, replica: Replica): object[] {
  return Object.entries(replica).flatMap(([key, values]) => {
    const [name, labels = ""] = key.split(" ");
    const series = `${name === "up" ? name : `quorate_${name}`}{job="quorate",instance="${id}",${labels}}`;
    return labels === `replica="${id}"` ? [] : [{ series, values }];
  });
}

function scrape(ids: readonly number[], changes: (id: number) => Replica): object {
  return { interval: "1m", input_series: ids.flatMap((id) => seriesOf(id, { ...healthy(id), ...changes(id) })) };
}

function expectFiring(alerts: string): object {
  const expr = 'group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[20m]))';
  const samples = (alerts.match(/\w+/g) ?? []).map((alert) => ({ labels: `{alertname="Quorate${alert}"}`, value: 1 }));
  return { promql_expr_test: [{ expr, eval_time: "20m", exp_samples: samples }] };
}

function runPromtool(tests: readonly object[]): void {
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
}

test("the Prometheus rules fire exactly the expected alerts in each scenario", ({ skip }) => {
  skip(MISSING !== null, MISSING ?? "");
  runPromtool(
    Object.entries(SITUATIONS).map(([name, [changes, alerts]]) => ({
      name,
      ...scrape([0, 1, 2, 3], changes),
      ...expectFiring(alerts),
    })),
  );
});

test("the Prometheus rules fire exactly the expected alerts for a party that scrapes only its replica", ({ skip }) => {
  skip(MISSING !== null, MISSING ?? "");
  runPromtool(
    Object.entries(PARTY_SITUATIONS).map(([name, [changes, alerts]]) => ({
      name,
      ...scrape([1], () => changes),
      ...expectFiring(alerts),
    })),
  );
});

test("every dashboard panel has data at one scrape a minute, of one follower or of all replicas", ({ skip }) => {
  skip(MISSING !== null, MISSING ?? "");
  const dashboard = readFileSync(new URL("../../../docs/monitoring/grafana.json", import.meta.url), "utf8");
  const { panels } = JSON.parse(dashboard.replaceAll("$job", "quorate")) as {
    panels: { title: string; targets: { expr: string }[] }[];
  };
  const others = [...dashboard.matchAll(/quorate_(\w+)/g)]
    .map(([, name = ""]) => name)
    .filter((name) => !(name in healthy(1)));
  const rising: Replica = Object.fromEntries(
    others.map((name) => [`${name} source="message",phase="journal",le="+Inf"`, RISES]),
  );
  const values: Readonly<Record<string, string>> = {
    "Members that vote": "== 4",
    Leader: 'and on (replica) label_replace(vector(1), "replica", "0", "", "")',
    "Changes per second": "> 33 < 34",
  };
  const queries = panels.flatMap(({ title, targets }) =>
    targets.map(({ expr }) => ({
      expr: `group((${expr}) ${values[title] ?? ""})`,
      // Between two scrapes, where a range of one minute has a single sample.
      eval_time: "10m30s",
      exp_samples: [{ labels: "{}", value: 1 }],
    })),
  );
  runPromtool([[1], [0, 1, 2, 3]].map((ids) => ({ ...scrape(ids, () => rising), promql_expr_test: queries })));
});
