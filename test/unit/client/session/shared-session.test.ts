/**
 * Two processes with one key that draw the same session number, and outcomes in sessions that have ordered nothing
 * (protocol section 3).
 */
import { describe, expect, test } from "vitest";
import { type RequestId, UnknownOutcomeError } from "../../../../client/base/errors.ts";
import type { Kv } from "../../../../client/kv/kv.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";
import { CollidingNumbers } from "../../../simulation/namesakes.ts";
import { behaviours, crypto, FakeClock, FakeCluster } from "../fake-replicas.ts";
import { awaitResult, errorOf, opened, outcomeOf } from "../fixture.ts";
import { ordered, requestsOf } from "../received.ts";

function world() {
  const clock = new FakeClock();
  const cluster = new FakeCluster({ clock });
  const [identity, session] = [newIdentity(crypto), clock.wallMs() * 1_000];
  /** With `byte`, all random bytes of the process are that. */
  const start = (number = session, byte?: number) => {
    const random = (length: number) => (byte === undefined ? crypto.random(length) : new Uint8Array(length).fill(byte));
    const ends = { identity, crypto: { ...crypto, random }, sessionNumbers: new CollidingNumbers(number) };
    return awaitResult(clock, opened(cluster, clock, ends));
  };
  /** The ids of writes that time out before they reach the log. */
  const lose = async (kv: Kv<string>, ...keys: string[]): Promise<RequestId[]> => {
    cluster.paused = true;
    const ids: RequestId[] = [];
    for (const key of keys) {
      const error = await errorOf(clock, kv.put(key, "mine", { ifAbsent: true, timeoutMs: 100 }), 200);
      ids.push((error as UnknownOutcomeError).requestId);
    }
    cluster.forgetWaiting();
    cluster.resume();
    return ids;
  };
  return { clock, cluster, session, start, lose };
}

describe("two processes in one session", () => {
  test.each([undefined, 1_800_000_000_000])("do not both create a key, with the deadline %s", async (deadlineMs) => {
    const { clock, start } = world();
    const results = [];
    for (const kv of [await start(), await start()]) {
      results.push(await outcomeOf(clock, kv.put("k", "mine", { ifAbsent: true, deadlineMs })));
    }
    expect(results.map((result) => "value" in result)).toEqual([true, false]);
  });

  test("do not send the same read", async () => {
    const { clock, cluster, start } = world();
    for (const kv of [await start(), await start()]) await awaitResult(clock, kv.get("k", { ordered: false }));
    const digests = cluster.replicas.flatMap(({ id }) => requestsOf(cluster, id).map(({ request }) => request.digest));
    expect(new Set(digests).size).toBe(2);
  });

  test("do not get each other's outcome", async () => {
    const { clock, start, lose } = world();
    const [loser, winner] = [await start(), await start()];
    const [id] = await lose(loser, "k");
    await awaitResult(clock, winner.put("k", "mine", { ifAbsent: true }));
    expect((await awaitResult(clock, loser.outcome(id as RequestId))).type).toMatch(/^(cancelled|unknown)$/);
  });

  test("part when one gets ACKED, which does not repeat its write but repeats its read", async () => {
    const { clock, cluster, session, start } = world();
    const lower = await start(session, 0);
    await awaitResult(clock, (await start(session, 255)).put("a", "1"));
    const [write, read] = [lower.put("b", "1"), lower.get("a", { ordered: true })];
    const error = await errorOf(clock, write, 1_000);
    expect(error).toBeInstanceOf(UnknownOutcomeError);
    expect(error).toMatchObject({ outcome: "unknown", detail: { status: "ACKED" } });
    expect((await awaitResult(clock, read, 1_000))?.value).toBe("1");
    expect(await awaitResult(clock, lower.get("b"), 1_000)).toBeNull();
    await awaitResult(clock, lower.put("c", "1"), 1_000);
    expect(cluster.executed.at(-1)?.session).not.toBe(session);
  });

  test.each([
    [1, 1],
    [2, 2],
  ])("with %i of four connections superseded, the client has used %i sessions", async (closed, sessions) => {
    const { clock, cluster, start } = world();
    const kv = await start();
    for (const replica of cluster.replicas.slice(0, closed))
      cluster.disconnect(replica, { code: CLOSE_CODES.SUPERSEDED, reason: "SUPERSEDED" });
    await clock.advance(1_000);
    await awaitResult(clock, kv.put("k", "v"));
    expect(new Set(cluster.replica(3).sessions).size).toBe(sessions);
  });
});

