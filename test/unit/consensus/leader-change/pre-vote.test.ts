/** The pre-vote of crash mode (protocol section 5, "Pre-vote"). */
import { describe, expect, it } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import type { Mode } from "../../../../protocol/ordering/view.ts";
import { LeaderAllowance } from "../../../../server/consensus/deadlines/leader-allowance.ts";
import { PreVote } from "../../../../server/consensus/leader-change/pre-vote.ts";
import { Arrivals } from "../../../../server/consensus/state/arrivals.ts";
import type { CoreContext } from "../../../../server/consensus/state/context.ts";
import type { Effect } from "../../../../server/consensus/state/contract.ts";
import { CoreCluster, type SimulatedReplica } from "../../../simulation/core-cluster.ts";
import { coreView } from "../../../simulation/core-replica.ts";

/** Member 0 leads. `released` are the connected members that do not know SUSPECT. */
function member(options: { n: number; mode?: Mode; self?: number; released?: readonly number[] }) {
  const { n, mode = "cft", self = 1, released = [] } = options;
  const sent: Message[] = [];
  const effects: Effect[] = [];
  const times = { requestTimeoutMs: 1_000, statusIntervalMs: 250 };
  const allowance = new LeaderAllowance({ ...times, self, link: new Arrivals({ nowUs: 0 }, 1) });
  allowance.tick(0, { roundTripUs: 0, wantsChange: false });
  const context = {
    allowance,
    view: coreView(n, undefined, mode),
    self,
    nowUs: 0,
    observes: false,
    requestTimeoutUs: 1_000_000,
    options: times,
    links: () => ({ knows: (peer: number, type: string) => type !== "SUSPECT" || !released.includes(peer) }),
    broadcast: (message: Message) => sent.push(message),
    emit: (effect: Effect) => effects.push(effect),
  };
  const regency = { number: 0 };
  const synchronization = {
    wanted: 0,
    leaveRegency() {
      this.wanted = regency.number + 1;
    },
  };
  const preVote = new PreVote(context as unknown as CoreContext, { regency, ordering: { acting: 0 }, synchronization });
  preVote.onTimers();
  return {
    preVote,
    regency,
    sent,
    effects,
    stopped: () => synchronization.wanted > regency.number,
    hear: (from: number, number = 0) => preVote.onSuspect(from, { type: "SUSPECT", view: 0, regency: number }),
    pass(ms: number, each: () => void = () => allowance.heard(0, context.nowUs)) {
      for (let passed = 0; passed < ms; passed += 50) {
        context.nowUs += 50_000;
        each();
        preVote.onTimers();
      }
    },
  };
}

describe("a follower's suspicion of the leader (pre-vote in crash mode)", () => {
  const SUPPORTERS = [
    { n: 2, others: 0 },
    { n: 3, others: 1 },
    { n: 4, others: 1 },
    { n: 5, others: 2 },
    { n: 7, others: 3 },
  ];
  for (const { n, others } of SUPPORTERS) {
    it(`becomes a leader change vote (STOP) once it is held by ${others + 1} of ${n} replicas`, () => {
      const { preVote, hear, stopped, effects } = member({ n });
      preVote.suspect("REQUEST_OVERDUE");
      for (let other = 0; other < others; other++) {
        expect([stopped(), effects]).toEqual([false, []]);
        hear(2 + other);
      }
      expect([stopped(), effects]).toEqual([true, [{ type: "suspect", leader: 0, reason: "REQUEST_OVERDUE" }]]);
    });
  }

  it("is broadcast once per heartbeat interval while its cause lasts, and then expires", () => {
    const { preVote, pass, hear, stopped, sent } = member({ n: 3 });
    pass(2_000, () => preVote.suspect("REQUEST_OVERDUE"));
    expect(sent).toEqual(Array(8).fill({ type: "SUSPECT", view: 0, regency: 0 }));
    pass(1_000);
    hear(2);
    expect(stopped()).toBe(false);
  });

  it("gets no support from a SUSPECT message that is expired, duplicated or from another leader term", () => {
    const { preVote, pass, hear, stopped } = member({ n: 5 });
    hear(2);
    pass(1_000);
    preVote.suspect("REQUEST_OVERDUE");
    for (const regency of [0, 0, 1]) hear(3, regency);
    hear(4, 2 ** 32 - 1);
    expect(stopped()).toBe(false);
  });

  it("does not carry over to the next leader", () => {
    const { preVote, regency, hear, stopped } = member({ n: 3 });
    hear(2);
    regency.number++;
    preVote.onRegency();
    preVote.suspect("NO_SYNC");
    expect(stopped()).toBe(false);
  });

  it("is supported by a member that has not heard the leader for two timeouts, though silence alone starts none", () => {
    const { pass, hear, stopped, sent, effects } = member({ n: 3 });
    pass(1_900, () => hear(2));
    expect([stopped(), sent]).toEqual([false, []]);
    pass(100, () => undefined);
    expect(effects).toEqual([{ type: "suspect", leader: 0, reason: "LEADER_SILENT" }]);
    const idle = member({ n: 3 });
    idle.pass(10_000, () => undefined);
    expect([idle.stopped(), idle.sent]).toEqual([false, []]);
  });
});

const WITHOUT_PRE_VOTE = [
  { who: "a leader in crash mode", options: { n: 3, self: 0 } },
  { who: "a follower in Byzantine mode", options: { n: 4, mode: "bft" } },
] as const;
for (const { who, options } of WITHOUT_PRE_VOTE) {
  it(`${who} requests a leader change without a pre-vote, and ignores others' SUSPECT messages`, () => {
    const { preVote, pass, hear, stopped, sent } = member(options);
    pass(5_000, () => [2, 3].map((from) => hear(from)));
    expect(stopped()).toBe(false);
    preVote.suspect("PROPOSAL_OVERDUE");
    expect([stopped(), sent]).toEqual([true, []]);
  });
}

it.each([3, 5])(
  "in crash mode, %i replicas replace a dead leader although only one follower has a pending request",
  (n) => {
    const liar = (_from: number, _to: number, message: Message) => (message.type === "FORWARD" ? [] : [message]);
    const cluster = new CoreCluster({ n, mode: "cft", seed: 1, liar });
    cluster.settle(5);
    cluster.crash(0);
    cluster.request({ to: [1] });
    cluster.settle(45);
    expect(cluster.heights().slice(1)).toEqual(Array(n - 1).fill(1));
  },
);

it("a follower that missed a new leader's SYNC joins that leader, which has restarted since, without a leader change", () => {
  let hidden = true;
  const liar = (_from: number, to: number, message: Message) =>
    hidden && to === 2 && message.regency === 1 && ["SYNC", "ACCEPT"].includes(message.type) ? [] : [message];
  const cluster = new CoreCluster({ n: 3, mode: "cft", seed: 1, liar });
  const stateOf = (id: number) => (cluster.replicas[id] as SimulatedReplica).core.state;
  cluster.request();
  cluster.settle(5);
  cluster.input(cluster.replicas[0] as SimulatedReplica, { type: "draining" });
  cluster.settle(5);
  for (const id of [0, 1]) cluster.stopCleanly(id);
  cluster.cut(0, 2);
  for (const id of [0, 1]) cluster.restart(id);
  cluster.settle(2);
  hidden = false;
  cluster.settle(40);
  expect(stateOf(2)).toMatchObject({ synchronized: true, wantedRegency: 1 });
});
