/**
 * Catches a replica that lies only to clients. The reads are polls, so they go to every replica and are never ordered.
 */
import type { StatusAnswer } from "../../admin/members/replica-status.ts";
import { identifyService } from "../../admin/members/reported-service.ts";
import { isVoting } from "../../admin/members/serving.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
// `visit` needs the SDK. Loading it during the probe would use up the timeout of other requests.
import "../../client/index.ts";
import type { Polls } from "../../client/requests/polls.ts";
import { Votes } from "../../client/requests/quorum.ts";
import { judgeUnordered } from "../../client/requests/verdict.ts";
import { resultsIn, storeResultOf, type WrongAnswer, WrongAnswers } from "../../client/requests/wrong-answers.ts";
import { bytesOf, EMPTY, hex, latin1 } from "../../protocol/base/bytes.ts";
import { memberOf, type View, weakQuorumOf } from "../../protocol/ordering/view.ts";
import { encodeStoreCommand, type StoreCommand, type StoreResult } from "../../protocol/store/store-commands.ts";
import type { Globals } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";
import { visit } from "./follow.ts";

const FIRST_KEYS = { type: "range", from: EMPTY, to: null, limit: 3, reverse: false, keysOnly: true } as const;
const NOOP = { type: "noop", payload: EMPTY, replyBytes: 8 } as const;
/** Bounds the reads if the replicas never agree, as after a split. */
const COMPARISONS_MAX = 16;
const FEW_REPORTS = "too few replicas report that they vote";
const UNKNOWN_SERVICE = "too few replicas report their service";
const NO_ANSWER = "no usable answer in time; try a longer --timeout";
const NO_CONNECTION = "cannot connect as a client; specify a client key with --identity, or a longer --timeout";
const NO_RIGHTS = "this key may not read all keys; specify another with --identity";
const NO_AGREEMENT = "no quorum gave equal answers, which can happen during writes; try again";

/** "skipped" if no check is possible: in crash mode, with one replica, and in another service. */
export type AnswerCheck =
  | { readonly state: "complete" | "skipped" }
  | { readonly state: "incomplete"; readonly unchecked: readonly number[]; readonly reason: string };

export interface Probed {
  readonly wrongAnswers: readonly { readonly signKey: string; readonly lastMs: number }[];
  readonly answerCheck: AnswerCheck;
}

interface Reported extends Pick<View, "n" | "f" | "mode"> {
  readonly replicas: readonly Pick<StatusAnswer, "replica" | "status">[];
}

interface Probe {
  readonly polls: Polls;
  readonly wrong: WrongAnswers;
  readonly timeoutMs: number;
  /** The members that report that they vote. The others already look unhealthy. */
  readonly voters: readonly number[];
  /** The members that left a read without a usable answer. No later read waits for them. */
  readonly missing: Set<number>;
}

interface Answers {
  /** A quorum's result. */
  readonly confirmed: StoreResult | null;
  /** One for each member that answered; null if it sent only a digest. */
  readonly given: readonly (StoreResult | null)[];
  readonly isRefused: boolean;
}

/** Each of the two rounds of reads may take `timeoutMs`. Connecting needs many round trips, and gets twice that. */
export async function probeAnswers(
  globals: Globals,
  io: Io,
  choice: ClusterChoice,
  { seen, timeoutMs }: { readonly seen: Reported; readonly timeoutMs: number },
): Promise<Probed> {
  const service = identifyService(seen, seen.replicas);
  if (seen.mode === "cft" || seen.n === 1 || service === "other")
    return { wrongAnswers: [], answerCheck: { state: "skipped" } };
  const voters = seen.replicas.flatMap(({ replica, status }) => (status && isVoting(status) ? [replica] : []));
  const liars = new Map<number, Probed["wrongAnswers"][number]>();
  const missing = new Set<number>();
  const whyUnknown = voters.length < weakQuorumOf(seen) ? FEW_REPORTS : UNKNOWN_SERVICE;
  let failure: string | null = service === null ? whyUnknown : NO_CONNECTION;
  if (service === "store") {
    await visit(globals, io, choice, { timeoutMs: 2 * timeoutMs }, async ({ polling: { polls } }) => {
      const onWrongAnswer = ({ replica, timeMs }: WrongAnswer): void => {
        const signKey = hex(memberOf(polls.surroundings.replicas.view, replica)?.signKey ?? EMPTY);
        liars.set(replica, { signKey, lastMs: timeMs });
      };
      const wrong = new WrongAnswers({ ...polls.surroundings, isStore: true, onWrongAnswer });
      failure = await compareUntilAgreed({ polls, wrong, timeoutMs, voters, missing });
    });
  }
  const unchecked = voters.filter((id) => !liars.has(id) && (failure !== null || missing.has(id)));
  const isComplete = failure === null && unchecked.length === 0;
  return {
    wrongAnswers: [...liars.values()],
    answerCheck: isComplete ? { state: "complete" } : { state: "incomplete", unchecked, reason: failure ?? NO_ANSWER },
  };
}

