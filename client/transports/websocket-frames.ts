/**
 * The frames of the WebSocket protocol (RFC 6455), as a client writes and reads them. Only the transport for Node uses this file
 * (transport-ws.ts; protocol section 2). No extension is supported, so nothing is compressed.
 *
 * RFC 6455 demands that clients change each payload with a mask. This protects proxies from hostile scripts in web pages. In Node there are
 * no such scripts. So the mask is zero, and payloads are sent as they are.
 *
 * Guarantees of `FrameReader`: it reports the same messages however the bytes are divided between its calls. Each message is in new memory
 * and has at most `bytesMax` bytes. No input makes it throw.
 */
import { allocate, EMPTY } from "../../protocol/base/bytes.ts";

export const OPCODES = { CONTINUATION: 0, TEXT: 1, BINARY: 2, CLOSE: 8, PING: 9, PONG: 10 } as const;

/** The bits of the first byte of a frame. `LAST` marks the last fragment of a message. */
const LAST = 0x80;
const RESERVED = 0x70;
const OPCODE = 0x0f;
/** The bits of the second byte of a frame. */
const MASKED = 0x80;
const LENGTH = 0x7f;
/** These two values in the place of the length say that the length follows in two bytes, or in eight bytes. */
const TWO_BYTES = 126;
const EIGHT_BYTES = 127;
const MASK_BYTES = 4;
const CONTROL_BYTES_MAX = 125;
const SERVER_HEADER_BYTES_MAX = 10;

/**
 * Returns the header of a client's frame whose payload has `length` bytes. After the header, the result has `room` more bytes, into which
 * the caller can copy the payload.
 */
export function frameHeader(opcode: number, length: number, room: number): Uint8Array {
  const lengthBytes = length < TWO_BYTES ? 0 : length <= 0xffff ? 2 : 8;
  const end = 2 + lengthBytes + MASK_BYTES;
  const bytes = allocate(end + room);
  bytes[0] = LAST | opcode;
  bytes[1] = MASKED | (lengthBytes === 0 ? length : lengthBytes === 2 ? TWO_BYTES : EIGHT_BYTES);
  for (let at = 1 + lengthBytes, rest = length; at >= 2; at--, rest >>>= 8) bytes[at] = rest;
  for (let at = end - MASK_BYTES; at < end; at++) bytes[at] = 0;
  return bytes;
}

/** Returns a whole frame of a client, with a copy of the payload. */
export function wholeFrame(opcode: number, payload: Uint8Array): Uint8Array {
  const frame = frameHeader(opcode, payload.length, payload.length);
  frame.set(payload, frame.length - payload.length);
  return frame;
}

export class FrameReader {
  readonly #bytesMax: number;
  readonly #onMessage: (opcode: number, payload: Uint8Array) => void;
  /** The beginning of a header whose end has not arrived yet. */
  readonly #header = new Uint8Array(SERVER_HEADER_BYTES_MAX);
  #headerBytes = 0;
  /** The first byte of the frame that is being read, and its payload. `#payload` is null until the header is complete. */
  #first = 0;
  #payload: Uint8Array | null = null;
  #payloadBytes = 0;
  /** The opcode of a message whose last fragment has not arrived yet, or 0. Its bytes are at the beginning of `#joined`. */
  #unfinished = 0;
  #joined: Uint8Array = EMPTY;
  #joinedBytes = 0;

  /** `onMessage` receives each complete message and each control frame. It may keep the payload. */
  constructor(bytesMax: number, onMessage: (opcode: number, payload: Uint8Array) => void) {
    this.#bytesMax = bytesMax;
    this.#onMessage = onMessage;
  }

  /** How many bytes of an incomplete message were read. */
  get arrivingBytes(): number {
    return this.#joinedBytes + (this.#payload ? this.#payloadBytes : 0);
  }

  /**
   * Reads the first `end` bytes of `bytes`, and does not keep them. Returns null, or a text that says how the server broke the protocol.
   * After such a text, do not call this method again.
   */
  read(bytes: Uint8Array, end: number): string | null {
    let at = 0;
    while (at < end) {
      let payload = this.#payload;
      if (payload === null) {
        const header = this.#header;
        header[this.#headerBytes++] = bytes[at++] as number;
        const length = payloadLength(header, this.#headerBytes);
        if (length < 0) continue;
        this.#headerBytes = 0;
        this.#first = header[0] as number;
        const fault = this.#faultOf(this.#first, header[1] as number, length);
        if (fault !== null) return fault;
        payload = allocate(length);
        this.#payloadBytes = 0;
      }
      const count = Math.min(payload.length - this.#payloadBytes, end - at);
      payload.set(new Uint8Array(bytes.buffer, bytes.byteOffset + at, count), this.#payloadBytes);
      at += count;
      this.#payloadBytes += count;
      const complete = this.#payloadBytes === payload.length;
      this.#payload = complete ? null : payload;
      if (complete) this.#take(payload);
    }
    return null;
  }

  #faultOf(first: number, second: number, length: number): string | null {
    const opcode = first & OPCODE;
    if (first & RESERVED) return invalid("the reserved bits must be clear");
    if (second & MASKED) return invalid("MASK must be clear");
    if (opcode >= OPCODES.CLOSE && opcode <= OPCODES.PONG) {
      if (!(first & LAST)) return invalid("FIN must be set");
      const halfOfCode = opcode === OPCODES.CLOSE && length === 1;
      return length > CONTROL_BYTES_MAX || halfOfCode ? invalid(`invalid payload length ${length}`) : null;
    }
    const continues = opcode === OPCODES.CONTINUATION;
    if (opcode > OPCODES.BINARY || continues !== (this.#unfinished !== 0)) return invalid(`invalid opcode ${opcode}`);
    return this.#joinedBytes + length > this.#bytesMax ? "Max payload size exceeded" : null;
  }

  #take(payload: Uint8Array): void {
    const opcode = this.#first & OPCODE;
    const last = (this.#first & LAST) !== 0;
    if (opcode !== OPCODES.CONTINUATION) {
      if (last) {
        this.#onMessage(opcode, payload);
        return;
      }
      this.#unfinished = opcode;
    }
    this.#join(payload);
    if (!last) return;
    const message = this.#joined.subarray(0, this.#joinedBytes);
    const begunWith = this.#unfinished;
    this.#unfinished = 0;
    this.#joined = EMPTY;
    this.#joinedBytes = 0;
    this.#onMessage(begunWith, message);
  }

  /** All fragments share one buffer. So a server cannot fill the memory with very many small fragments. */
  #join(fragment: Uint8Array): void {
    const need = this.#joinedBytes + fragment.length;
    if (need > this.#joined.length) {
      const grown = new Uint8Array(Math.min(this.#bytesMax, 2 * need));
      grown.set(this.#joined);
      this.#joined = grown;
    }
    this.#joined.set(fragment, this.#joinedBytes);
    this.#joinedBytes = need;
  }
}

/** Returns the length of the payload, or -1 if the first `count` bytes are not the whole header. */
function payloadLength(header: Uint8Array, count: number): number {
  if (count < 2) return -1;
  const short = (header[1] as number) & LENGTH;
  if (short < TWO_BYTES) return short;
  if (count < (short === TWO_BYTES ? 4 : SERVER_HEADER_BYTES_MAX)) return -1;
  let length = 0;
  for (let at = 2; at < count; at++) length = length * 256 + (header[at] as number);
  return length;
}

function invalid(what: string): string {
  return `Invalid WebSocket frame: ${what}`;
}
