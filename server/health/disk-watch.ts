/** Tracks how long the disk has been low or full, and notices when a full disk has space again. */
import type { Alarm } from "../../protocol/status.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";

export const SPACE_INTERVAL_US = 1_000_000;

const LOW =
  "free disk space is below diskReserveBytes: commands that add data are refused with STORAGE_FULL once more than f replicas are low; free up disk space, or delete keys and then compact the history (kv compact, or kv compact --propose)";

export class DiskWatch {
  readonly #clock: Clock;
  readonly #logger: DriverLogger;
  readonly #hasSpace: () => Promise<boolean>;
  #lowSinceMs: number | null = null;
  #fullSinceMs = 0;

  constructor(parts: { clock: Clock; logger: DriverLogger; hasSpace: () => Promise<boolean> }) {
    this.#clock = parts.clock;
    this.#logger = parts.logger;
    this.#hasSpace = parts.hasSpace;
  }

  get low(): boolean {
    return this.#lowSinceMs !== null;
  }

  set low(low: boolean) {
    this.#lowSinceMs = low ? (this.#lowSinceMs ?? this.#clock.wallMs()) : null;
  }

  alarm(full: boolean): Alarm | null {
    if (full)
      return {
        code: "DISK_FULL",
        detail: "no writes are acknowledged, not even deletions; free up 64 MiB of disk space",
        sinceMs: this.#fullSinceMs,
      };
    return this.#lowSinceMs === null ? null : { code: "DISK_LOW", detail: LOW, sinceMs: this.#lowSinceMs };
  }

  /** Called when a write fails on a full disk. `still` describes, for the log, what the replica does meanwhile. */
  filled(error: unknown, still: string): void {
    this.#fullSinceMs = this.#clock.wallMs();
    this.#logger.error({ error: String(error) }, `the disk is full: this replica ${still} until space is freed`);
  }

  /** Ends the replica's stage once there is space again, so that the host begins a new one. */
  await(replica: { readonly halted: boolean; leaveFullDisk(): void }): void {
    this.#clock.at(this.#clock.nowUs() + SPACE_INTERVAL_US, () => {
      if (replica.halted) return;
      void this.#hasSpace().then((space) => {
        if (!space) return this.await(replica);
        this.#logger.info({}, "disk space is available again");
        replica.leaveFullDisk();
      });
    });
  }
}
