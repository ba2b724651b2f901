/**
 * Frames of a replica link (protocol section 2): `length u32 | MAC 16 | counter u53 | payload`. The MAC (HMAC-SHA-256, first 16
 * bytes) covers counter and payload. The counter and the payload are adjacent, so neither end copies a frame to check its MAC. A payload
 * has one or more messages, each `length u32 | bytes`: messages that were queued in one turn of the event loop travel in one frame. On an
 * encrypted link the payload is encrypted, and the MAC covers the encrypted bytes. A long frame uses AES-GCM, whose tag takes the place of
 * the MAC. Every length is checked before memory is allocated for it. A bad frame gives a fault code and never throws.
 */

import { type Digest, writeLatin1 } from "../../../protocol/base/bytes.ts";
import { readU32, Writer } from "../../../protocol/base/layout.ts";
import { FRAME_BYTES_MAX } from "../../../protocol/base/limits.ts";
import type { Crypto, KeyStream, MacKey } from "../../../protocol/crypto/contract.ts";
import { GCM_BYTES_MIN, GCM_MARK, gcmInput } from "../../../protocol/crypto/noise.ts";
import { piecesOf } from "../../../protocol/crypto/pieces.ts";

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
const MAC_BYTES = 16;
const COUNTER_BYTES = 8;
/** The bytes between the length and the payload. */
const BODY_HEADER_BYTES = MAC_BYTES + COUNTER_BYTES;
const MACED_AT = LENGTH_BYTES + MAC_BYTES;
const PAYLOAD_AT = LENGTH_BYTES + BODY_HEADER_BYTES;

/** A message of at least this size is not copied into its frame. It is written separately, directly after the rest of the frame. */
const LARGE_BYTES = 16 * 1024;

/** Greatest number of messages in one frame. It limits the work that one frame can cause at its receiver (50 ms of CPU). */
export const FRAME_MESSAGES_MAX = 4_096;
const PAYLOAD_BYTES_MAX = FRAME_BYTES_MAX - BODY_HEADER_BYTES;
/** The largest message a link carries, in bytes. */
export const MESSAGE_BYTES_MAX = PAYLOAD_BYTES_MAX - LENGTH_BYTES;

/** What encrypts the frames of one direction. */
export interface FrameCiphers {
  readonly stream: KeyStream;
  /** The key of AES-GCM for long frames. Null if the other end's release does not know such frames. */
  readonly gcm: Uint8Array | null;
}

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

/** The sending side of one direction of a link. It numbers the frames from 1 and adds their MACs. */
export class FrameSealer {
  readonly #crypto: Crypto;
  readonly #key: MacKey;
  /** Null if the link is not encrypted. */
  readonly #ciphers: FrameCiphers | null;
  #counter = 0;

  constructor(crypto: Crypto, key: MacKey, ciphers: FrameCiphers | null = null) {
    this.#crypto = crypto;
    this.#key = key;
    this.#ciphers = ciphers;
  }

