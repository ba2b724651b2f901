/**
 * Describes the cluster's health in words: a headline, a line for each replica, and what needs attention. All these
 * texts are here, so that tests need no browser. The headline follows from the rows.
 */

import { explain, type MemberVerdict } from "../../../admin/members/judge.ts";
import type { StatusAnswer } from "../../../admin/members/replica-status.ts";
import { cutOff, isVoting, needsNewLeader } from "../../../admin/members/serving.ts";
import { credibleMaximum } from "../../../client/requests/quorum.ts";
import { reachableOf, type View } from "../../../protocol/ordering/view.ts";
import type { ReportedStatus } from "../../../protocol/status.ts";
import { type Condition, type LocalReplica, NO_ANSWER_YET } from "../conditions.ts";
import { ALARM_ADVICE } from "./alarm-advice.ts";

export type Tone = "good" | "busy" | "bad";

/** Without a status, a replica is "unknown" if it answers this page or may still answer `kv ui`, else "silent". */
type Presence = "reports" | "unknown" | "silent";

export interface Row {
  readonly replica: number;
  readonly presence: Presence;
  readonly tone: Tone;
  readonly leads: boolean;
  /** The replica's activity and lag. */
  readonly state: string;
  readonly revision: string;
  /** Null unless `kv dev` runs the replica. */
  readonly local: LocalReplica | null;
}

export interface Note {
  /** A note with the same id is updated in place. */
  readonly id: string;
  readonly tone: Tone;
  /** Null if it would repeat the headline. */
  readonly title: string | null;
  readonly text: string;
  readonly todo: string | null;
}

export interface Picture {
  readonly tone: Tone;
  readonly headline: string;
  readonly detail: string;
  /** False if the cluster does not answer, or may answer wrongly. Every page of the console then shows the headline. */
  readonly serves: boolean;
  readonly rows: readonly Row[];
  readonly notes: readonly Note[];
}

export interface Known {
  readonly view: Pick<View, "n" | "f" | "quorum" | "weakQuorum" | "mode"> & { readonly rotation?: number };
  readonly answers: readonly StatusAnswer[];
  readonly local: readonly LocalReplica[] | null;
  readonly verdicts: readonly MemberVerdict[];
  /** The replicas that are connected to this page, and have just responded to it. */
  readonly answering: ReadonlySet<number>;
  readonly problem: string | null;
  /** The replicas refuse the key of this page. */
  readonly refused?: boolean;
  /** Consecutive writes of this page without an answer; null before the first write. */
  readonly writesFailed?: number | null;
}

/** Failed writes that are tolerated, because one may fail during a leader change. */
const WRITES_FAILED_MAX = 1;

/** A lag of fewer instances counts as up to date, because the reports are not from the same moment. */
const LAG_SHOWN = 100;

const TIME = { dateStyle: "medium", timeStyle: "medium" } as const;

const NUMBERS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"];

function word(count: number): string {
  return NUMBERS[count] ?? String(count);
}

/** "replica 2", "replicas 1 and 2", "replicas 0, 1 and 2". */
export function named(replicas: readonly number[]): string {
  const last = replicas.at(-1);
  if (replicas.length < 2) return `replica ${last}`;
  return `replicas ${replicas.slice(0, -1).join(", ")} and ${last}`;
}

function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Null unless `kv dev` controls the replica. It does not if someone else has started one that it had stopped. */
function localOf({ local, answers }: Known, id: number): LocalReplica | null {
  const listed = local?.find(({ replica }) => replica === id) ?? null;
  const reports = answers.some(({ replica, status }) => replica === id && status);
  return reports && listed?.condition === "stopped" && !listed.changing ? null : listed;
}

/** An accusation outlasts the lie, but `kv dev` knows whom it makes lie. Nothing else can tell in crash mode. */
function liarsOf(known: Known): number[] {
  const lies = (id: number): boolean => {
    const accused = known.verdicts.some(({ verdict, replica }) => replica === id && verdict !== "disputed");
    const own = localOf(known, id);
    return own ? own.condition === "lying" && (accused || known.view.mode === "cft") : accused;
  };
  return known.answers.map(({ replica }) => replica).filter(lies);
}

