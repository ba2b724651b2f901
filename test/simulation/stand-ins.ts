/**
 * Stand-ins for the keyed primitives of cryptography, built on a checksum of 64 bits. Another key or another byte gives
 * another result, and that is all: simulated liars do not try to break them.
 */
import { allocate, concat, type Digest, EMPTY, latin1Slice, sameBytes } from "../../protocol/base/bytes.ts";
import type { Crypto, KeyStream, SealedWith } from "../../protocol/crypto/contract.ts";

const TAG_BYTES = 16;
const MAC_BYTES = 32;
const sum = new Int32Array(2);
const macBytes = Buffer.alloc(MAC_BYTES);

function absorb(bytes: Uint8Array): void {
  let low = (sum[0] as number) + bytes.length;
  let high = sum[1] as number;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    low = Math.imul(((low << 13) | (low >>> 19)) ^ byte, 0x9e3779b1);
    high = Math.imul(((high << 17) | (high >>> 15)) + byte, 0x85ebca6b);
  }
  sum[0] = low;
  sum[1] = high;
}

function scrambled(word: number): number {
  const once = Math.imul(word ^ (word >>> 16), 0x7feb352d);
  const twice = Math.imul(once ^ (once >>> 15), 0x846ca68b);
  return twice ^ (twice >>> 16);
}

/** Fills `into` with bytes that depend on all three inputs. */
export function mixed<T extends Uint8Array>(into: T, a: Uint8Array, b: Uint8Array, c: Uint8Array = EMPTY): T {
  sum[0] = 1;
  sum[1] = 2;
  absorb(a);
  absorb(b);
  absorb(c);
  let low = sum[0];
  let high = sum[1];
  for (let at = 0; at < into.length; at += 4) {
    const word = scrambled(low + scrambled(high + at));
    low = high;
    high = word;
    into[at] = word;
    into[at + 1] = word >> 8;
    into[at + 2] = word >> 16;
    into[at + 3] = word >> 24;
  }
  return into;
}

function keyStream(key: Uint8Array, nonce: Uint8Array = EMPTY): KeyStream {
  let state = mixed(macBytes, key, nonce).readInt32LE(0);
  return (data) => {
    const result = allocate(data.length);
    let next = state;
    for (let at = 0; at < data.length; at++) {
      next = (next + 0x9e3779b9) | 0;
      result[at] = (data[at] as number) ^ (next >>> 24);
    }
    state = next;
    return result;
  };
}

function tagOf({ key, nonce, covers }: SealedWith, encrypted: Uint8Array): Uint8Array {
  return mixed(new Uint8Array(TAG_BYTES), mixed(new Uint8Array(TAG_BYTES), key, nonce), covers, encrypted);
}

const sealParts: Crypto["sealParts"] = (used, data) => {
  const parts = data.map(keyStream(used.key, used.nonce));
  return { parts, tag: tagOf(used, Buffer.concat(parts)) };
};

export const STAND_INS: Pick<Crypto, "macKey" | "mac" | "hkdf" | "keyStream" | "seal" | "sealParts" | "unseal"> = {
  macKey: (secret) => ({ opaque: mixed(new Uint8Array(8), secret, EMPTY) }),
  mac: (key, data, more) => latin1Slice(mixed(macBytes, key.opaque as Uint8Array, data, more), 0, MAC_BYTES) as Digest,
  hkdf: (secret, salt, info, lengthBytes) => mixed(allocate(lengthBytes), secret, salt, info),
  keyStream,
  sealParts,
  seal(used, data) {
    const { parts, tag } = sealParts(used, [data]);
    return concat([...parts, tag]);
  },
  unseal(used, sealed, apart) {
    const encrypted = apart ? sealed : sealed.subarray(0, -TAG_BYTES);
    const intact = sameBytes(apart ?? sealed.subarray(-TAG_BYTES), tagOf(used, encrypted));
    return intact ? keyStream(used.key, used.nonce)(encrypted) : null;
  },
};
