/** The keys of a scene, and prefixes that resemble them. */
import { canonicalPrefixes } from "../../../protocol/store/key-ranges.ts";
import { hashKey } from "../../../server/service/store/loaded-keys.ts";

export interface KeySpace {
  /** The longest prefix of all keys. */
  readonly prefix: string;
  /** These repeat when `n` exceeds the number of such keys. */
  live(n: number): string;
  deleted(n: number): string;
  /** Sorts after the others. */
  fresh(n: number): string;
}

export interface KeyShape {
  readonly layout: "common start" | "common end" | "integers";
  readonly filler: string;
  readonly keyBytes: number;
  readonly keys: number;
  readonly deletedKeys: number;
}

const FIRST_NUMBER = 10_000_000;

/** The deleted keys sort first, so that every scan meets them. */
export function keySpaceOf({ layout, filler, keyBytes, keys, deletedKeys }: KeyShape): KeySpace {
  const padding = filler.repeat(Math.max(0, keyBytes - `a/${FIRST_NUMBER}`.length));
  const prefix = { "common start": `a/${padding}`, "common end": "a/", integers: "" }[layout];
  const key = (n: number): string => {
    // V8 hashes a string that is an array index by its value.
    if (layout === "integers") return `${2 ** 30 + 4_096 * n}`;
    return `${prefix}${FIRST_NUMBER + n}${layout === "common end" ? padding : ""}`;
  };
  return {
    prefix,
    live: (n) => key(deletedKeys + (n % (keys - deletedKeys))),
    deleted: (n) => key(n % Math.max(1, deletedKeys)),
    fresh: (n) => key(keys + n),
  };
}

/** One prefix that covers all keys, and others that differ from it only at the end. Together they fit `bytesMax`. */
export function prefixesFor({ prefix }: KeySpace, { count, bytesMax }: { count: number; bytesMax: number }): string[] {
  const covering = prefix.slice(0, Math.floor(bytesMax / count) - 8);
  const others = Array.from({ length: count - 1 }, (_, at) => `${covering.slice(0, -4)}!${100 + at}`);
  return canonicalPrefixes([covering, ...others]);
}

/** Short keys whose hashes agree in their low bits, as any client can compute them. */
export function collidingKeys(count: number): string[] {
  const keys: string[] = [];
  for (let n = 0; keys.length < count; n++) if (hashKey(`c/${n}`) % 1_024 === 0) keys.push(`c/${n}`);
  return keys;
}
