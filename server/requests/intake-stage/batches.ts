/**
 * The messages between the event loop and a worker. One carries many requests (a *batch* in this folder, unrelated to
 * the batches that replicas order), because a message per request would cost more than the worker saves. The buffers
 * are transferred there and back, never copied. Only our own code writes them, so one that cannot be decoded is a bug.
 */
import { bufferOver, type Digest } from "../../../protocol/base/bytes.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import { Reader, Writer, writeU32 } from "../../../protocol/base/layout.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../../../protocol/base/limits.ts";

/** `keys` has the 64 bytes of the client's public keys, or is empty if they are unknown. */
export interface Raw {
  readonly keys: Uint8Array;
  readonly envelope: Uint8Array;
  readonly request: Uint8Array;
}

/** Includes the digest, so that the event loop need not compute it. */
export type Answer =
  | { readonly type: "authentic" | "unproven" | "forged"; readonly digest: Digest }
  | { readonly type: "malformed"; readonly code: string };

/** The answers to all requests of a message, in their order, and the message's buffers. */
export interface Answered {
  readonly answers: ArrayBuffer;
  readonly buffers: ArrayBuffer[];
}

const ANSWERS = ["authentic", "unproven", "forged", "malformed"] as const;
const HEADER_BYTES = 8;
const LENGTHS_BYTES = 12;

/** Encodes into a dedicated ArrayBuffer that can be transferred, as does `encodeAnswers`. */
export function encodeRaw(position: number, requests: readonly Raw[]): ArrayBuffer {
  let length = HEADER_BYTES;
  for (const { keys, envelope, request } of requests) {
    length += LENGTHS_BYTES + keys.length + envelope.length + request.length;
  }
  const buffer = new ArrayBuffer(length);
  const bytes = bufferOver(new Uint8Array(buffer));
  let at = 0;
  const put = (part: Uint8Array): void => {
    writeU32(bytes, at, part.length);
    bytes.set(part, at + 4);
    at += 4 + part.length;
  };
  writeU32(bytes, 0, position);
  writeU32(bytes, 4, requests.length);
  at = HEADER_BYTES;
  for (const { keys, envelope, request } of requests) {
    put(keys);
    put(envelope);
    put(request);
  }
  return buffer;
}

/** The requests are views into `buffer`. */
export function decodeRaw(buffer: ArrayBuffer): { position: number; requests: Raw[] } {
  const reader = new Reader(new Uint8Array(buffer));
  const position = reader.u32();
  const requests: Raw[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    const keys = reader.bytes(CLIENT_FRAME_BYTES_MAX);
    const envelope = reader.bytes(CLIENT_FRAME_BYTES_MAX);
    requests.push({ keys, envelope, request: reader.bytes(CLIENT_FRAME_BYTES_MAX) });
  }
  reader.end();
  return { position, requests };
}

const writer = new Writer(4 * 1024);

export function encodeAnswers(answers: readonly Answer[]): ArrayBuffer {
  writer.reset();
  for (const answer of answers) {
    writer.u8(ANSWERS.indexOf(answer.type));
    if (answer.type === "malformed") writer.u8(answer.code.length).rawLatin1(answer.code);
    else writer.rawLatin1(answer.digest);
  }
  const bytes = writer.view();
  const buffer = new ArrayBuffer(bytes.length);
  new Uint8Array(buffer).set(bytes);
  return buffer;
}

export function decodeAnswers(buffer: ArrayBuffer): Answer[] {
  const reader = new Reader(new Uint8Array(buffer));
  const answers: Answer[] = [];
  while (reader.left > 0) {
    const type = ANSWERS[reader.u8()];
    switch (type) {
      case "authentic":
      case "unproven":
      case "forged":
        answers.push({ type, digest: reader.rawLatin1(32) });
        break;
      case "malformed":
        answers.push({ type, code: reader.rawLatin1(reader.u8()) });
        break;
      case undefined:
        throw new RangeError("an answer of an unknown type");
      default:
        assertNever(type);
    }
  }
  return answers;
}
