/** `Kv.cas`, and `Kv.update`: optimistic read-modify-write, with exponential backoff. */

import { QuorateError } from "../../protocol/base/errors.ts";
import { withOptionalJson } from "../../protocol/base/json-form.ts";
import { checkExpiry, isPermanent, numberOf } from "../base/arguments.ts";
import { pause } from "../base/cancelling.ts";
import { systemClock } from "../base/clock.ts";
import type { CallOptions, CasOptions, Entry, Key, Swap, UpdateOptions } from "../base/kv-types.ts";
import { casResultOf } from "../base/results.ts";
import type { KvParts } from "./kv-parts.ts";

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

export function cas<T>({ commands, scope, expiring }: KvParts<T>, key: Key, options: CasOptions<T>): Promise<Swap> {
  const { expect, value, ttl, lease, keepTtl } = options;
  const revision = () => numberOf(expect === "absent" ? 0n : expect);
  if (isPermanent(options)) {
    const command = () =>
      ({ type: "cas", key: scope.key(key), expect: revision(), value: scope.value(value) }) as const;
    return commands.write(options, command, casResultOf);
  }
  const put = () => ({ ...scope.put(key, value, { ttl, lease, keepTtl }), ifRevision: revision() });
  return expiring.put(options, put, casResultOf);
}

export async function update<T>(
  kv: Store<T>,
  key: Key,
  change: (value: T | null) => T | Promise<T>,
  { timeoutMs = Number.POSITIVE_INFINITY, signal, ttl, lease, keepTtl }: UpdateOptions,
): Promise<Updated<T>> {
  const expiry = { ttl, lease, keepTtl };
  checkExpiry(expiry);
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
    const expect = entry?.modRevision ?? "absent";
    const { swapped, revision } = await kv.cas(key, { expect, value, ...call, ...expiry });
    if (swapped) return withOptionalJson({ value, revision });
    // Jitter keeps conflicting clients from retrying together.
    const tryMs = clock.monotonicMs() - begunAt;
    const pauseMs = clock.random() * tryMs * Math.min(PAUSE_TRIES_MAX, 2 ** (lost + 1));
    await pause(clock, Math.min(pauseMs, endsAt - clock.monotonicMs()), signal);
  }
}
