/**
 * A hint with which a gateway tells clients whether its replica is the leader (protocol section 3, "One answer for all"). To get
 * the hint, a client asks for view links with a special value instead of the number of a view. The answer contains the hint in the place of
 * a view link. The gateway sends the hint again whenever the hint changes. Older gateways do not know the special value and have no view
 * link for it, so their answer is empty.
 */

import { decoded, isRejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import type { Links } from "./client-frames.ts";

/** A client asks for the hint with a FETCH_LINKS frame that has this value in the place of the number of a view. */
export const COLLECTOR_ASKED = 0xffff_fffe;

const COLLECTS = 1;
const FULL = 2;

export interface CollectorHint {
  readonly view: number;
  readonly regency: number;
  /** True if the sender of the hint is the leader and collects replies at the moment. */
  readonly collects: boolean;
  /**
   * True if the sender of the hint refuses commands that add keys. Then clients send requests with such commands to all replicas, because a
   * request only fails if a quorum refuses it.
   */
  readonly full: boolean;
}

export function encodeCollectorHint({ view, regency, collects, full }: CollectorHint): Uint8Array {
  const flags = (collects ? COLLECTS : 0) | (full ? FULL : 0);
  return new Writer(9).u32(view).u32(regency).u8(flags).finish();
}

/**
 * Returns the hint in a gateway's answer: whether this replica is the leader and collects replies, and whether it refuses commands that add
 * keys. Returns null if the answer has no valid hint.
 */
export function collectorHintIn({ links: [hint] }: Links): CollectorHint | null {
  if (!hint) return null;
  const read = decoded(() => {
    const reader = new Reader(hint);
    const [view, regency, flags] = [reader.u32(), reader.u32(), reader.u8()];
    reader.end();
    return { view, regency, collects: (flags & COLLECTS) !== 0, full: (flags & FULL) !== 0 };
  });
  return isRejection(read) ? null : read;
}
