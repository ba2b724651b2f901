/**
 * Frames that avoid sending a large request twice over one connection (protocol section 3, "Slow links"). A client may
 * send them after WELCOME.
 *
 * client PART -> gateway PART_ACK
 * client REPEAT -> gateway REQUEST_STATE, after a REPLY if there is one
 *
 * To make uploads take turns:
 *
 * client UPLOAD -> gateway GRANT, when the client may send the rest
 * client REPEAT that asks for progress -> gateway PROGRESS, after a REPLY if there is one
 */
import { concat, copyOf, type Digest } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { type Reader, Writer } from "../base/layout.ts";
import { CLIENT_FRAME_BYTES_MAX, REQUEST_BYTES_MAX } from "../base/limits.ts";

export const PART_ACK = 8;
export const REQUEST_STATE = 9;
export const GRANT = 10;
export const PROGRESS = 11;
export const PART = 22;
export const REPEAT = 23;
export const UPLOAD = 24;

export const PART_BYTES = 16 * 1024;
export const OPEN_MS = 2_000;
/** A smaller request fits into one packet, like a REPEAT. */
export const REPEAT_BYTES_MIN = 1_400;

/** A slice of a REQUEST frame. All but the last have `PART_BYTES`; the last has fewer, possibly none. */
export interface Part {
  readonly type: "PART";
  readonly bytes: Uint8Array;
}

/**
 * Announces the PARTs of a request, and withdraws the connection's unfinished upload. With 0 bytes, it only withdraws.
 */
export interface Upload {
  readonly type: "UPLOAD";
  readonly sequence: number;
  readonly frameBytes: number;
}

/** The client may send the remaining PARTs of this request. */
export interface Grant {
  readonly type: "GRANT";
  readonly sequence: number;
  /** The cluster is fast, so the client may upload without grants for `OPEN_MS`. */
  readonly open: boolean;
}

/**
 * Encoded by index. Only "repeat" stands for the request itself; the others change nothing.
 * - "probe" is not sent any more, and only holds its index.
 * - "progress" is answered with PROGRESS.
 */
const REPEAT_PURPOSES = ["repeat", "probe", "progress"] as const;

/** Refers to an ordered request of the connection's session, instead of resending it. */
export interface Repeat {
  readonly type: "REPEAT";
  readonly sequence: number;
  readonly ackedBelow: number;
  readonly digest: Digest;
  readonly requestBytes: number;
  readonly purpose: (typeof REPEAT_PURPOSES)[number];
}

/**
 * Encoded by index.
 * - "unwanted": the replica has the request, has answered it, or would drop it now.
 */
const BODY_STATES = ["missing", "unwanted"] as const;
export type BodyState = (typeof BODY_STATES)[number];

export interface RequestState {
  readonly type: "REQUEST_STATE";
  readonly sequence: number;
  readonly body: BodyState;
}

/**
 * Encoded by index. "queued": an upload of the connection waits for its grant, or is under way. "held": the replica has
 * the request.
 */
const PLACES = ["absent", "queued", "held"] as const;

export interface RequestProgress {
  readonly type: "PROGRESS";
  readonly sequence: number;
  readonly place: (typeof PLACES)[number];
  /** The time since a piece of a proposal arrived, or a large batch was executed. Saturates at `AGE_MS_MAX`. */
  readonly movedMsAgo: number;
  /** The time since a large batch was executed. */
  readonly decidedMsAgo: number;
}

const AGE_MS_MAX = 0xffff_ffff;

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

export function encodeRepeat({
  sequence,
  ackedBelow,
  digest,
  requestBytes,
  purpose,
}: Omit<Repeat, "type">): Uint8Array {
  writer.reset().u8(REPEAT).u53(sequence).u53(ackedBelow).rawLatin1(digest);
  return writer.u32(requestBytes).u8(REPEAT_PURPOSES.indexOf(purpose)).finish();
}

export function encodeUpload({ sequence, frameBytes }: Omit<Upload, "type">): Uint8Array {
  return writer.reset().u8(UPLOAD).u53(sequence).u32(frameBytes).finish();
}

export function encodeGrant({ sequence, open }: Omit<Grant, "type">): Uint8Array {
  return writer.reset().u8(GRANT).u53(sequence).u8(Number(open)).finish();
}

export function encodeProgress({
  sequence,
  place,
  movedMsAgo,
  decidedMsAgo,
}: Omit<RequestProgress, "type">): Uint8Array {
  writer.reset().u8(PROGRESS).u53(sequence).u8(PLACES.indexOf(place));
  for (const ms of [movedMsAgo, decidedMsAgo]) writer.u32(Math.min(AGE_MS_MAX, Math.floor(ms)));
  return writer.finish();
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
  const [requestBytes, purpose] = [reader.u32(), REPEAT_PURPOSES[reader.u8()]];
  reader.end();
  if (sequence === 0) throw new Malformed("REQUEST_NUMBER");
  if (ackedBelow > sequence) throw new Malformed("REQUEST_ACKED");
  if (requestBytes > REQUEST_BYTES_MAX) throw new Malformed("REQUEST_TOO_LARGE");
  if (purpose === undefined) throw new Malformed("FRAME_ENUM");
  return { type: "REPEAT", sequence, ackedBelow, digest, requestBytes, purpose };
}

/** @throws Malformed */
export function readUpload(reader: Reader): Upload {
  const [sequence, frameBytes] = [reader.u53(), reader.u32()];
  reader.end();
  if (frameBytes > CLIENT_FRAME_BYTES_MAX) throw new Malformed("REQUEST_TOO_LARGE");
  return { type: "UPLOAD", sequence, frameBytes };
}

/** @throws Malformed */
export function readGrant(reader: Reader): Grant {
  const [sequence, open] = [reader.u53(), reader.u8()];
  reader.end();
  if (open > 1) throw new Malformed("FRAME_ENUM");
  return { type: "GRANT", sequence, open: open === 1 };
}

/** @throws Malformed */
export function readProgress(reader: Reader): RequestProgress {
  const [sequence, place, movedMsAgo, decidedMsAgo] = [reader.u53(), PLACES[reader.u8()], reader.u32(), reader.u32()];
  reader.end();
  if (place === undefined) throw new Malformed("FRAME_ENUM");
  return { type: "PROGRESS", sequence, place, movedMsAgo, decidedMsAgo };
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
