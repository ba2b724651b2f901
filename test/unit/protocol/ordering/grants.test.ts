/** Rights per key prefix: which ranges prefixes cover, and the encoding of grants (protocol section 2, "Rights"). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { hex, latin1 } from "../../../../protocol/base/bytes.ts";
import { Malformed } from "../../../../protocol/base/errors.ts";
import { GRANT_PREFIXES_MAX } from "../../../../protocol/base/limits.ts";
import {
  decodeGrant,
  decodeListing,
  decodeRevocation,
  encodeGrant,
  encodeListing,
  encodeRevocation,
  type Grant,
} from "../../../../protocol/ordering/grants.ts";
import {
  areCanonical,
  canonicalPrefixes,
  covers,
  EVERY_KEY,
  rangeOfKey,
} from "../../../../protocol/store/key-ranges.ts";

/** A small alphabet with the lowest and highest byte, so that prefixes are often adjacent or nested. */
const key = fc.array(fc.constantFrom("\0", "a", "b", "\xfe", "\xff"), { maxLength: 4 }).map((bytes) => bytes.join(""));
const prefixes = fc.array(key, { maxLength: 6 });

/** Every key of up to `length` of those bytes. */
function keysUpTo(length: number): string[] {
  const keys = [""];
  for (let at = 0; at < keys.length; at++) {
    const base = keys[at] as string;
    if (base.length < length) for (const byte of ["\0", "a", "b", "\xfe", "\xff"]) keys.push(base + byte);
  }
  return keys;
}
const KEYS = keysUpTo(4);

describe("the access check against a client's granted key prefixes", () => {
  test("allows a key if and only if it starts with one of the prefixes", async () => {
    await fc.assert(
      fc.property(prefixes, key, (list, one) => {
        expect(covers(canonicalPrefixes(list), rangeOfKey(one))).toBe(list.some((prefix) => one.startsWith(prefix)));
      }),
    );
  });

  test("allows a range only if every key in it starts with one of the prefixes", async () => {
    await fc.assert(
      fc.property(prefixes, key, fc.option(key), (list, from, to) => {
        const canonical = canonicalPrefixes(list);
        if (!covers(canonical, { from, to })) return;
        for (const one of KEYS) {
          if (one >= from && (to === null || one < to))
            expect(canonical.some((prefix) => one.startsWith(prefix))).toBe(true);
        }
        // The range's first key may not be in KEYS, so check it too.
        if (to === null || from < to) expect(canonical.some((prefix) => from.startsWith(prefix))).toBe(true);
      }),
      { numRuns: 100 },
    );
  });

  test("denies a range only if it contains a key that starts with none of the prefixes", async () => {
    const bytes = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte));
    await fc.assert(
      fc.property(prefixes, key, fc.option(key), (list, from, to) => {
        const canonical = canonicalPrefixes(list);
        if (covers(canonical, { from, to })) return;
        // The first uncovered key is `from`, or the end of some prefix, or one byte more than either.
        const inside = (one: string): boolean => one >= from && (to === null || one < to);
        const free = (one: string): boolean => inside(one) && !canonical.some((prefix) => one.startsWith(prefix));
        const found = [from, ...KEYS].some((one) => free(one) || bytes.some((byte) => free(one + byte)));
        expect(found).toBe(true);
      }),
      { numRuns: 40 },
    );
  });

  test("allows empty ranges and those across adjacent prefixes, but not across a gap or past the last prefix", () => {
    expect(covers(["a"], { from: "a", to: "b" })).toBe(true);
    expect(covers(["a"], { from: "a", to: "b\0" })).toBe(false);
    expect(covers(["a"], { from: "a", to: null })).toBe(false);
    expect(covers(["a", "b"], { from: "a", to: "c" })).toBe(true);
    expect(covers(["a", "c"], { from: "a", to: "d" })).toBe(false);
    expect(covers(["a"], { from: "", to: "b" })).toBe(false);
    expect(covers([""], EVERY_KEY)).toBe(true);
    expect(covers(["\xff"], { from: "\xff\xff", to: null })).toBe(true);
    expect(covers(["\xfe", "\xff"], { from: "\xfe", to: null })).toBe(true);
    expect(covers([], { from: "b", to: "a" })).toBe(true);
    expect(covers([], { from: "", to: "" })).toBe(true);
    expect(covers([], EVERY_KEY)).toBe(false);
    expect(covers(["user/7/"], rangeOfKey("user/71"))).toBe(false);
  });
});

