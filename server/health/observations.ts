/** Counts and logs the lies and disputes that this replica saw, for /status and the metrics. A restart forgets them. */
import { hex } from "../../protocol/base/bytes.ts";
import { LIES, OBSERVATION_MS, type Observation } from "../../protocol/ordering/lies.ts";
import { memberOf, type View } from "../../protocol/ordering/view.ts";
import { OBSERVATIONS_MAX, type ReportedObservation } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";

const LOG_PAUSE_MS = 60_000;

export class Observations {
  readonly #logger: Pick<DriverLogger, "warn" | "error">;
  readonly #wallMs: () => number;
  readonly #seen = new Map<string, { readonly report: ReportedObservation; readonly loggedMs: number }>();

  constructor(logger: Pick<DriverLogger, "warn" | "error">, wallMs: () => number) {
    this.#logger = logger;
    this.#wallMs = wallMs;
  }

  add(observation: Observation): void {
    const { replica, kind } = observation;
    const [signKey, lastMs] = [hex(observation.signKey), Math.floor(this.#wallMs())];
    const leader = observation.kind === "dispute" ? observation.leader : null;
    const name = `${signKey} ${kind} ${leader}`;
    const before = this.#seen.get(name);
    const count = (before?.report.count ?? 0) + 1;
    const logs = !before || Math.abs(lastMs - before.loggedMs) >= LOG_PAUSE_MS;
    const report = { replica, signKey, kind, leader, count, lastMs };
    this.#seen.set(name, { report, loggedMs: logs ? lastMs : before.loggedMs });
    if (!logs) return;
    if (kind === "dispute") {
      const message = `replica ${replica} voted for another batch than a quorum, but replica ${leader} may have sent it that batch; stop neither, and see kv status`;
      this.#logger.warn({ peer: replica, leader, kind, count }, message);
    } else this.#logger.error({ peer: replica, kind, count }, `replica ${replica} ${LIES[kind]}; see kv status`);
  }

  /** The recent observations about the keys of this view. Disputes come last, and may be cut. */
  list(view: View): ReportedObservation[] {
    const sinceMs = this.#wallMs() - OBSERVATION_MS;
    for (const [name, { report }] of this.#seen) if (report.lastMs < sinceMs) this.#seen.delete(name);
    const isCurrent = ({ replica, signKey }: ReportedObservation): boolean => {
      const member = memberOf(view, replica);
      return !!member && hex(member.signKey) === signKey;
    };
    const current = [...this.#seen.values()].map(({ report }) => report).filter(isCurrent);
    return current.sort((a, b) => Number(a.leader !== null) - Number(b.leader !== null)).slice(0, OBSERVATIONS_MAX);
  }
}
