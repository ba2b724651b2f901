/** `kv status`: prints what each replica reports, and who lies. Reads and writes never depend on these reports. */

import { setTimeout as pause } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { Option } from "commander";
import { judge } from "../../admin/members/judge.ts";
import type { Asker } from "../../admin/members/network.ts";
import { explainStop, missingQuorum } from "../../admin/members/serving.ts";
import { showsSplit } from "../../admin/members/split.ts";
import { type ClusterChoice, knownAddresses, knownView, newestFile } from "../../client/files/known-cluster.ts";
import { fileExists } from "../../client/files/variable-files.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { isChartered } from "../../protocol/governance/charter.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import { followViews, orders } from "../cluster/follow.ts";
import { credibleExecuted, listAbsences, listFaults } from "../cluster/health.ts";
import type { Probed } from "../cluster/probe-answers.ts";
import { networkOf } from "../cluster/session.ts";
import { type ClusterStatus, statusJson, statusLines, statusTable } from "../cluster/status-text.ts";
import { Command } from "../input/command.ts";
import { millisecondsIn, parseDurationMs, WAIT_MAX } from "../input/durations.ts";
import { chooseCluster, clusterPathOf, type Globals, globalsAndFormat } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { type Invocation, reading } from "../proposal/connection.ts";
import { CommandExit, EXIT, type ExitCode, usageError } from "../terminal/exit.ts";
import { whenAsked } from "../terminal/interrupt.ts";
import { type Format, type Io, writeErr, writeOut } from "../terminal/io.ts";
import { sizesOf } from "./init.ts";

const STATUS_TIMEOUT_MS = 2_000;
const NO_QUOTA =
  "kv: there is no default quota, so one party can fill every replica's disk; set one with: kv rule quota '*' SIZE --propose\n";
const WAIT_PAUSE_MS = 250;
const INTERVAL_MS = 1_000;
const INTERVAL_MS_MIN = 100;
/** With --watch, the pause between probes, each of which connects to all replicas. */
const PROBE_PAUSE_MS = 5_000;
/** Cursor home, then erase down: unlike clearing the screen, this does not flicker. */
const REDRAW = "\x1b[H\x1b[J";

interface StatusOptions {
  readonly check?: true;
  readonly wait?: number;
  readonly watch?: true;
  readonly interval?: number;
  readonly count?: number;
}

const HEALTH_EXITS = {
  ok: EXIT.OK,
  unavailable: EXIT.UNAVAILABLE,
  unknown: EXIT.REFUSED,
  attention: EXIT.ATTENTION,
} as const;

interface Outcome {
  readonly health: keyof typeof HEALTH_EXITS;
  /** Why the health is not "ok". */
  readonly problems: readonly string[];
  readonly remark?: string;
}

interface Asking {
  readonly timeoutMs: number;
  readonly asker: Asker | null;
  readonly needsProposals: () => Promise<boolean>;
  readonly namesIn: (reports: ClusterStatus["replicas"]) => Promise<ReadonlyMap<string, string> | null>;
}

interface Target {
  readonly io: Io;
  readonly globals: Globals;
  readonly choice: ClusterChoice;
  readonly asking: Asking;
}

interface Reports {
  first(): Promise<ClusterStatus>;
  next(): Promise<ClusterStatus>;
  assess(cluster: ClusterStatus): Promise<Outcome>;
}