const CURED =
  "kv dev does not make it lie now. The others remember a lie for 48 hours, so kv status names it until you restart kv dev.";

function verdictNotes({ verdicts }: Known, liars: readonly number[]): Note[] {
  return verdicts.map((found) => {
    const { replica, witnesses, lastMs } = found;
    const { what, advice } = explain(found, (id) => `replica ${id}`);
    const own = found.verdict !== "disputed" && found.kinds.includes("answer") ? ["this page"] : [];
    const seen = [...own, ...(witnesses.length > 0 ? [named(witnesses)] : [])].join(" and by ");
    const text = `${capital(what)}. Seen by ${seen}, last on ${new Date(lastMs).toLocaleString("en-GB", TIME)}.`;
    const note = { id: `verdict ${replica}`, tone: "busy", text, todo: `${capital(advice)}.` } as const;
    if (found.verdict === "disputed") {
      const title = `A dispute between ${named([replica, found.leader].sort((a, b) => a - b))} accuses neither`;
      return { ...note, id: `dispute ${replica} ${found.leader}`, title };
    }
    if (liars.includes(replica)) return { ...note, tone: "bad", title: `Replica ${replica} has lied` };
    return { ...note, title: `Replica ${replica} lied earlier`, todo: CURED };
  });
}

function alarmNotes({ answers }: Known): Note[] {
  return answers.flatMap(({ replica, status }) =>
    (status?.alarms ?? []).map(({ code, detail }) => {
      const advice = ALARM_ADVICE[code]?.replaceAll("`", "");
      return {
        id: `alarm ${replica} ${code}`,
        tone: "busy",
        title: `Replica ${replica} has the alarm ${code}`,
        text: `${capital(detail)}.`.replace(/\.\.$/, "."),
        todo: advice === undefined ? null : `${capital(advice)}.`,
      } as const;
    }),
  );
}

const CUT_OFF = "cut off from the others";

const STATES: Readonly<Record<string, string>> = {
  voting: "up to date",
  ready: "up to date",
  abstaining: "not voting yet after startup",
  synchronizing: "changing the leader",
  recalling: "recovering its votes from peers",
  recovering: "reading its journal",
  "catching up": "fetching missing batches",
  transferring: "fetching a checkpoint",
  forgotten: "lost its journal; not voting",
  following: "following, but not a member",
  "cut off": CUT_OFF,
  "disk full": "out of disk space",
  "disk stalled": "disk not responding",
  draining: "is stopping",
  halted: "has halted",
};

const CONDITIONS: Readonly<Record<Condition, string | null>> = {
  running: null,
  stopped: "stopped",
  frozen: "frozen",
  "cut off": CUT_OFF,
  lying: "set to lie",
};

function stateText(
  { replica, status, problem }: StatusAnswer,
  { answering, own, lag }: { answering: ReadonlySet<number>; own: LocalReplica | null; lag: number },
): string {
  if (own?.changing) return "is changing…";
  const condition = own && CONDITIONS[own.condition];
  if (condition) return condition;
  if (!status)
    return answering.has(replica) ? `answers, but gives no status (${problem})` : (problem ?? "not responding");
  const state = status.state ?? "voting";
  const does = STATES[state] ?? state;
  if (does === STATES.voting && !isVoting(status)) return "not voting";
  if (lag < LAG_SHOWN) return does;
  const behind = `${lag.toLocaleString("en")} instances behind`;
  return state === "voting" ? behind : `${does}, ${behind}`;
}

