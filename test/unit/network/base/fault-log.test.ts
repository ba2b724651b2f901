import { beforeEach, describe, expect, test } from "vitest";
import { type Fault, FaultLog } from "../../../../server/network/base/fault-log.ts";

describe("the logger for faults of peers and clients", () => {
  let nowMs: number;
  let counted: number;
  let lines: Record<string, unknown>[];
  let log: FaultLog;
  const fault = (change: Partial<Fault> = {}): Fault => ({
    source: "link",
    from: 1,
    code: "LINK_MAC",
    remote: "10.0.0.1:4000",
    ...change,
  });

  beforeEach(() => {
    nowMs = 5;
    counted = 0;
    lines = [];
    log = new FaultLog({
      logger: { info: () => {}, warn: (fields, message) => lines.push({ ...fields, message }) },
      count: () => counted++,
      now: () => nowMs,
      kindsMax: 4,
    });
  });

  test("logs a repeated fault once a minute with the number suppressed, and counts every one", () => {
    for (let index = 0; index < 100; index++) log.report(fault());
    expect(counted).toBe(100);
    expect(lines).toEqual([
      {
        source: "link",
        from: 1,
        code: "LINK_MAC",
        remote: "10.0.0.1:4000",
        suppressed: 0,
        message: "refused: link LINK_MAC replica 1",
      },
    ]);
    nowMs += 59_999;
    log.report(fault());
    expect(lines.length).toBe(1);
    nowMs += 1;
    log.report(fault());
    expect(lines.length).toBe(2);
    expect(lines[1]).toMatchObject({ suppressed: 100 });
    nowMs += 60_000;
    log.report(fault());
    expect(lines[2]).toMatchObject({ suppressed: 0 });
  });

  test("rate-limits its messages separately for each peer, fault code and reporting component", () => {
    log.report(fault());
    log.report(fault({ from: 2 }));
    log.report(fault({ code: "LINK_COUNTER" }));
    log.report(fault({ source: "message" }));
    expect(lines.length).toBe(4);
  });

  test("groups unauthenticated senders by address, ignoring the port", () => {
    for (const remote of ["10.0.0.1:1", "10.0.0.1:2", "10.0.0.2:1"]) log.report(fault({ from: null, remote }));
    for (const remote of ["[::1]:1", "[::1]:2", "::1"]) log.report(fault({ from: null, remote }));
    expect(lines.map((line) => line.remote)).toEqual(["10.0.0.1:1", "10.0.0.2:1", "[::1]:1"]);
  });

  test("limits how many addresses it tracks and logs, and forgets them after a minute", () => {
    for (let index = 0; index < 50; index++) log.report(fault({ from: null, remote: `10.0.1.${index}:1` }));
    expect(lines.length).toBe(4);
    expect(counted).toBe(50);
    nowMs += 60_000;
    log.report(fault({ from: null, remote: "10.0.2.1:1" }));
    expect(lines.length).toBe(5);
  });
});
