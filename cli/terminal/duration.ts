/** Durations. On the command line they are a number with a unit: `500ms`, `3s`, `1.5s`, `1m`, `1h`. */

import { InvalidArgumentError } from "commander";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** `pattern` captures the amount and the unit; without a unit, the amount is in seconds. Null if it does not match. */
function millisecondsIn(text: string, pattern: RegExp): number | null {
  const [, amount, unit = "s"] = pattern.exec(text) ?? [];
  return amount === undefined ? null : Math.round(Number(amount) * UNIT_MS[unit as keyof typeof UNIT_MS]);
}

/** @throws InvalidArgumentError unless it is from 1 ms to one day */
export function parseDurationMs(text: string): number {
  const durationMs = millisecondsIn(text, /^(\d+(?:\.\d+)?)(ms|s|m|h)$/);
  if (durationMs === null) throw new InvalidArgumentError("Expected a number and a unit: 500ms, 3s, 1m.");
  if (durationMs < 1 || durationMs > UNIT_MS.d) throw new InvalidArgumentError("It must be from 1ms to 24h.");
  return durationMs;
}

const VALID_DAYS_MAX = 30;

/** How long others can sign. @throws InvalidArgumentError unless it is from 1 ms to 30 days */
export function parseValidityMs(text: string): number {
  const durationMs = millisecondsIn(text, /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/);
  if (durationMs === null) throw new InvalidArgumentError("Expected a number and a unit: 10m, 12h, 7d.");
  if (durationMs < 1 || durationMs > VALID_DAYS_MAX * UNIT_MS.d)
    throw new InvalidArgumentError("It must be from 1ms to 30d.");
  return durationMs;
}

/** How long rights last. @throws InvalidArgumentError */
export function parseExpiry(text: string): number {
  const durationMs = millisecondsIn(text, /^(\d{1,7})(m|h|d)$/);
  if (durationMs === null)
    throw new InvalidArgumentError("Expected a number of minutes, hours or days: 90m, 12h, 30d.");
  if (durationMs < UNIT_MS.m || durationMs > 3_650 * UNIT_MS.d)
    throw new InvalidArgumentError("It must be from 1m to 3650d.");
  return durationMs;
}

/** Returns seconds. @throws InvalidArgumentError unless a lease can have this TTL */
export function parseTtl(text: string): number {
  const durationMs = millisecondsIn(text.trim(), /^(\d+)(s|m|h|d)?$/);
  if (durationMs === null)
    throw new InvalidArgumentError("Expected whole seconds, or a whole number and a unit: 90, 10m, 12h, 7d.");
  const seconds = durationMs / 1_000;
  if (seconds >= LEASE_SECONDS_MIN && seconds <= LEASE_SECONDS_MAX) return seconds;
  throw new InvalidArgumentError(`It must be from ${LEASE_SECONDS_MIN} to ${LEASE_SECONDS_MAX} seconds.`);
}

/** For example `850 ms`, `12.3 s`, `2 min 05 s`, `1 h 02 min`. */
export function formatDurationMs(durationMs: number): string {
  if (durationMs < 1_000) return `${Math.round(durationMs)} ms`;
  if (durationMs < 99_950) return `${(durationMs / 1_000).toFixed(1)} s`;
  const seconds = Math.round(durationMs / 1_000);
  const two = (value: number): string => String(value).padStart(2, "0");
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${two(seconds % 60)} s`;
  return `${Math.floor(seconds / 3_600)} h ${two(Math.floor((seconds % 3_600) / 60))} min`;
}
