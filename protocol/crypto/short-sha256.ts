/**
 * SHA-256 and its HMAC for short messages (decision 075). A call of node:crypto costs more than a block, and cannot
 * resume after the two blocks that depend only on an HMAC's key.
 */
import { DIGEST_BYTES, type Digest, EMPTY, hex, latin1Slice } from "../base/bytes.ts";
import { BLOCK_BYTES, CONSTANTS_AT, DIGEST_AT, encodeSha256Module, MESSAGE_AT, ROUNDS } from "./sha256-code.ts";

const STATE_WORDS = 8;
const EMPTY_DIGEST = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
/** The end marker and the length. */
const PADDING_BYTES_MIN = 9;
/** With more blocks, a processor's SHA instructions would outweigh the cost of the calls. */
export const HASHED_BYTES_MAX = 4 * BLOCK_BYTES - PADDING_BYTES_MIN;
export const MAC_INPUT_BYTES_MAX = 6 * BLOCK_BYTES - PADDING_BYTES_MIN;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  run(from: number, to: number): void;
}

declare const WebAssembly: {
  Module: new (code: Uint8Array) => object;
  Instance: new (module: object) => { readonly exports: Exports };
};

/** The constants of SHA-256 are the first 32 fractional bits of the roots of the first primes. */
function deriveConstants(count: number, root: (prime: number) => number): Int32Array {
  const primes: number[] = [];
  for (let next = 2; primes.length < count; next++) if (primes.every((prime) => next % prime !== 0)) primes.push(next);
  return Int32Array.from(primes, (prime) => (root(prime) % 1) * 2 ** 32);
}

/**
 * Null on a big-endian processor, and without WebAssembly, its vector instructions, or address space for its memory.
 */
export function openShortSha256(): ShortSha256 | null {
  try {
    const sha256 = new ShortSha256();
    return hex(sha256.hash(EMPTY)) === EMPTY_DIGEST ? sha256 : null;
  } catch {
    return null;
  }
}

export class ShortSha256 {
  readonly #run: Exports["run"];
  readonly #bytes: Buffer;
  readonly #words: Int32Array;
  readonly #initial = deriveConstants(STATE_WORDS, Math.sqrt);

  constructor() {
    const { memory, run } = new WebAssembly.Instance(new WebAssembly.Module(encodeSha256Module())).exports;
    this.#run = run;
    this.#bytes = Buffer.from(memory.buffer);
    this.#words = new Int32Array(memory.buffer);
    this.#words.set(deriveConstants(ROUNDS, Math.cbrt), CONSTANTS_AT / 4);
    this.#pad(DIGEST_AT, DIGEST_BYTES, BLOCK_BYTES);
  }

  hash(data: Uint8Array): Digest {
    this.#resume(this.#initial, 0);
    this.#absorb(data, 0);
    return latin1Slice(this.#bytes, DIGEST_AT, DIGEST_AT + DIGEST_BYTES);
  }

  /** Returns the states after a key's outer and inner block, for `mac`. */
  prepare(blocks: Uint8Array): Int32Array {
    const states = new Int32Array(2 * STATE_WORDS);
    this.#bytes.set(blocks, MESSAGE_AT);
    for (const block of [0, 1]) {
      this.#resume(this.#initial, 0);
      this.#run(MESSAGE_AT + block * BLOCK_BYTES, MESSAGE_AT + (block + 1) * BLOCK_BYTES);
      states.set(this.#words.subarray(0, STATE_WORDS), block * STATE_WORDS);
    }
    return states;
  }

  mac(states: Int32Array, data: Uint8Array): Digest {
    this.#resume(states, STATE_WORDS);
    this.#absorb(data, BLOCK_BYTES);
    this.#resume(states, 0);
    this.#run(DIGEST_AT, DIGEST_AT + BLOCK_BYTES);
    return latin1Slice(this.#bytes, DIGEST_AT, DIGEST_AT + DIGEST_BYTES);
  }

  #resume(states: Int32Array, from: number): void {
    const words = this.#words;
    for (let at = 0; at < STATE_WORDS; at++) words[at] = states[from + at] as number;
  }

  #absorb(data: Uint8Array, hashedBytes: number): void {
    const end = this.#pad(MESSAGE_AT, data.length, hashedBytes);
    this.#bytes.set(data, MESSAGE_AT);
    this.#run(MESSAGE_AT, end);
  }

  /**
   * Returns the end of the last block. Clears whole words, so the message, which has less than 8,000 bytes, must be
   * written afterwards.
   */
  #pad(start: number, length: number, hashedBytes: number): number {
    const bytes = this.#bytes;
    const words = this.#words;
    const end = start + ((length + PADDING_BYTES_MIN + BLOCK_BYTES - 1) & -BLOCK_BYTES);
    const bits = 8 * (hashedBytes + length);
    for (let at = (start + length) >> 2; at < end >> 2; at++) words[at] = 0;
    bytes[start + length] = 0x80;
    bytes[end - 2] = bits >>> 8;
    bytes[end - 1] = bits;
    return end;
  }
}
