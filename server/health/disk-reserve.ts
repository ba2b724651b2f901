/**
 * Compares the free space under the data directory with `diskReserveBytes`, and the free inodes with a reserve of their
 * own (protocol section 8).
 */
import { type DiskShortage, type DiskSpace, diskSpace, shortageOf } from "../../platform/disk-space.ts";

/** Refusals end when the free space exceeds the reserve by this factor, or has not been below it for `SETTLED_MS`. */
const HYSTERESIS = 1.1;
const SETTLED_MS = 5_000;
/** The most space that writes and compactions can use between two regular checks. */
const NEAR_BYTES = 512 * 1024 * 1024;
/** Enough for the files that deleting keys and compacting create. A usual disk has millions. */
const RESERVE_INODES = 256;
/** Limits that reserve on a file system that has few inodes even when it is empty. */
const RESERVE_INODES_SHARE = 0.25;

type Measure = (directory: string) => Promise<DiskSpace>;

export class DiskReserve {
  readonly #directory: string;
  readonly #bytes: number;
  readonly #measure: Measure;
  #touched = false;
  #belowMs = 0;
  /** The file system's size and free space at the last check; infinite if unknown. */
  sizeBytes = Number.POSITIVE_INFINITY;
  freeBytes = Number.POSITIVE_INFINITY;
  /** What was below its reserve when that last happened. */
  shortage: DiskShortage = "bytes";

  constructor(directory: string, bytes: number, measure: Measure = diskSpace) {
    this.#measure = measure;
    this.#directory = directory;
    this.#bytes = bytes;
  }

  /** Whether the free space is close to the reserve or to zero, and so should be checked more often. */
  get isNear(): boolean {
    return Math.min(this.freeBytes, Math.abs(this.freeBytes - this.#bytes)) < NEAR_BYTES;
  }

  /** Whether less than the reserve is free. False if the system does not report free space. */
  async isTouched(): Promise<boolean> {
    if (this.#bytes === 0) return false;
    const found = await this.#measure(this.#directory).catch(() => null);
    if (!found || found.blocks === 0) {
      this.freeBytes = Number.POSITIVE_INFINITY;
      return false;
    }
    this.sizeBytes = found.blocks * found.bsize;
    this.freeBytes = found.bavail * found.bsize;
    const nowMs = performance.now();
    const inodes = Math.min(RESERVE_INODES, (found.files ?? 0) * RESERVE_INODES_SHARE);
    const shortage = shortageOf(found, { bytes: this.#bytes, inodes });
    const isClose = shortageOf(found, { bytes: this.#bytes * HYSTERESIS, inodes: inodes * HYSTERESIS }) !== null;
    if (shortage) {
      this.shortage = shortage;
      this.#belowMs = nowMs;
      this.#touched = true;
    } else if (!isClose || nowMs - this.#belowMs >= SETTLED_MS) this.#touched = false;
    return this.#touched;
  }
}
