/** The benchmark's own arithmetic: what counts as an operation, medians, CPU, and the answers of the echo processes. */
import * as fc from "fast-check";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { Arrivals } from "../../../../cli/bench/arrivals.ts";
import { latencyHistogram, runPhase } from "../../../../cli/bench/closed-loop.ts";
import { CpuTotal, cpuUsOfMetrics, cpuUsOfStat } from "../../../../cli/bench/cpu.ts";
import { ECHO_CLUSTER, echoReplies } from "../../../../cli/bench/echo-replies.ts";
import { median, ratioOf, reportOf, reportText, roundJson } from "../../../../cli/bench/report.ts";
import { operationOn, prefill, resultBytesOf, sampleCommand } from "../../../../cli/bench/workload.ts";
import type { BytesKv } from "../../../../cli/cluster/session.ts";
import type { Digest } from "../../../../protocol/base/bytes.ts";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { decodeGatewayFrame } from "../../../../protocol/gateway/client-frames.ts";
import { encodeEnvelope, encodeRequest } from "../../../../protocol/ordering/request.ts";
import { decodeResults, encodeCommand } from "../../../../protocol/store/commands.ts";
import { decodeCommand } from "../../service/fixtures.ts";
import { inVirtualTime } from "../virtual-time.ts";

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 1));
const run: typeof runPhase = (phase) => inVirtualTime(() => runPhase(phase));

describe("the load generator of kv bench", () => {
  test("keeps one operation in flight per client, and ends with none in flight", async () => {
    const inFlight = [0, 0, 0];
    let most = 0;
    const operations = inFlight.map((_, client) => async () => {
      inFlight[client] = (inFlight[client] ?? 0) + 1;
      most = Math.max(most, inFlight[client] ?? 0);
      await pause();
      inFlight[client] = (inFlight[client] ?? 0) - 1;
    });
    const histogram = latencyHistogram();
    const result = await run({ operations, warmupMs: 5, measureMs: 40, histogram });
    expect(most).toBe(1);
    expect(inFlight).toEqual([0, 0, 0]);
    expect(result.operations).toBeGreaterThan(0);
    expect(histogram.count).toBe(result.operations);
    expect(result.elapsedMs).toBeGreaterThan(0);
  });

  test("at a fixed rate, starts operations only when they are due, and ends on time even if the next is far off", async () => {
    let begun = 0;
    const operations = Array.from({ length: 1_000 }, () => async () => void begun++);
    await run({ operations, rate: 0.001, warmupMs: 0, measureMs: 20, histogram: latencyHistogram() });
    expect(begun).toBeLessThan(5);
  });

  test("schedules Poisson arrivals at the mean rate, and timestamps a late one with its due time", async () => {
    vi.useFakeTimers({ toFake: ["performance"] });
    onTestFinished(() => void vi.useRealTimers());
    const arrivals = new Arrivals(100);
    vi.advanceTimersByTime(1_000_000);
    const times = await Promise.all(Array.from({ length: 10_000 }, () => arrivals.next()));
    const gaps = times.slice(1).map((time, at) => time - (times[at] as number));
    expect(gaps.reduce((sum, gap) => sum + gap) / gaps.length / 100).toBeCloseTo(0.1, 1.7);
    expect(gaps.filter((gap) => gap > 10).length / gaps.length).toBeCloseTo(1 / Math.E, 1);
  });

  test("does not count operations during the warm-up", async () => {
    let measuring = false;
    let during = 0;
    const operation = async (): Promise<void> => {
      await pause();
      if (measuring) during += 1;
    };
    const onMeasure = {
      begin: () => {
        measuring = true;
      },
      end: () => {
        measuring = false;
      },
    };
    const { operations } = await run({
      operations: [operation],
      warmupMs: 30,
      measureMs: 30,
      histogram: latencyHistogram(),
      onMeasure,
    });
    expect(Math.abs(operations - during)).toBeLessThanOrEqual(1);
  });

  test("counts errors separately, and throws the error if no operation ever succeeds", async () => {
    let calls = 0;
    const flaky = async (): Promise<void> => {
      await pause();
      if (++calls % 2 === 0) throw new Error("lost");
    };
    const phase = { warmupMs: 0, measureMs: 1_500, histogram: latencyHistogram() };
    const { operations, errors } = await run({ ...phase, operations: [flaky] });
    expect(operations).toBeGreaterThan(0);
    expect(errors).toBeGreaterThan(0);
    const broken = () => Promise.reject(new Error("no cluster"));
    await expect(run({ ...phase, measureMs: 20, operations: [broken] })).rejects.toThrow("no cluster");
  });
});

