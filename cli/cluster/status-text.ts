/** Formats the replicas' unverified reports for `kv status`. */

import { explain, type MemberVerdict } from "../../admin/members/judge.ts";
import { bytesOnDisk, millisecondsText, roundTripsIn } from "../../admin/members/measurements.ts";
import { levelInForce, type StatusAnswer } from "../../admin/members/replica-status.ts";
import { isVoting } from "../../admin/members/serving.ts";
import { SPLIT_TEXT, showsSplit } from "../../admin/members/split.ts";
import { describeLead } from "../../admin/members/time-ahead.ts";
import { SHORT_ID_DIGITS } from "../../admin/review/rivals.ts";
import { versionText } from "../../platform/version.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { TIME_AHEAD_ALARM } from "../../protocol/base/time-ahead.ts";
import { quoted } from "../../protocol/config/json-text.ts";
import { shownName } from "../../protocol/governance/names.ts";
import { reachableOf } from "../../protocol/ordering/view.ts";
import type { RecoveryStatus, ReportedStatus } from "../../protocol/status.ts";
import { withProposals } from "../terminal/party-advice.ts";
import { counted, formatBytes, formatDurationMs, printableText, tableText } from "../terminal/text.ts";
import { gainsEnough, leaderAdvice, type Sizes } from "./leader-advice.ts";
import type { AnswerCheck } from "./probe-answers.ts";

interface Named {
  /** The name that a quorum confirms; null if there is none, or no quorum responds. */
  readonly name: string | null;
  /** Hexadecimal. */
  readonly signKey: string;
}

export interface ClusterStatus extends Sizes {
  /** The number of instances after which the leader rotates; 0 if it stays until it fails. */
  readonly rotation: number;
  readonly reachable: number;
  /** Whether a change needs several administrators. Omitted from the JSON. */
  readonly needsProposals?: boolean;
  /** The open proposals, read from a quorum; undefined if the read failed. */
  readonly proposals?: readonly { id: string; title: string; approvals: number; needed: number }[] | undefined;
  readonly replicas: readonly (StatusAnswer & Partial<Named>)[];
  readonly verdicts?: readonly MemberVerdict[];
  readonly answerCheck?: AnswerCheck;
}

const COLUMNS = [
  "REPLICA",
  "REACHABLE",
  "VIEW",
  "REGENCY",
  "LEADER",
  "DECIDED",
  "EXECUTED",
  "REVISION",
  "LAG",
  "STATE",
];
/** Columns shown only with `-o table`. */
const WIDE_COLUMNS = ["CHECKPOINT", "LOG", "DISK", "WATCHES"];
const PROPOSALS_SHOWN = 5;

function isAccused({ verdicts = [] }: ClusterStatus, id: number): boolean {
  return verdicts.some(({ verdict, replica }) => replica === id && verdict !== "disputed");
}

/** Counts and advice ignore what accused members report. */
function withoutAccused(cluster: ClusterStatus): ClusterStatus {
  return { ...cluster, replicas: cluster.replicas.filter(({ replica }) => !isAccused(cluster, replica)) };
}

function lagOf(cluster: ClusterStatus, { executed }: ReportedStatus): number {
  return Math.max(executed, ...withoutAccused(cluster).replicas.map(({ status }) => status?.executed ?? 0)) - executed;
}

function shareOf({ bytes, bytesTotal }: RecoveryStatus): number {
  return bytesTotal > 0 ? Math.min(100, Math.floor((100 * bytes) / bytesTotal)) : 0;
}

function stateOf(status: ReportedStatus, lag: number): string {
  return printableText(status.state ?? (lag === 0 ? "ready" : "behind"));
}

function stateCell(status: ReportedStatus, lag: number): string {
  const state = stateOf(status, lag);
  return status.recovery ? `${state} ${shareOf(status.recovery)}%` : state;
}

export function modeText({ mode, rotation }: Pick<ClusterStatus, "mode" | "rotation">): string {
  return `mode=${mode}${rotation > 0 ? ` fault-model=malicious rotation=${rotation}` : ""}`;
}

