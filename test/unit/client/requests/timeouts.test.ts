// Tier: slow-unit
/** Bursts of more calls than the cluster serves within the timeout (client/requests/timeouts.ts). */
import { describe, expect, test } from "vitest";
import type { Kv } from "../../../../client/kv/kv.ts";
import { type Answer, behaviours, type FakeClock, type FakeCluster } from "../fake-replicas.ts";
import { awaitResult, connected } from "../fixture.ts";
import { countedFromOne } from "../received.ts";

const PUTS = 10_000;
const REQUEST_MS = 2_000;

/** Each replica serves requests serially, in `REQUEST_MS` each, and answers only the first `answered`. */
function slow(cluster: FakeCluster, clock: FakeClock, answered = Number.POSITIVE_INFINITY): void {
  for (const replica of cluster.replicas) {
    const ends = new Map<number, number>();
    let last = 0;
    replica.behaviour = (honest: Answer, { sequence }) => {
      if (countedFromOne(cluster, sequence) > answered) return null;
      const end = ends.get(sequence) ?? Math.max(last, clock.now) + REQUEST_MS;
      ends.set(sequence, end);
      last = Math.max(last, end);
      return { ...honest, delayMs: Math.max(0, end - clock.now) };
    };
  }
}

const burst = (kv: Kv<string>, options: object = {}): Promise<PromiseSettledResult<unknown>[]> =>
  Promise.allSettled(Array.from({ length: PUTS }, (_, index) => kv.put(`key-${index}`, "value", options)));

const codesOf = (results: readonly PromiseSettledResult<unknown>[]): Set<string> =>
  new Set(results.map((result) => (result.status === "fulfilled" ? "written" : result.reason.code)));

describe("a burst of SDK writes that takes four times the default timeout", () => {
  test("succeeds, because time queued behind earlier calls does not count towards the timeout", async () => {
    const { clock, cluster, kv } = await connected();
    slow(cluster, clock);
    const begun = clock.now;
    expect(codesOf(await awaitResult(clock, burst(kv), 60_000))).toEqual(new Set(["written"]));
    expect(clock.now - begun).toBeGreaterThan(15_000);
  });

  test("times out on schedule if each call has its own explicit timeout", async () => {
    const { clock, cluster, kv } = await connected();
    slow(cluster, clock);
    const begun = clock.now;
    const codes = codesOf(await awaitResult(clock, burst(kv, { timeoutMs: 5_000 }), 60_000));
    expect(clock.now - begun).toBeLessThan(5_200);
    expect(codes).toContain("written");
    expect(codes).toContain("UNKNOWN_OUTCOME");
  });

  test("fails once no reply has arrived for the length of the timeout", async () => {
    const { clock, cluster, kv } = await connected();
    slow(cluster, clock, 3);
    const begun = clock.now;
    expect(codesOf(await awaitResult(clock, burst(kv), 60_000))).toEqual(new Set(["written", "UNKNOWN_OUTCOME"]));
    expect(clock.now - begun).toBeGreaterThan(3 * REQUEST_MS + 4_900);
    expect(clock.now - begun).toBeLessThan(3 * REQUEST_MS + 5_300);
  });
});

describe("a burst of SDK writes succeeds completely", () => {
  test("if the replicas answer its first request with BUSY while they serve later ones", async () => {
    const { clock, cluster, kv } = await connected();
    slow(cluster, clock);
    const begun = clock.now;
    for (const replica of cluster.replicas) {
      const { behaviour } = replica;
      replica.behaviour = (honest, request, ...rest) =>
        request.sequence === 1 && clock.now < begun + 17_000
          ? behaviours.says("BUSY")()
          : (behaviour?.(honest, request, ...rest) ?? null);
    }
    expect(codesOf(await awaitResult(clock, burst(kv), 60_000))).toEqual(new Set(["written"]));
  });

  test("if the caller takes longer than the timeout to issue it", async () => {
    const { clock, cluster, kv } = await connected();
    slow(cluster, clock);
    const puts = burst(kv);
    clock.now += 6_000;
    expect(codesOf(await awaitResult(clock, puts, 60_000))).toEqual(new Set(["written"]));
  });
});
