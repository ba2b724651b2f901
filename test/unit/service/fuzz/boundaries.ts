/** Moves the numbers, lengths and strings of a well-formed value to their boundaries, and keeps its structure. */
import { KEY_BYTES_MAX, SESSION_WINDOW, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import type { Random } from "../../../simulation/random.ts";

const around = (edges: readonly number[]) => edges.flatMap((edge) => [edge - 1, edge, edge + 1]);

const LARGEST = Number.MAX_SAFE_INTEGER;
/** Powers of two, and the largest values that still fit after a change of the unit of time. */
const EDGES = [1, 2 ** 8, SESSION_WINDOW, 2 ** 16, 2 ** 31, 2 ** 32, 9e9, 8.64e15, 2 ** 52, Math.floor(LARGEST / 1000)];
const NUMBERS = around(EDGES);
const LENGTHS = around([1, 8, 32, 128, 256, KEY_BYTES_MAX]);
const LONG_LENGTHS = around([2 ** 16, 2 ** 20, VALUE_BYTES_MAX]);
const TEXTS = ["", " ", "\0", "\xff", "/", ":", "a:1", "::", "..", "1e999", "__proto__"];

export function boundaryNumber(random: Random): number {
  return random.chance(0.3) ? LARGEST - random.below(2) : random.pick(NUMBERS);
}

function boundaryLength(random: Random): number {
  return random.pick(random.chance(0.02) ? LONG_LENGTHS : LENGTHS);
}

/** Each leaf changes with the probability `share`. The field `type` selects a variant, and stays. */
export function atBoundaries<T>(random: Random, value: T, share: number): T {
  return changed(random, value, share) as T;
}

function changed(random: Random, value: unknown, share: number): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => changed(random, item, share));
    if (items.length === 0 || !random.chance(share / 4)) return items;
    return Array.from({ length: random.pick([0, 1, 255, 256, 257]) }, (_, at) => items[at % items.length]);
  }
  if (typeof value === "object" && value !== null && !(value instanceof Uint8Array)) {
    const fields = Object.entries(value);
    return Object.fromEntries(fields.map(([name, at]) => [name, name === "type" ? at : changed(random, at, share)]));
  }
  if (!random.chance(share)) return value;
  if (typeof value === "number") return boundaryNumber(random);
  if (typeof value === "string") return random.chance(0.5) ? random.pick(TEXTS) : "a".repeat(boundaryLength(random));
  if (value instanceof Uint8Array) return new Uint8Array(boundaryLength(random)).fill(random.pick([0, 0x61, 0xff]));
  return value;
}
