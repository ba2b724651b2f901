/**
 * The alarm NOT_VOTING. While a member does not vote, the cluster tolerates one fewer fault, which would go unnoticed
 * because reads and writes still work. Checked once a second, so that the alarm has a start time.
 */
import type { Alarm } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";

/** How long a member may go without voting before the alarm is raised; longer than a normal recovery. */
const ALARM_AFTER_MS = 120_000;
/** No alarm in these states: the replica votes, its vote is not expected, or another alarm gives the reason. */
const EXCUSED: ReadonlySet<string> = new Set([
  "voting",
  "draining",
  "following",
  "disk full",
  "disk stalled",
  "halted",
]);

interface Silence {
  readonly fromMs: number;
  readonly sinceMs: number;
}

export class VotingWatch {
  readonly #logger: DriverLogger;
  #silence: Silence | null = null;
  #alarm: Alarm | null = null;

  constructor(logger: DriverLogger) {
    this.#logger = logger;
  }

  get alarm(): Alarm | null {
    return this.#alarm;
  }

  /** `nowMs` is monotonic. */
  check({ state, nowMs, wallMs }: { readonly state: string; readonly nowMs: number; readonly wallMs: number }): void {
    if (EXCUSED.has(state)) {
      if (this.#alarm) this.#logger.info({ state }, "NOT_VOTING alarm cleared");
      this.#silence = null;
      this.#alarm = null;
      return;
    }
    this.#silence ??= { fromMs: nowMs, sinceMs: wallMs };
    if (nowMs - this.#silence.fromMs < ALARM_AFTER_MS) return;
    const detail = `this replica is not voting (its state is "${state}"), so the cluster tolerates one fewer fault`;
    if (!this.#alarm) this.#logger.warn({ state }, detail);
    this.#alarm = { code: "NOT_VOTING", detail, sinceMs: this.#silence.sinceMs };
  }
}