describe("the report of kv bench", () => {
  test("computes the median of odd-length, even-length and empty lists", async () => {
    expect([median([3, 1, 2]), median([4, 1, 3, 2]), median([7]), median([])]).toEqual([2, 2.5, 7, 0]);
    await fc.assert(
      fc.property(fc.array(fc.integer(), { minLength: 1 }), (values) => {
        const middle = median(values);
        expect(values.filter((value) => value < middle).length).toBeLessThanOrEqual(values.length / 2);
        expect(values.filter((value) => value > middle).length).toBeLessThanOrEqual(values.length / 2);
      }),
    );
  });

  test("gives throughput, latency, CPU per operation, and the median ratio to the echo-server baseline", () => {
    const rounds = [
      { opsPerSecond: 100, limitOpsPerSecond: 1_000 },
      { opsPerSecond: 300, limitOpsPerSecond: 1_000 },
      { opsPerSecond: 200, limitOpsPerSecond: 400 },
    ];
    const histogram = latencyHistogram();
    for (const us of [1_000, 2_000, 3_000, 100_000]) histogram.record(us);
    const cpu = new CpuTotal();
    const at = (clientUs: number, a: number, b: number | null) => ({
      clientUs,
      replicasUs: new Map([
        [0, a],
        [1, b],
      ]),
    });
    cpu.add(at(0, 0, 0), at(1_000, 500, 700));
    cpu.add(at(5_000, 5_000, 5_000), at(6_000, 5_500, 5_300));
    const report = reportOf({ rounds, operations: 100, errors: 3, histogram, cpu });
    expect(report).toMatchObject({
      opsPerSecond: 200,
      errors: 3,
      cpuMicrosPerOp: { client: 20, replicas: 20, byReplica: { "0": 10, "1": 10 } },
      limit: { opsPerSecond: 1_000, ratio: 0.3 },
    });
    expect(report.latencyMs.p50).toBeCloseTo(2, 1);
    expect(report.latencyMs.max).toBeGreaterThan(99);
    expect(Object.keys(report)).toEqual(["opsPerSecond", "latencyMs", "errors", "cpuMicrosPerOp", "limit", "timeline"]);
    expect(Object.keys(report.latencyMs)).toEqual(["mean", "p50", "p95", "p99", "max"]);
    expect(reportText(report)).toContain("ratio 0.3");
    cpu.add(at(0, 0, 0), at(0, 0, null));
    const unknown = reportOf({ rounds, operations: 100, errors: 0, histogram, cpu }).cpuMicrosPerOp;
    expect(unknown).toMatchObject({ replicas: null, byReplica: { "0": 10, "1": null } });
  });

  test("shows no baseline and zero latency for a run without a baseline or any successful operation", () => {
    const round = { opsPerSecond: 12.34, limitOpsPerSecond: null };
    expect(ratioOf(round)).toBeNull();
    expect(roundJson(1, round)).toBe('{"round":1,"opsPerSecond":12.3,"limit":null}\n');
    const histogram = latencyHistogram();
    const report = reportOf({ rounds: [round], operations: 0, errors: 9, histogram, cpu: new CpuTotal() });
    expect(report).toMatchObject({ limit: null, latencyMs: { mean: 0, max: 0 }, cpuMicrosPerOp: { client: 0 } });
  });

  test("parses CPU time from /proc and from /metrics", () => {
    expect(cpuUsOfStat("7 (a) b) c) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 11 0 9 9 9")).toBe(3_000_000);
    expect(cpuUsOfStat("")).toBeNull();
    const metrics = '# TYPE process_cpu_seconds_total counter\nprocess_cpu_seconds_total{a="b"} 1.5\n';
    expect(cpuUsOfMetrics(metrics)).toBe(1_500_000);
    expect(cpuUsOfMetrics("quorate_process_cpu_seconds_total 0.25\n")).toBe(250_000);
    expect(cpuUsOfMetrics("other 1\n")).toBeNull();
  });
});

