import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { Malformed } from "../../../../protocol/base/errors.ts";
import { ADMINISTRATORS_MAX, HOST_BYTES_MAX, REPLICA_ID_MAX } from "../../../../protocol/base/limits.ts";
import {
  type Change,
  decodeInvitation,
  decodeReconfiguration,
  encodeInvitation,
  encodeReconfiguration,
  isAddress,
  type Reconfiguration,
  readyStatement,
} from "../../../../protocol/membership/reconfiguration.ts";
import type { Member } from "../../../../protocol/ordering/view.ts";

const key = fc.uint8Array({ minLength: 32, maxLength: 32 });
const digest = key.map((bytes) => latin1(bytes) as Digest);
const port = fc.integer({ min: 1, max: 65_535 });
const id = fc.nat({ max: REPLICA_ID_MAX });
const host = fc.stringMatching(/^[\w.:-]{1,255}$/);
const address = fc.record({ host, clientPort: port, peerPort: port, adminPort: port });
const member: fc.Arbitrary<Member> = fc
  .tuple(id, key, key, address)
  .map(([replica, signKey, boxKey, where]) => ({ id: replica, signKey, boxKey, ...where }));
const ready = fc.record({
  instance: fc.maxSafeNat(),
  root: digest,
  signature: fc.uint8Array({ minLength: 64, maxLength: 64 }),
});
const keys = fc
  .uniqueArray(key, { minLength: 1, maxLength: ADMINISTRATORS_MAX, selector: latin1 })
  .map((list) => list.sort(Buffer.compare));

const change: fc.Arbitrary<Change> = fc.oneof(
  fc.record({ type: fc.constant("add" as const), member, ready }),
  fc.record({ type: fc.constant("remove" as const), id }),
  fc.record({ type: fc.constant("replace" as const), id, member, ready }),
  fc.record({ type: fc.constant("setF" as const), f: fc.nat({ max: 0xffff_ffff }) }),
  fc.record({ type: fc.constant("setAddress" as const), id, address }),
  fc.record({ type: fc.constant("rotateKey" as const), id, signKey: key, boxKey: key, ready }),
  fc.record({ type: fc.constant("administrators" as const), keys, threshold: fc.nat({ max: 255 }) }),
);
const reconfiguration: fc.Arbitrary<Reconfiguration> = fc.record({ expected: digest, resulting: digest, change });

