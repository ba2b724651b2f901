/**
 * Repairs the data directory (protocol section 6). A damaged store is *set aside*: moved to `aside/`, so that the next
 * opening creates a new one.
 *
 * Invariants:
 * 1. Every repair is reported once, with its cause: as an alarm, a log line and in the metrics.
 * 2. After `REPAIRS_MAX` repairs the disk counts as unusable. The next repair closes the directory and throws its
 *    cause.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Repair, Storage } from "../../storage/base/contract.ts";
import type { LastingAlarms } from "../health/lasting-alarms.ts";
import type { HostParts } from "./host-contract.ts";

const REPAIRS_MAX = 4;

type Store = "journal" | "state";

export class Repairs {
  readonly #parts: Pick<HostParts, "clock" | "logger" | "observer">;
  readonly #alarms: LastingAlarms;
  #count = 0;
  /** Stores whose repair is already reported, so that the next open does not report them again as missing. */
  readonly #reported = new Set<Repair["store"]>();
  /** True if the state differed from the other replicas' and was rebuilt from the local log. */
  #rebuilt = false;

  constructor(parts: Pick<HostParts, "clock" | "logger" | "observer">, alarms: LastingAlarms) {
    this.#parts = parts;
    this.#alarms = alarms;
  }

  opened(repairs: readonly Repair[]): void {
    for (const repair of repairs) {
      if (repair.setAside !== null || !this.#reported.has(repair.store)) this.#report(repair);
    }
    this.#reported.clear();
  }

  /** Reports the repairs that a failed opening made before its error. */
  openFailed(repairs: readonly Repair[]): void {
    for (const repair of repairs) {
      this.#report(repair);
      this.#reported.add(repair.store);
    }
  }

  /** `storage` is null if it could not be opened. */
  async setAside(storage: Storage | null, store: Store, reason: string): Promise<void> {
    await this.#allow(new QuorateError("STORAGE_DAMAGED", reason, { store }), storage);
    let setAside: string | null = null;
    try {
      setAside = (await storage?.condemn(store)) ?? null;
    } finally {
      // Report the cause even if setting the store aside fails and the process exits.
      this.#report({ store, reason, setAside });
    }
    this.#reported.add(store);
  }

  /**
   * Moves both stores to `aside/`, so that the replica adopts the other replicas' history. The moved stores are
   * evidence that those replicas lied or were rolled back.
   */
  async setHistoryAside(storage: Storage | null, detail: string): Promise<void> {
    await this.#allow(new QuorateError("STORAGE_DAMAGED", detail, { store: "journal" }), storage);
    const { clock, logger, observer } = this.#parts;
    const kept = await storage?.setHistoryAside({ detail, sinceMs: clock.wallMs() });
    observer.repaired();
    logger.error({ stores: kept?.stores }, `${detail}; this replica's data was set aside`);
    this.#reported.add("journal").add("state");
  }

  /** Repairs a store whose content differs from what the other replicas report. */
  async differs(
    storage: Storage | null,
    { store, reason }: { readonly store: Store; readonly reason: string },
  ): Promise<void> {
    // A rebuilt state that still differs shows that the others executed a different log.
    if (this.#rebuilt) await this.setHistoryAside(storage, reason);
    else await this.setAside(storage, store, reason);
    this.#rebuilt = !this.#rebuilt;
  }

  async unstage(storage: Storage, error: unknown): Promise<void> {
    await this.#allow(error, storage);
    this.#parts.observer.repaired();
    await storage.unstage();
    await storage.close();
  }

  /** Not counted as a repair, because nothing is set aside. */
  reportLostLog(store: Store): void {
    const alarm = this.#alarms.raiseLostLog(store);
    if (alarm) this.#parts.logger.error({ code: alarm.code, store }, alarm.detail);
  }

  #report(repair: Repair): void {
    const { store, reason, setAside } = repair;
    this.#alarms.repaired(repair);
    this.#parts.observer.repaired();
    this.#parts.logger.warn(
      { store, reason, setAside },
      `the ${store} store was reset and will be rebuilt; see the REPAIRED alarm`,
    );
  }

  /** Counts a repair. @throws `cause` after too many */
  async #allow(cause: unknown, storage: Storage | null): Promise<void> {
    this.#count++;
    if (this.#count <= REPAIRS_MAX) return;
    await closeFailed(storage);
    throw cause;
  }
}

export async function closeFailed(storage: Storage | null): Promise<void> {
  try {
    await storage?.close();
  } catch {
    // Safe to ignore: the directory is reopened next, or the process exits.
  }
}
