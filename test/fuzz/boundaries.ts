/** Moves the numbers, lengths and strings of a well-formed value to their boundaries, and keeps its structure. */
import { Writer } from "../../protocol/base/layout.ts";
import * as limits from "../../protocol/base/limits.ts";
import type { Random } from "../simulation/random.ts";

const around = (edges: readonly number[]): number[] => edges.flatMap((edge) => [edge - 1, edge, edge + 1]);

const LARGEST = Number.MAX_SAFE_INTEGER;
/** Every limit of the protocol, so a new one is covered without a change here. */
const LIMITS = around(
  [
    ...new Set(
      Object.values<unknown>(limits).filter((limit): limit is number => Number.isSafeInteger(limit) && limit !== 0),
    ),
  ].sort((a, b) => a - b),
);
/** Powers of two, and the largest values that still fit after a change of the unit of time. */
const NUMBERS = around([1, 2 ** 8, 2 ** 16, 2 ** 31, 2 ** 32, 9e9, 8.64e15, 2 ** 52, Math.floor(LARGEST / 1000)]);
const LENGTHS = around([1, 8, 32, 128, 256, limits.KEY_BYTES_MAX]);
const LONG_LENGTHS = LIMITS.filter((length) => length <= limits.FRAME_BYTES_MAX);
const COUNTS = LIMITS.filter((count) => count <= limits.RANGE_ENTRIES_MAX + 1);
const LIST_BYTES_MAX = 256 * 1024;
const TEXTS = ["", " ", "\0", "\xff", "/", ":", "a:1", "::", "..", "1e999", "__proto__"];

export function boundaryNumber(random: Random, usual = 0): number {
  const ends = [LARGEST, LARGEST, LARGEST, LARGEST - 1, 2 ** 32 - 1, 2 ** 32 - 1, 0];
  return random.pick(random.pick([ends, ends, ends, NUMBERS, LIMITS, [Math.max(0, usual - 1), usual + 1]]));
}

function boundaryLength(random: Random): number {
  return random.pick(random.chance(0.05) ? LONG_LENGTHS : LENGTHS);
}

/** For fixed binary formats: a copy with a boundary number at a random offset. */
export function withBoundaryInside(random: Random, bytes: Uint8Array): Uint8Array {
  const number = new Writer()
    .u53(boundaryNumber(random))
    .finish()
    .subarray(random.pick([0, 0, 4, 7]));
  const copy = new Uint8Array(bytes);
  if (number.length > copy.length) return copy;
  const at = random.below(copy.length - number.length + 1);
  copy.set(number, random.chance(0.5) ? at : at - (at % number.length));
  return copy;
}

/** Each leaf changes with the probability `share`. The field `type` selects a variant, and stays. */
export function atBoundaries<T>(random: Random, value: T, share: number): T {
  return changed(random, value, share) as T;
}

function changed(random: Random, value: unknown, share: number): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => changed(random, item, share));
    if (items.length === 0 || !random.chance(share / 2)) return items;
    const wanted = random.pick(random.chance(0.5) ? COUNTS : [0, 1, items.length + 1]);
    const length = Math.min(wanted, Math.ceil((LIST_BYTES_MAX * items.length) / sizeOf(items)));
    return Array.from({ length }, (_, at) => items[at % items.length]);
  }
  if (typeof value === "object" && value !== null && !(value instanceof Uint8Array)) {
    const fields = Object.entries(value);
    return Object.fromEntries(fields.map(([name, at]) => [name, name === "type" ? at : changed(random, at, share)]));
  }
  if (!random.chance(share)) return value;
  if (typeof value === "boolean") return !value;
  if (typeof value === "number") return boundaryNumber(random, value);
  if (typeof value === "string") {
    return random.pick([random.pick(TEXTS), "a".repeat(boundaryLength(random)), "\0".repeat(value.length)]);
  }
  if (!(value instanceof Uint8Array)) return value;
  if (random.chance(0.3)) return withBoundaryInside(random, value);
  return new Uint8Array(boundaryLength(random)).fill(random.pick([0, 0x61, 0xff]));
}

function sizeOf(value: unknown): number {
  if (typeof value === "string" || value instanceof Uint8Array) return 1 + value.length;
  if (typeof value !== "object" || value === null) return 1;
  return Object.values(value).reduce((sum: number, item) => sum + sizeOf(item), 1);
}

/** Only for the sender's side: an encoder may refuse a value. */
export function encodable<T>(make: () => T): T | null {
  try {
    return make();
  } catch {
    return null;
  }
}
