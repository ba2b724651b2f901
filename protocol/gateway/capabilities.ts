/**
 * FETCH_LINKS, LINKS, and the frames that are encoded as them (protocol section 2). A gateway closes the connection on
 * an unknown frame type, but answers FETCH_LINKS for an unknown view with an empty LINKS. So each newer frame puts a
 * reserved number in the view field, and a gateway's frame puts its content in place of the first view link. This
 * encoding is private to this file. A new gateway capability gets a bit in CAPABILITIES, not another number.
 */
import { Malformed } from "../base/errors.ts";
import { Reader, readU32, Writer } from "../base/layout.ts";
import { FRAME_BYTES_MAX, LINK_BYTES_MAX, LINKS_PER_ANSWER_MAX } from "../base/limits.ts";

export const LINKS = 4;
export const FETCH_LINKS = 19;

/** A *signal* is a client frame without a payload. The gateway's answer carries the signal's number. */
const SIGNALS = {
  /** Answered with ADDRESSES. */
  ASK_ADDRESSES: 0xffff_ffff,
  /** Answered with LEADER, now and whenever the leader hint changes (section 3, "Collected replies"). */
  ASK_LEADER: 0xffff_fffe,
  /** Without effect, like CAN_LARGE_VALUES. */
  CAN_LARGE_ANSWERS: 0xffff_fffc,
  /** The client can decrypt AES-GCM frames. This is its first encrypted frame. */
  CAN_GCM: 0xffff_fffb,
  /** Answered with PONG. Browsers cannot send WebSocket pings. */
  PING: 0xffff_fffa,
  /**
   * Like PING, from a client that cannot observe partly received frames. The gateway then sends a NOTICE before each
   * large frame.
   */
  BLIND_PING: 0xffff_fff9,
  /** Without effect. Clients of release 0.9.0 send it. */
  CAN_LARGE_VALUES: 0xffff_fff0,
  /** Answered with CAPABILITIES. This SDK needs no capability that a gateway may lack, and so does not ask. */
  ASK_CAPABILITIES: 0xffff_ffef,
} as const;
const NOTICE = 0xffff_fff8;

export type SignalName = keyof typeof SIGNALS;
export type PingName = "PING" | "BLIND_PING";
export type Signal = { [Name in SignalName]: { readonly type: Name } }[SignalName];

const SIGNAL_OF: ReadonlyMap<number, Signal> = new Map(
  Object.entries(SIGNALS).map(([type, number]) => [number, { type } as Signal]),
);

/** On a slow link, a larger frame may delay a PONG beyond the client's timeout. */
export const SLOW_BYTES = 16 * 1024;

/** Asks for the view link from `fromView` to the next view, and for all later ones. */
export interface FetchLinks {
  readonly type: "FETCH_LINKS";
  readonly fromView: number;
}

export interface Links {
  readonly type: "LINKS";
  readonly fromView: number;
  /** At most `LINKS_PER_ANSWER_MAX` encoded view links. The first one leads from `fromView` to the next view. */
  readonly links: readonly Uint8Array[];
}

export interface CollectorHint {
  readonly view: number;
  readonly regency: number;
  /** The sender is the leader, and currently replies to clients on behalf of all replicas. */
  readonly collects: boolean;
  /**
   * The sender collects replies but recommends direct ones for small requests, because latency is high and CPU is idle.
   */
  readonly direct: boolean;
  /**
   * The sender refuses commands that add keys. Clients then send those to all replicas, because a refusal needs a
   * quorum.
   */
  readonly full: boolean;
}

/** Gateway frames that are encoded as LINKS. A field is null if the gateway has no value for it. */
export type SignalAnswer =
  | { readonly type: "ADDRESSES"; readonly list: Uint8Array | null }
  | { readonly type: "LEADER"; readonly hint: CollectorHint | null }
  /** `serves`: the replica answers reads, and has links to enough members for a quorum. */
  | { readonly type: "PONG"; readonly serves: boolean }
  /** Sent unsolicited to a client that pings: the size of the next frame, or 0 as a keepalive. */
  | { readonly type: "NOTICE"; readonly frameBytes: number };

