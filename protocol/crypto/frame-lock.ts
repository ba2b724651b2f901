/**
 * Encrypts the frames of a client's connection after its handshake (protocol section 2, "Encryption"). Guarantees: the other end
 * opens a frame only if it is the next one and nobody changed it. `open` never throws.
 */

import { allocate } from "../base/bytes.ts";
import type { Crypto } from "./contract.ts";
import { type FrameKeys, frameKeys, GCM_BYTES_MIN, GCM_MARK, gcmInput, type NoiseKeys } from "./noise.ts";
import { PIECE_BYTES, piecesOf } from "./pieces.ts";

const MAC_BYTES = 16;
const COUNTER_BYTES = 8;
const HEADER_BYTES = MAC_BYTES + COUNTER_BYTES;

export class FrameLock {
  readonly #crypto: Crypto;
  readonly #send: FrameKeys;
  readonly #receive: FrameKeys;
  /** The counters of the last frames, in the form in which they are sent. */
  readonly #sent = new Uint8Array(COUNTER_BYTES);
  readonly #received = new Uint8Array(COUNTER_BYTES);
  /** Frames of at least this size are encrypted with AES-GCM. No frame is, until the other end has shown that it can open them. */
  #gcmBytesMin = Number.POSITIVE_INFINITY;

  constructor(crypto: Crypto, keys: NoiseKeys) {
    this.#crypto = crypto;
    this.#send = frameKeys(crypto, keys.send);
    this.#receive = frameKeys(crypto, keys.receive);
  }

  /**
   * Call this when the other end has said that it can open frames with AES-GCM. The next frame uses AES-GCM even if it is short. So the
   * other end learns that this end can open such frames, too.
   */
  acceptGcm(): void {
    if (this.#gcmBytesMin > GCM_BYTES_MIN) this.#gcmBytesMin = 0;
  }

  /** Returns the frame in the form `MAC | counter | encrypted frame`. The frames must be sent in the order of these calls. */
  seal(frame: Uint8Array): Uint8Array {
    const sealed = allocate(HEADER_BYTES + frame.length);
    increment(this.#sent);
    sealed.set(this.#sent, MAC_BYTES);
    if (frame.length >= this.#gcmBytesMin) return this.#sealWithGcm(frame, sealed);
    sealed.set(this.#send.cipher(frame), HEADER_BYTES);
    const mac = this.#crypto.mac(this.#send.mac, sealed.subarray(MAC_BYTES));
    for (let index = 0; index < MAC_BYTES; index++) sealed[index] = mac.charCodeAt(index);
    return sealed;
  }

  #sealWithGcm(frame: Uint8Array, sealed: Uint8Array): Uint8Array {
    this.#gcmBytesMin = GCM_BYTES_MIN;
    sealed[MAC_BYTES] = GCM_MARK;
    const used = gcmInput(this.#send.gcm, sealed.subarray(MAC_BYTES, HEADER_BYTES));
    const { parts, tag } = this.#crypto.sealParts(used, piecesOf(frame));
    sealed.set(tag);
    for (const [index, part] of parts.entries()) sealed.set(part, HEADER_BYTES + index * PIECE_BYTES);
    return sealed;
  }

  /** Returns the frame in new memory, or null if it is not the next one or was changed. */
  open(sealed: Uint8Array): Uint8Array | null {
    if (sealed.length < HEADER_BYTES) return null;
    if (sealed[MAC_BYTES] === GCM_MARK) return this.#openWithGcm(sealed);
    const mac = this.#crypto.mac(this.#receive.mac, sealed.subarray(MAC_BYTES));
    // The time of this comparison does not depend on the content, so it tells an attacker nothing (`equalMacs`).
    let difference = 0;
    for (let index = 0; index < MAC_BYTES; index++) difference |= mac.charCodeAt(index) ^ (sealed[index] as number);
    if (difference !== 0 || !this.#isNext(sealed)) return null;
    return this.#receive.cipher(sealed.subarray(HEADER_BYTES));
  }

  #openWithGcm(sealed: Uint8Array): Uint8Array | null {
    const used = gcmInput(this.#receive.gcm, sealed.subarray(MAC_BYTES, HEADER_BYTES));
    const frame = this.#crypto.unseal(used, sealed.subarray(HEADER_BYTES), sealed.subarray(0, MAC_BYTES));
    if (frame === null || !this.#isNext(sealed)) return null;
    this.#gcmBytesMin = Math.min(this.#gcmBytesMin, GCM_BYTES_MIN);
    return frame;
  }

  /** Counts an authentic frame, and returns true if it has the next counter. No counter grows into the first byte, which has the mark. */
  #isNext(sealed: Uint8Array): boolean {
    increment(this.#received);
    for (let index = 1; index < COUNTER_BYTES; index++) {
      if (sealed[MAC_BYTES + index] !== this.#received[index]) return false;
    }
    return true;
  }
}

/** Adds 1 to a number in big-endian order. */
function increment(counter: Uint8Array): void {
  for (let index = counter.length - 1; index >= 0; index--) {
    const digit = ((counter[index] as number) + 1) & 0xff;
    counter[index] = digit;
    if (digit !== 0) return;
  }
}
