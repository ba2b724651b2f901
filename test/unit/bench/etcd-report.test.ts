/** Parsing the report of etcd's benchmark tool. */
import { expect, test } from "vitest";
import { figuresOf } from "../../bench/etcd/etcd-cluster.ts";

const REPORT = `
Summary:
  Total:	2.0127 secs.
  Slowest:	0.0181 secs.
  Requests/sec:	765.25

Response time histogram:
  0.0009 [1]	|

Latency distribution:
  10% in 0.001 secs.
  50% in 0.0011 secs.
  99% in 0.007 secs.
  99.9% in 0.0181 secs.
`;

test("the benchmark tool parses throughput and latency from an etcd benchmark report", () => {
  const { opsPerSecond, p50Ms, p99Ms } = figuresOf(REPORT);
  expect(opsPerSecond).toBe(765.25);
  expect(p50Ms).toBeCloseTo(1.1);
  expect(p99Ms).toBeCloseTo(7);
});

test("the benchmark tool rejects an etcd benchmark report with failed operations or a missing percentile", () => {
  const failed = "\nError distribution:\n  [3]\tetcdserver: mvcc: database space exceeded\n";
  expect(() => figuresOf(REPORT + failed)).toThrow("database space exceeded");
  expect(() => figuresOf(REPORT.replace("99% in", "98% in"))).toThrow("reports");
});