export function statusTable(cluster: ClusterStatus, options: { wide?: boolean; nowMs?: number } = {}): string {
  const { n, f, quorum, reachable } = cluster;
  const { wide = false, nowMs = Date.now() } = options;
  const trusted = withoutAccused(cluster);
  const columns = wide ? [...COLUMNS.slice(0, -1), ...WIDE_COLUMNS, "STATE"] : COLUMNS;
  const hasNames = cluster.replicas.some(({ name }) => name);
  const header = hasNames ? columns.toSpliced(1, 0, "NAME") : columns;
  const rows = cluster.replicas.map(({ replica, status, problem, name, signKey = "" }) => {
    const who = [String(replica), ...(hasNames ? [shownName(name, signKey)] : [])];
    if (!status) return [...who, "no", ...columns.slice(3).map(() => "-"), printableText(problem ?? "")];
    const { view, regency, leader, decided, executed, revision } = status;
    const lag = lagOf(cluster, status);
    const state = isAccused(cluster, replica) ? "ACCUSED" : stateCell(status, lag);
    const cells = [...who, "yes", view, regency, leader, decided, executed, revision, lag];
    return [...cells, ...(wide ? wideCells(status) : []), state].map(String);
  });
  const sizes = `n=${n} f=${f} quorum=${quorum} reachable=${reachable} ${modeText(cluster)} level=${levelOf(cluster) ?? "-"}`;
  const below = [
    ...splitLines(cluster),
    ...verdictParts(cluster, nowMs).map((parts) => parts.join("\n  ")),
    ...toleranceLines(cluster),
    ...uncheckedLines(cluster),
    ...versionLines(cluster),
    ...levelLines(cluster),
    ...turnLines(trusted),
    ...historyLines(trusted),
    ...confirmationLines(trusted, nowMs),
    ...mirroredLines(cluster),
    ...diskLines(cluster),
    ...(wide ? roundTripTable(cluster) : roundTripLines(cluster)),
    ...leaderLines(trusted, wide),
    ...triedLines(cluster),
    ...proposalLines(cluster),
    ...expiryLines(cluster),
    ...recoveryLines(cluster),
    ...alarmLines(cluster, nowMs),
    ...leadLines(cluster),
  ].map((line) => `${line}\n`);
  return `${sizes}\n${tableText(header, rows)}${below.join("")}`;
}

function listed(ids: readonly number[]): string {
  return `${ids.length === 1 ? "replica" : "replicas"} ${ids.join(",")}`;
}

/** For each verdict: what happened, who saw it and when, and what to do. */
function verdictParts({ verdicts = [], replicas }: ClusterStatus, nowMs: number): string[][] {
  const nameOf = (id: number): string => {
    const { name, signKey = "" } = replicas.find(({ replica }) => replica === id) ?? {};
    return `replica ${id}${name ? ` of ${shownName(name, signKey)}` : ""}`;
  };
  return verdicts.map((found) => {
    const { what, advice } = explain(found, nameOf);
    const own = found.verdict !== "disputed" && found.kinds.includes("answer") ? ["this command"] : [];
    const witnesses = [...(found.witnesses.length > 0 ? [listed(found.witnesses)] : []), ...own].join(" and ");
    const when = `${new Date(found.lastMs).toISOString()} (${formatDurationMs(Math.max(0, nowMs - found.lastMs))} ago)`;
    return [
      `${found.verdict === "disputed" ? "dispute" : `ACCUSED (${found.verdict})`}: ${what}`,
      `seen by ${witnesses}, last at ${when}`,
      advice,
    ];
  });
}

function splitLines(cluster: ClusterStatus): string[] {
  return showsSplit(cluster.replicas, cluster) ? [`SPLIT: ${SPLIT_TEXT}`] : [];
}

function uncheckedLines({ answerCheck: check }: ClusterStatus): string[] {
  if (check?.state !== "incomplete" || check.unchecked.length === 0) return [];
  return [`warning: could not check ${listed(check.unchecked)} for wrong answers: ${check.reason}`];
}

function spareText(spare: number): string {
  return `${spare === 0 ? "no other replica" : `only ${spare} more`} may fail`;
}

