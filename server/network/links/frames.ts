/**
 * Frames of a replica link (protocol section 2): `length u32 | sealed frame` (protocol/crypto/frame-cipher.ts). The
 * payload has one or more messages, each `length u32 | bytes`: those that were queued in one pass of the event loop.
 * Every length is checked before memory is allocated for it. A bad frame gives a fault code and never throws.
 */

import { readU32, Writer, writeU32 } from "../../../protocol/base/layout.ts";
import { FRAME_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { type FrameCipher, SEAL_BYTES } from "../../../protocol/crypto/frame-cipher.ts";

/** Why a link was refused or closed. These are labels of a metric, so the set is small and fixed. */
export type LinkFaultCode =
  | "LINK_HANDSHAKE"
  | "LINK_VERSION"
  | "LINK_CLUSTER"
  /** The peer's id is unknown, is this replica's own, is not the dialled one, or is wrong for its role. */
  | "LINK_IDENTITY"
  | "LINK_MAC"
  /** The peer's release cannot encrypt, or lacks a required message type (vocabulary.ts). */
  | "LINK_TOO_OLD"
  /** A frame was replayed, lost or out of order. */
  | "LINK_COUNTER"
  /** View links that do not lead to a newer view (presentation.ts). */
  | "LINK_CHAIN"
  /** Too long, or lengths that do not add up. */
  | "LINK_LENGTH"
  /** The handshake took too long, or an open link was silent for too long. */
  | "LINK_TIMEOUT"
  /** The peer reads too slowly. */
  | "LINK_QUEUE"
  /** Too many unauthenticated connections; the oldest is evicted. */
  | "LINK_FLOOD"
  /** An outgoing message above `MESSAGE_BYTES_MAX` was dropped. */
  | "LINK_MESSAGE_SIZE";

const LENGTH_BYTES = 4;
const PAYLOAD_AT = LENGTH_BYTES + SEAL_BYTES;
const OVERWRITE = { overwrite: true } as const;

/** A message of at least this size ends its frame, and is written without a copy. */
const LARGE_BYTES = 16 * 1024;

/** Bounds the work that one frame causes at its receiver (50 ms of CPU). */
export const FRAME_MESSAGES_MAX = 4_096;
const PAYLOAD_BYTES_MAX = FRAME_BYTES_MAX - SEAL_BYTES;
export const MESSAGE_BYTES_MAX = PAYLOAD_BYTES_MAX - LENGTH_BYTES;

export function framed(body: Uint8Array): Uint8Array {
  return new Writer(LENGTH_BYTES + body.length).bytes(body).finish();
}

/**
 * Splits a byte stream into frames: a length and a *body*. A body within one chunk is not copied. For others, a buffer
 * is allocated once the length is known and allowed.
 */
export class FrameSplitter {
  /** The largest body. Small until the handshake is done. */
  bytesMax: number;
  readonly #header = new Uint8Array(LENGTH_BYTES);
  #headerBytes = 0;
  #body: Uint8Array | null = null;
  #bodyBytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get partialBytes(): number {
    return this.#body === null ? 0 : this.#bodyBytes;
  }

  /**
   * Passes complete bodies to `take`; they may share the chunk's memory. After a fault, the connection must be closed.
   */
  push(chunk: Uint8Array, take: (body: Uint8Array) => LinkFaultCode | null): LinkFaultCode | null {
    let at = 0;
    while (at < chunk.length) {
      let fault: LinkFaultCode | null = null;
      if (this.#body !== null) {
        const part = Math.min(chunk.length - at, this.#body.length - this.#bodyBytes);
        this.#body.set(chunk.subarray(at, at + part), this.#bodyBytes);
        at += part;
        this.#bodyBytes += part;
        if (this.#bodyBytes < this.#body.length) return null;
        const body = this.#body;
        this.#body = null;
        fault = take(body);
      } else if (this.#headerBytes === 0 && chunk.length - at >= LENGTH_BYTES) {
        const length = readU32(chunk, at);
        if (length > this.bytesMax) return "LINK_LENGTH";
        at += LENGTH_BYTES;
        if (chunk.length - at >= length) {
          fault = take(chunk.subarray(at, at + length));
          at += length;
        } else this.#expect(length);
      } else {
        this.#header[this.#headerBytes++] = chunk[at++] as number;
        if (this.#headerBytes < LENGTH_BYTES) continue;
        this.#headerBytes = 0;
        const length = readU32(this.#header, 0);
        if (length > this.bytesMax) return "LINK_LENGTH";
        if (length === 0) fault = take(this.#header.subarray(0, 0));
        else this.#expect(length);
      }
      if (fault !== null) return fault;
    }
    return null;
  }

  #expect(length: number): void {
    this.#body = Buffer.allocUnsafe(length);
    this.#bodyBytes = 0;
  }
}

/**
 * Packs the messages into as few frames as the limits allow, and returns the parts to write, in order. Each message has
 * at most `MESSAGE_BYTES_MAX` bytes. On a plain link a large message is itself one of the parts, so it must not change
 * until it is written.
 */
export function packMessages(cipher: FrameCipher, messages: readonly Uint8Array[]): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let small: Uint8Array[] = [];
  let payloadBytes = 0;
  for (const message of messages) {
    const bytes = LENGTH_BYTES + message.length;
    if (payloadBytes + bytes > PAYLOAD_BYTES_MAX || small.length >= FRAME_MESSAGES_MAX) {
      appendFrame(parts, cipher, small, payloadBytes, null);
      small = [];
      payloadBytes = 0;
    }
    payloadBytes += bytes;
    if (message.length < LARGE_BYTES) {
      small.push(message);
      continue;
    }
    appendFrame(parts, cipher, small, payloadBytes, message);
    small = [];
    payloadBytes = 0;
  }
  if (small.length > 0) appendFrame(parts, cipher, small, payloadBytes, null);
  return parts;
}

function appendFrame(
  parts: Uint8Array[],
  cipher: FrameCipher,
  small: readonly Uint8Array[],
  payloadBytes: number,
  large: Uint8Array | null,
): void {
  const frame = Buffer.allocUnsafe(PAYLOAD_AT + payloadBytes - (large?.length ?? 0));
  writeU32(frame, 0, SEAL_BYTES + payloadBytes);
  let at = PAYLOAD_AT;
  for (const message of small) {
    const { length } = message;
    writeU32(frame, at, length);
    frame.set(message, at + LENGTH_BYTES);
    at += LENGTH_BYTES + length;
  }
  if (large) writeU32(frame, at, large.length);
  parts.push(frame, ...cipher.sealInto(frame.subarray(LENGTH_BYTES), frame.subarray(PAYLOAD_AT), large));
}

/**
 * Opens the body of a frame, which it may overwrite, and passes its messages to `deliver` without a copy. `deliver`
 * returns false if the link was closed, and the remaining messages are dropped.
 */
export function unpackMessages(
  cipher: FrameCipher,
  body: Uint8Array,
  deliver: (message: Uint8Array) => boolean,
): LinkFaultCode | null {
  if (body.length < SEAL_BYTES + LENGTH_BYTES) return "LINK_LENGTH";
  const payload = cipher.open(body, OVERWRITE);
  if (typeof payload === "string") return `LINK_${payload}`;
  const end = payload.length;
  let at = 0;
  for (let count = 0; at < end; count++) {
    if (count === FRAME_MESSAGES_MAX || end - at < LENGTH_BYTES) return "LINK_LENGTH";
    const length = readU32(payload, at);
    at += LENGTH_BYTES;
    if (length > end - at) return "LINK_LENGTH";
    if (!deliver(payload.subarray(at, at + length))) return null;
    at += length;
  }
  return null;
}
