/**
 * The frames with which a client finds out whether its connection is alive (protocol section 2, "Pings"). Browsers cannot send the
 * pings of WebSocket. So a ping is a request for view links with a special value instead of the number of a view. Older gateways give it
 * an empty answer, and send no notices.
 */

import { readU32, Writer } from "../base/layout.ts";
import { FRAME_BYTES_MAX } from "../base/limits.ts";
import { encodeLinks, type Links } from "./client-frames.ts";

export const PING = 0xffff_fffa;
/** The ping of a client that sees a frame only when all of it has arrived. The gateway then announces large frames. */
export const BLIND_PING = 0xffff_fff9;
/** Marks what a gateway sends unasked to a client that pings: the size of the next frame, or 0 to show that it is there. */
export const NOTICE = 0xffff_fff8;
/** On a slow line, more bytes than this may take longer than a client waits for the answer to a ping. */
export const SLOW_BYTES = 16 * 1024;

/** `serves`: the replica answers reads, and has links to enough members for a quorum. */
export function encodePong(ping: number, serves: boolean): Uint8Array {
  return encodeLinks(ping, [Uint8Array.of(Number(serves))]);
}

/** Null for the answer of an older gateway. */
export function servesIn({ links: [flags] }: Links): boolean | null {
  return flags ? flags[0] === 1 : null;
}

export function encodeNotice(frameBytes: number): Uint8Array {
  return encodeLinks(NOTICE, [new Writer(4).u32(frameBytes).finish()]);
}

export function frameBytesIn({ links: [size] }: Links): number {
  return size?.length === 4 ? Math.min(readU32(size, 0), FRAME_BYTES_MAX) : 0;
}