test("normalizing a list of granted key prefixes is idempotent and keeps the same keys covered", async () => {
  await fc.assert(
    fc.property(prefixes, key, (list, one) => {
      const canonical = canonicalPrefixes(list);
      expect(canonicalPrefixes(canonical)).toEqual(canonical);
      expect(areCanonical(canonical)).toBe(true);
      expect(canonical.some((prefix) => one.startsWith(prefix))).toBe(list.some((prefix) => one.startsWith(prefix)));
    }),
  );
  expect(areCanonical(["b", "a"])).toBe(false);
  expect(areCanonical(["a", "a"])).toBe(false);
  expect(areCanonical(["a", "ab"])).toBe(false);
});

describe("the encoding of client access grants", () => {
  const anyGrant = fc
    .record({
      keys: fc.uint8Array({ minLength: 64, maxLength: 64 }),
      expiresMs: fc.maxSafeNat(),
      read: prefixes,
      write: prefixes,
    })
    .filter(({ read, write }) => read.length + write.length > 0)
    .map((grant): Grant => ({ ...grant, read: canonicalPrefixes(grant.read), write: canonicalPrefixes(grant.write) }));

  test("round-trips every grant", async () => {
    await fc.assert(
      fc.property(anyGrant, (grant) => {
        const decoded = decodeGrant(encodeGrant(grant));
        expect({ ...decoded, keys: hex(decoded.keys) }).toEqual({ ...grant, keys: hex(grant.keys) });
      }),
    );
  });

  test("throws Malformed for random or altered bytes unless they re-encode to themselves", async () => {
    const near = fc.tuple(anyGrant, fc.nat(), fc.nat({ max: 255 })).map(([grant, at, byte]) => {
      const bytes = encodeGrant(grant);
      bytes[at % bytes.length] = byte;
      return bytes;
    });
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 120 }), near), (bytes) => {
        try {
          expect(hex(encodeGrant(decodeGrant(bytes)))).toBe(hex(bytes));
        } catch (error) {
          expect(error).toBeInstanceOf(Malformed);
        }
      }),
    );
  });

  test("rejects a grant with non-canonical prefixes, no prefixes or too many prefixes", () => {
    const base = { keys: new Uint8Array(64), expiresMs: 0, write: [] };
    for (const read of [["b", "a"], ["a", "ab"], ["a", "a"], []]) {
      expect(() => decodeGrant(encodeGrant({ ...base, read }))).toThrow(Malformed);
    }
    const many = Array.from({ length: GRANT_PREFIXES_MAX + 1 }, (_, index) => `${1000 + index}`);
    expect(() => decodeGrant(encodeGrant({ ...base, read: many }))).toThrow("GRANT_PREFIXES");
    expect(decodeGrant(encodeGrant({ ...base, read: many.slice(1) })).read.length).toBe(GRANT_PREFIXES_MAX);
  });

  test("round-trips revocations and listing requests, and rejects wrong lengths", () => {
    const id = latin1(new Uint8Array(32).fill(7));
    expect(decodeRevocation(encodeRevocation(id))).toBe(id);
    expect(decodeListing(encodeListing(id))).toBe(id);
    expect(decodeListing(encodeListing(null))).toBeNull();
    expect(() => decodeRevocation(new Uint8Array(31))).toThrow(Malformed);
    expect(() => decodeListing(new Uint8Array(1))).toThrow(Malformed);
  });
});
