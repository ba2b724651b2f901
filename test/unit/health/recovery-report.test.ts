/** How the progress of fetching the missing log is reported (docs/reference/status-and-metrics.md, `recovery`). */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { TransferProgress } from "../../../protocol/status.ts";
import { byLog, CatchingUpReport } from "../../../server/health/recovery-report.ts";

const LEARNED = { from: 100, instance: 350, to: 1_100, bytes: 5_000_000 };
const PROGRESS = { sources: [0, 2], ...LEARNED, sinceUs: 2_000_000, secondsLeft: 6 };
const NOW = { nowUs: 4_000_000, wallMs: 1_700_000_002_000 };

describe("the progress report of a replica that catches up from its peers' logs", () => {
  it("includes the rate, and extrapolates the total bytes from those received", () => {
    expect(byLog(PROGRESS, NOW)).toEqual({
      phase: "log",
      donor: null,
      sources: [0, 2],
      instance: 350,
      bytes: 5_000_000,
      bytesTotal: 20_000_000,
      bytesPerSecond: 2_500_000,
      secondsLeft: 6,
      startedMs: 1_700_000_000_000,
    });
  });

  it("has no total or time estimate before any batch has arrived", () => {
    const none = byLog({ ...PROGRESS, instance: 100, bytes: 0, sinceUs: NOW.nowUs, secondsLeft: null }, NOW);
    expect(none).toMatchObject({ bytes: 0, bytesTotal: 0, bytesPerSecond: 0, secondsLeft: null });
  });
});

describe("log messages of a replica that is catching up", () => {
  beforeEach(() => {
    vi.useFakeTimers({ now: NOW.wallMs });
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  it("appear at the start, every five seconds, and at the end", () => {
    let progress: TransferProgress | null = null;
    const lines: [string, object][] = [];
    const info = (detail: object, message: string) => lines.push([message, detail]);
    const report = new CatchingUpReport({ info, warn: info, error: info });
    const pass = (seconds: number): void => {
      for (let second = 0; second < seconds; second++) {
        vi.advanceTimersByTime(1_000);
        report.update(progress);
      }
    };
    pass(3);
    expect(lines).toEqual([]);
    progress = byLog(PROGRESS, NOW);
    pass(11);
    progress = null;
    pass(3);
    const line = ["catching up from the other replicas' logs", expect.objectContaining({ bytes: 5_000_000 })];
    const end = ["caught up with the other replicas", { instance: 350, bytes: 5_000_000, seconds: 17 }];
    expect(lines).toEqual([line, line, line, end]);
  });
});
