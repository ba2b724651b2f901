/** Reports catching up from the log in the same form as a transfer, for the metrics and the logger. */

import type { TransferProgress } from "../../protocol/status.ts";
import type { DriverLogger } from "../ports/logger.ts";
import type { LogProgress } from "../recovery/log-progress.ts";

const UPDATES_PER_LINE = 5;

/** Progress without a donor. The total size is extrapolated from the bytes received. */
export function byLog(
  progress: LogProgress,
  now: { readonly nowUs: number; readonly wallMs: number },
): TransferProgress {
  const { sources, instance, from, to, bytes, sinceUs, secondsLeft } = progress;
  const seconds = (now.nowUs - sinceUs) / 1_000_000;
  const learned = instance - from;
  const bytesTotal = learned > 0 ? Math.round((bytes * (to - from)) / learned) : 0;
  return {
    phase: "log",
    donor: null,
    sources,
    instance,
    bytes,
    bytesTotal,
    bytesPerSecond: seconds > 0 ? Math.round(bytes / seconds) : 0,
    secondsLeft,
    startedMs: Math.round(now.wallMs - seconds * 1_000),
  };
}

/** Logs the progress of catching up every five seconds, and its end. */
export class CatchingUpReport {
  readonly #logger: DriverLogger;
  #updates = 0;
  #last: TransferProgress | null = null;

  constructor(logger: DriverLogger) {
    this.#logger = logger;
  }

  /** Call once a second. `now` is null while the replica is not behind. */
  update(now: TransferProgress | null): void {
    if (now && this.#updates++ % UPDATES_PER_LINE === 0) {
      this.#logger.info({ ...now }, "catching up from the other replicas' logs");
    }
    if (!now && this.#last) {
      const { startedMs, bytes, instance } = this.#last;
      const seconds = (Date.now() - startedMs) / 1_000;
      this.#logger.info({ instance, bytes, seconds }, "caught up with the other replicas");
      this.#updates = 0;
    }
    this.#last = now;
  }
}
