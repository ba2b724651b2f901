/**
 * Filters the bytes of an HTTP/2 client (RFC 9113): repairs the `:authority` in
 * HEADERS frames. All other bytes pass unchanged. At most one frame of the default maximum size is held back.
 */
import { repairAuthority } from "./authority.ts";

export const PREFACE_BYTES = 24;
export const HEADER_BYTES = 9;
const PAYLOAD_BYTES_MAX = 16_384;
export const HEADERS = 1;
const PADDED = 0x08;
const PRIORITY = 0x20;
const PRIORITY_BYTES = 5;

export class FrameFilter {
  /** An incomplete frame header or HEADERS frame. */
  #held: Buffer = Buffer.alloc(0);
  #remainingBytes = PREFACE_BYTES;

  push(chunk: Buffer): Buffer {
    const bytes = this.#held.length === 0 ? chunk : Buffer.concat([this.#held, chunk]);
    const kept: Buffer[] = [];
    let from = 0;
    let at = 0;
    for (;;) {
      const step = Math.min(this.#remainingBytes, bytes.length - at);
      at += step;
      this.#remainingBytes -= step;
      if (bytes.length - at < HEADER_BYTES) break;
      const length = bytes.readUIntBE(at, 3);
      const end = at + HEADER_BYTES + length;
      const isHeaders = bytes[at + 3] === HEADERS && length <= PAYLOAD_BYTES_MAX;
      if (isHeaders && end > bytes.length) break;
      const repaired = isHeaders ? repairHeaders(bytes.subarray(at, end)) : null;
      this.#remainingBytes = end - at;
      if (repaired) {
        kept.push(bytes.subarray(from, at), repaired);
        from = end;
      }
    }
    this.#held = bytes.subarray(at);
    const last = bytes.subarray(from, at);
    return kept.length === 0 ? last : Buffer.concat([...kept, last]);
  }
}

/** Null if the frame needs no repair, or would become too large. */
export function repairHeaders(frame: Buffer): Buffer | null {
  const flags = frame.readUInt8(4);
  const start = HEADER_BYTES + (flags & PADDED ? 1 : 0) + (flags & PRIORITY ? PRIORITY_BYTES : 0);
  const end = frame.length - (flags & PADDED ? (frame[HEADER_BYTES] ?? 0) : 0);
  const block = frame.subarray(start, Math.max(start, end));
  const repaired = repairAuthority(block);
  const length = frame.length - HEADER_BYTES + repaired.length - block.length;
  if (repaired === block || length > PAYLOAD_BYTES_MAX) return null;
  const whole = Buffer.concat([frame.subarray(0, start), repaired, frame.subarray(end)]);
  whole.writeUIntBE(length, 0, 3);
  return whole;
}
