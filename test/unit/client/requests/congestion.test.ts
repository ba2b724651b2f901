/** How much a session has in flight (protocol section 3, "Bytes in flight"), against fake replicas in fake time. */
import { describe, expect, test } from "vitest";
import { Congestion } from "../../../../client/requests/congestion.ts";
import { Latency } from "../../../../client/requests/latency.ts";
import { behaviours, FakeClock } from "../fake-replicas.ts";
import { awaitResult, connected } from "../fixture.ts";
import { ordered, requestsOf } from "../received.ts";

const KIB = 1_024;
const VALUE = "x".repeat(60 * KIB);

function newWindow(): { congestion: Congestion; latency: Latency } {
  const latency = new Latency(1 / 8);
  return { congestion: new Congestion(new FakeClock(), latency), latency };
}

/** Answers a full window this many times, and returns the size of the window in KiB. */
function afterRounds({ congestion, latency }: ReturnType<typeof newWindow>, rounds: number, latencyMs: number): number {
  for (let round = 0; round < rounds; round++) {
    latency.heard(latencyMs);
    congestion.carried({ latencyMs, bytes: congestion.bytes, inFlight: congestion.bytes });
  }
  return congestion.bytes / KIB;
}

describe("the SDK's congestion window for bytes in flight", () => {
  test("grows up to 16 MiB while answers are quick, and shrinks down to 256 KiB while they are slow", () => {
    const window = newWindow();
    expect(afterRounds(window, 1, 10)).toBe(384);
    expect(afterRounds(window, 20, 10)).toBe(16 * KIB);
    expect(window.congestion.requestBytes).toBe(KIB * KIB);
    expect(afterRounds(window, 1, 300)).toBe(8 * KIB);
    expect(afterRounds(window, 20, 300)).toBe(256);
  });

  test("grows at a steady latency of 600 ms, but stays at its minimum at 800 ms", () => {
    expect(afterRounds(newWindow(), 20, 600)).toBe(16 * KIB);
    expect(afterRounds(newWindow(), 20, 800)).toBe(256);
  });

  test("does not grow while the client does not fill it", () => {
    const { congestion } = newWindow();
    for (let at = 0; at < 1_000; at++) congestion.carried({ latencyMs: 10, bytes: 64 * KIB, inFlight: 64 * KIB });
    expect(congestion.bytes).toBe(256 * KIB);
  });
});

describe("the SDK's congestion window for requests in flight", () => {
  test("halves on BUSY, at most once per backoff pause and down to 1, and grows back to 64 with replies", () => {
    const { congestion } = newWindow();
    expect(congestion.requests).toBe(64);
    let now = 1_000;
    for (const left of [32, 16, 8, 4, 2, 1, 1]) {
      now = congestion.busy(now) + 1;
      expect(congestion.requests).toBe(left);
    }
    const until = congestion.busy(now);
    congestion.answered();
    const { requests } = congestion;
    if (until > now) congestion.busy(now);
    expect(congestion.requests, "during a pause").toBe(requests);
    for (let answers = 0; answers < 400; answers++) congestion.answered();
    expect(congestion.requests).toBeGreaterThan(20);
    for (let answers = 0; answers < 4_000; answers++) congestion.answered();
    expect(congestion.requests).toBe(64);
  });

  test("limits a session to about half as many requests in flight after BUSY", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.says("BUSY");
    const first = kv.put("a", "0");
    await clock.settle();
    for (const replica of cluster.replicas) replica.behaviour = null;
    await awaitResult(clock, first, 1_000);
    const before = ordered(cluster).length;
    cluster.paused = true;
    const puts: Promise<unknown>[] = [];
    for (let at = 0; at < 100; at++) {
      puts.push(kv.put(`k${at}`, ""));
      await clock.settle();
    }
    // Half of 64, plus one because of the one reply since BUSY.
    expect(ordered(cluster).length - before).toBe(33);
    cluster.resume();
    await awaitResult(clock, Promise.all(puts));
  });
});

describe("a client with large values", () => {
  test.each([
    { bytes: 100, leastMs: 200 * 0.75, mostMs: 200 * 1.25 },
    { bytes: KIB * 1_000, leastMs: 1_200 * 0.75, mostMs: 1_200 * 1.25 },
  ])(
    "resends an unanswered put of $bytes bytes after about 200 ms plus 1 ms per KiB",
    async ({ bytes, leastMs, mostMs }) => {
      const { clock, cluster, kv } = await connected();
      for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
      kv.put("a", "x".repeat(bytes)).catch(() => undefined);
      await clock.advance(leastMs - 1);
      expect(cluster.replica(0).received).toHaveLength(1);
      await clock.advance(mostMs - leastMs + 51);
      expect(cluster.replica(0).received).toHaveLength(2);
    },
  );

  test("holds back most writes while none is answered, but still sends reads that go through consensus", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const puts = Promise.all(Array.from({ length: 40 }, (_, at) => kv.put(`k${at}`, VALUE)));
    await clock.advance(10);
    const read = kv.get("k0", { ordered: true });
    await clock.advance(10);
    expect(ordered(cluster).map(({ request }) => request.commands.length)).toEqual([2, 2, 2, 1]);
    for (const replica of cluster.replicas) replica.behaviour = null;
    await awaitResult(clock, Promise.all([puts, read]), 5_000);
    expect(cluster.faults).toEqual([]);
  });

  test("extends a small write's retry timeout by the transfer time of large writes ahead of it", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const puts = Promise.all([kv.put("large", "x".repeat(250 * KIB)), kv.put("small", "v")]);
    await clock.advance(320);
    expect(cluster.replica(0).received).toHaveLength(2);
    await clock.advance(300);
    expect(cluster.replica(0).received).toHaveLength(4);
    for (const replica of cluster.replicas) replica.behaviour = null;
    await awaitResult(clock, puts, 5_000);
  });

  test("waits about a second for large quorum reads before it falls back to reads through consensus", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", VALUE));
    await awaitResult(clock, kv.get("a"));
    for (const replica of cluster.replicas) {
      replica.behaviour = behaviours.silent;
      replica.received.length = 0;
    }
    const reads = Promise.all(Array.from({ length: 100 }, () => kv.get("a")));
    const kinds = () => new Set(requestsOf(cluster).map(({ request }) => request.kind));
    await clock.advance(1_000);
    expect(kinds()).toEqual(new Set(["unordered"]));
    await clock.advance(250);
    expect(kinds()).toEqual(new Set(["unordered", "ordered"]));
    for (const replica of cluster.replicas) replica.behaviour = null;
    await awaitResult(clock, reads, 10_000);
  });
});
