/** The retry loop of `Kv.update` and `Kv.transact`, with exponential backoff. No error is ever retried. */

import { QuorateError } from "../../protocol/base/errors.ts";
import { pause } from "../base/cancelling.ts";
import type { CallOptions } from "../base/kv-types.ts";
import type { Clock } from "../base/ports.ts";

/** The maximum backoff, as a multiple of an attempt's duration. */
const PAUSE_TRIES_MAX = 64;

/**
 * Repeats `attempt` while it returns null, which means that it lost a conflict and wrote nothing. `rest` returns the
 * options for a call, with the time that is left. `contended` names the keys in the error.
 * @throws QuorateError TIMEOUT
 */
export async function retryOnConflict<R extends object>(
  clock: Clock,
  { timeoutMs, signal }: CallOptions,
  contended: string,
  attempt: (rest: () => CallOptions) => Promise<R | null>,
): Promise<R> {
  const endsAt = clock.monotonicMs() + (timeoutMs === undefined ? Number.POSITIVE_INFINITY : timeoutMs);
  const rest = (): CallOptions =>
    timeoutMs === undefined ? { signal } : { signal, timeoutMs: Math.max(0, endsAt - clock.monotonicMs()) };
  for (let lost = 0; ; lost++) {
    const begunAt = clock.monotonicMs();
    if (lost > 0 && begunAt >= endsAt) {
      const message = `other clients changed ${contended} during each of ${lost} attempts within ${timeoutMs} ms; nothing was written`;
      throw new QuorateError("TIMEOUT", message, { outcome: "not-executed" });
    }
    const result = await attempt(rest);
    if (result !== null) return result;
    // Jitter keeps conflicting clients from retrying together.
    const tryMs = clock.monotonicMs() - begunAt;
    const pauseMs = clock.random() * tryMs * Math.min(PAUSE_TRIES_MAX, 2 ** (lost + 1));
    await pause(clock, Math.min(pauseMs, endsAt - clock.monotonicMs()), signal);
  }
}