describe("the workload of kv bench", () => {
  test("sends a noop with the configured request and reply sizes", async () => {
    const workload = { type: "noop", requestBytes: 17, replyBytes: 4_096 } as const;
    const command = sampleCommand(workload);
    expect(command).toMatchObject({ type: "noop", replyBytes: 4_096 });
    let sent: Uint8Array = new Uint8Array(0);
    const invokeOrderedHashed = async (bytes: Uint8Array): Promise<void> => {
      sent = bytes;
    };
    const kv = { service: { invokeOrderedHashed } } as unknown as BytesKv;
    await operationOn(kv, workload)();
    expect(decodeCommand(sent)).toMatchObject({ type: "noop", payload: Buffer.alloc(17), replyBytes: 4_096 });
    expect(resultBytesOf(workload)).toBeGreaterThan(4_096);
  });

  test("mixes puts and gets according to their weights", async () => {
    const seen = { put: 0, get: 0 };
    const count = (name: "put" | "get") => () => {
      seen[name] += 1;
      return Promise.resolve();
    };
    const kv = { put: count("put"), get: count("get") } as unknown as BytesKv;
    const mixed = operationOn(kv, { type: "mix", mix: { put: 1, get: 3 }, valueBytes: 10, keys: 10 });
    for (let call = 0; call < 2_000; call++) await mixed();
    expect(seen.put).toBeGreaterThan(300);
    expect(seen.get).toBeGreaterThan(1_200);
    seen.get = 0;
    const puts = operationOn(kv, { type: "mix", mix: { put: 1, get: 0 }, valueBytes: 10, keys: 10 });
    for (let call = 0; call < 100; call++) await puts();
    expect(seen.get).toBe(0);
  });

  test("prefills the configured number of keys, under names that no user has, and reads only those", async () => {
    const written = new Set<string>();
    const read = new Set<string>();
    const note = (keys: Set<string>) => (key: Uint8Array) => {
      keys.add(Buffer.from(key).toString());
      return Promise.resolve();
    };
    const kv = { put: note(written), get: note(read) } as unknown as BytesKv;
    const workload = { type: "mix", mix: { put: 0, get: 1 }, valueBytes: 10, keys: 3 } as const;
    await prefill(kv, workload);
    expect([...written]).toEqual(["bench/.kv-0000", "bench/.kv-0001", "bench/.kv-0002"]);
    const get = operationOn(kv, workload);
    for (let call = 0; call < 200; call++) await get();
    expect([...read].sort()).toEqual([...written]);
  });
});

describe("replies of the benchmark's echo server", () => {
  const request = (count: number, sequence: number): Uint8Array =>
    encodeRequest({
      cluster: ECHO_CLUSTER,
      client: "c".repeat(32) as Digest,
      session: 123_456_789_012_345,
      sequence,
      ackedBelow: 1,
      kind: "ordered",
      deadlineMs: 0,
      commands: Array.from({ length: count }, () => encodeCommand({ type: "get", key: new Uint8Array(8) })),
    });
  const envelope = (replier: number): Uint8Array =>
    encodeEnvelope({ view: 0, replier, keys: null, authenticator: { type: "vector", macs: "m".repeat(16) } });

  test("match the request's session and sequence, with one result of the configured size per command", () => {
    const reply = echoReplies(2, 40);
    for (const [count, sequence] of [
      [1, 1],
      [25, 7],
      [1, 2_000_000],
    ] as const) {
      const frame = decodeGatewayFrame(reply(envelope(0), request(count, sequence)));
      if (isRejection(frame) || frame.type !== "REPLY") throw new Error("no reply");
      expect(frame).toMatchObject({ replica: 2, session: 123_456_789_012_345, sequence, status: "OK", body: "full" });
      expect(decodeResults(frame.result)).toHaveLength(count);
      expect(frame.result.length).toBe(4 + count * 40);
    }
  });

  test("carry a large result in full only from the replica that the client chose, and otherwise its hash", () => {
    const reply = echoReplies(2, 4_096);
    const bodyFor = (replier: number): unknown => decodeGatewayFrame(reply(envelope(replier), request(1, 1)));
    expect(bodyFor(2)).toMatchObject({ body: "full" });
    expect(bodyFor(0)).toMatchObject({ body: "digest" });
  });
});