const HELP = {
  notes:
    "Exit code 3 if the cluster cannot order writes, or is split. If the reports do not show a voting quorum, the command confirms\n" +
    "this with a no-op request. Exit code 4 if the replicas refuse to report. Exit code 5 if the cluster serves, but a member is\n" +
    "accused or an alarm needs action; with --check also if a member does not vote, or lags. LEVEL_LOW and the alarms\n" +
    "of a self-repair need none. Exit code 5 also while the cluster's time is more than 10 s ahead of the clocks; the last line\n" +
    "says what is refused, and for how long. With --watch, the last report counts, and Ctrl-C gives 0, or 3 with --count. --timeout limits the\n" +
    "wait for each replica (default: 2s).\n" +
    "LAG is the number of instances by which a replica trails the most advanced one. NAME appears if members have names and a\n" +
    "quorum confirms them. -o table adds CHECKPOINT (the latest one; + while another is in progress), LOG (instances retained),\n" +
    "DISK (size of the data directory) and WATCHES (client watches).\n" +
    "STATE is ACCUSED if f+1 replicas saw the member lie, or it gave a wrong answer to one of this command's own reads.\n" +
    "A dispute between two members accuses neither. A warning says if those reads were incomplete.\n" +
    "A line that begins with SPLIT says that the replicas' states differ, and no quorum agrees.\n" +
    "Lines below the table show the replicas' versions and commits, alarms, recovery progress, how much history is retained,\n" +
    "the shortest and longest round trip between replicas (all of them with -o table), and which replicas\n" +
    "keep the tree of each mirrored prefix. Without --watch, pending proposals are listed if your key can read them.\n" +
    "One line says when a quorum last confirmed each replica's state, which happens every few minutes while there are writes.\n" +
    "Another line names the quickest leader, and the command to move the leader there if that saves at least 10% and 5 ms. The\n" +
    "estimate is the network time of one put for clients located at the replicas, ignoring the f slowest locations.",
  json:
    '{"mode":"bft","n":4,"f":1,"quorum":3,"rotation":0,"reachable":4,"replicas":[{"replica":0,"name":"alice" or null,"signKey","reachable":true,"view":0,"regency":0,' +
    '"leader":0,"decided":12,"executed":12,"revision":"40","lag":0,"level":2,"levelNewest":2,"state":"voting","historyDigest":"…",' +
    '"version":"…","commit":"1a2b3c4d","roundTrips":[{"to":1,"milliseconds":12.4}],' +
    '"recovery":null,"alarms":[],"checkpoints":{},"log":{},"disk":{},"history":null,"watches":0,"mirrored":[]}]}; the last eight fields are copied from /status,\n' +
    'if present. An unreachable replica is {"replica":1,"name","signKey","reachable":false,"state":"not running"}. Measured round\n' +
    'trips add "leaderAdvice":{"leader":3 or null,"quickest":0,"moveTo":0 or null,"estimates":[{"leader":0,"milliseconds":4.9}]}.\n' +
    '"verdicts" lists {"verdict":"proven" or "observed","replica":2,"kinds":["vote"],"witnesses":[0,1],"lastMs"} for each accused\n' +
    'member, and {"verdict":"disputed","replica":2,"leader":0,"witnesses":[1,3],"lastMs"} for each dispute.\n' +
    '"health" is "ok", "unavailable", "unknown" or "attention", for the exit codes 0, 3, 4 and 5, and "problems" lists the reasons;\n' +
    "with --watch, only the last report of --count has them.\n" +
    '"split":true appears with the line SPLIT.\n' +
    '"answerCheck" is {"state":"complete" or "skipped"}, or {"state":"incomplete","unchecked":[2],"reason"}.\n' +
    'Readable proposals add "proposals":[{"id","title","approvals":1,"needed":3}]. --watch prints one line per report',
  examples: [
    "kv status",
    "kv status -o table",
    "kv status --wait 30s",
    "kv status --check --wait 10m",
    "kv status --watch",
    "kv status --watch --count 10 --interval 500ms -o json",
  ],
};

export function statusCommand(io: Io, end: (code: ExitCode) => void): Command {
  return new Command("status")
    .description("show the status that each replica reports")
    .addOption(
      new Option("--check", "succeed only if all members vote without lag, and no alarm needs action").conflicts(
        "watch",
      ),
    )
    .option(
      "--wait <duration>",
      "first wait up to this long for the cluster file and a quorum, or until --check succeeds: 30s, 2m",
      millisecondsIn({ min: "0s", max: WAIT_MAX }),
    )
    .option(
      "--watch",
      "repeat until Ctrl-C: refreshes the table on a terminal, else appends one line per replica for each report",
    )
    .option("--interval <duration>", "with --watch: interval between reports (default: 1s)", parseDurationMs)
    .option(
      "--count <n>",
      "with --watch: exit after this many reports",
      integerIn({ min: 1, max: Number.MAX_SAFE_INTEGER }),
    )
    .helpText(HELP)
    .action(async (options: StatusOptions, command: Command) => {
      const { globals, format } = globalsAndFormat(command, ["simple", "table", "json"]);
      if (!options.watch) refuseWatchOptions(options);
      const waitEndMs = performance.now() + (options.wait ?? 0);
      // In `kv dev & kv status --wait 30s`, the file does not exist yet.
      await pollUntil(waitEndMs, async () => fileExists(clusterPathOf(globals)));
      const target = await targetOf(io, globals);
      await pollUntil(waitEndMs, (leftMs) => hasQuorum(target, leftMs));
      const reports = await beginReports(target, options);
      if (!options.watch)
        return end(await reportOnce(target, reports, { format, untilMs: options.check ? waitEndMs : 0 }));
      const last = await watch(io, { next: reports.next, assess: reports.assess, format, ...options });
      if (last) end(conclude(io, last));
      else if (options.count !== undefined)
        throw new CommandExit(EXIT.UNAVAILABLE, `interrupted before report ${options.count}, which --count asks for`);
    });
}

