/**
 * Whether disk or heap is scarce, and which requests are refused for that (protocol section 8, "Memory", "Full disks").
 */
import type { Request } from "../../protocol/ordering/request.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { Executor } from "../service/executor.ts";

export class Space {
  readonly #executor: Pick<Executor, "grows">;
  readonly #logger: DriverLogger;
  #diskLow = false;
  #memoryLow = false;
  /** Nothing can be written (replica/full-disk.ts). */
  diskFull = false;

  constructor(executor: Pick<Executor, "grows">, logger: DriverLogger) {
    this.#executor = executor;
    this.#logger = logger;
  }

  /** Below `diskReserveBytes`: only commands that make the state larger are refused. */
  set diskLow(low: boolean) {
    if (low !== this.#diskLow) this.#logger.warn({ low }, low ? "disk below its reserve" : "disk has space again");
    this.#diskLow = low;
  }

  get diskLow(): boolean {
    return this.#diskLow;
  }

  /** The heap is nearly full: only commands that need more memory for good are refused. */
  set memoryLow(low: boolean) {
    if (low !== this.#memoryLow)
      this.#logger.warn({ low }, low ? "little is left of the heap" : "the heap has room again");
    this.#memoryLow = low;
  }

  get refusesSome(): boolean {
    return this.#diskLow || this.diskFull || this.#memoryLow;
  }

  /** The reason if the request would use more of a scarce resource. */
  refusesGrowth(request: Request): "STORAGE_FULL" | "MEMORY_FULL" | null {
    if ((this.#diskLow || this.diskFull) && this.#executor.grows(request, "disk")) return "STORAGE_FULL";
    return this.#memoryLow && this.#executor.grows(request, "memory") ? "MEMORY_FULL" : null;
  }
}
