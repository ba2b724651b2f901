/**
 * Bounds what `ws` holds for messages that have not arrived whole. An account with over a quarter of the budget loses
 * the connection with its largest. Otherwise the oldest message loses its connection: with many keys, a client can keep
 * each account smaller than a correct one, but a correct client finishes its message as fast as its link allows.
 */
import type { WebSocket } from "ws";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { largestHolder } from "./largest-holder.ts";

/** Far more than all handshakes that can be in progress. */
export const STRANGERS_UNFINISHED_BYTES_MAX = 8 * 1024 * 1024;
/** The heap that `ws` needs to keep one read or one fragment. */
export const BUFFER_BYTES = 512;

/** Private fields of the pinned version of `ws`. unfinished-messages.test.ts fails if their meaning changes. */
interface Parser {
  /** Unparsed reads, and their total length. Only the first can be the rest of a larger one. */
  readonly _buffers: readonly Buffer[];
  readonly _bufferedBytes: number;
  /** Copies of the finished fragments, and their total length. */
  readonly _fragments: readonly Buffer[];
  readonly _messageLength: number;
  /** The mask of an unfinished frame: a view of the read that brought it. */
  readonly _mask: Buffer | undefined;
}

/** The memory that a socket's parser keeps alive between two reads. Takes constant time. */
export function heldBytes(socket: WebSocket): number {
  const parser = (socket as unknown as { _receiver: Parser })._receiver;
  const { _buffers: reads, _fragments: fragments, _mask: mask } = parser;
  const first = reads[0];
  let bytes = parser._bufferedBytes + parser._messageLength + (reads.length + fragments.length) * BUFFER_BYTES;
  if (first) bytes += first.buffer.byteLength - first.length;
  if (mask && mask.buffer !== first?.buffer) bytes += mask.buffer.byteLength + BUFFER_BYTES;
  return bytes;
}

export interface Holder {
  readonly account: Digest;
  evict(): void;
}

export class UnfinishedMessages {
  /** In the order in which the messages began. */
  readonly #held = new Map<Holder, number>();
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  hold(holder: Holder, bytes: number): void {
    this.#bytes += bytes - (this.#held.get(holder) ?? 0);
    this.#held.set(holder, bytes);
    while (this.#bytes > this.#bytesMax) {
      const loser = this.#loser() ?? holder;
      this.release(loser);
      loser.evict();
    }
  }

  #loser(): Holder | undefined {
    const largest = largestHolder(this.#held);
    const account = largest?.account;
    let bytes = 0;
    for (const [each, held] of this.#held) if (each.account === account) bytes += held;
    return bytes > this.#bytesMax / 4 ? largest : this.#held.keys().next().value;
  }

  release(holder: Holder): void {
    this.#bytes -= this.#held.get(holder) ?? 0;
    this.#held.delete(holder);
  }
}