async function targetOf(io: Io, globals: Globals): Promise<Target> {
  const choice = chooseCluster(globals);
  const timeoutMs = globals.timeout ?? STATUS_TIMEOUT_MS;
  const { askerFor } = await import("../cluster/asker.ts");
  const { viewNames } = await import("../../admin/reads/view-names.ts");
  const asker = await askerFor(globals, choice);
  const namesIn: Asking["namesIn"] = async (reports) =>
    await viewNames(await networkOf(io, asker), await knownAddresses(choice), reports, timeoutMs);
  const needsProposals = async (): Promise<boolean> => (await knownView(choice)).administratorThreshold > 1;
  return { io, globals, choice, asking: { timeoutMs, asker, namesIn, needsProposals } };
}

async function hasQuorum(target: Target, leftMs: number): Promise<boolean> {
  const { io, globals, choice, asking } = target;
  const timeout = Math.min(asking.timeoutMs, leftMs);
  const seen = await fetchStatus(await newestFile(choice), {
    ...asking,
    timeoutMs: timeout,
    namesIn: async () => null,
  });
  if (missingQuorum(seen.replicas, seen) === null) return true;
  await followIfOutdated(target, seen);
  // The admin ports may be closed to this machine.
  return await orders({ ...globals, timeout }, io, choice);
}

/** Asks the replicas once, to follow new views and to print the warnings that later reports do not repeat. */
async function beginReports(target: Target, { check }: StatusOptions): Promise<Reports> {
  const { io, globals, choice, asking } = target;
  const known = await newestFile(choice);
  const { probeAnswers } = await import("../cluster/probe-answers.ts");
  const findLiars = remembering((seen) => probeAnswers(globals, io, choice, { seen, timeoutMs: asking.timeoutMs }));
  const first = await fetchStatus(known, asking);
  const { editedLines } = await import("../cluster/edited-file.ts");
  const edited = await editedLines(choice, first.replicas, asking);
  for (const line of edited) writeErr(io, `kv: ${line}\n`);
  await followIfOutdated(target, first);
  const file = await newestFile(choice);
  const unlimited = first.replicas.filter(({ status }) => status?.usage?.some((u) => !u.party && u.quota === null));
  if (isChartered(file) && unlimited.length >= first.quorum) writeErr(io, NO_QUOTA);
  const judged = async (cluster: ClusterFile, fetched?: ClusterStatus): Promise<ClusterStatus> => {
    // The reports come first, because they say whether the service understands the probe's reads.
    const seen = fetched ?? (await fetchStatus(cluster, asking));
    const { wrongAnswers, answerCheck } = await findLiars(cluster, seen);
    const verdicts = judge({ cluster, reports: seen.replicas, wrongAnswers, nowMs: Date.now() });
    return { ...seen, verdicts, answerCheck };
  };
  const fetchNewest = async () => await fetchStatus(await newestFile(choice), asking);
  return {
    first: () => judged(file, isDeepStrictEqual(file, known) ? first : undefined),
    next: async () => await judged(await newestFile(choice)),
    async assess(cluster) {
      const needs = [
        ...listFaults(cluster),
        ...(edited.length > 0 ? ["a cluster file was edited"] : []),
        ...(check ? await findAbsences(cluster, fetchNewest) : []),
      ];
      return await outcomeOf(cluster, needs, () => orders(globals, io, choice));
    },
  };
}

