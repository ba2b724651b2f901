/**
 * Ed25519 edge-case signatures, computed by curve arithmetic: every key and R obtained by adding a point of small
 * order, all encodings of these points, and S at and above L. Derived deterministically from `SEED`.
 */
import { createHash } from "node:crypto";

const P = 2n ** 255n - 19n;
/** The order of the group that the base point generates. */
const L = 2n ** 252n + 27742317777372353535851937790883648493n;

const mod = (value: bigint, by = P): bigint => ((value % by) + by) % by;

function power(base: bigint, exponent: bigint): bigint {
  let result = 1n;
  for (let square = mod(base), rest = exponent; rest > 0n; rest >>= 1n, square = mod(square * square)) {
    if (rest & 1n) result = mod(result * square);
  }
  return result;
}
const inverse = (value: bigint): bigint => power(value, P - 2n);

const D = mod(-121665n * inverse(121666n));
const ROOT_OF_MINUS_ONE = power(2n, (P - 1n) / 4n);

interface Point {
  readonly x: bigint;
  readonly y: bigint;
}

const NEUTRAL: Point = { x: 0n, y: 1n };

function sum(a: Point, b: Point): Point {
  const product = mod(D * a.x * b.x * a.y * b.y);
  return {
    x: mod((a.x * b.y + a.y * b.x) * inverse(1n + product)),
    y: mod((a.y * b.y + a.x * b.x) * inverse(1n - product)),
  };
}

function times(point: Point, scalar: bigint): Point {
  let result = NEUTRAL;
  for (let double = point, rest = scalar; rest > 0n; rest >>= 1n, double = sum(double, double)) {
    if (rest & 1n) result = sum(result, double);
  }
  return result;
}

/** The point with this y and an even x; null when there is none. */
function withY(y: bigint): Point | null {
  const square = mod((y * y - 1n) * inverse(D * y * y + 1n));
  const candidate = power(square, (P + 3n) / 8n);
  const x = [candidate, mod(candidate * ROOT_OF_MINUS_ONE)].find((root) => mod(root * root) === square);
  return x === undefined ? null : { x: x & 1n ? P - x : x, y };
}

const BASE = withY(mod(4n * inverse(5n))) as Point;

function littleEndian(value: bigint): Uint8Array {
  return Uint8Array.from({ length: 32 }, (_, at) => Number((value >> BigInt(8 * at)) & 0xffn));
}

function numberFrom(bytes: Uint8Array): bigint {
  return bytes.reduceRight((value, byte) => value * 256n + BigInt(byte), 0n);
}

const SIGN = 1n << 255n;
const encode = ({ x, y }: Point): Uint8Array => littleEndian(x & 1n ? y + SIGN : y);

/** The eight points of small order, multiples of one of order 8. */
const SMALL: readonly Point[] = (() => {
  for (let y = 2n; ; y++) {
    const generator = times(withY(y) ?? NEUTRAL, L);
    if (times(generator, 4n).y === 1n) continue;
    return Array.from({ length: 8 }, (_, factor) => times(generator, BigInt(factor)));
  }
})();

/**
 * Every 32-byte encoding that may decode to a point of small order, including unreduced y and a sign bit with x = 0.
 */
export const SMALL_ORDER_ENCODINGS: readonly Uint8Array[] = [...new Set(SMALL.map(({ y }) => y))].flatMap((y) =>
  [y, y + P].filter((encoded) => encoded < SIGN).flatMap((encoded) => [encoded, encoded + SIGN].map(littleEndian)),
);

/** Keys of large order with an unreduced y. Their secret keys are unknown. */
const UNREDUCED_KEYS = Array.from({ length: 17 }, (_, index) => BigInt(index + 2))
  .filter((y) => withY(y) !== null)
  .map((y) => littleEndian(y + P));

export interface Vector {
  readonly publicKey: Uint8Array;
  readonly message: Uint8Array;
  readonly signature: Uint8Array;
  /** Does S*B = R + h*A hold, byte by byte in R, with S < L? */
  readonly holds: boolean;
  /** Is the key or R of small order? */
  readonly small: boolean;
}

const SEED = "quorate signature vectors 1";
const hashed = (...parts: (Uint8Array | string)[]): bigint => {
  const hash = createHash("sha512");
  for (const part of parts) hash.update(part);
  return numberFrom(hash.digest());
};

function joined(r: Uint8Array, s: bigint): Uint8Array {
  const signature = new Uint8Array(64);
  signature.set(r);
  signature.set(littleEndian(s), 32);
  return signature;
}

