/** The estimate of the latency (protocol section 3, "Retries"). */
import { expect, test } from "vitest";
import { Latency } from "../../../../client/requests/latency.ts";

function usually(latencyMs: number): Latency {
  const latency = new Latency(1 / 8);
  latency.sampled(latencyMs);
  return latency;
}

test.each<[string, (latency: Latency) => void, number]>([
  ["a sample moves it by the gain", (latency) => latency.sampled(180), 110],
  ["a sample that was sent again counts as at most 400 ms", (latency) => latency.sampled(9_000, true), 137.5],
  ["a sample that was sent again does not lower it", (latency) => latency.sampled(20, true), 100],
  ["a slow answer on a shortcut does not raise it", (latency) => latency.undercut(9_000), 100],
  ["a somewhat quicker answer on a shortcut leaves it", (latency) => latency.undercut(60), 100],
  ["a much quicker answer on a shortcut counts with twice its time", (latency) => latency.undercut(10), 90],
])("from 100 ms: %s", (_, happens, usualMs) => {
  const latency = usually(100);
  happens(latency);
  expect(latency.usualMs).toBe(usualMs);
});

test("the client waits three times the usual latency, but not less than it is told", () => {
  expect([usually(10).waitMs(200), usually(100).waitMs(200)]).toEqual([200, 300]);
});