/** What remains without the accused members, if there are any. */
function accusedLines(cluster: ClusterStatus): string[] {
  const { n, f, replicas } = cluster;
  const [accused, voting] = [replicas.length - withoutAccused(cluster).replicas.length, countVoting(cluster)];
  if (accused === 0) return [];
  if (accused > f) return [`warning: more than f=${f} replicas are accused, so answers may be wrong`];
  const reachable = reachableOf(cluster);
  const spare = voting - reachable;
  const left = spareText(spare);
  const short = `${reachable} are needed; bring the others back before you stop an accused one`;
  return [`warning: ${voting} of ${n} replicas vote and are not accused, ${spare < 0 ? `but ${short}` : `so ${left}`}`];
}

function countVoting(cluster: ClusterStatus): number {
  return withoutAccused(cluster).replicas.filter(({ status }) => status && isVoting(status)).length;
}

/** Warns if a quorum votes, but not every member. A leader change needs n-f. */
function toleranceLines(cluster: ClusterStatus): string[] {
  const accused = accusedLines(cluster);
  if (accused.length > 0) return accused;
  const [voting, reachable] = [countVoting(cluster), reachableOf(cluster)];
  if (voting < cluster.quorum) return [];
  if (voting === cluster.n) return cluster.f === 0 ? ["warning: f is 0, so one failed replica stops the cluster"] : [];
  if (voting >= reachable)
    return [`warning: ${voting} of ${cluster.n} replicas report that they vote, so ${spareText(voting - reachable)}`];
  return [`warning: only ${voting} replicas report that they are voting; a leader change needs ${reachable} (n-f)`];
}

/**
 * Only if every member reports, because `kv view upgrade` asks them all. A replica that does not vote may not know the
 * level yet.
 */
function levelLines(cluster: ClusterStatus): string[] {
  const level = levelOf(cluster);
  const supported = Math.min(...cluster.replicas.map(({ status }) => status?.levelNewest ?? 0));
  if (level === null || supported <= level || countVoting(cluster) < cluster.quorum) return [];
  const command = `kv view upgrade${supported < LEVEL_NEWEST ? ` --to ${supported}` : ""}${cluster.needsProposals ? " --propose" : ""}`;
  const where = supported > LEVEL_NEWEST ? ", after updating this program" : "";
  return [
    `the cluster is at level ${level}, and all members support level ${supported}; to raise it${where}: ${command}`,
  ];
}

function levelOf(cluster: ClusterStatus): number | null {
  const said = cluster.replicas.flatMap(({ status }) => status?.level ?? []);
  return levelInForce(cluster, said);
}

function wideCells({ checkpoints, log, disk, watches }: ReportedStatus): string[] {
  const newest = checkpoints?.newest;
  const computing = checkpoints?.computing ? "+" : "";
  return [
    newest ? `${newest.instance}${computing}` : checkpoints?.computing ? "computing" : "-",
    log ? `${log.first}-${log.last}` : "-",
    disk ? `${formatBytes(bytesOnDisk(disk))}${disk.low ? " low" : ""}` : "-",
    String(watches ?? "-"),
  ];
}

/** One line for each confirmed instance. */
function confirmationLines({ replicas }: ClusterStatus, nowMs: number): string[] {
  const reports = replicas.flatMap(({ replica, status }) => {
    const confirmed = status?.checkpoints?.confirmed;
    return confirmed === undefined ? [] : [{ replica, instance: 0, timeMs: 0, ...confirmed }];
  });
  return [...new Set(reports.map(({ instance }) => instance))].map((instance) => {
    const group = reports.filter((report) => report.instance === instance);
    const who = group.length === replicas.length ? "" : `: ${listed(group.map(({ replica }) => replica))}`;
    if (instance === 0) return `state not confirmed by a quorum since the start${who}`;
    const ageMs = Math.max(0, nowMs - Math.min(...group.map(({ timeMs }) => timeMs)));
    return `state confirmed by a quorum at instance ${instance}, ${formatDurationMs(ageMs)} ago${who}`;
  });
}

/** One line for each build; during an upgrade, each line lists its replicas. */
function versionLines({ replicas }: ClusterStatus): string[] {
  const builds = new Map<string, number[]>();
  for (const { replica, status } of replicas) {
    if (!status) continue;
    const text = printableText(versionText({ version: status.version ?? "unknown", commit: status.commit ?? null }));
    builds.getOrInsert(text, []).push(replica);
  }
  return [...builds].map(([text, ids]) => `version ${text}${builds.size === 1 ? "" : `: ${listed(ids)}`}`);
}

