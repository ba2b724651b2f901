/** Catches a replica that lies only to clients. The reads are polls, so they go to every replica and are never ordered. */
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
// `visit` needs the SDK. Loading it during the probe would use up the timeout of other requests.
import "../../client/index.ts";
import type { Polls } from "../../client/requests/polls.ts";
import { Votes } from "../../client/requests/quorum.ts";
import { judgeUnordered } from "../../client/requests/verdict.ts";
import { resultsIn, storeResultOf, type WrongAnswer, WrongAnswers } from "../../client/requests/wrong-answers.ts";
import { EMPTY, hex, utf8 } from "../../protocol/base/bytes.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import { encodeStoreCommand, type StoreCommand, type StoreResult } from "../../protocol/store/store-commands.ts";
import type { Globals } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";
import { visit } from "./follow.ts";

const FIRST_KEYS = { type: "range", from: EMPTY, to: null, limit: 3, reverse: false, keysOnly: true } as const;

/** The keys of the members that gave a wrong answer. Empty also if no quorum answers this key within `timeoutMs`. */
export async function probeAnswers(
  globals: Globals,
  io: Io,
  choice: ClusterChoice,
  timeoutMs: number,
): Promise<{ signKey: string; lastMs: number }[]> {
  const endMs = performance.now() + timeoutMs;
  const liars = new Map<string, number>();
  if (choice.file.mode === "cft") return [];
  await visit(globals, io, choice, { timeoutMs }, async ({ polling: { polls } }) => {
    const onWrongAnswer = ({ replica, timeMs }: WrongAnswer) =>
      liars.set(hex(memberOf(polls.surroundings.replicas.view, replica)?.signKey ?? EMPTY), timeMs);
    const wrong = new WrongAnswers({ ...polls.surroundings, isStore: true, onWrongAnswer });
    // Each round gets half of the time that is left, so that a silent replica cannot end the probe.
    const ask = (command: StoreCommand) => askAll(polls, wrong, command, (endMs - performance.now()) / 2);
    const [noop, page] = await Promise.all([ask({ type: "noop", payload: EMPTY, replyBytes: 8 }), ask(FIRST_KEYS)]);
    // Another service may give anything for these commands.
    if (noop?.type !== "noop" || noop.payload.some((byte) => byte !== 0)) liars.clear();
    if (noop?.type !== "noop" || page?.type !== "page") return;
    await Promise.all([utf8("probe"), ...page.entries.map(({ key }) => key)].map((key) => ask({ type: "get", key })));
  });
  return [...liars].map(([signKey, lastMs]) => ({ signKey, lastMs }));
}

/** Waits until every member has answered or cannot be reached. Returns a quorum's result, if there is one. */
async function askAll(
  polls: Polls,
  wrong: WrongAnswers,
  command: StoreCommand,
  ms: number,
): Promise<StoreResult | null> {
  const { clock, crypto, replicas } = polls.surroundings;
  let votes = new Votes(replicas.view.n);
  let result: Uint8Array | null = null;
  let end = (): void => undefined;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const check = (): void => void (replicas.connections.every(({ fault }, at) => fault || votes.has(at)) && end());
  let replier = -1;
  const begin = (): void => {
    [votes, replier, result] = [new Votes(replicas.view.n), replicas.nextReplier(), null];
    for (const at of replicas.connections.keys()) poll.ask(at, replier);
  };
  const poll = polls.open(encodeStoreCommand(command), {
    answered: (at, reply) => {
      votes.add(at, reply);
      const verdict = result ? null : judgeUnordered({ crypto, view: replicas.view, votes }, reply, replicas.view.n);
      if (verdict?.type === "result") {
        result = verdict.result;
        wrong.confirmed(votes, reply, result);
      } else if (verdict?.type === "mustSign") begin();
      else wrong.late(at, reply);
      check();
    },
    connected: (at) => poll.ask(at, replier),
    disconnected: check,
    viewChanged: begin,
    failed: end,
  });
  const timer = clock.after(ms, end);
  begin();
  await ended;
  timer.cancel();
  poll.close();
  return storeResultOf(resultsIn(result ?? EMPTY)[0] ?? EMPTY);
}