/** Correct replicas differ while a write is under way, so one disagreement is no reason for a warning. */
async function compareUntilAgreed(probe: Probe): Promise<string | null> {
  const { clock } = probe.polls.surroundings;
  const lastStartMs = clock.monotonicMs() + probe.timeoutMs;
  let failure = await compareReads(probe);
  for (let count = 1; failure === NO_AGREEMENT && count < COMPARISONS_MAX; count++) {
    if (clock.monotonicMs() > lastStartMs) break;
    // With half the timeout, a repetition ends within the time of the first two rounds.
    failure = await compareReads({ ...probe, timeoutMs: probe.timeoutMs / 2 });
  }
  return failure;
}

/** Returns why no value could be compared, or null. */
async function compareReads(probe: Probe): Promise<string | null> {
  const [noop, page] = await Promise.all([askAll(probe, NOOP), askAll(probe, FIRST_KEYS)]);
  const { quorum, weakQuorum } = probe.polls.surroundings.replicas.view;
  if (page.isRefused) return NO_RIGHTS;
  if (!noop.confirmed || page.given.length < quorum) return NO_ANSWER;
  const keys = page.confirmed ? keysIn(page.confirmed) : findCommonKeys(page.given, weakQuorum);
  const reads = await Promise.all(["probe", ...keys].map((key) => askAll(probe, { type: "get", key: bytesOf(key) })));
  // An absence says nothing about the stored values, so it suffices only in an empty store.
  const telling = page.confirmed && keys.length === 0 ? reads : reads.slice(1);
  if (telling.some(({ confirmed }) => confirmed)) return null;
  return reads.some(({ given }) => given.length < quorum) ? NO_ANSWER : NO_AGREEMENT;
}

function keysIn(result: StoreResult | null): string[] {
  return result?.type === "page" ? result.entries.slice(0, FIRST_KEYS.limit).map(({ key }) => latin1(key)) : [];
}

/** During writes the pages differ in their revisions, but mostly not in their keys. */
function findCommonKeys(pages: Answers["given"], need: number): string[] {
  const lists = pages.map(keysIn);
  return [...new Set(lists.flat())].filter((key) => lists.filter((list) => list.includes(key)).length >= need);
}

function firstResultIn(results: Uint8Array | null): StoreResult | null {
  return storeResultOf(resultsIn(results ?? EMPTY)[0] ?? EMPTY);
}

function lacksBody(votes: Votes, at: number): boolean {
  const reply = votes.at(at);
  return reply?.status === "OK" && votes.fullAt("OK", reply.resultDigest) < 0;
}

/** Waits until every member has answered or is not expected to. */
async function askAll({ polls, wrong, timeoutMs, voters, missing }: Probe, command: StoreCommand): Promise<Answers> {
  const { clock, crypto, replicas } = polls.surroundings;
  let votes = new Votes(replicas.view.n);
  let result: Uint8Array | null = null;
  let isSigned = false;
  /** By position, the members that were asked again for their bytes. True until they answer. */
  const fetches = new Map<number, boolean>();
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  const isAwaited = (id: number, at: number): boolean => {
    const connection = replicas.connections[at];
    if (!connection || connection.fault || missing.has(id)) return false;
    return votes.has(at) ? fetches.get(at) === true : connection.ready || voters.includes(id);
  };
  const check = (): void => {
    const { members } = replicas.view;
    if (members.some(({ id }, at) => isAwaited(id, at))) return;
    // Only the replier sends a large value in full, and a digest alone cannot be judged.
    const next = members.findIndex((_, at) => !fetches.has(at) && lacksBody(votes, at));
    if (next < 0) end();
    else {
      fetches.set(next, true);
      poll.ask(next, next);
      check();
    }
  };
  let replier = -1;
  const begin = (): void => {
    [votes, replier, result] = [new Votes(replicas.view.n), replicas.nextReplier(), null];
    fetches.clear();
    for (const at of replicas.connections.keys()) poll.ask(at, replier);
  };
  const poll = polls.open(encodeStoreCommand(command), {
    answered: (at, reply) => {
      votes.add(at, reply);
      if (fetches.has(at)) fetches.set(at, false);
      const verdict = result ? null : judgeUnordered({ crypto, view: replicas.view, votes }, reply, replicas.view.n);
      if (verdict?.type === "result") {
        result = verdict.result;
        wrong.confirmed(votes, reply, result);
      } else if (!result && !isSigned && reply.status === "MUST_SIGN") {
        // The poll signs after one demand, so members that connect later make no second one.
        isSigned = true;
        begin();
      } else wrong.late(at, reply);
      check();
    },
    connected: (at) => poll.ask(at, replier),
    disconnected: check,
    viewChanged: begin,
    failed: () => end(),
  });
  const timer = clock.after(timeoutMs, end);
  begin();
  check();
  await ended;
  timer.cancel();
  poll.close();
  const given: (StoreResult | null)[] = [];
  for (const [at, { id }] of replicas.view.members.entries()) {
    const reply = votes.at(at);
    if (reply?.status === "OK") given.push(firstResultIn(reply.result));
    // A deviating digest can be judged only with its body.
    const digests = [reply?.result, result].map((bytes) => bytes && crypto.sha256(bytes));
    if (reply?.status !== "OK" || (result && !digests.includes(reply.resultDigest))) missing.add(id);
  }
  const confirmed = firstResultIn(result);
  const isRefused = confirmed?.type === "refused" || votes.countStatus("REFUSED") >= replicas.view.weakQuorum;
  return { confirmed, given, isRefused };
}
