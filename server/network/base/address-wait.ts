/**
 * Waits for an address or a name that does not exist yet, for example at boot before the network is set up. It tries again until the
 * address exists, and logs that it waits.
 */
import { setTimeout as pause } from "node:timers/promises";
import { QuorateError } from "../../../protocol/base/errors.ts";
import type { FaultLogger } from "./fault-log.ts";

const RETRY_MS = 1_000;
/** The wait is logged immediately, and then every minute. */
const ATTEMPTS_PER_LINE = 60;
/**
 * The error codes of a problem that may end without a change of the configuration: the address does not exist on this machine, the name
 * does not exist, or no name server answers.
 */
const MAY_COME: ReadonlySet<unknown> = new Set(["EADDRNOTAVAIL", "ENOTFOUND", "EAI_AGAIN", "EAI_FAIL", "EAI_NODATA"]);

/** Returns true if a port could not be opened because its address does not exist yet, but may exist later. */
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
   * Calls `open` again and again until the address that it needs exists.
   * @throws QuorateError ABORTED if `end` or the signal ended the wait first; every other error that `open` throws
   */
  async until<T>(open: () => Promise<T>): Promise<T> {
    const signal = this.#ended;
    for (let attempt = 0; ; attempt++) {
      try {
        return await open();
      } catch (error) {
        if (!isAwaited(error)) throw error;
        if (signal.aborted) throw new QuorateError("ABORTED", `ended before: ${(error as Error).message}`, {}, error);
        if (attempt % ATTEMPTS_PER_LINE === 0) {
          this.#logger.warn({ attempt }, `waiting for an address: ${(error as Error).message}`);
        }
      }
      await pause(this.#retryMs, null, { signal }).catch(() => null);
    }
  }

  /**
   * Waits for `wanted`, and returns its result or throws its error. @throws QuorateError ABORTED if `end` or the signal ended the wait
   * first
   */
  async orEnded<T>(wanted: Promise<T>): Promise<T> {
    const signal = this.#ended;
    const ended = new Promise<never>((_, reject) => {
      const give = (): void => reject(new QuorateError("ABORTED", "the start was given up"));
      if (signal.aborted) give();
      else signal.addEventListener("abort", give, { once: true });
    });
    return await Promise.race([wanted, ended]);
  }

  /** Ends every wait. */
  end(): void {
    this.#ending.abort();
  }
}
