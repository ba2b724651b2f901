/** `Kv.update`: optimistic read-modify-write, with exponential backoff. */
import { QuorateError } from "../../protocol/base/errors.ts";
import { pause } from "../base/cancelling.ts";
import { systemClock } from "../base/clock.ts";
import type { CallOptions, CasOptions, Entry, Key, Swap } from "../base/kv-types.ts";

/** The result of `update`. */
export interface Updated<T> {
  /** The value that was written. */
  readonly value: T;
  /** The key's new modRevision. */
  readonly revision: bigint;
}

interface Store<T> {
  get(key: Key, options: CallOptions): Promise<Entry<T> | null>;
  cas(key: Key, options: CasOptions<T>): Promise<Swap>;
}

/** The maximum backoff, as a multiple of an attempt's duration. */
const PAUSE_TRIES_MAX = 64;

export async function update<T>(
  kv: Store<T>,
  key: Key,
  change: (value: T | null) => T | Promise<T>,
  { timeoutMs = Number.POSITIVE_INFINITY, signal }: CallOptions,
): Promise<Updated<T>> {
  const clock = systemClock();
  const endsAt = clock.monotonicMs() + timeoutMs;
  for (let lost = 0; ; lost++) {
    const begunAt = clock.monotonicMs();
    if (lost > 0 && begunAt >= endsAt) {
      const message = `other clients changed the key during each of ${lost} attempts within ${timeoutMs} ms; nothing was written`;
      throw new QuorateError("TIMEOUT", message, { outcome: "not-executed" });
    }
    const call =
      timeoutMs === Number.POSITIVE_INFINITY ? { signal } : { signal, timeoutMs: Math.max(0, endsAt - begunAt) };
    const entry = await kv.get(key, call);
    const value = await change(entry === null ? null : entry.value);
    const { swapped, revision } = await kv.cas(key, { ...call, expect: entry?.modRevision ?? "absent", value });
    if (swapped) return { value, revision };
    // Jitter keeps conflicting clients from retrying together.
    const tryMs = clock.monotonicMs() - begunAt;
    const pauseMs = clock.random() * tryMs * Math.min(PAUSE_TRIES_MAX, 2 ** (lost + 1));
    await pause(clock, Math.min(pauseMs, endsAt - clock.monotonicMs()), signal);
  }
}