const HINT_BYTES = 9;
const COLLECTS = 1;
const FULL = 2;
const DIRECT = 4;
/** The bits of CAPABILITIES, which every gateway has: sealed requests, large requests and upload grants. */
const CAPABILITIES = 1 | 2 | 4;

const writer = new Writer(1024);

export function encodeFetchLinks(fromView: number): Uint8Array {
  return writer.reset().u8(FETCH_LINKS).u32(fromView).finish();
}

export function encodeSignal(name: SignalName): Uint8Array {
  return encodeFetchLinks(SIGNALS[name]);
}

/** Encodes as many of `links` as fit into one answer. */
export function encodeLinks(fromView: number, links: readonly Uint8Array[]): Uint8Array {
  const some = links.slice(0, LINKS_PER_ANSWER_MAX);
  writer.reset().u8(LINKS).u32(fromView).u8(some.length);
  for (const link of some) writer.bytes(link);
  return writer.finish();
}

export function encodeAddresses(list: Uint8Array | null): Uint8Array {
  return encodeLinks(SIGNALS.ASK_ADDRESSES, list ? [list] : []);
}

export function encodeLeader(hint: CollectorHint | null): Uint8Array {
  if (!hint) return encodeLinks(SIGNALS.ASK_LEADER, []);
  const flags = (hint.collects ? COLLECTS : 0) | (hint.full ? FULL : 0) | (hint.direct ? DIRECT : 0);
  return encodeLinks(SIGNALS.ASK_LEADER, [new Writer(HINT_BYTES).u32(hint.view).u32(hint.regency).u8(flags).finish()]);
}

export function encodePong(ping: PingName, serves: boolean): Uint8Array {
  return encodeLinks(SIGNALS[ping], [Uint8Array.of(Number(serves))]);
}

export function encodeCapabilities(): Uint8Array {
  return encodeLinks(SIGNALS.ASK_CAPABILITIES, [Uint8Array.of(CAPABILITIES)]);
}

export function encodeNotice(frameBytes: number): Uint8Array {
  return encodeLinks(NOTICE, [new Writer(4).u32(frameBytes).finish()]);
}

/** Reads what follows the frame type `FETCH_LINKS`. @throws Malformed */
export function readFetchLinks(reader: Reader): FetchLinks | Signal {
  const fromView = reader.u32();
  reader.end();
  return SIGNAL_OF.get(fromView) ?? { type: "FETCH_LINKS", fromView };
}

/** Reads what follows the frame type `LINKS`. @throws Malformed */
export function readLinks(reader: Reader): Links | SignalAnswer {
  const fromView = reader.u32();
  const count = reader.u8();
  if (count > LINKS_PER_ANSWER_MAX) throw new Malformed("FRAME_LINKS");
  const links: Uint8Array[] = [];
  for (let index = 0; index < count; index++) links.push(reader.bytes(LINK_BYTES_MAX));
  reader.end();
  const [content] = links;
  switch (fromView) {
    case SIGNALS.ASK_ADDRESSES:
      return { type: "ADDRESSES", list: content ?? null };
    case SIGNALS.ASK_LEADER:
      return { type: "LEADER", hint: content?.length === HINT_BYTES ? readHint(new Reader(content)) : null };
    case SIGNALS.PING:
    case SIGNALS.BLIND_PING:
      return { type: "PONG", serves: content?.[0] === 1 };
    case NOTICE:
      return { type: "NOTICE", frameBytes: content?.length === 4 ? Math.min(readU32(content, 0), FRAME_BYTES_MAX) : 0 };
    default:
      return { type: "LINKS", fromView, links };
  }
}

function readHint(reader: Reader): CollectorHint {
  const [view, regency, flags] = [reader.u32(), reader.u32(), reader.u8()];
  const has = (flag: number): boolean => (flags & flag) !== 0;
  return { view, regency, collects: has(COLLECTS), direct: has(DIRECT), full: has(FULL) };
}
