/**
 * Waits for an address or host name that does not exist yet, e.g. at boot before the network is up, and logs the wait.
 */
import { setTimeout as pause } from "node:timers/promises";
import { QuorateError } from "../../../protocol/base/errors.ts";
import type { FaultLogger } from "./fault-log.ts";

const RETRY_MS = 1_000;
/** The wait is logged at once, and then every minute. */
const ATTEMPTS_PER_LINE = 60;
/** Transient errors: the machine lacks the address, the name does not exist, or no name server answers. */
const MAY_COME: ReadonlySet<unknown> = new Set(["EADDRNOTAVAIL", "ENOTFOUND", "EAI_AGAIN", "EAI_FAIL", "EAI_NODATA"]);

export function isAwaited(error: unknown): boolean {
  return error instanceof QuorateError && MAY_COME.has(error.detail.errno);
}

export class AddressWait {
  readonly #logger: FaultLogger;
  readonly #retryMs: number;
  readonly #ending = new AbortController();
  readonly #ended: AbortSignal;

  constructor(logger: FaultLogger, options: { signal?: AbortSignal | undefined; retryMs?: number } = {}) {
    const { signal, retryMs = RETRY_MS } = options;
    this.#logger = logger;
    this.#retryMs = retryMs;
    this.#ended = signal ? AbortSignal.any([signal, this.#ending.signal]) : this.#ending.signal;
  }

  /**
   * Retries `open` until its address exists.
   * @throws QuorateError ABORTED if `end` or the signal came first; every other error of `open`
   */
  async until<T>(open: () => Promise<T>): Promise<T> {
    const signal = this.#ended;
    for (let attempt = 0; ; attempt++) {
      try {
        return await open();
      } catch (error) {
        if (!isAwaited(error)) throw error;
        if (signal.aborted)
          throw new QuorateError(
            "ABORTED",
            `aborted while waiting for an address: ${(error as Error).message}`,
            {},
            error,
          );
        if (attempt % ATTEMPTS_PER_LINE === 0) {
          this.#logger.warn({ attempt }, `waiting for an address to become available: ${(error as Error).message}`);
        }
      }
      await pause(this.#retryMs, null, { signal }).catch(() => null);
    }
  }

  /** Settles like `wanted`. @throws QuorateError ABORTED if `end` or the signal came first */
  async orEnded<T>(wanted: Promise<T>): Promise<T> {
    const signal = this.#ended;
    const ended = new Promise<never>((_, reject) => {
      const give = (): void => reject(new QuorateError("ABORTED", "startup was aborted"));
      if (signal.aborted) give();
      else signal.addEventListener("abort", give, { once: true });
    });
    return await Promise.race([wanted, ended]);
  }

  end(): void {
    this.#ending.abort();
  }
}