/** Describes the leader rotation, according to the most advanced replica. */
function turnLines({ rotation, replicas }: ClusterStatus): string[] {
  const furthest = replicas.map(({ status }) => status).sort((a, b) => (b?.decided ?? 0) - (a?.decided ?? 0))[0];
  if (rotation === 0 || !furthest) return [];
  const { leader, decided, onProbation = [] } = furthest;
  const last = (Math.floor((decided + 1) / rotation) + 1) * rotation - 1;
  const failed = onProbation.length > 0 ? `; on probation: ${onProbation.join(",")}` : "";
  return [`replica ${leader} leads up to instance ${last}${failed}`];
}

/** The retained history, according to the most advanced replica. */
function historyLines({ replicas }: ClusterStatus): string[] {
  const [newest] = replicas.map(({ status }) => status).sort((a, b) => (b?.executed ?? 0) - (a?.executed ?? 0));
  if (!newest?.history) return [];
  const { oldest, changes, bytes, most } = newest.history;
  const limits = `${most.seconds} seconds, ${most.changes} changes, ${formatBytes(most.bytes)}`;
  return [
    `history from revision ${oldest} on: ${counted(changes, "change")}, ${formatBytes(bytes)} (limits: ${limits})`,
  ];
}

/** Mirrors can serve a prefix only if a quorum of replicas mirrors it. */
function mirroredLines({ replicas, quorum }: ClusterStatus): string[] {
  const trees = replicas.flatMap(({ replica, status }) =>
    (status?.mirrored ?? []).map((tree) => ({ replica, ...tree })),
  );
  return [...new Set(trees.map(({ prefix }) => prefix))].sort().map((prefix) => {
    const own = trees.filter((tree) => tree.prefix === prefix);
    const idsOf = (some: typeof own): number[] => [...new Set(some.map(({ replica }) => replica))];
    const most = (field: "keys" | "bytes"): number => Math.max(...own.map((tree) => tree[field]));
    const [ids, late] = [idsOf(own), idsOf(own.filter(({ waitingCuts }) => waitingCuts > 1))];
    return [
      `mirrored ${quoted(prefix)}: ${listed(ids)}`,
      `${counted(most("keys"), "key")}, ${formatBytes(most("bytes"))}`,
      ...(late.length > 0 ? [`signed tree heads are delayed on ${listed(late)}`] : []),
      ...(ids.length < quorum
        ? [`no signed tree heads until ${quorum} running replicas list it in their "mirrored" setting`]
        : []),
    ].join("; ");
  });
}

function diskLines({ replicas, needsProposals }: ClusterStatus): string[] {
  const measured = replicas.flatMap(({ replica, status }) =>
    status?.disk ? [{ replica, status, disk: status.disk }] : [],
  );
  const [largest] = measured.sort((a, b) => bytesOnDisk(b.disk) - bytesOnDisk(a.disk));
  if (!largest) return [];
  const { replica, status, disk } = largest;
  const { freeableBytes, asideBytes = 0 } = disk;
  const parts = [`disk: up to ${formatBytes(bytesOnDisk(disk))} (replica ${replica})`];
  if (freeableBytes) {
    const how = status.history ? ` with kv compact --all${needsProposals ? " --propose" : ""}` : "";
    parts.push(`about ${formatBytes(freeableBytes)} can be freed${how}`);
  }
  const mayHoldLostWrites = replicas.some(({ status }) => status?.alarms?.some(({ code }) => code === "OTHER_HISTORY"));
  const advice = mayHoldLostWrites ? "which may hold lost writes; keep them" : "which you may delete";
  if (asideBytes > 0) parts.push(`${formatBytes(asideBytes)} in old stores under aside/, ${advice}`);
  return [parts.join("; ")];
}

function roundTripLines({ replicas }: ClusterStatus): string[] {
  const trips = roundTripsIn(replicas).sort((a, b) => a.milliseconds - b.milliseconds);
  const [shortest, longest] = [trips[0], trips.at(-1)];
  if (!shortest || !longest) return [];
  const range = `${millisecondsText(shortest.milliseconds)} to ${millisecondsText(longest.milliseconds)} ms`;
  return [`round trips: ${range} (longest from replica ${longest.from} to replica ${longest.to})`];
}