/** Prints the first report that is healthy, or the last one before `untilMs`. */
async function reportOnce(
  target: Target,
  reports: Reports,
  { format, untilMs }: { format: Format; untilMs: number },
): Promise<ExitCode> {
  const { io, globals, choice } = target;
  const { timeoutMs } = target.asking;
  let seen = await reports.first();
  let outcome = await reports.assess(seen);
  while (outcome.health !== "ok" && performance.now() < untilMs) {
    await pause(WAIT_PAUSE_MS);
    await followIfOutdated(target, seen);
    seen = await reports.next();
    outcome = await reports.assess(seen);
  }
  const invocation = { io, format, cluster: choice, options: {}, globals: { ...globals, timeout: timeoutMs } };
  const asks = seen.needsProposals && missingQuorum(seen.replicas, seen) === null;
  const cluster = { ...seen, proposals: asks ? await openProposals(invocation, timeoutMs) : undefined };
  const wide = format === "table";
  await writeOut(io, format === "json" ? statusJson(withOutcome(cluster, outcome)) : statusTable(cluster, { wide }));
  return conclude(io, outcome);
}

/** Also returns when the time is up, because the report that follows says what is missing. */
async function pollUntil(endMs: number, isDone: (leftMs: number) => Promise<boolean>): Promise<void> {
  for (;;) {
    const leftMs = Math.ceil(endMs - performance.now());
    if (leftMs <= 0 || (await isDone(leftMs))) return;
    await pause(Math.min(WAIT_PAUSE_MS, leftMs));
  }
}

async function openProposals(invocation: Invocation, timeoutMs: number): Promise<ClusterStatus["proposals"]> {
  const { isOpen } = await import("../../admin/ballots/progress.ts");
  const signal = AbortSignal.timeout(timeoutMs);
  const all = await reading(invocation, (governance) => governance.list({ signal })).catch((error: unknown) => {
    if (!(error instanceof QuorateError)) throw error;
  });
  const open = all?.filter((info) => isOpen(info) && info.withdrawals.length === 0);
  return open?.map((p) => ({ id: p.id, title: p.review.title, approvals: p.approvals.length, needed: p.needed }));
}

/** The members may have changed if a replica reports a newer view, or does not respond at its address. */
async function followIfOutdated({ io, globals, choice }: Target, { replicas }: ClusterStatus): Promise<void> {
  const { id } = await knownView(choice);
  if (replicas.some(({ status }) => status === null || status.view > id)) await followViews(globals, io, choice);
}

/** @throws CommandExit (usage) */
function refuseWatchOptions({ interval, count }: StatusOptions): void {
  if (interval !== undefined || count !== undefined)
    throw usageError("--interval and --count can be used only with --watch");
}

async function fetchStatus(
  file: ClusterFile,
  { timeoutMs, asker, namesIn, needsProposals }: Asking,
): Promise<ClusterStatus> {
  const { askReplicas } = await import("../../admin/members/replica-status.ts");
  const reports = await askReplicas(file, timeoutMs, asker);
  const names = await namesIn(reports);
  const replicas = reports.map((report, index) => {
    const { signKey } = file.members[index] as ClusterFile["members"][number];
    return { ...report, name: names?.get(signKey) ?? null, signKey };
  });
  const reachable = replicas.filter(({ status }) => status !== null).length;
  return { ...sizesOf(file), reachable, replicas, needsProposals: await needsProposals() };
}

/** Pauses between probes of the same members. It remembers wrong answers, because a liar need not repeat them. */
function remembering(
  probe: (seen: ClusterStatus) => Promise<Probed>,
): (cluster: ClusterFile, seen: ClusterStatus) => Promise<Probed> {
  const wrong = new Map<string, Probed["wrongAnswers"][number]>();
  let last: (Probed & { readonly cluster: ClusterFile; readonly endMs: number }) | undefined;
  return async (cluster, seen) => {
    if (!last || performance.now() >= last.endMs + PROBE_PAUSE_MS || !isDeepStrictEqual(cluster, last.cluster)) {
      last = { ...(await probe(seen)), cluster, endMs: performance.now() };
      for (const answer of last.wrongAnswers) wrong.set(answer.signKey, answer);
    }
    return { wrongAnswers: [...wrong.values()], answerCheck: last.answerCheck };
  };
}

