/**
 * Protects the frames of a client's connection or a replica link after its handshake (protocol section 2,
 * "Encryption"). A sealed frame is `MAC 16 | counter 8 | payload`, and each direction counts from 1. The payload is
 * encrypted in one of two ways:
 * - with AES-CTR, and the MAC (HMAC-SHA-256, truncated) covers the counter and the encrypted payload;
 * - with AES-GCM, whose nonce is the counter with `GCM_MARK` and whose tag takes the place of the MAC.
 * Standard Noise uses only AES-GCM, but node:crypto needs a new cipher object per frame, which is too slow for short
 * frames (decision 068).
 *
 * Guarantees: a frame opens only if it is the next one and is unmodified. `open` never throws.
 */
import { allocate, EMPTY, utf8 } from "../base/bytes.ts";
import { readU32, writeU32 } from "../base/layout.ts";
import type { Crypto, KeyStream, MacKey, SealedWith } from "./contract.ts";
import type { NoiseKeys } from "./noise.ts";
import { piecesOf } from "./pieces.ts";

const KEY_BYTES = 32;
const MAC_BYTES = 16;
const COUNTER_BYTES = 8;
const U32_RANGE = 0x1_0000_0000;
export const SEAL_BYTES = MAC_BYTES + COUNTER_BYTES;
/**
 * From this size on, AES-GCM is faster than AES-CTR with a MAC. Only senders use this number; receivers look at
 * `GCM_MARK`.
 */
export const GCM_BYTES_MIN = 1_024;
/** Marks an AES-GCM frame in the counter's top byte, which real counters never reach. */
export const GCM_MARK = 0x80;

/** Whether the peer supports AES-GCM. "unknown" lasts until `acceptGcm` or the peer's first AES-GCM frame. */
export type GcmSupport = "yes" | "unknown";
/** Why a frame does not open: it was replayed, lost or out of order, or it was changed. */
export type FrameFault = "COUNTER" | "MAC";

/** The keys of one direction. */
interface FrameKeys {
  readonly mac: MacKey;
  readonly stream: KeyStream;
  readonly gcm: Uint8Array;
}

const NO_PARTS: readonly Uint8Array[] = [];

export class FrameCipher {
  readonly #crypto: Crypto;
  readonly #send: FrameKeys;
  readonly #receive: FrameKeys;
  #sent = 0;
  #received = 0;
  /** Payloads of at least this size are sent with AES-GCM. */
  #gcmBytesMin = Number.POSITIVE_INFINITY;

  private constructor(crypto: Crypto, keys: { readonly send: FrameKeys; readonly receive: FrameKeys }) {
    this.#crypto = crypto;
    this.#send = keys.send;
    this.#receive = keys.receive;
  }

  static encrypting(crypto: Crypto, keys: NoiseKeys, gcm: GcmSupport): FrameCipher {
    const derived = (key: Uint8Array): FrameKeys => {
      const bytes = crypto.hkdf(key, EMPTY, utf8("quorate/frame-keys/1"), 3 * KEY_BYTES);
      return {
        mac: crypto.macKey(bytes.subarray(0, KEY_BYTES)),
        stream: crypto.keyStream(bytes.subarray(KEY_BYTES, 2 * KEY_BYTES)),
        gcm: bytes.subarray(2 * KEY_BYTES),
      };
    };
    const cipher = new FrameCipher(crypto, { send: derived(keys.send), receive: derived(keys.receive) });
    if (gcm === "yes") cipher.#gcmBytesMin = GCM_BYTES_MIN;
    return cipher;
  }