function roundTripTable({ replicas }: ClusterStatus): string[] {
  const trips = roundTripsIn(replicas);
  if (trips.length === 0) return [];
  const ids = replicas.map(({ replica }) => replica);
  const cell = (from: number, to: number): string => {
    const trip = trips.find((each) => each.from === from && each.to === to);
    return trip ? millisecondsText(trip.milliseconds) : "-";
  };
  const rows = ids.map((from) => [`from ${from}`, ...ids.map((to) => cell(from, to))]);
  return [tableText(["round trips (ms)", ...ids.map((to) => `to ${to}`)], rows).trimEnd()];
}

function leaderLines(cluster: ClusterStatus, wide: boolean): string[] {
  const advice = leaderAdvice(cluster);
  if (!advice) return [];
  const { leader, quickest, moveTo, estimates } = advice;
  const times = new Map(estimates.map((each) => [each.leader, `${millisecondsText(each.milliseconds)} ms`]));
  const present = leader === quickest ? undefined : estimates.find((each) => each.leader === leader);
  const gains = present && estimates.some((each) => gainsEnough(present.milliseconds, each.milliseconds));
  const others = present ? `, ${times.get(present.leader)} with the current leader, replica ${leader}` : "";
  const stays =
    leader === quickest ? "; it is already the leader" : present && !gains ? "; a move would gain little" : "";
  const doubt = moveTo === null ? `, if you trust replica ${quickest} not to fake slow links` : "";
  const command = `kv leader move ${moveTo ?? quickest}${cluster.needsProposals ? " --propose" : ""}`;
  return [
    `quickest leader: replica ${quickest} (network time per put: about ${times.get(quickest)}${others})${stays}`,
    ...(wide ? [`with each leader: ${[...times].map(([id, time]) => `replica ${id} ${time}`).join(", ")}`] : []),
    ...(gains ? [`for faster writes${doubt}: ${command}`] : []),
  ];
}

function proposalLines({ proposals = [] }: ClusterStatus): string[] {
  const lines = proposals.slice(-PROPOSALS_SHOWN).map(({ id, title, approvals, needed }) => {
    return `  ${id.slice(0, SHORT_ID_DIGITS)} ${printableText(title)} (${approvals} of ${needed} approvals)`;
  });
  return lines.length === 0 ? [] : [`pending proposals: ${proposals.length} (kv proposal list)`, ...lines];
}

/** The report with the median count, so that a faulty replica can neither invent nor hide the warning. */
function expiringIn({ replicas }: ClusterStatus): NonNullable<ReportedStatus["expiring"]> | undefined {
  const reports = replicas.flatMap(({ status }) => status?.expiring ?? []).sort((a, b) => a.count - b.count);
  return reports[reports.length >> 1];
}

function expiryLines(cluster: ClusterStatus): string[] {
  const { count = 0, first = [] } = expiringIn(cluster) ?? {};
  const lines = first.map(({ client, name, expiresMs }) =>
    printableText(
      `warning: the rights of client ${shownName(name, client)} expire at ${new Date(expiresMs).toISOString()}`,
    ),
  );
  const more = count - first.length;
  return more > 0
    ? [...lines, `warning: the rights of ${more} more clients expire within 7 days; see kv client list`]
    : lines;
}

function triedLines({ replicas }: ClusterStatus): string[] {
  return replicas.flatMap(({ replica, host, tried }) =>
    tried === undefined ? [] : [printableText(`replica ${replica} at ${host}: ${tried}`)],
  );
}

export function recoveryLines(cluster: ClusterStatus): string[] {
  return cluster.replicas.flatMap(({ replica, status }) =>
    status?.recovery ? [`replica ${replica}: ${recoveryText(status.recovery)}`] : [],
  );
}