/** During writes the reports always differ a little, so a member lags only if it is still behind a moment later. */
async function findAbsences(seen: ClusterStatus, fetchAgain: () => Promise<ClusterStatus>): Promise<string[]> {
  const reached = credibleExecuted(seen);
  const absences = listAbsences(seen, reached);
  if (absences.length === 0 || listAbsences(seen, 0).length > 0) return absences;
  await pause(WAIT_PAUSE_MS);
  return listAbsences(await fetchAgain(), reached);
}

/**
 * Reports can be missing or stale, so if they show no quorum, test the cluster with a real request. `needs` is what an
 * operator must attend to even if the cluster serves.
 */
async function outcomeOf(
  cluster: ClusterStatus,
  needs: readonly string[],
  serves: () => Promise<boolean>,
): Promise<Outcome> {
  const { replicas, reachable, quorum, n } = cluster;
  // A split cluster may still order a no-op, whose result does not depend on the state.
  if (showsSplit(replicas, cluster)) return { health: "unavailable", problems: ["no quorum: the cluster is split"] };
  const serving: Outcome = { health: needs.length === 0 ? "ok" : "attention", problems: needs };
  const missing = missingQuorum(replicas, cluster);
  if (missing === null) return serving;
  const answer = `only ${reachable} of ${n} replicas report their status`;
  if (await serves()) {
    // The table warns only of members that report, and there may be none.
    const unchecked = cluster.answerCheck?.state === "incomplete" ? "; could not check for wrong answers" : "";
    if (reachable >= quorum) return serving;
    return { ...serving, remark: `the cluster is serving requests, but ${answer}${unchecked}` };
  }
  const refusing = replicas.filter(({ refuses }) => refuses).length;
  if (reachable < quorum && reachable + refusing >= quorum) {
    const why = "the others reject this key, which has no grant or was revoked";
    const problem = `cannot tell whether the cluster is serving requests: ${answer}; ${why}; specify an authorized key with --identity`;
    return { health: "unknown", problems: [problem] };
  }
  const stop = explainStop(replicas, cluster);
  return { health: "unavailable", problems: [`no quorum: ${missing}`, ...(stop === null ? [] : [stop])] };
}

function withOutcome(cluster: ClusterStatus, { health, problems }: Outcome): ClusterStatus & Outcome {
  return { ...cluster, health, problems };
}

function conclude(io: Io, { health, problems, remark }: Outcome): ExitCode {
  if (remark !== undefined) writeErr(io, `kv: ${remark}\n`);
  const lines = health === "attention" ? [`the cluster serves, but ${problems.join("; ")}`] : problems;
  for (const line of lines) writeErr(io, `kv: ${line}\n`);
  return HEALTH_EXITS[health];
}

/** Returns the outcome of the last of `count` reports; null if interrupted. */
async function watch(
  io: Io,
  options: StatusOptions & {
    next: () => Promise<ClusterStatus>;
    assess: (cluster: ClusterStatus) => Promise<Outcome>;
    format: Format;
  },
): Promise<Outcome | null> {
  const { next, assess, format, interval = INTERVAL_MS, count = Number.POSITIVE_INFINITY } = options;
  if (interval < INTERVAL_MS_MIN) throw usageError(`--interval must be at least ${INTERVAL_MS_MIN}ms`);
  const stop = new AbortController();
  const onSignal = (): void => stop.abort();
  const interrupted = whenAsked(stop.signal);
  process.once("SIGINT", onSignal).once("SIGTERM", onSignal);
  try {
    for (let seen = 1; ; seen++) {
      const cluster = await Promise.race([next(), interrupted]);
      if (!cluster) return null;
      const outcome = seen >= count ? await assess(cluster) : null;
      if (io.stdout.isTTY && format !== "json") io.stdout.write(REDRAW);
      await writeOut(io, shown(io, outcome ? withOutcome(cluster, outcome) : cluster, format));
      if (outcome) return outcome;
      await pause(interval, null, { signal: stop.signal }).catch(() => {});
      if (stop.signal.aborted) return null;
    }
  } finally {
    process.off("SIGINT", onSignal).off("SIGTERM", onSignal);
  }
}

function shown(io: Io, cluster: ClusterStatus, format: Format): string {
  if (format === "json") return statusJson(cluster);
  const nowMs = Date.now();
  if (!io.stdout.isTTY) return statusLines(cluster, nowMs);
  return statusTable(cluster, { wide: format === "table", nowMs });
}