  /**
   * Call when the peer has announced AES-GCM support. The next frame then uses AES-GCM even if it is short, to announce
   * support in return.
   */
  acceptGcm(): void {
    if (this.#gcmBytesMin > GCM_BYTES_MIN) this.#gcmBytesMin = 0;
  }

  /** Frames must be sent in the order in which they are sealed. */
  seal(payload: Uint8Array): Uint8Array {
    const sealed = allocate(SEAL_BYTES + payload.length);
    this.sealInto(sealed, payload, null);
    return sealed;
  }

  /**
   * Seals the payload `start` + `rest`. Writes the header and `start` into `sealed`, possibly in place. Returns the
   * remainder of the frame in parts, to avoid copying a long `rest`.
   */
  sealInto(sealed: Uint8Array, start: Uint8Array, rest: Uint8Array | null): readonly Uint8Array[] {
    const { mac: key, stream, gcm } = this.#send;
    this.#sent++;
    writeU32(sealed, MAC_BYTES, Math.floor(this.#sent / U32_RANGE));
    writeU32(sealed, MAC_BYTES + 4, this.#sent);
    if (start.length + (rest?.length ?? 0) >= this.#gcmBytesMin) return this.#sealWithGcm(gcm, sealed, start, rest);
    sealed.set(stream(start), SEAL_BYTES);
    const last = rest && stream(rest);
    const mac = this.#crypto.mac(key, sealed.subarray(MAC_BYTES), last ?? undefined);
    for (let index = 0; index < MAC_BYTES; index++) sealed[index] = mac.charCodeAt(index);
    return last ? [last] : NO_PARTS;
  }

  #sealWithGcm(key: Uint8Array, sealed: Uint8Array, start: Uint8Array, rest: Uint8Array | null): readonly Uint8Array[] {
    this.#gcmBytesMin = GCM_BYTES_MIN;
    sealed[MAC_BYTES] = GCM_MARK;
    const first = piecesOf(start);
    const { parts, tag } = this.#crypto.sealParts(gcmInput(key, sealed), rest ? [...first, ...piecesOf(rest)] : first);
    sealed.set(tag);
    let at = SEAL_BYTES;
    for (const part of parts.slice(0, first.length)) {
      sealed.set(part, at);
      at += part.length;
    }
    return parts.slice(first.length);
  }

  /** The payload is in new memory, unless the caller allows it to `overwrite` the frame. */
  open(sealed: Uint8Array, options?: { readonly overwrite: boolean }): Uint8Array | FrameFault {
    if (sealed.length < SEAL_BYTES) return "MAC";
    const gcm = sealed[MAC_BYTES] === GCM_MARK ? this.#receive.gcm : null;
    const high = readU32(sealed, MAC_BYTES) - (gcm ? GCM_MARK * 0x100_0000 : 0);
    if (high * U32_RANGE + readU32(sealed, MAC_BYTES + 4) !== this.#received + 1) return "COUNTER";
    const payload = gcm
      ? this.#crypto.unseal(gcmInput(gcm, sealed), sealed.subarray(SEAL_BYTES), sealed.subarray(0, MAC_BYTES), options)
      : this.#openWithMac(sealed);
    if (payload === null) return "MAC";
    this.#received++;
    if (gcm) this.#gcmBytesMin = Math.min(this.#gcmBytesMin, GCM_BYTES_MIN);
    return payload;
  }

  #openWithMac(sealed: Uint8Array): Uint8Array | null {
    const { mac: key, stream } = this.#receive;
    const mac = this.#crypto.mac(key, sealed.subarray(MAC_BYTES));
    let difference = 0;
    for (let index = 0; index < MAC_BYTES; index++) difference |= mac.charCodeAt(index) ^ (sealed[index] as number);
    if (difference !== 0) return null;
    return stream(sealed.subarray(SEAL_BYTES));
  }
}

export function payloadOf(opened: Uint8Array | FrameFault): Uint8Array | null {
  return typeof opened === "string" ? null : opened;
}

function gcmInput(key: Uint8Array, sealed: Uint8Array): SealedWith {
  const nonce = new Uint8Array(12);
  nonce.set(sealed.subarray(MAC_BYTES, SEAL_BYTES), 4);
  return { key, nonce, covers: EMPTY };
}