/** Converts bytes to hex, so that Buffers and Uint8Arrays compare equal. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, plain(inner)]));
}

describe("the encoding of a membership change (protocol section 7)", () => {
  it("round-trips every kind of change, and the invitation of a new replica", async () => {
    await fc.assert(
      fc.property(reconfiguration, (value) => {
        expect(plain(decodeReconfiguration(encodeReconfiguration(value)))).toEqual(plain(value));
      }),
    );
    await fc.assert(
      fc.property(member, (value) => {
        expect(plain(decodeInvitation(encodeInvitation(value)))).toEqual(plain({ member: value, view: null }));
      }),
    );
  });

  it("is canonical: altered bytes are rejected or re-encode to themselves", async () => {
    await fc.assert(
      fc.property(reconfiguration, fc.nat(), fc.integer({ min: 1, max: 255 }), (value, at, by) => {
        const bytes = encodeReconfiguration(value);
        const index = at % bytes.length;
        bytes[index] = (bytes[index] as number) ^ by;
        let decoded: Reconfiguration;
        try {
          decoded = decodeReconfiguration(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(Malformed);
          return;
        }
        expect(plain(encodeReconfiguration(decoded))).toBe(plain(bytes));
      }),
    );
  });

  it("throws Malformed for truncated, extended or random bytes", async () => {
    const malformed = (bytes: Uint8Array) => expect(() => decodeReconfiguration(bytes)).toThrow(Malformed);
    await fc.assert(
      fc.property(reconfiguration, fc.nat(), (value, at) => {
        const bytes = encodeReconfiguration(value);
        malformed(bytes.subarray(0, at % bytes.length));
        malformed(Buffer.concat([bytes, new Uint8Array(1)]));
      }),
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
        malformed(bytes);
      }),
    );
  });

  it("requires 1 to ADMINISTRATORS_MAX administrator keys, sorted and without duplicates", () => {
    const [a, b] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)] as const;
    const digests = { expected: latin1(a) as Digest, resulting: latin1(b) as Digest };
    const decoded = (list: Uint8Array[]) =>
      decodeReconfiguration(
        encodeReconfiguration({ ...digests, change: { type: "administrators", keys: list, threshold: 1 } }),
      );
    expect(() => decoded([b, a])).toThrow("CHANGE_ADMINISTRATORS");
    expect(() => decoded([a, a])).toThrow("CHANGE_ADMINISTRATORS");
    expect(() => decoded([])).toThrow("CHANGE_ADMINISTRATORS");
    const many = Array.from({ length: ADMINISTRATORS_MAX + 1 }, (_, at) => new Uint8Array(32).fill(at));
    expect(() => decoded(many)).toThrow("CHANGE_ADMINISTRATORS");
    expect(decoded(many.slice(1)).change).toMatchObject({ threshold: 1 });
  });
});

describe("member address validation", () => {
  const good = { host: "10.0.0.1", clientPort: 1, peerPort: 65_535, adminPort: 3 };

  it.each([
    ["accepts an IPv4 address", good, true],
    ["accepts an IPv6 address", { ...good, host: "fe80::1" }, true],
    ["accepts a host name", { ...good, host: "replica-4.example_2.org" }, true],
    ["rejects an empty host", { ...good, host: "" }, false],
    ["rejects a host with a slash", { ...good, host: "a/b" }, false],
    ["rejects a host with a space", { ...good, host: "a b" }, false],
    ["rejects a host with a newline", { ...good, host: "a\n" }, false],
    ["accepts a host of the maximum length", { ...good, host: "a".repeat(HOST_BYTES_MAX) }, true],
    ["rejects a host over the maximum length", { ...good, host: "a".repeat(HOST_BYTES_MAX + 1) }, false],
    ["rejects port 0", { ...good, clientPort: 0 }, false],
    ["rejects port 65536", { ...good, peerPort: 65_536 }, false],
    ["rejects a fractional port", { ...good, adminPort: 1.5 }, false],
  ])("%s", (_, where, expected) => {
    expect(isAddress(where)).toBe(expected);
  });

  it("rejects a new replica's invitation with an invalid host, port or replica id", () => {
    const keyed = { id: 4, signKey: new Uint8Array(32), boxKey: new Uint8Array(32) };
    expect(decodeInvitation(encodeInvitation({ ...keyed, ...good })).member).toMatchObject(good);
    expect(() => decodeInvitation(encodeInvitation({ ...keyed, ...good, host: "a/b" }))).toThrow("MEMBER_ADDRESS");
    expect(() => decodeInvitation(encodeInvitation({ ...keyed, ...good, adminPort: 0 }))).toThrow("MEMBER_ADDRESS");
    expect(() => decodeInvitation(encodeInvitation({ ...keyed, ...good, id: 65_536 }))).toThrow("MEMBER_ID");
  });
});

it("a joining replica's READY signature covers the cluster, view, instance, state digest, id, keys and address", async () => {
  const claims = fc.record({ cluster: digest, view: digest, member, instance: fc.maxSafeNat(), root: digest });
  await fc.assert(
    fc.property(claims, claims, (one, other) => {
      const statementOf = ({ cluster, ...claim }: typeof one) => plain(readyStatement(cluster, claim));
      const withOneChange = [
        ...Object.entries(other).map(([name, value]) => ({ ...one, [name]: value })),
        ...Object.entries(other.member).map(([name, value]) => ({ ...one, member: { ...one.member, [name]: value } })),
      ];
      for (const changed of withOneChange) {
        const same = JSON.stringify(plain(changed)) === JSON.stringify(plain(one));
        expect(statementOf(changed) === statementOf(one)).toBe(same);
      }
    }),
  );
});
