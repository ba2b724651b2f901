/**
 * Frames that avoid sending a large request twice over one connection (protocol section 3, "Slow links"). A client may send them after
 * WELCOME to a gateway with the capability `largeRequests`.
 *
 * client PART -> gateway PART_ACK
 * client REPEAT -> gateway REQUEST_STATE, after a REPLY if there is one
 */
import { concat, copyOf, type Digest } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { type Reader, Writer } from "../base/layout.ts";
import { CLIENT_FRAME_BYTES_MAX, REQUEST_BYTES_MAX } from "../base/limits.ts";

export const PART_ACK = 8;
export const REQUEST_STATE = 9;
export const PART = 22;
export const REPEAT = 23;

export const PART_BYTES = 16 * 1024;
/** A smaller request fits into one packet, like a REPEAT. */
export const REPEAT_BYTES_MIN = 1_400;

/** A slice of a REQUEST frame. All but the last have `PART_BYTES`; the last has fewer, possibly none. */
export interface Part {
  readonly type: "PART";
  readonly bytes: Uint8Array;
}

/** Refers to an ordered request of the connection's session, instead of resending it. */
export interface Repeat {
  readonly type: "REPEAT";
  readonly sequence: number;
  readonly ackedBelow: number;
  readonly digest: Digest;
  readonly requestBytes: number;
  /** The client still expects the leader to reply on behalf of all replicas. */
  readonly probe: boolean;
}

/**
 * Encoded by index.
 * - "unwanted": the replica has the request, has answered it, or would drop it now.
 * - "expected": it is missing, but large proposals are arriving.
 */
const BODY_STATES = ["missing", "unwanted", "expected"] as const;
export type BodyState = (typeof BODY_STATES)[number];

export interface RequestState {
  readonly type: "REQUEST_STATE";
  readonly sequence: number;
  readonly body: BodyState;
}

const writer = new Writer(64);

export function encodeParts(frame: Uint8Array): Uint8Array[] {
  const type = Uint8Array.of(PART);
  const parts: Uint8Array[] = [];
  for (let at = 0; at <= frame.length; at += PART_BYTES)
    parts.push(concat([type, frame.subarray(at, at + PART_BYTES)]));
  return parts;
}

export function encodePartAck(): Uint8Array {
  return Uint8Array.of(PART_ACK);
}

export function encodeRepeat({ sequence, ackedBelow, digest, requestBytes, probe }: Omit<Repeat, "type">): Uint8Array {
  writer.reset().u8(REPEAT).u53(sequence).u53(ackedBelow).rawLatin1(digest);
  return writer.u32(requestBytes).u8(Number(probe)).finish();
}

export function encodeRequestState(sequence: number, body: BodyState): Uint8Array {
  return writer.reset().u8(REQUEST_STATE).u53(sequence).u8(BODY_STATES.indexOf(body)).finish();
}

/** @throws Malformed */
export function readPart(reader: Reader): Part {
  if (reader.left > PART_BYTES) throw new Malformed("REQUEST_TOO_LARGE");
  return { type: "PART", bytes: reader.raw(reader.left) };
}

/** @throws Malformed */
export function readRepeat(reader: Reader): Repeat {
  const [sequence, ackedBelow] = [reader.u53(), reader.u53()];
  const digest = reader.rawLatin1(32) as Digest;
  const [requestBytes, probe] = [reader.u32(), reader.u8()];
  reader.end();
  if (sequence === 0) throw new Malformed("REQUEST_NUMBER");
  if (ackedBelow > sequence) throw new Malformed("REQUEST_ACKED");
  if (requestBytes > REQUEST_BYTES_MAX) throw new Malformed("REQUEST_TOO_LARGE");
  if (probe > 1) throw new Malformed("FRAME_ENUM");
  return { type: "REPEAT", sequence, ackedBelow, digest, requestBytes, probe: probe === 1 };
}

/** @throws Malformed */
export function readRequestState(reader: Reader): RequestState {
  const [sequence, body] = [reader.u53(), BODY_STATES[reader.u8()]];
  reader.end();
  if (body === undefined) throw new Malformed("FRAME_ENUM");
  return { type: "REQUEST_STATE", sequence, body };
}

/** Reassembles one connection's frames, buffering at most the maximum WebSocket message size. */
export class PartJoiner {
  readonly #parts: Uint8Array[] = [];

  add({ bytes }: Part): Uint8Array | "incomplete" | "tooLarge" {
    if (this.#parts.length * PART_BYTES + bytes.length > CLIENT_FRAME_BYTES_MAX) return "tooLarge";
    if (bytes.length < PART_BYTES) return concat([...this.#parts.splice(0), bytes]);
    this.#parts.push(copyOf(bytes));
    return "incomplete";
  }
}