export function recoveryText(recovery: RecoveryStatus): string {
  const { phase, bytes, bytesTotal, bytesPerSecond, secondsLeft, donor, sources, instance } = recovery;
  const parts = [printableText(phase)];
  if (bytesTotal > 0) parts.push(`${shareOf(recovery)}%`, `${formatBytes(bytes)} of ${formatBytes(bytesTotal)}`);
  if (bytesPerSecond > 0) parts.push(`${formatBytes(bytesPerSecond)}/s`);
  if (secondsLeft !== null) parts.push(`${formatDurationMs(secondsLeft * 1_000)} left`);
  if (instance > 0) parts.push(`instance ${instance}`);
  if (donor !== null) parts.push(`checkpoint from ${donor}`);
  if (sources.length > 0) parts.push(`log from ${sources.join(",")}`);
  return parts.join(" · ");
}

export function leadLines(cluster: Pick<ClusterStatus, "replicas" | "f" | "mode">): string[] {
  const lead = describeLead(
    cluster.replicas.map(({ status }) => status),
    cluster,
  );
  return lead === null ? [] : [lead];
}

export function alarmLines(
  cluster: Pick<ClusterStatus, "replicas" | "needsProposals">,
  nowMs: number,
  isWanted = (_code: string): boolean => true,
): string[] {
  return cluster.replicas.flatMap(({ replica, status }) =>
    (status?.alarms ?? [])
      .filter(({ code }) => isWanted(code))
      .map(({ code, detail, sinceMs }) => {
        const since = formatDurationMs(Math.max(0, nowMs - sinceMs));
        // One member's figures could be a lie, so only `leadLines` states them.
        const told = code === TIME_AHEAD_ALARM ? "the cluster's time is ahead of its clock" : detail;
        const text = printableText(cluster.needsProposals ? withProposals(told) : told);
        return `replica ${replica}: ALARM ${printableText(code)}: ${text} (for ${since})`;
      }),
  );
}

/** For a log file: each line begins with the time and the replica, so that it can be searched. */
export function statusLines(cluster: ClusterStatus, nowMs: number): string {
  const time = new Date(nowMs).toISOString();
  const lines = cluster.replicas.map(({ replica, status, problem, tried, name, signKey = "" }) => {
    const who = name ? ` · ${shownName(name, signKey)}` : "";
    if (!status) return printableText(`replica ${replica}: ${problem ?? ""}${tried ? ` · ${tried}` : ""}${who}`);
    const lag = lagOf(cluster, status);
    const state = isAccused(cluster, replica) ? "ACCUSED" : stateOf(status, lag);
    const progress = status.recovery ? ` · ${recoveryText(status.recovery)}` : "";
    return `replica ${replica}: ${state} · executed ${status.executed} · lag ${lag}${progress}${who}`;
  });
  lines.push(
    ...splitLines(cluster),
    ...verdictParts(cluster, nowMs).map((parts) => parts.join(" · ")),
    ...accusedLines(cluster),
    ...uncheckedLines(cluster),
  );
  lines.push(...expiryLines(cluster), ...alarmLines(cluster, nowMs), ...leadLines(cluster));
  return lines.map((line) => `${time} ${line}\n`).join("");
}

export function statusJson(cluster: ClusterStatus): string {
  const trips = roundTripsIn(cluster.replicas);
  const replicas = cluster.replicas.map(({ replica, status, problem, name = null, signKey }) => {
    const who = { replica, name, signKey };
    if (!status) return { ...who, reachable: false, state: problem };
    const { view, regency, leader, onProbation, decided, executed, revision, historyDigest } = status;
    const { recovery, alarms, checkpoints, log, disk, history, watches, mirrored, level, levelNewest } = status;
    const lag = lagOf(cluster, status);
    const where = { view, regency, leader, onProbation, decided, executed, revision, lag, level, levelNewest };
    const roundTrips = trips.flatMap(({ from, to, milliseconds }) => (from === replica ? [{ to, milliseconds }] : []));
    const more = { roundTrips, recovery, alarms, checkpoints, log, disk, history, watches, mirrored };
    const build = { version: status.version ?? null, commit: status.commit ?? null };
    return { ...who, reachable: true, ...where, state: stateOf(status, lag), historyDigest, ...build, ...more };
  });
  return `${JSON.stringify({ ...cluster, needsProposals: undefined, replicas, split: showsSplit(cluster.replicas, cluster) || undefined, expiring: expiringIn(cluster), leaderAdvice: leaderAdvice(withoutAccused(cluster)) ?? undefined })}\n`;
}