describe("the lost first writes of a session", () => {
  test("are cancelled by outcome() in the same process", async () => {
    const { clock, start, lose } = world();
    const kv = await start();
    for (const id of (await lose(kv, "a", "b")).reverse())
      expect(await awaitResult(clock, kv.outcome(id))).toEqual({ type: "cancelled" });
  });

  test("are cancelled by outcome() in a later process, with one visit, and can never be executed", async () => {
    const { clock, cluster, session, start, lose } = world();
    const earlier = await start();
    const ids = (await lose(earlier, "a", "b", "c")).reverse();
    await awaitResult(clock, earlier.close());
    const kv = await start(session + 1);
    const outcomes = await awaitResult(clock, Promise.all(ids.map((id) => kv.outcome(id))), 1_000);
    expect(outcomes).toEqual(ids.map(() => ({ type: "cancelled" })));
    expect(cluster.replica(0).sessions).toEqual([session, session + 1, session]);
    expect(cluster.openChannels).toBe(4);
    const late = ordered(cluster).map(({ request }) => cluster.executor.screening.lookup(request)?.status);
    expect(late).toEqual(["CANCELLED", "CANCELLED", "CANCELLED"]);
  });

  test("are cancelled by a retry of outcome(), if one round takes more than half the timeout", async () => {
    const { clock, cluster, session, start, lose } = world();
    const earlier = await start();
    const [id] = await lose(earlier, "a");
    await awaitResult(clock, earlier.close());
    const kv = await start(session + 1);
    for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(600);
    const ask = () => kv.outcome(id as RequestId, { timeoutMs: 1_000 });
    expect(await errorOf(clock, ask(), 1_100)).toMatchObject({ code: "TIMEOUT" });
    expect(await awaitResult(clock, ask(), 1_100)).toEqual({ type: "cancelled" });
  });

  test("time out for each caller, without further requests, while the visitor gets no answer", async () => {
    const { clock, cluster, session, start, lose } = world();
    const earlier = await start();
    const [id] = await lose(earlier, "a");
    await awaitResult(clock, earlier.close());
    const kv = await start(session + 1);
    for (const replica of cluster.replicas) replica.closeCode = CLOSE_CODES.TOO_MANY_CONNECTIONS;
    for (const timeoutMs of [1_000, 300]) {
      const outcome = kv.outcome(id as RequestId, { timeoutMs });
      expect(await errorOf(clock, outcome, timeoutMs + 20)).toMatchObject({ code: "TIMEOUT" });
    }
    expect(requestsOf(cluster).filter(({ request }) => request.kind === "resolve")).toHaveLength(3);
  });

  test("leave no connection open if the later process closes during the visit", async () => {
    const { clock, cluster, session, start, lose } = world();
    const earlier = await start();
    const [id] = await lose(earlier, "a");
    await awaitResult(clock, earlier.close());
    const kv = await start(session + 1);
    for (const replica of cluster.replicas)
      replica.behaviour = (honest, request) => (request.session === session ? null : honest);
    const failure = kv.outcome(id as RequestId).catch((error) => error.code);
    await clock.advance(100);
    expect(cluster.openChannels).toBe(8);
    await awaitResult(clock, kv.close());
    expect([await awaitResult(clock, failure), cluster.openChannels, clock.timers]).toEqual(["CLOSED", 0, 0]);
  });
});