/** A secret or a nonce, and the encodings of its multiple of the base point plus each of `SMALL`. */
interface Scalar {
  readonly value: bigint;
  readonly encodings: readonly Uint8Array[];
}

function scalar(value: bigint): Scalar {
  const point = times(BASE, value);
  return { value, encodings: SMALL.map((small) => encode(sum(point, small))) };
}

/** What a signature is made of: the key is secret*B + SMALL[key], R is nonce*B + SMALL[r]. */
interface Parts {
  readonly secret: Scalar;
  readonly key: number;
  readonly nonce: Scalar;
  readonly r: number;
}

/** `as`: other encodings of the same points. */
function signed(parts: Parts, message: Uint8Array, as: { key?: Uint8Array; r?: Uint8Array } = {}): Vector {
  const { secret, key, nonce, r } = parts;
  const publicKey = as.key ?? (secret.encodings[key] as Uint8Array);
  const canonical = nonce.encodings[r] as Uint8Array;
  const h = mod(hashed(as.r ?? canonical, publicKey, message), L);
  // Verifiers compute S*B - h*A with h below L, and compare the encoding with that of R: the small parts must cancel
  // out.
  const holds = (BigInt(r) + h * BigInt(key)) % 8n === 0n && Buffer.compare(as.r ?? canonical, canonical) === 0;
  const signature = joined(as.r ?? canonical, mod(nonce.value + h * secret.value, L));
  return { publicKey, message, signature, holds, small: secret.value === 0n || nonce.value === 0n };
}

const messageOf = (attempt: number): Uint8Array => new TextEncoder().encode(`message ${attempt}`);

/** One valid and one invalid signature for these parts, where they exist. */
function either(parts: Parts, as?: { key?: Uint8Array; r?: Uint8Array }): Vector[] {
  const vectors = Array.from({ length: 32 }, (_, attempt) => signed(parts, messageOf(attempt), as));
  return [true, false].flatMap((holds) => vectors.find((vector) => vector.holds === holds) ?? []);
}

/** Small parts in the key alone, in R alone, and in both. */
const PAIRS = SMALL.flatMap((_, at) => [
  { key: at, r: 0 },
  { key: 0, r: at },
  { key: at, r: at },
]);

/** The index in `SMALL` of the point that these bytes decode to. */
function indexOf(encoding: Uint8Array): number {
  const y = mod(numberFrom(encoding) & (SIGN - 1n));
  const sign = BigInt((encoding[31] as number) >> 7);
  const exact = SMALL.findIndex((point) => point.y === y && (point.x & 1n) === sign);
  return exact === -1 ? SMALL.findIndex((point) => point.y === y) : exact;
}

/** A signature with the neutral point as R that satisfies the equation. */
export function neutralSignature(seed: Uint8Array, publicKey: Uint8Array, message: Uint8Array): Uint8Array {
  const clamped = Uint8Array.from(createHash("sha512").update(seed).digest().subarray(0, 32));
  clamped[0] = (clamped[0] as number) & 248;
  clamped[31] = ((clamped[31] as number) & 127) | 64;
  const r = encode(NEUTRAL);
  return joined(r, mod(hashed(r, publicKey, message) * numberFrom(clamped), L));
}

export function signatureVectors(): Vector[] {
  const none = scalar(0n);
  const secret = scalar(mod(hashed(SEED, "secret"), L));
  const nonce = scalar(mod(hashed(SEED, "nonce"), L));
  const ordinary = signed({ secret, key: 0, nonce, r: 0 }, messageOf(0));
  const { signature } = ordinary;
  const s = numberFrom(signature.subarray(32));
  const outOfRange = [s + L, s + 2n * L, L, 2n ** 253n, 2n ** 256n - 1n];
  const scalars = [secret, none].flatMap((one) => [nonce, none].map((other) => ({ secret: one, nonce: other })));
  return [
    ordinary,
    ...outOfRange.map((value) => ({ ...ordinary, holds: false, signature: joined(signature.subarray(0, 32), value) })),
    ...UNREDUCED_KEYS.map((publicKey) => ({ ...ordinary, holds: false, publicKey })),
    ...scalars.flatMap((pair) => PAIRS.flatMap((at) => either({ ...pair, ...at }))),
    ...SMALL_ORDER_ENCODINGS.flatMap((encoding) => [
      ...either({ secret: none, key: indexOf(encoding), nonce, r: 0 }, { key: encoding }),
      ...either({ secret, key: 0, nonce: none, r: indexOf(encoding) }, { r: encoding }),
    ]),
  ];
}
