/** The wait until a compaction has taken effect, on simulated time. */
import { expect, test } from "vitest";
import type { MemberAnswer } from "../../../admin/members/member-requests.ts";
import { awaitCompaction, awaitJointCompactions } from "../../../admin/route/compaction.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { encodeStep } from "../../../protocol/governance/statements.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { Member } from "../../../protocol/ordering/view.ts";
import { FakeClock } from "../client/fake-replicas.ts";
import { Reconfigured } from "../protocol/view-fixture.ts";

function observed(waiting: Promise<void>): { outcome: unknown } {
  const seen: { outcome: unknown } = { outcome: "waiting" };
  void waiting
    .then(() => "done")
    .catch((error: unknown) => error)
    .then((outcome) => Object.assign(seen, { outcome }));
  return seen;
}

function waitingFor(hasTakenEffect: () => Promise<boolean>, signal?: AbortSignal) {
  const clock = new FakeClock();
  return { clock, seen: observed(awaitCompaction({ revision: 7n, clock, signal, hasTakenEffect, onWait() {} })) };
}

test("the wait for a compaction outlasts the grace period and an outage", async () => {
  let answer = async (): Promise<boolean> => false;
  const { clock, seen } = waitingFor(() => answer());
  await clock.advance(40_000);
  answer = () => Promise.reject(new QuorateError("QUORUM_UNAVAILABLE", "no quorum"));
  await clock.advance(40_000);
  expect(seen.outcome).toBe("waiting");
  answer = async () => true;
  await clock.advance(1_000);
  expect(seen.outcome).toBe("done");
});

test("the wait for a compaction fails after two minutes, and says that it is scheduled", async () => {
  const { clock, seen } = waitingFor(async () => false);
  await clock.advance(121_000);
  expect(seen.outcome).toMatchObject({ code: "TIMEOUT", detail: { outcome: "executed" } });
});

test("the wait for a compaction ends on a refusal, and when it is cancelled", async () => {
  const stop = new AbortController();
  const cancelled = waitingFor(async () => false, stop.signal);
  const refused = waitingFor(() => Promise.reject(new QuorateError("NOT_PERMITTED", "revoked")));
  stop.abort();
  await cancelled.clock.advance(1_000);
  expect([cancelled.seen.outcome, refused.seen.outcome]).toMatchObject([
    { code: "ABORTED" },
    { code: "NOT_PERMITTED" },
  ]);
});

test("a joint compaction is complete once a quorum of members reports it", async () => {
  const clock = new FakeClock();
  const chain = ViewChain.of(new Reconfigured().genesis);
  const oldest = ["7", "9", "1", null];
  const ask = async ({ id }: Member): Promise<MemberAnswer> => {
    const position = { view: 0, regency: 0, leader: 0, decided: 0, executed: 0, historyDigest: "", revision: "9" };
    const history = { oldest: oldest[id], changes: 0, bytes: 0, most: { seconds: 1, changes: 1, bytes: 1 } };
    const status = { ...position, replica: id, cluster: "0".repeat(64), level: 12, levelNewest: 12, history };
    if (oldest[id] === null) return { problem: "is down", cause: "timeout" };
    return { problem: null, status: 200, body: utf8(JSON.stringify(status)) };
  };
  const sources = { clock, members: { ask }, known: () => ({ chain, list: null }) };
  const seen = observed(awaitJointCompactions(sources, [encodeStep("apply", { type: "compact", revision: 7 })], {}));
  await clock.advance(40_000);
  expect(seen.outcome).toBe("waiting");
  oldest[2] = "7";
  await clock.advance(1_000);
  expect(seen.outcome).toBe("done");
});
