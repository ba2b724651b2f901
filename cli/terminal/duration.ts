/** Durations. On the command line they are a number with a unit: `500ms`, `3s`, `1.5s`, `1m`, `1h`. */

import { InvalidArgumentError } from "commander";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** @throws InvalidArgumentError unless it is from 1 ms to one day */
export function parseDurationMs(text: string): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h)$/.exec(text);
  if (!match) throw new InvalidArgumentError("Expected a number and a unit: 500ms, 3s, 1m.");
  const [, amount, unit] = match as unknown as [string, string, keyof typeof UNIT_MS];
  const durationMs = Math.round(Number(amount) * UNIT_MS[unit]);
  if (durationMs < 1 || durationMs > UNIT_MS.d) throw new InvalidArgumentError("It must be from 1ms to 24h.");
  return durationMs;
}

const VALID_DAYS_MAX = 30;

/** How long others can sign. @throws InvalidArgumentError unless it is from 1 ms to 30 days */
export function parseValidityMs(text: string): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text);
  if (!match) throw new InvalidArgumentError("Expected a number and a unit: 10m, 12h, 7d.");
  const [, amount, unit] = match as unknown as [string, string, keyof typeof UNIT_MS];
  const durationMs = Math.round(Number(amount) * UNIT_MS[unit]);
  if (durationMs < 1 || durationMs > VALID_DAYS_MAX * UNIT_MS.d)
    throw new InvalidArgumentError("It must be from 1ms to 30d.");
  return durationMs;
}

/** Returns seconds. @throws InvalidArgumentError unless a lease can have this TTL */
export function parseTtl(text: string): number {
  const match = /^(\d+)(s|m|h|d)?$/.exec(text.trim());
  if (!match) throw new InvalidArgumentError("Expected whole seconds, or a whole number and a unit: 90, 10m, 12h, 7d.");
  const [, amount, unit = "s"] = match as unknown as [string, string, keyof typeof UNIT_MS | undefined];
  const seconds = (Number(amount) * UNIT_MS[unit]) / 1_000;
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
