/**
 * Knows whether disk space or memory is scarce, and decides which requests the replica refuses for that reason (protocol section 8,
 * "Memory", "Full disks").
 */
import type { Request } from "../../protocol/ordering/request.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { Executor } from "../service/executor.ts";

export class Space {
  readonly #executor: Pick<Executor, "grows">;
  readonly #logger: DriverLogger;
  #diskLow = false;
  #memoryLow = false;
  /** True if the disk is full, so that nothing can be written (full-disk.ts). */
  diskFull = false;

  constructor(executor: Pick<Executor, "grows">, logger: DriverLogger) {
    this.#executor = executor;
    this.#logger = logger;
  }

  /**
   * True if the free disk space is below `diskReserveBytes`. While this is true, commands that would make the state larger are refused, and
   * all other commands are accepted.
   */
  set diskLow(low: boolean) {
    if (low !== this.#diskLow) this.#logger.warn({ low }, low ? "disk below its reserve" : "disk has space again");
    this.#diskLow = low;
  }

  get diskLow(): boolean {
    return this.#diskLow;
  }

  /**
   * True if the heap is nearly full. While this is true, commands that would permanently need more memory are refused, and all other
   * commands are accepted.
   */
  set memoryLow(low: boolean) {
    if (low !== this.#memoryLow)
      this.#logger.warn({ low }, low ? "little is left of the heap" : "the heap has room again");
    this.#memoryLow = low;
  }

  /** True if some requests are refused at the moment because disk space or memory is scarce. */
  get refusesSome(): boolean {
    return this.#diskLow || this.diskFull || this.#memoryLow;
  }

  /** Returns the reason if the request must be refused because it would use more of a scarce resource. Otherwise returns null. */
  refusesGrowth(request: Request): "STORAGE_FULL" | "MEMORY_FULL" | null {
    if ((this.#diskLow || this.diskFull) && this.#executor.grows(request, "disk")) return "STORAGE_FULL";
    return this.#memoryLow && this.#executor.grows(request, "memory") ? "MEMORY_FULL" : null;
  }
}
