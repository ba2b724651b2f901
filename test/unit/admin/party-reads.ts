/** The client's governance reads against the real handlers of four executors that parties share. */
import type { MemberAnswer, MemberRequest } from "../../../admin/members/member-requests.ts";
import { GovernanceReads } from "../../../admin/reads/reads.ts";
import { systemClock } from "../../../client/base/clock.ts";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import { type Member, type View, viewOf } from "../../../protocol/ordering/view.ts";
import { readHandlers } from "../../../server/governance/reads.ts";
import { crypto, Reconfigured } from "../protocol/view-fixture.ts";
import { keyOf, type Shared } from "../service/rules/fixture.ts";

export type Answering = (
  replica: number,
  path: string,
  answer: () => MemberAnswer,
) => MemberAnswer | Promise<MemberAnswer>;

/** What the admin port passes to a handler. */
export function partsOf({ path: url, body = EMPTY }: MemberRequest) {
  const [path = ""] = url.split("?");
  return { path, body };
}

/** One executor answers for every member, so a test changes it between two answers to make them differ. */
export function readsOf(cluster: Shared, answering: Answering = (_, __, answer) => answer(), shown?: View) {
  const { administrators, cluster: id } = cluster.executor.view;
  const genesis = { ...new Reconfigured().genesis, cluster: id, administrators, administratorThreshold: 3 };
  const view = shown ?? (cluster.executor.view.n > 1 ? cluster.executor.view : viewOf(crypto, genesis));
  const chain = ViewChain.of(view);
  const handlers = new Map(readHandlers({ crypto, readable: () => cluster.executor, nowMs: () => cluster.nowMs }));
  const ask = async (member: Member, request: MemberRequest) => {
    const { path, ...parts } = partsOf(request);
    return answering(member.id, path, () => ({
      problem: null,
      status: 404,
      body: EMPTY,
      ...handlers.get(path)?.({ ...parts, keys: keyOf("alice") }),
    }));
  };
  const session = {
    known: { chain, list: null },
    get clusterMs() {
      return cluster.nowMs;
    },
    submit: async () => EMPTY,
  };
  // Pauses take no real time.
  let nowMs = 0;
  const after = (ms: number, run: () => void) => {
    const timer = setTimeout(
      () => {
        nowMs += ms;
        run();
      },
      ms < 5_000 ? 0 : ms,
    );
    return { cancel: () => clearTimeout(timer) };
  };
  const clock = { ...systemClock(), after, monotonicMs: () => nowMs };
  const reads = new GovernanceReads({ crypto, clock, timeoutMs: 20_000, members: { ask }, session });
  return { chain, view, reads, crypto, members: { ask }, known: () => session.known };
}

/** Also answers `/status`, with the revision, the history and the limit on clients. */
export function withStatus(cluster: Shared): Answering {
  return (replica, path, answer) => {
    if (path !== "/status") return answer();
    const history = { ...cluster.kept, oldest: "1" };
    const position = {
      view: 0,
      regency: 0,
      leader: 0,
      decided: 0,
      executed: 0,
      historyDigest: "",
      level: 12,
      levelNewest: 12,
    };
    const status = {
      ...position,
      replica,
      cluster: "0".repeat(64),
      revision: String(cluster.executor.revision),
      history,
      clients: { most: cluster.executor.governed.maxClients },
    };
    return { problem: null, status: 200, body: utf8(JSON.stringify(status)) };
  };
}