function rowsOf(known: Known, leader: number | null, liars: readonly number[]): Row[] {
  const { answers, answering } = known;
  // The highest instance that a correct replica has certainly executed.
  const top = credibleMaximum(
    known.view,
    answers.flatMap(({ status }) => status?.executed ?? []),
  );
  return answers.map((answer) => {
    const { replica, status } = answer;
    const own = localOf(known, replica);
    const lag = status ? Math.max(0, top - status.executed) : 0;
    const lies = liars.includes(replica);
    const works = status !== null && (status.state ?? "voting") === "voting" && isVoting(status);
    const mayAnswer = !isDown(own) && (answering.has(replica) || answer.problem === NO_ANSWER_YET);
    const presence = status ? "reports" : mayAnswer ? "unknown" : "silent";
    return {
      replica,
      presence,
      tone: lies || presence === "silent" ? "bad" : works && lag < LAG_SHOWN ? "good" : "busy",
      leads: replica === leader && status !== null,
      state: lies && status && !own?.changing ? "has lied" : stateText(answer, { answering, own, lag }),
      revision: status ? Number(status.revision).toLocaleString("en") : "",
      local: own,
    };
  });
}

export function leaderOf(answers: readonly StatusAnswer[]): number | null {
  const votes = new Map<number, number>();
  for (const { status } of answers)
    if (status && active(status)) votes.set(status.leader, (votes.get(status.leader) ?? 0) + 1);
  const [first] = [...votes].sort(([, a], [, b]) => b - a);
  return first?.[0] ?? null;
}

function active({ state = "voting" }: ReportedStatus): boolean {
  return state !== "halted" && state !== "recovering";
}

function isDown(own: LocalReplica | null): boolean {
  return own !== null && (own.changing || own.condition !== "running");
}

function toleranceText({ f, mode }: Known["view"], faulty: number): string {
  const left = f - faulty;
  const kind = mode === "cft" ? "crash" : "fail or even lie";
  if (left < 0) return "More replicas have failed than this cluster tolerates, so a leader change may stop writes.";
  if (left === 0) return faulty === 0 ? "No replica may fail." : "No other replica may fail now.";
  const which = `${faulty > 0 ? "more " : ""}${left === 1 ? "replica" : "replicas"}`;
  return `${capital(word(left))} ${which} may ${kind} without affecting correctness.`;
}

/** "Replica 1 is" or "Replicas 1 and 2 are". */
function subject(replicas: readonly number[], singular: string, plural: string): string {
  return `${capital(named(replicas))} ${replicas.length === 1 ? singular : plural}`;
}

function leaderText(leader: number | null, silent: readonly number[]): string {
  if (leader === null) return "";
  return silent.includes(leader) ? "The others are choosing a new leader. " : `Replica ${leader} leads. `;
}

/** "Replicas 1 and 2 do not vote. ", or nothing if there are no such replicas. */
function doNot(replicas: readonly number[], what: string): string {
  if (replicas.length === 0) return "";
  return `${subject(replicas, "does", "do")} not ${what}. `;
}

function connectionNotes({ problem }: Known): Note[] {
  if (problem === null) return [];
  const title = "This page cannot connect to the replicas";
  return [{ id: "connection", tone: "busy", title, text: `${capital(problem)}.`, todo: null }];
}

/** Says why there is no quorum. No replica that the text blames is "up to date" in its row. */
function outageOf(
  { n, quorum }: Known["view"],
  rows: readonly Row[],
  { silent, idle, apart }: Record<"silent" | "idle" | "apart", readonly number[]>,
): Pick<Picture, "detail" | "rows"> {
  const cut = idle.filter((id) => rows.some(({ replica, state }) => replica === id && state === CUT_OFF));
  const waiting = idle.filter((id) => !cut.includes(id));
  const cause = cut.length > 0 ? `${subject(cut, "is", "are")} ${CUT_OFF}. ` : "";
  const why = `${doNot(silent, "answer")}${cause}${doNot(waiting, "vote")}${doNot(apart, "reach enough others")}`;
  const isApart = ({ replica, tone }: Row): boolean => tone === "good" && apart.includes(replica);
  return {
    detail: `${why}${idle.length > 0 ? "Writes" : "Reads and writes"} need ${quorum} of ${n} replicas, so they wait.`,
    rows: rows.map((row) => (isApart(row) ? { ...row, tone: "busy", state: "reaches too few others" } : row)),
  };
}

