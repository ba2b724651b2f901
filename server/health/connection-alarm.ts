/**
 * Reports that a replica refuses connections, and which limit causes this (docs/operations.md, CONNECTIONS_FULL). A replica cannot tell the
 * reason to the program that it refuses, so operators need this alarm.
 */

import type { SocketBudget } from "../network/base/socket-budget.ts";
import type { Alarm } from "../ports/alarm.ts";
import type { DriverLogger } from "../ports/logger.ts";

/** The alarm ends when no connection was refused for this long. If a connection is refused after that, the problem is logged again. */
const QUIET_MS = 60_000;

export class ConnectionAlarm {
  readonly #logger: DriverLogger;
  readonly #budget: SocketBudget;
  readonly #wallMs: () => number;
  #alarm: Alarm | null = null;
  #lastMs = 0;

  constructor(logger: DriverLogger, budget: SocketBudget, wallMs: () => number) {
    this.#logger = logger;
    this.#budget = budget;
    this.#wallMs = wallMs;
  }

  get alarm(): Alarm | null {
    if (this.#alarm && this.#wallMs() - this.#lastMs > QUIET_MS) this.#alarm = null;
    return this.#alarm;
  }

  /** Raises the alarm. Call this when a connection to this port was refused. */
  turnedAway(port: keyof SocketBudget): void {
    if (!this.alarm) {
      const { descriptors, [port]: most } = this.#budget;
      const full = `the ${port === "admin" ? "admin port" : "port for clients"} has ${most} connections and takes no more`;
      const detail = `${full}: the limit of open files is ${descriptors}; raise it (LimitNOFILE= of systemd, ulimit -n)`;
      this.#logger.warn({ code: "CONNECTIONS_FULL" }, detail);
      this.#alarm = { code: "CONNECTIONS_FULL", detail, sinceMs: this.#wallMs() };
    }
    this.#lastMs = this.#wallMs();
  }
}
