/** Tracks how long the disk has been low or full, and notices when a full disk has space again. */
import { type DiskShortage, WORKING_SPACE } from "../../platform/disk-space.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";

export const SPACE_INTERVAL_US = 1_000_000;

const REFUSED = "commands that add data are refused with STORAGE_FULL once more than f replicas are low";
const COMPACT = "or delete keys and then compact the history (kv compact --all, with --propose among parties)";
const LOW: Readonly<Record<DiskShortage, string>> = {
  bytes: `free disk space is below diskReserveBytes: ${REFUSED}; free up disk space, ${COMPACT}`,
  inodes: `the disk has few free inodes (see df -i): ${REFUSED}; delete other files on it, whatever their size`,
  both: `free disk space is below diskReserveBytes, and few inodes are free (see df -i): ${REFUSED}; delete other files on the disk, ${COMPACT}`,
};

const FREE_BYTES = `${WORKING_SPACE.bytes / 2 ** 20} MiB of disk space`;
const FREE_INODES = `${WORKING_SPACE.inodes} inodes (see df -i)`;
const FULL_ADVICE: Readonly<Record<DiskShortage, string>> = {
  bytes: `free up ${FREE_BYTES}`,
  inodes: `the disk is out of inodes: delete other files until it has ${WORKING_SPACE.inodes} free (see df -i)`,
  both: `free up ${FREE_BYTES} and ${FREE_INODES}`,
};

export class DiskWatch {
  readonly #clock: Clock;
  readonly #logger: DriverLogger;
  readonly #measure: () => Promise<DiskShortage | null>;
  #lowSinceMs: number | null = null;
  #fullSinceMs = 0;
  #fullOn: DiskShortage = "bytes";
  lowOn: DiskShortage = "bytes";

  constructor(parts: { clock: Clock; logger: DriverLogger; diskShortage: () => Promise<DiskShortage | null> }) {
    this.#clock = parts.clock;
    this.#logger = parts.logger;
    this.#measure = parts.diskShortage;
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
        detail: `no writes are acknowledged, not even deletions; ${FULL_ADVICE[this.#fullOn]}`,
        sinceMs: this.#fullSinceMs,
      };
    return this.#lowSinceMs === null ? null : { code: "DISK_LOW", detail: LOW[this.lowOn], sinceMs: this.#lowSinceMs };
  }

  /** Called when a write fails on a full disk. `still` describes, for the log, what the replica does meanwhile. */
  filled(error: unknown, still: string): void {
    this.#fullSinceMs = this.#clock.wallMs();
    const shortage = error instanceof QuorateError ? (error.detail.shortage as DiskShortage | undefined) : undefined;
    this.#fullOn = shortage ?? "bytes";
    this.#logger.error({ error: String(error) }, `the disk is full: this replica ${still} until space is freed`);
  }

  /** Measures a full disk again, so that the alarm names what is still missing. */
  async hasSpace(): Promise<boolean> {
    const shortage = await this.#measure();
    if (shortage) this.#fullOn = shortage;
    return shortage === null;
  }

  /** Ends the replica's stage once there is space again, so that the host begins a new one. */
  await(replica: { readonly halted: boolean; leaveFullDisk(): void }): void {
    this.#clock.at(this.#clock.nowUs() + SPACE_INTERVAL_US, () => {
      if (replica.halted) return;
      void this.hasSpace().then((space) => {
        if (!space) return this.await(replica);
        this.#logger.info({}, "disk space is available again");
        replica.leaveFullDisk();
      });
    });
  }
}
