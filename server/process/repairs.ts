/**
 * Repairs the data directory of a host (protocol section 6). A damaged store is *set aside*: it is moved to the folder `aside/` of
 * the data directory. When the directory is opened again, a new store is begun.
 *
 * Invariants:
 * 1. Every repair is reported once, with its cause: as an alarm, as a log line and in the metrics.
 * 2. After `REPAIRS_MAX` repairs the disk counts as unusable. The next repair closes the directory and throws its cause instead.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Repair, Storage } from "../../storage/base/contract.ts";
import type { LastingAlarms } from "../health/lasting-alarms.ts";
import type { HostParts } from "./host-contract.ts";

/** How many stores may be set aside in one process. */
const REPAIRS_MAX = 4;

type Store = "journal" | "state";

export class Repairs {
  readonly #parts: Pick<HostParts, "clock" | "logger" | "observer">;
  readonly #alarms: LastingAlarms;
  #count = 0;
  /**
   * The stores that were set aside and reported since the directory was last opened. When the directory is opened again, these stores are
   * missing, and this must not be reported again.
   */
  readonly #reported = new Set<Repair["store"]>();
  /**
   * True if the state was set aside because other replicas have another state. This replica then builds its state again from its own log.
   */
  #rebuilt = false;

  constructor(parts: Pick<HostParts, "clock" | "logger" | "observer">, alarms: LastingAlarms) {
    this.#parts = parts;
    this.#alarms = alarms;
  }

  /** Reports the repairs that were made while the directory was opened. */
  opened(repairs: readonly Repair[]): void {
    for (const repair of repairs) {
      if (repair.setAside !== null || !this.#reported.has(repair.store)) this.#report(repair);
    }
    this.#reported.clear();
  }

  /** Call this if the directory could not be opened. Reports the repairs that were made before the error. */
  openFailed(repairs: readonly Repair[]): void {
    for (const repair of repairs) {
      this.#report(repair);
      this.#reported.add(repair.store);
    }
  }

  /** Sets a damaged store aside. `storage`: null if it could not be opened. */
  async setAside(storage: Storage | null, store: Store, reason: string): Promise<void> {
    await this.#allow(new QuorateError("STORAGE_DAMAGED", reason, { store }), storage);
    let setAside: string | null = null;
    try {
      setAside = (await storage?.condemn(store)) ?? null;
    } finally {
      // If the store cannot be set aside, the process ends. The cause must be reported in that case as well.
      this.#report({ store, reason, setAside });
    }
    this.#reported.add(store);
  }

  /**
   * Sets aside the history that this replica executed. The history is kept as evidence that other replicas lied, or that their disks went
   * back to an older state. This replica begins again with the history of the others.
   */
  async setHistoryAside(storage: Storage | null, detail: string): Promise<void> {
    await this.#allow(new QuorateError("STORAGE_DAMAGED", detail, { store: "journal" }), storage);
    const { clock, logger, observer } = this.#parts;
    const kept = await storage?.setHistoryAside({ detail, sinceMs: clock.wallMs() });
    observer.repaired();
    logger.error({ stores: kept?.stores }, `${detail}; what this replica had is set aside`);
    this.#reported.add("journal").add("state");
  }

  /** Repairs a store whose content differs from the content that the other replicas report. */
  async differs(
    storage: Storage | null,
    { store, reason }: { readonly store: Store; readonly reason: string },
  ): Promise<void> {
    // If `#rebuilt` is true, this replica has already rebuilt its state from its own log, and the state still differs from the others. So
    // the others executed another log.
    if (this.#rebuilt) await this.setHistoryAside(storage, reason);
    else await this.setAside(storage, store, reason);
    this.#rebuilt = !this.#rebuilt;
  }

  /** Deletes a damaged state that was being fetched. */
  async unstage(storage: Storage, error: unknown): Promise<void> {
    await this.#allow(error, storage);
    this.#parts.observer.repaired();
    await storage.unstage();
    await storage.close();
  }

  #report(repair: Repair): void {
    const { store, reason, setAside } = repair;
    this.#alarms.repaired(repair);
    this.#parts.observer.repaired();
    this.#parts.logger.warn({ store, reason, setAside }, `the ${store} store is begun anew`);
  }

  /** Counts a repair. @throws `cause` when there were too many repairs */
  async #allow(cause: unknown, storage: Storage | null): Promise<void> {
    this.#count++;
    if (this.#count <= REPAIRS_MAX) return;
    await closeFailed(storage);
    throw cause;
  }
}

/** Closes a directory whose stores may have failed. Errors of the closing itself are ignored. */
export async function closeFailed(storage: Storage | null): Promise<void> {
  try {
    await storage?.close();
  } catch {
    // An error does no harm here: after this, the directory is opened again, or the process ends.
  }
}
