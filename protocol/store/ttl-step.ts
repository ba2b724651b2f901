/**
 * How the expiry of a key with a TTL is rounded, so that keys can share leases (docs/internals/store.md, "Keys with a
 * TTL").
 */

/**
 * A step is at most this fraction of the TTL, and more than half of that. So a TTL spans fewer than twice as many
 * steps.
 */
const STEPS_PER_TTL = 32;

/** A power of two in seconds. */
export function stepMsOf(ttlSeconds: number): number {
  let step = 1;
  while (2 * step * STEPS_PER_TTL <= ttlSeconds) step *= 2;
  return 1_000 * step;
}

/** The first multiple of the step at which the TTL has passed, on the clock of `nowMs`. */
export function roundedEndMs(nowMs: number, ttlSeconds: number): number {
  const stepMs = stepMsOf(ttlSeconds);
  return Math.ceil((nowMs + 1_000 * ttlSeconds) / stepMs) * stepMs;
}
