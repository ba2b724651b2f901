/** Clients whose clock is wrong (protocol section 3, "Client clocks"), against fake replicas in fake time. */
import { describe, expect, test, vi } from "vitest";
import type { UnknownOutcomeError } from "../../../../client/base/errors.ts";
import type { Call } from "../../../../client/requests/call.ts";
import { refusedBy } from "../../../../client/requests/failures.ts";
import { nonceAt, timeIn } from "../../../../protocol/gateway/client-handshake.ts";
import { crypto, type FakeCluster } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf } from "../fixture.ts";

const HOUR_MS = 3_600_000;
const YEAR_MS = 365 * 24 * HOUR_MS;

/** Puts the client's clock `ms` ahead of the cluster's time. */
function clientAhead(ms: number, tellsTime = true) {
  return (cluster: FakeCluster): void => {
    cluster.aheadMs = -ms;
    cluster.tellsTime = tellsTime;
  };
}

describe("a client whose clock is wrong", () => {
  test.each([
    ["2 hours ahead", 2 * HOUR_MS],
    ["5 years ahead", 5 * YEAR_MS],
    ["2 hours behind", -2 * HOUR_MS],
    ["30 years behind", -30 * YEAR_MS],
  ])("can write and use deadlines if it is %s", async (_, ms) => {
    const { clock, cluster, kv } = await connected({ prepare: clientAhead(ms) });
    // The write succeeds in a second session, whose number comes from the cluster's time.
    await awaitResult(clock, kv.put("a", "1"), 500);
    await awaitResult(clock, kv.put("a", "2", { deadlineMs: clock.wallMs() + 1_000 }));
    const late = kv.put("a", "3", { deadlineMs: clock.wallMs() - 10_000 });
    expect(await errorOf(clock, late)).toMatchObject({ code: "DEADLINE" });
    expect((await awaitResult(clock, kv.get("a")))?.value).toBe("2");
    const session = cluster.replica(0).sessions.at(-1) ?? 0;
    expect(Math.abs(session / 1_000 - (clock.wallMs() - ms))).toBeLessThan(HOUR_MS);
  });

  test("corrects it although one of the three members that it reaches tells no time", async () => {
    const { clock, kv } = await connected({
      prepare: (cluster) => {
        clientAhead(-HOUR_MS)(cluster);
        cluster.replica(3).down = true;
        const open = cluster.open.bind(cluster);
        vi.spyOn(cluster, "open").mockImplementation((member, events) => {
          cluster.tellsTime = member.id !== 2;
          return open(member, events);
        });
      },
    });
    await expect(
      awaitResult(clock, kv.put("a", "1", { deadlineMs: clock.wallMs() + 1_000 }), 500),
    ).resolves.toBeDefined();
  });

  test("learns the cluster's time again after a deadline expires too early", async () => {
    const { clock, cluster, kv } = await connected({ prepare: clientAhead(0) });
    await awaitResult(clock, kv.put("a", "1"));
    // The clocks of all replicas jump: the cluster's time is ahead from now on.
    cluster.aheadMs = HOUR_MS;
    const put = () => kv.put("a", "2", { deadlineMs: clock.wallMs() + 60_000 });
    expect(await errorOf(clock, put())).toMatchObject({ code: "DEADLINE", detail: { outcome: "not-executed" } });
    await awaitResult(clock, put(), 500);
  });

  test("gets an error that its clock is ahead if the replicas do not send their time", async () => {
    const { clock, kv } = await connected({ prepare: clientAhead(2 * HOUR_MS, false) });
    const error = await errorOf(clock, kv.put("a", "1"));
    expect(error).toMatchObject({ code: "REFUSED", detail: { reason: "SESSION_AHEAD" } });
    expect(String(error)).toMatch(/clock is more than an hour ahead/);
  });

  test("gets the outcome 'unknown' for a timed-out write if the replicas' clocks were hours ahead and are then corrected", async () => {
    const { clock, cluster, kv } = await connected({ prepare: clientAhead(-6 * HOUR_MS) });
    cluster.paused = true;
    const { requestId } = (await errorOf(clock, kv.put("a", "1", { timeoutMs: 1_000 }), 1_500)) as UnknownOutcomeError;
    cluster.aheadMs = 0;
    cluster.forgetWaiting();
    cluster.resume();
    expect(await awaitResult(clock, kv.outcome(requestId), 500)).toEqual({ type: "unknown" });
    // A process that did not send the write gets the reason in the error message.
    expect(refusedBy({ lane: "resolve" } as Call, "SESSION_AHEAD").message).toMatch(/not executed yet/);
  });

  test("reconnects once in five minutes to confirm the offset, and not at all if its clock is right", async () => {
    for (const [ms, dials] of [
      [0, 0],
      [-2 * HOUR_MS, 4],
    ] as const) {
      const { clock, cluster, kv } = await connected({ prepare: clientAhead(ms) });
      await awaitResult(clock, kv.put("a", "1"), 500);
      const open = vi.spyOn(cluster, "open");
      await clock.advance(5 * 60_000);
      expect(open).toHaveBeenCalledTimes(dials);
    }
  });

  test("keeps its first session if the clock is only a second ahead", async () => {
    const { clock, cluster, kv } = await connected({ prepare: clientAhead(1_000) });
    await awaitResult(clock, kv.put("a", "1"));
    expect(new Set(cluster.replica(0).sessions).size).toBe(1);
  });
});

test.each([
  ["the cluster's time was ahead", { wrongForMs: 0, afterMs: 60_000 }],
  ["the replicas' clocks were ahead", { wrongForMs: 60_000, afterMs: 600_000 }],
])("a client that connected while %s stops extending its deadlines afterwards", async (_, { wrongForMs, afterMs }) => {
  const { clock, cluster, kv } = await connected({ prepare: clientAhead(-120_000) });
  await clock.advance(wrongForMs);
  // The cluster's time stands until the clocks have reached it.
  for (; cluster.aheadMs > 0; cluster.aheadMs -= 1_000) await clock.advance(1_000);
  await clock.advance(afterMs);
  const late = kv.put("a", "1", { deadlineMs: clock.wallMs() - 10_000 });
  expect(await errorOf(clock, late, 500)).toMatchObject({ code: "DEADLINE" });
});

describe("the replica's time in a handshake nonce", () => {
  test("is decoded by a client of the same cluster, and is null for another cluster's nonce or a random one", () => {
    const cluster = "c".repeat(32);
    expect(timeIn(crypto, cluster, nonceAt(crypto, cluster, 1_790_000_000_123.4))).toBe(1_790_000_000_123);
    expect(timeIn(crypto, cluster, nonceAt(crypto, "d".repeat(32), 1))).toBeNull();
    expect(timeIn(crypto, cluster, crypto.random(32))).toBeNull();
  });
});
