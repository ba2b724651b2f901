/**
 * Remembers that the disk went back to an older state: the journal is older than a vote of this replica (protocol section 4). This
 * replica learns of this when another replica shows such a vote. Then this replica writes a record about it to the journal. But this write
 * may fail, and the other replica may be gone when the directory is opened again. So the next stage of this process writes the record
 * before it does anything else.
 */
import type { Storage } from "../../storage/base/contract.ts";
import type { Forgotten } from "../consensus/state/restart.ts";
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

  /** Called when another replica has shown a vote of this replica that is not in the journal. */
  found(): void {
    this.#unwritten = true;
    const detail = "the data directory is older than a vote of this replica: an old copy, or lost writes of the disk";
    this.#alarms.rolledBack(detail);
    this.#logger.warn({}, `${detail}; it votes when it knows how far`);
  }

  /**
   * Called when the forgotten votes do not matter any more. The journal on disk already contains this fact, and the next stage reads it
   * from there.
   */
  over(): void {
    this.#unwritten = false;
    this.#logger.info({}, "nothing that this replica had forgotten matters any more");
  }

  /** Called when a stage has ended and all its writes are on disk. Then the record of the rollback is on disk, too. */
  written(): void {
    this.#unwritten = false;
  }

  /**
   * Called at the start of each stage. `known` is the journal's record about forgotten votes, or null if there is none. If the disk went
   * back to an older state and the journal perhaps does not say so yet, this function writes a new record. Returns the record that is valid
   * after this call.
   */
  async write({ journal }: Storage, known: Forgotten | null): Promise<Forgotten | null> {
    if (!this.#unwritten || known?.until === null) return known;
    const older: Forgotten = { until: null, regency: known?.regency ?? 0 };
    await journal.append([{ type: "forgotten", ...older }]);
    return older;
  }
}
