/**
 * Makes a `KeyStream` faster for short frames (decision 068). Each call of node:crypto needs a new buffer, and takes longer than a
 * loop over a short frame. So this code takes the key stream in advance, for many short frames at once. Guarantee: the results are the
 * same as those of the original stream.
 */
import { allocate, copyOf, EMPTY } from "../base/bytes.ts";
import type { KeyStream } from "./contract.ts";

/** The *stock* is the part of the key stream that is taken in advance. */
const STOCK_BYTES = 2_048;
/** For longer data, a call of node:crypto is faster than the loop. */
const LOOPED_BYTES_MAX = 512;
/** A stream gets its stock only after this many calls, so that idle connections need no memory for it. */
const CALLS_WITHOUT_STOCK = 16;
const ZEROS = new Uint8Array(STOCK_BYTES);
const WORD_BYTES = 4;

/** The data is copied to this place, where the loop can change four bytes at a time. */
const work = new Uint8Array(LOOPED_BYTES_MAX + WORD_BYTES);
const workWords = new DataView(work.buffer);

export function stocked(stream: KeyStream): KeyStream {
  let calls = 0;
  /** The unused part of the stock is from `start` to `end`. */
  let stock = EMPTY;
  let stockWords = workWords;
  let start = 0;
  let end = 0;

  const refill = (): void => {
    if (stock === EMPTY) {
      stock = new Uint8Array(LOOPED_BYTES_MAX + STOCK_BYTES + WORD_BYTES);
      stockWords = new DataView(stock.buffer);
    }
    stock.copyWithin(0, start, end);
    stock.set(stream(ZEROS), end - start);
    end += STOCK_BYTES - start;
    start = 0;
  };

  const short = (data: Uint8Array): Uint8Array => {
    const { length } = data;
    if (end - start < length) refill();
    work.set(data);
    xor(length, stockWords, start);
    start += length;
    return copyOf(work.subarray(0, length));
  };

  /** Uses up the stock, which comes first in the key stream, and takes the rest directly from the stream. */
  const long = (data: Uint8Array): Uint8Array => {
    const result = allocate(data.length);
    let at = 0;
    while (at < data.length && start < end) {
      const part = short(data.subarray(at, at + Math.min(end - start, LOOPED_BYTES_MAX)));
      result.set(part, at);
      at += part.length;
    }
    if (at < data.length) result.set(stream(data.subarray(at)), at);
    return result;
  };

  return (data) => {
    const isLong = data.length > LOOPED_BYTES_MAX;
    if (start === end && (isLong || calls++ < CALLS_WITHOUT_STOCK)) return stream(data);
    return isLong ? long(data) : short(data);
  };
}

/** Changes the first `length` bytes of `work`, and up to three more, to their XOR with the bytes of `stock` that begin at `from`. */
function xor(length: number, stock: DataView, from: number): void {
  for (let at = 0; at < length; at += WORD_BYTES) {
    workWords.setInt32(at, workWords.getInt32(at, true) ^ stock.getInt32(from + at, true), true);
  }
}