export function pictureOf(known: Known): Picture {
  const { view, answers, answering } = known;
  const leader = leaderOf(answers);
  const liars = liarsOf(known);
  const rows = rowsOf(known, leader, liars);
  const notes = [...verdictNotes(known, liars), ...alarmNotes(known), ...connectionNotes(known)];
  const those = (fits: (row: Row) => boolean): number[] => rows.filter(fits).map(({ replica }) => replica);
  const silent = those(({ presence }) => presence === "silent");
  const unknown = those(({ presence }) => presence === "unknown");
  const late = those(({ presence, tone }) => presence === "reports" && tone === "busy");
  // A fresh write of this page proves a quorum, whatever the reports say.
  const wrote =
    known.writesFailed === 0 &&
    those(({ replica, presence }) => presence !== "silent" && answering.has(replica)).length >= view.quorum;
  const idle = answers.filter(({ status }) => status && !isVoting(status)).map(({ replica }) => replica);
  const faulty = new Set([...liars, ...silent, ...idle]).size;
  const tolerance = toleranceText(view, faulty);
  const leads = leaderText(leader, silent);
  const say = (tone: Tone, headline: string, detail: string, serves = true): Picture => {
    const others = notes.map((note) => (note.title === headline ? { ...note, title: null } : note));
    return { tone, headline, detail, serves, rows, notes: others };
  };
  // Checked first, because replicas may also deny status reports to a refused key.
  if (known.refused) {
    const detail =
      "It has no grant, or its grant was revoked or has expired. Ask an administrator for rights, or start kv ui with another --identity.";
    return say("bad", "The cluster refuses your key", detail, false);
  }
  const apart = cutOff(answers, view);
  const absent = silent.length + idle.length;
  if (view.n - absent - apart.length < view.quorum && !wrote) {
    const outage = outageOf(view, rows, { silent, idle, apart: view.n - absent >= view.quorum ? apart : [] });
    return { ...say("bad", "The cluster has no quorum", outage.detail, false), rows: outage.rows };
  }
  if (absent > view.f && needsNewLeader(answers, [...silent, ...idle], view.rotation) && !wrote) {
    const detail = `${doNot(silent, "answer")}${doNot(idle, "vote")}A leader change needs ${reachableOf(view)} of ${view.n} replicas, so writes wait.`;
    return say("bad", "The cluster cannot replace its leader", detail, false);
  }
  const liarsMax = view.mode === "cft" ? 0 : view.f;
  const lied = `${subject(liars, "has", "have")} lied`;
  if (liars.length > liarsMax) {
    const cluster = view.mode === "cft" ? "a cluster in crash mode" : "this cluster";
    const tolerated = liarsMax === 0 ? "none" : word(liarsMax);
    const detail = `${lied}, and ${cluster} tolerates ${tolerated}. Its answers may be wrong.`;
    return say("bad", "More replicas lie than this cluster tolerates", detail, false);
  }
  const unheard = `${subject(unknown, "has", "have")} not reported`;
  if (view.n - absent - apart.length - unknown.length < view.quorum && !wrote)
    return say("busy", "Checking the replicas…", `${unheard} yet.`, false);
  if (known.problem !== null || (known.writesFailed ?? 0) > WRITES_FAILED_MAX) {
    const advice =
      late.length > 0
        ? `${capital(named(late))} may have to catch up first.`
        : "If this lasts, check that this browser can reach their client ports.";
    return say("bad", "The cluster is not responding to this page", `The replicas report a quorum. ${advice}`, false);
  }
  if (liars.length > 0)
    return say("bad", lied, `A quorum agrees, so every answer is still correct. ${leads}${tolerance}`);
  const continues = `Reads and writes continue. ${leads}`;
  if (silent.length > 0) return say("bad", `${subject(silent, "does", "do")} not answer`, continues + tolerance);
  if (late.length > 0) return say("busy", `${subject(late, "is", "are")} not up to date`, continues + tolerance);
  if (unknown.length > 0) return say("busy", unheard, continues.trim());
  return say("good", `All ${word(view.n)} replicas agree`, `${leads}${tolerance}`);
}
