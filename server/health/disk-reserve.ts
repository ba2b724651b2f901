/** Compares the free space of the data directory's disk with the reserve, the setting `diskReserveBytes` (protocol section 8). */
import { statfs } from "node:fs/promises";

/**
 * After writes were refused, free space must exceed the reserve by this factor before they are accepted again. This avoids frequent changes
 * near the limit.
 */
const HYSTERESIS = 1.1;

export class DiskReserve {
  readonly #directory: string;
  readonly #bytes: number;
  #touched = false;

  constructor(directory: string, bytes: number) {
    this.#directory = directory;
    this.#bytes = bytes;
  }

  /** Returns whether less space is free than the reserve. If the system does not report the free space, the space counts as sufficient. */
  async isTouched(): Promise<boolean> {
    if (this.#bytes === 0) return false;
    try {
      const { bavail, bsize } = await statfs(this.#directory);
      this.#touched = bavail * bsize < (this.#touched ? this.#bytes * HYSTERESIS : this.#bytes);
      return this.#touched;
    } catch {
      return false;
    }
  }
}
