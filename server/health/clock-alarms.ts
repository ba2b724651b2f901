/**
 * Alarms for an agreed time (that of the newest decided batch) that is ahead of the clocks, and for a wrong local
 * clock. Checked once a second, so that an alarm can say when the problem began.
 */

import {
  roughDurationText,
  TIME_AHEAD_ALARM,
  TIME_AHEAD_MS_MAX,
  timeAheadText,
} from "../../protocol/base/time-ahead.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { AgreedTime } from "../consensus/policy/agreed-time.ts";
import type { DriverLogger } from "../ports/logger.ts";

type Times = Pick<AgreedTime, "aheadMs" | "clockCorrectionMs">;

/** The smallest clock difference that raises an alarm; smaller ones are normal. */
const AHEAD_MS_MIN = 5_000;
/**
 * Consecutive checks before CLOCK_WRONG: after overload or a partition, the other clocks seem behind for a few seconds.
 */
const ALARM_AFTER_CHECKS = 10;

export class ClockAlarms {
  readonly #alarms = new Map<string, Alarm>();
  readonly #logger: DriverLogger;
  #wrongChecks = 0;

  constructor(logger: DriverLogger) {
    this.#logger = logger;
  }

  get list(): readonly Alarm[] {
    return [...this.#alarms.values()];
  }

  /** `time` is null while no replica runs in this process. */
  check(time: Times | null, wallMs: number): void {
    const { aheadMs, clockCorrectionMs } = time ?? { aheadMs: 0, clockCorrectionMs: 0 };
    this.#set(TIME_AHEAD_ALARM, wallMs, aheadMs >= AHEAD_MS_MIN ? aheadText(aheadMs) : null);
    this.#wrongChecks = clockCorrectionMs === 0 ? 0 : this.#wrongChecks + 1;
    const wrong = this.#wrongChecks >= ALARM_AFTER_CHECKS;
    this.#set("CLOCK_WRONG", wallMs, wrong ? wrongText(clockCorrectionMs) : null);
  }

  #set(code: string, wallMs: number, detail: string | null): void {
    const before = this.#alarms.get(code);
    if (detail === null) {
      if (before) this.#logger.info({ code }, "alarm cleared");
      this.#alarms.delete(code);
      return;
    }
    if (!before) this.#logger.warn({ code }, detail);
    this.#alarms.set(code, { code, detail, sinceMs: before?.sinceMs ?? wallMs });
  }
}

function aheadText(aheadMs: number): string {
  if (aheadMs > TIME_AHEAD_MS_MAX) return timeAheadText(aheadMs, "receipts, new members and key rotations");
  return `the cluster's time is ${roughDurationText(aheadMs)} ahead of the clocks; it advances at half speed until they catch up`;
}

function wrongText(correctionMs: number): string {
  const way = correctionMs > 0 ? "behind" : "ahead of";
  return `this machine's clock is ${roughDurationText(Math.abs(correctionMs))} ${way} those of the other replicas; correct it`;
}
