/** Large commands and large results (protocol section 3, "Bytes in flight"), against fake replicas in fake time. */
import { describe, expect, test } from "vitest";
import { ByteWindow } from "../../../../client/requests/byte-window.ts";
import { behaviours } from "../fake-replicas.ts";
import { answerOf, connected } from "../fixture.ts";
import { ordered, requestsOf } from "../received.ts";

const KIB = 1_024;
const VALUE = "x".repeat(60 * KIB);

/** Answers a full window this many times, and returns the size of the window in KiB. */
function afterRounds(window: ByteWindow, rounds: number, latencyMs: number): number {
  for (let round = 0; round < rounds; round++) window.answered(latencyMs, window.bytes, window.bytes);
  return window.bytes / KIB;
}

describe("the byte window", () => {
  test("grows up to 16 MiB while answers are quick, and shrinks down to 256 KiB while they are slow", () => {
    const window = new ByteWindow();
    expect(afterRounds(window, 1, 10)).toBe(384);
    expect(afterRounds(window, 20, 10)).toBe(16 * KIB);
    expect(window.requestBytes).toBe(KIB * KIB);
    expect(afterRounds(window, 1, 300)).toBe(8 * KIB);
    expect(afterRounds(window, 20, 300)).toBe(256);
  });

  test("grows on a long way to the replicas, but not if answers take nearly a second", () => {
    expect(afterRounds(new ByteWindow(), 20, 600)).toBe(16 * KIB);
    expect(afterRounds(new ByteWindow(), 20, 800)).toBe(256);
  });

  test("does not grow while the client does not make use of it", () => {
    const window = new ByteWindow();
    for (let at = 0; at < 1_000; at++) window.answered(10, 64 * KIB, 64 * KIB);
    expect(window.bytes).toBe(256 * KIB);
  });
});

describe("a client with large values", () => {
  test("keeps most writes back while nothing is answered, but sends ordered reads", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const puts = Promise.all(Array.from({ length: 40 }, (_, at) => kv.put(`k${at}`, VALUE)));
    await clock.advance(10);
    const read = kv.get("k0", { ordered: true });
    await clock.advance(10);
    expect(ordered(cluster).map(({ request }) => request.commands.length)).toEqual([2, 2, 2, 1]);
    for (const replica of cluster.replicas) replica.behaviour = null;
    await answerOf(clock, Promise.all([puts, read]), 5_000);
    expect(cluster.faults).toEqual([]);
  });

  test("gives a small write the time that the large ones before it need", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const puts = Promise.all([kv.put("large", "x".repeat(250 * KIB)), kv.put("small", "v")]);
    await clock.advance(320);
    expect(cluster.replica(0).received).toHaveLength(2);
    await clock.advance(300);
    expect(cluster.replica(0).received).toHaveLength(4);
    for (const replica of cluster.replicas) replica.behaviour = null;
    await answerOf(clock, puts, 5_000);
  });

  test("waits longer for large results before it orders a read, but not much longer than a second", async () => {
    const { clock, cluster, kv } = await connected();
    await answerOf(clock, kv.put("a", VALUE));
    await answerOf(clock, kv.get("a"));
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
    await answerOf(clock, reads, 10_000);
  });
});
