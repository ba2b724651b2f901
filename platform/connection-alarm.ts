/**
 * The alarm CONNECTIONS_FULL, of replicas and apps. It names the exceeded limit, because a refused client receives no
 * reason.
 */

import type { Server } from "node:net";
import type { Alarm } from "../protocol/status.ts";
import { type SocketBudget, socketBudget } from "./socket-budget.ts";

interface AlarmLogger {
  warn(fields: Record<string, unknown>, message: string): void;
}

/** The alarm ends after this long without a refusal. The next refusal is logged again. */
const QUIET_MS = 60_000;

export class ConnectionAlarm {
  readonly #logger: AlarmLogger;
  readonly #budget: SocketBudget;
  readonly #wallMs: () => number;
  readonly #ownMax: number;
  #alarm: Alarm | null = null;
  #lastMs = 0;

  /** `ownMax` is a limit that the server has whatever its budget. */
  constructor(logger: AlarmLogger, budget: SocketBudget, wallMs: () => number, ownMax = Number.POSITIVE_INFINITY) {
    this.#ownMax = ownMax;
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
      const [name, effect] = port === "admin" ? ["admin", "closes old ones"] : ["client", "refuses new ones"];
      const full = `the ${name} port has ${Math.min(most, this.#ownMax)} connections and ${effect}`;
      const cause = `the open file limit is ${descriptors}; raise it (LimitNOFILE= in systemd, or ulimit -n)`;
      const detail = `${full}: ${most < this.#ownMax ? cause : "that is this server's maximum; run another one"}`;
      this.#logger.warn({ code: "CONNECTIONS_FULL" }, detail);
      this.#alarm = { code: "CONNECTIONS_FULL", detail, sinceMs: this.#wallMs() };
    }
    this.#lastMs = this.#wallMs();
  }
}

/** Keeps the only server of an app within the socket budget, and within `ownMax`. */
export function limitConnections(
  server: Server,
  warn: (text: string) => void,
  ownMax = Number.POSITIVE_INFINITY,
): void {
  const budget = socketBudget();
  const logger: AlarmLogger = { warn: ({ code }, detail) => warn(`${detail} [${code}]`) };
  const alarm = new ConnectionAlarm(logger, budget, () => performance.now(), ownMax);
  server.maxConnections = Math.min(budget.clients, ownMax);
  server.on("drop", () => alarm.turnedAway("clients"));
}