  /**
   * Packs the messages into frames, in order, with as few frames as the limits allow. A large message is always the last one of its frame.
   * Each message has at most `MESSAGE_BYTES_MAX` bytes. Returns the parts of the frames in the order in which they must be written. If the
   * link is not encrypted, a large message is not copied, but is itself one of these parts. So the caller must not change it until it is
   * written.
   */
  seal(messages: readonly Uint8Array[]): Uint8Array[] {
    const parts: Uint8Array[] = [];
    let small: Uint8Array[] = [];
    let payloadBytes = 0;
    for (const message of messages) {
      const bytes = LENGTH_BYTES + message.length;
      if (payloadBytes + bytes > PAYLOAD_BYTES_MAX || small.length >= FRAME_MESSAGES_MAX) {
        parts.push(...this.#frame(small, payloadBytes, null));
        small = [];
        payloadBytes = 0;
      }
      payloadBytes += bytes;
      if (message.length < LARGE_BYTES) {
        small.push(message);
        continue;
      }
      parts.push(...this.#frame(small, payloadBytes, message));
      small = [];
      payloadBytes = 0;
    }
    if (small.length > 0) parts.push(...this.#frame(small, payloadBytes, null));
    return parts;
  }

  /**
   * Returns one frame with these messages. If the frame ends with a large message, the frame consists of several parts, so that the large
   * message need not be copied.
   */
  #frame(messages: readonly Uint8Array[], payloadBytes: number, large: Uint8Array | null): Uint8Array[] {
    const frame = Buffer.allocUnsafe(PAYLOAD_AT + payloadBytes - (large?.length ?? 0));
    frame.writeUInt32BE(BODY_HEADER_BYTES + payloadBytes, 0);
    const counter = ++this.#counter;
    frame.writeUInt32BE(Math.floor(counter / 0x1_0000_0000), MACED_AT);
    frame.writeUInt32BE(counter >>> 0, MACED_AT + 4);
    let at = PAYLOAD_AT;
    for (const message of messages) {
      frame.writeUInt32BE(message.length, at);
      frame.set(message, at + LENGTH_BYTES);
      at += LENGTH_BYTES + message.length;
    }
    if (large) frame.writeUInt32BE(large.length, at);
    const ciphers = this.#ciphers;
    if (ciphers?.gcm && payloadBytes >= GCM_BYTES_MIN) return this.#withGcm(ciphers.gcm, frame, large);
    if (ciphers) frame.set(ciphers.stream(frame.subarray(PAYLOAD_AT)), PAYLOAD_AT);
    const last = large && ciphers ? ciphers.stream(large) : large;
    const maced = frame.subarray(MACED_AT);
    const mac = last ? this.#crypto.mac(this.#key, maced, last) : this.#crypto.mac(this.#key, maced);
    writeLatin1(frame, LENGTH_BYTES, mac.slice(0, MAC_BYTES));
    return last ? [frame, last] : [frame];
  }

  #withGcm(key: Uint8Array, frame: Uint8Array, large: Uint8Array | null): Uint8Array[] {
    frame[MACED_AT] = GCM_MARK;
    const small = frame.subarray(PAYLOAD_AT);
    const used = gcmInput(key, frame.subarray(MACED_AT, PAYLOAD_AT));
    const { parts, tag } = this.#crypto.sealParts(used, large ? [small, ...piecesOf(large)] : [small]);
    frame.set(tag, LENGTH_BYTES);
    frame.set(parts[0] as Uint8Array, PAYLOAD_AT);
    return [frame, ...parts.slice(1)];
  }
}

/** The receiving side of one direction of a link. It accepts only the next frame of the peer, in exact order. */
export class FrameOpener {
  readonly #crypto: Crypto;
  readonly #key: MacKey;
  /** Null if the link is not encrypted. */
  readonly #ciphers: FrameCiphers | null;
  #next = 1;

  constructor(crypto: Crypto, key: MacKey, ciphers: FrameCiphers | null = null) {
    this.#crypto = crypto;
    this.#key = key;
    this.#ciphers = ciphers;
  }

  /**
   * Checks the body of one frame, and passes its messages to `deliver`. The messages are parts of one buffer, not copies. `deliver` returns
   * false if the link was closed. Then the remaining messages are dropped. This function may overwrite `body`.
   * @returns LINK_COUNTER, LINK_MAC, LINK_LENGTH or null.
   */
  open(body: Uint8Array, deliver: (message: Uint8Array) => boolean): LinkFaultCode | null {
    if (body.length < BODY_HEADER_BYTES + LENGTH_BYTES) return "LINK_LENGTH";
    const gcm = body[MAC_BYTES] === GCM_MARK ? this.#ciphers?.gcm : null;
    const high = readU32(body, MAC_BYTES) - (gcm ? GCM_MARK * 0x100_0000 : 0);
    if (high * 0x1_0000_0000 + readU32(body, MAC_BYTES + 4) !== this.#next) return "LINK_COUNTER";
    const payload = gcm ? this.#withGcm(gcm, body) : this.#withMac(body);
    if (payload === null) return "LINK_MAC";
    this.#next++;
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

  #withMac(body: Uint8Array): Uint8Array | null {
    if (!isMac(this.#crypto.mac(this.#key, body.subarray(MAC_BYTES)), body)) return null;
    const payload = body.subarray(BODY_HEADER_BYTES);
    return this.#ciphers ? this.#ciphers.stream(payload) : payload;
  }

  #withGcm(key: Uint8Array, body: Uint8Array): Uint8Array | null {
    const used = gcmInput(key, body.subarray(MAC_BYTES, BODY_HEADER_BYTES));
    return this.#crypto.unseal(used, body.subarray(BODY_HEADER_BYTES), body.subarray(0, MAC_BYTES), {
      overwrite: true,
    });
  }
}

/** Compares the MAC with the first bytes of `body` in constant time, without copying them. */
function isMac(mac: Digest, body: Uint8Array): boolean {
  let difference = 0;
  for (let index = 0; index < MAC_BYTES; index++) difference |= mac.charCodeAt(index) ^ (body[index] as number);
  return difference === 0;
}
