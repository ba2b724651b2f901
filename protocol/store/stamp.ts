/** A *stamp* says who made a change, and when (protocol section 12, "Stamps"). Every change from level 6 on has one. */
import { bytesOf, type Digest, EMPTY, latin1 } from "../base/bytes.ts";

/** The stored size: six bytes of time, and the client id. */
export const STAMP_BYTES = 38;

/** Who made a change, and when. */
export interface Stamp {
  /** The agreed time of the change's batch, in milliseconds since 1970. */
  readonly timeMs: number;
  /** The id of the client. Null if the store deleted the key because its lease had expired. */
  readonly writer: Digest | null;
}

/**
 * The fields that `stamped` adds to an entry: 0 and empty without a stamp. An all-zero `writer` means the store itself.
 */
export interface WireStamp {
  readonly timeMs: number;
  readonly writer: Uint8Array;
}

export const STORE_WRITER = "\0".repeat(32) as Digest;
/**
 * The writer id recorded for the administrators' joint writes (APPLY). No client has it, because client ids are hashes.
 */
export const JOINT_WRITER = "\xff".repeat(32) as Digest;
export const NO_STAMP: WireStamp = { timeMs: 0, writer: EMPTY };

export function stampOf(timeMs: number, writer: string): Stamp {
  return { timeMs, writer: writer === STORE_WRITER ? null : (writer as Digest) };
}

export function wireStamp(stamp: Stamp | null | undefined): WireStamp {
  return stamp ? { timeMs: stamp.timeMs, writer: bytesOf(stamp.writer ?? STORE_WRITER) } : NO_STAMP;
}

export function stampIn({ timeMs, writer }: WireStamp): Stamp | null {
  return writer.length === 0 ? null : stampOf(timeMs, latin1(writer));
}
