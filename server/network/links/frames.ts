/**
 * Frames of a replica link (protocol section 2): `length u32 | sealed frame` (protocol/crypto/frame-cipher.ts). The payload has one or more
 * messages, each `length u32 | bytes`: those that were queued in one turn of the event loop. Every length is checked before memory is
 * allocated for it. A bad frame gives a fault code and never throws.
 */

import { readU32, Writer } from "../../../protocol/base/layout.ts";
import { FRAME_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { type FrameCipher, SEAL_BYTES } from "../../../protocol/crypto/frame-cipher.ts";

/** Why a link was refused or closed. The set is small and fixed, because the codes are labels of a metric. */
export type LinkFaultCode =
  /** The handshake was malformed. */
  | "LINK_HANDSHAKE"
  /** The peer uses another version of the wire format. */
  | "LINK_VERSION"
  | "LINK_CLUSTER"
  /** The peer has a wrong id: an unknown id, the id of this replica, not the id that was dialled, or an id that does not fit its role. */
  | "LINK_IDENTITY"
  /** A wrong key, or bytes that were changed in the network. */
  | "LINK_MAC"
  /** The peer's release cannot encrypt, and from level 3 on every link is encrypted. */
  | "LINK_PLAIN"
  /** A frame that was replayed, lost or out of order. */
  | "LINK_COUNTER"
  /** View links that do not lead to a newer view (presentation.ts). */
  | "LINK_CHAIN"
  /** A frame or message that is longer than allowed, or whose lengths do not match. */
  | "LINK_LENGTH"
  /** The handshake took too long, or an open link was silent for too long. */
  | "LINK_TIMEOUT"
  /** The peer reads too slowly, so this replica's queue for it is full. */
  | "LINK_QUEUE"
  /** There are too many unauthenticated connections, so the oldest one is closed. */
  | "LINK_FLOOD"
  /** This replica tried to send a message above `MESSAGE_BYTES_MAX`. The message was dropped. */
  | "LINK_MESSAGE_SIZE";

const LENGTH_BYTES = 4;
const PAYLOAD_AT = LENGTH_BYTES + SEAL_BYTES;
const OVERWRITE = { overwrite: true } as const;

/** A message of at least this size is not copied into its frame. It is written separately, directly after the rest of the frame. */
const LARGE_BYTES = 16 * 1024;

/** Greatest number of messages in one frame. It limits the work that one frame can cause at its receiver (50 ms of CPU). */
export const FRAME_MESSAGES_MAX = 4_096;
const PAYLOAD_BYTES_MAX = FRAME_BYTES_MAX - SEAL_BYTES;
/** The largest message a link carries, in bytes. */
export const MESSAGE_BYTES_MAX = PAYLOAD_BYTES_MAX - LENGTH_BYTES;

/** Adds the length prefix that `FrameSplitter` expects. */
export function framed(body: Uint8Array): Uint8Array {
  return new Writer(LENGTH_BYTES + body.length).bytes(body).finish();
}

/**
 * Splits a byte stream into frames. Each frame consists of a length and a *body*. If one chunk contains a whole body, the body is passed on
 * as a part of the chunk, without a copy. Otherwise its parts are copied into a buffer of exactly its size. The buffer is allocated only
 * when the length is known and allowed.
 */
export class FrameSplitter {
  /** The largest body of a frame that is accepted. It is small until the handshake is done. */
  bytesMax: number;
  readonly #header = new Uint8Array(LENGTH_BYTES);
  #headerBytes = 0;
  #body: Uint8Array | null = null;
  #bodyBytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /**
   * Passes every complete body to `take`, in order. Stops at the first fault, which is LINK_LENGTH or a fault that `take` returns. A caller
   * may keep a body, but the whole chunk may then stay in memory. After a fault, it is not known where the next frame begins, so the
   * connection must be closed.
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
 * Packs the messages into as few frames as the limits allow, and returns the parts to write, in order. Each message has at most
 * `MESSAGE_BYTES_MAX` bytes. On a plain link a large message is itself one of the parts, so it must not change until it is written.
 */
export function packMessages(cipher: FrameCipher, messages: readonly Uint8Array[]): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let small: Uint8Array[] = [];
  let payloadBytes = 0;
  for (const message of messages) {
    const bytes = LENGTH_BYTES + message.length;
    if (payloadBytes + bytes > PAYLOAD_BYTES_MAX || small.length >= FRAME_MESSAGES_MAX) {
      parts.push(...frameOf(cipher, small, payloadBytes, null));
      small = [];
      payloadBytes = 0;
    }
    payloadBytes += bytes;
    if (message.length < LARGE_BYTES) {
      small.push(message);
      continue;
    }
    parts.push(...frameOf(cipher, small, payloadBytes, message));
    small = [];
    payloadBytes = 0;
  }
  if (small.length > 0) parts.push(...frameOf(cipher, small, payloadBytes, null));
  return parts;
}

function frameOf(
  cipher: FrameCipher,
  small: readonly Uint8Array[],
  payloadBytes: number,
  large: Uint8Array | null,
): Uint8Array[] {
  const frame = Buffer.allocUnsafe(PAYLOAD_AT + payloadBytes - (large?.length ?? 0));
  frame.writeUInt32BE(SEAL_BYTES + payloadBytes, 0);
  let at = PAYLOAD_AT;
  for (const message of small) {
    frame.writeUInt32BE(message.length, at);
    frame.set(message, at + LENGTH_BYTES);
    at += LENGTH_BYTES + message.length;
  }
  if (large) frame.writeUInt32BE(large.length, at);
  return [frame, ...cipher.sealInto(frame.subarray(LENGTH_BYTES), frame.subarray(PAYLOAD_AT), large)];
}

/**
 * Opens the body of a frame, which it may overwrite, and passes its messages to `deliver` without a copy. `deliver` returns false if the
 * link was closed, and the remaining messages are dropped.
 */
export function unpackMessages(
  cipher: FrameCipher,
  body: Uint8Array,
  deliver: (message: Uint8Array) => boolean,
): LinkFaultCode | null {
  if (body.length < SEAL_BYTES + LENGTH_BYTES) return "LINK_LENGTH";
  const payload = cipher.open(body, OVERWRITE);
  if (typeof payload === "string") return `LINK_${payload}`;
  let at = 0;
  for (let count = 0; at < payload.length; count++) {
    if (count === FRAME_MESSAGES_MAX || payload.length - at < LENGTH_BYTES) return "LINK_LENGTH";
    const length = readU32(payload, at);
    at += LENGTH_BYTES;
    if (length > payload.length - at) return "LINK_LENGTH";
    if (!deliver(payload.subarray(at, at + length))) return null;
    at += length;
  }
  return null;
}
