import { syncBuiltinESMExports } from "node:module";
import hooks from "node:perf_hooks";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { Metrics } from "../../../../server/network/admin/metrics.ts";

describe("a replica's Prometheus exporter", () => {
  let metrics: Metrics;
  beforeEach(() => {
    metrics = new Metrics();
  });
  afterEach(() => metrics.close());

  const lines = async (): Promise<string[]> =>
    (await metrics.text()).split("\n").filter((line) => line !== "" && !line.startsWith("#"));

  test("omits a gauge while its value is unknown", async () => {
    metrics.set({ quorate_leader: 0 });
    expect(await lines()).toContain("quorate_leader 0");
    metrics.set({ quorate_leader: null });
    expect((await lines()).filter((line) => line.startsWith("quorate_leader "))).toEqual([]);
  });

  test("publishes the current values of the replica's gauges and counters", async () => {
    metrics.set({ quorate_view: 7, quorate_leader_handovers_total: 3 });
    metrics.set({ quorate_view: 2, quorate_is_leader: true, quorate_leader_handovers_total: 4 });
    metrics.set({ quorate_clock_error_seconds: -1.5 });
    metrics.count("quorate_held_proposals_total");
    metrics.count("quorate_held_proposals_total");
    const text = (await metrics.text()).split("\n");
    for (const line of [
      "quorate_view 2",
      "quorate_regency 0",
      "quorate_is_leader 1",
      "quorate_leader_handovers_total 4",
      "quorate_clock_error_seconds -1.5",
      "quorate_held_proposals_total 2",
      "# TYPE quorate_view gauge",
      "# TYPE quorate_held_proposals_total counter",
    ]) {
      expect(text).toContain(line);
    }
  });

  test("publishes labelled counters, which a scrape does not increase", async () => {
    const requests = Object.entries({ OK: 5, BUSY: 1 }).map(([result, count]) => ({ result, count }));
    metrics.setRows("quorate_requests_total", requests, ({ count }) => count);
    metrics.count("quorate_fetches_total", { kind: "batch" });
    metrics.countRejected({ source: "link", from: 2, code: "LINK_MAC" });
    metrics.countRejected({ source: "link", from: 2, code: "LINK_MAC" });
    metrics.countRejected({ source: "gateway", from: null, code: "TEXT_FRAME" });
    metrics.setRows("quorate_replica_connected", [{ replica: 1 }, { replica: 2 }], ({ replica }) => replica === 1);
    metrics.setRows("quorate_disk_bytes", [{ store: "journal" }], () => 1_000);
    await lines();
    const text = await lines();
    for (const line of [
      'quorate_requests_total{result="OK"} 5',
      'quorate_requests_total{result="BUSY"} 1',
      'quorate_fetches_total{kind="batch"} 1',
      'quorate_rejected_total{source="link",from="2",code="LINK_MAC"} 2',
      'quorate_rejected_total{source="gateway",from="unknown",code="TEXT_FRAME"} 1',
      'quorate_replica_connected{replica="1"} 1',
      'quorate_replica_connected{replica="2"} 0',
      'quorate_disk_bytes{store="journal"} 1000',
    ]) {
      expect(text).toContain(line);
    }
  });

  test("publishes histograms of batch sizes and phase durations, and the event loop lag", async () => {
    metrics.observeBatch({ requests: 100, bytes: 20_000 });
    metrics.observePhase("journal", 0.002);
    const text = await lines();
    expect(text).toContain("quorate_batch_requests_sum 100");
    expect(text).toContain("quorate_batch_bytes_sum 20000");
    expect(text).toContain('quorate_phase_seconds_bucket{le="0.0025",phase="journal"} 1');
    expect(text).toContain('quorate_phase_seconds_bucket{le="0.001",phase="journal"} 0');
    expect(text.some((line) => line.startsWith("quorate_nodejs_eventloop_lag_seconds"))).toBe(true);
  });

  test("reports a blocked event loop as lag, and resets it for the next scrape", async () => {
    const maxLag = async () =>
      Number((await lines()).find((line) => line.startsWith("quorate_nodejs_eventloop_lag_max"))?.split(" ")[1]);
    const histogram = () =>
      Object.assign(hooks.createHistogram(), { enable: vi.fn(), disable: vi.fn(), [Symbol.dispose]: vi.fn() });
    const periods = histogram();
    const monitor = vi.spyOn(hooks, "monitorEventLoopDelay").mockReturnValue(periods);
    // prom-client gets a histogram of its own.
    monitor.mockReturnValueOnce(histogram());
    syncBuiltinESMExports();
    metrics.close();
    metrics = new Metrics();
    await lines();
    monitor.mockRestore();
    syncBuiltinESMExports();
    expect(periods.enable).toHaveBeenCalled();
    periods.record(1_200e6);
    expect(await maxLag()).toBeCloseTo(0.7);
    periods.record(500e6);
    expect(await maxLag()).toBeCloseTo(0);
  });

  test("caps the label cardinality of the rejected-message counter, and still counts every rejection", async () => {
    for (let index = 0; index < 3_000; index++) {
      metrics.countRejected({ source: "link", from: index, code: "LINK_MAC" });
    }
    const rejected = (await lines()).filter((line) => line.startsWith("quorate_rejected_total"));
    expect(rejected.length).toBe(1_025);
    expect(rejected.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0)).toBe(3_000);
  });

  test("keeps the metrics of two replicas in one process separate", async () => {
    const other = new Metrics();
    other.set({ quorate_view: 9 });
    expect(await lines()).toContain("quorate_view 0");
    other.close();
  });
});
