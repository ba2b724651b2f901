/** The estimate of the latency (protocol section 3, "Retries"). */
import { expect, test } from "vitest";
import { Latency } from "../../../../client/requests/latency.ts";

function usually(latencyMs: number): Latency {
  const latency = new Latency(1 / 8);
  latency.sampled(latencyMs);
  return latency;
}

test.each<[string, (latency: Latency) => void, number]>([
  ["moves 1/8 of the way towards a new sample", (latency) => latency.sampled(180), 110],
  ["counts the latency of a retransmitted request as at most 400 ms", (latency) => latency.sampled(9_000, true), 137.5],
  ["is not lowered by a fast reply to a retransmitted request", (latency) => latency.sampled(20, true), 100],
  [
    "is not raised by a slow reply to a request that went to only some replicas",
    (latency) => latency.undercut(9_000),
    100,
  ],
  [
    "ignores a slightly faster reply to a request that went to only some replicas",
    (latency) => latency.undercut(60),
    100,
  ],
  ["counts a much faster reply from only some replicas at twice its latency", (latency) => latency.undercut(10), 90],
])("the SDK's latency estimate of 100 ms %s", (_, happens, usualMs) => {
  const latency = usually(100);
  happens(latency);
  expect(latency.usualMs).toBe(usualMs);
});

test("the SDK's retry timeout is three times the estimated latency, but at least the given minimum", () => {
  expect([usually(10).waitMs(200), usually(100).waitMs(200)]).toEqual([200, 300]);
});
