/**
 * Remembers a disk rollback, detected when a peer shows a vote of this replica that the journal lacks (protocol section
 * 4). The journal write that records it may fail, and the peer may be gone later, so the next stage writes the record
 * first.
 */
import type { Storage } from "../../storage/base/contract.ts";
import { UNBOUNDED } from "../consensus/agreement/restart.ts";
import type { LastingAlarms } from "../health/lasting-alarms.ts";
import type { DriverLogger } from "../ports/logger.ts";

export class Rollback {
  readonly #logger: DriverLogger;
  readonly #alarms: LastingAlarms;
  #unwritten = false;

  constructor(logger: DriverLogger, alarms: LastingAlarms) {
    this.#logger = logger;
    this.#alarms = alarms;
  }

  found(): void {
    this.#unwritten = true;
    const detail =
      "the data directory is older than a vote that this replica sent: an old copy was restored, or the disk lost writes";
    this.#alarms.rolledBack(detail);
    this.#logger.warn({}, `${detail}; not voting until the other replicas confirm how far this one may have voted`);
  }

  /** Called when the forgotten votes no longer matter, and the journal on disk records this. */
  over(): void {
    this.#unwritten = false;
    this.#logger.info({}, "recovery complete; voting again");
  }

  /** Called when a stage has ended with all its writes on disk, including the record. */
  written(): void {
    this.#unwritten = false;
  }

  /** Call before each stage. Writes the rollback record, if it may be missing. */
  async write({ journal }: Storage): Promise<void> {
    if (this.#unwritten) await journal.append([{ type: "forgotten", ...UNBOUNDED }]);
  }
}
