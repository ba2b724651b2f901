/** The alarm CONNECTIONS_FULL. It names the exceeded limit, because a refused client receives no reason. */

import type { Alarm } from "../../protocol/status.ts";
import type { SocketBudget } from "../network/base/socket-budget.ts";
import type { DriverLogger } from "../ports/logger.ts";

/** The alarm ends after this long without a refusal. The next refusal is logged again. */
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

  turnedAway(port: keyof SocketBudget): void {
    if (!this.alarm) {
      const { descriptors, [port]: most } = this.#budget;
      const full = `the ${port === "admin" ? "admin port" : "client port"} has ${most} connections and refuses new ones`;
      const detail = `${full}: the open file limit is ${descriptors}; raise it (LimitNOFILE= in systemd, or ulimit -n)`;
      this.#logger.warn({ code: "CONNECTIONS_FULL" }, detail);
      this.#alarm = { code: "CONNECTIONS_FULL", detail, sinceMs: this.#wallMs() };
    }
    this.#lastMs = this.#wallMs();
  }
}
