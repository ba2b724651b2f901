/**
 * *Presents* the chain of views to a replica that may not know any current member, because all were replaced while it
 * was away (protocol section 7, decision 032). Anyone may do so, because view links carry their own proof. It takes one
 * short connection to the peer port:
 *
 *   -> PRESENT {magic, version, cluster, newest view}   <- KNOWN {newest view}   -> LINKS from there on
 */
import { connect as dialTcp, type Socket } from "node:net";
import { DIAL_OPTIONS } from "../../../platform/dial-options.ts";
import type { Digest } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection, Malformed } from "../../../protocol/base/errors.ts";
import { decodeU32, Reader, readWhole, Writer } from "../../../protocol/base/layout.ts";
import { LINK_BYTES_MAX, LINKS_PER_ANSWER_MAX, WIRE_VERSION } from "../../../protocol/base/limits.ts";
import type { Member, ReplicaId } from "../../../protocol/ordering/view.ts";
import { FrameSplitter, framed, type LinkFaultCode } from "./frames.ts";

const MAGIC = 0x5142_5631; // "QBV1"
const KNOWN_BYTES_MAX = 8;
/** Enough for four view links of the maximum size. */
const BODY_BYTES_MAX = 4 * (LINK_BYTES_MAX + 4) + 4;

export type PeerAddress = Pick<Member, "host" | "peerPort">;

export interface ChainPort {
  newest(): number;
  /** The encoded view links from this view on. */
  from(viewId: number): readonly Uint8Array[];
  /**
   * A replica's addresses in earlier views. A replica that lost its data knows only its cluster file, so it may listen
   * at an old address.
   */
  formerly(replica: ReplicaId): readonly PeerAddress[];
  /** Extends the chain; false if a link does not continue it. Each link costs a quorum of signature checks. */
  take(links: readonly Uint8Array[]): boolean;
}

interface Presented {
  readonly version: number;
  readonly cluster: Digest;
  readonly newest: number;
}

export type PresentationStep =
  | { readonly type: "fault"; readonly code: LinkFaultCode }
  /** Send these bytes, and wait for a body of at most `bodyBytesMax`. */
  | { readonly type: "send"; readonly bytes: Uint8Array; readonly bodyBytesMax: number }
  | { readonly type: "done" };

/** `body` is the connection's first frame. */
export function isPresentation(body: Uint8Array): boolean {
  return body.length >= 4 && new Reader(body).u32() === MAGIC;
}

/** The receiving side, without I/O. It consumes the body of each received frame, in order. */
export class PresentationReceiver {
  readonly #cluster: Digest;
  readonly #chain: ChainPort;
  #presented = false;

  constructor(cluster: Digest, chain: ChainPort) {
    this.#cluster = cluster;
    this.#chain = chain;
  }

  receive(body: Uint8Array): PresentationStep {
    if (this.#presented) return this.#receiveLinks(body);
    this.#presented = true;
    const presented = decoded(() => readWhole(body, readPresented));
    if (isRejection(presented)) return { type: "fault", code: "LINK_HANDSHAKE" };
    if (presented.version !== WIRE_VERSION) return { type: "fault", code: "LINK_VERSION" };
    if (presented.cluster !== this.#cluster) return { type: "fault", code: "LINK_CLUSTER" };
    const newest = this.#chain.newest();
    if (presented.newest <= newest) return { type: "done" };
    return { type: "send", bytes: framed(new Writer(4).u32(newest).finish()), bodyBytesMax: BODY_BYTES_MAX };
  }

  #receiveLinks(body: Uint8Array): PresentationStep {
    const links = decoded(() => readWhole(body, readLinks));
    if (isRejection(links)) return { type: "fault", code: "LINK_HANDSHAKE" };
    return this.#chain.take(links) ? { type: "done" } : { type: "fault", code: "LINK_CHAIN" };
  }
}

/**
 * Sends a member as many view links as fit into a frame, on a dedicated connection. The member does not confirm
 * them; a link to it opens later if it accepted them.
 */
export function present(
  { host, peerPort }: PeerAddress,
  { cluster, chain, timeoutMs }: { cluster: Digest; chain: ChainPort; timeoutMs: number },
): Socket {
  const socket = dialTcp({ host, port: peerPort, noDelay: true, ...DIAL_OPTIONS });
  const deadline = setTimeout(() => socket.destroy(), timeoutMs);
  const splitter = new FrameSplitter(KNOWN_BYTES_MAX);
  let answered = false;
  /** Only one answer counts: the other end may be any process, and could send endlessly. */
  const answer = (body: Uint8Array): LinkFaultCode | null => {
    const known = answered ? null : decoded(() => decodeU32(body));
    answered = true;
    if (known === null || isRejection(known)) return "LINK_HANDSHAKE";
    socket.end(framed(encodeLinks(chain.from(known))));
    return null;
  };
  socket.once("connect", () => {
    socket.write(framed(encodePresented({ version: WIRE_VERSION, cluster, newest: chain.newest() })));
  });
  socket.on("data", (chunk: Buffer) => {
    if (splitter.push(chunk, answer) !== null) socket.destroy();
  });
  socket.on("error", () => socket.destroy());
  socket.once("close", () => clearTimeout(deadline));
  return socket;
}

function encodePresented({ version, cluster, newest }: Presented): Uint8Array {
  return new Writer(48).u32(MAGIC).u8(version).rawLatin1(cluster).u32(newest).finish();
}

function readPresented(reader: Reader): Presented {
  if (reader.u32() !== MAGIC) throw new Malformed("LINK_MAGIC");
  return { version: reader.u8(), cluster: reader.rawLatin1(32) as Digest, newest: reader.u32() };
}

function encodeLinks(links: readonly Uint8Array[]): Uint8Array {
  let bytes = 4;
  const some = links.slice(0, LINKS_PER_ANSWER_MAX).filter((link) => {
    bytes += link.length + 4;
    return bytes <= BODY_BYTES_MAX;
  });
  const writer = new Writer(4096).u32(some.length);
  for (const link of some) writer.bytes(link);
  return writer.finish();
}

function readLinks(reader: Reader): Uint8Array[] {
  const count = reader.u32();
  if (count > LINKS_PER_ANSWER_MAX) throw new Malformed("LINKS_COUNT");
  return Array.from({ length: count }, () => Uint8Array.from(reader.bytes(LINK_BYTES_MAX)));
}
