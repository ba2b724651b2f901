/**
 * The round-trip time of each link, as the replica's process sees it: with the time that a message waits behind others
 * and for the event loop. A TIMING leaves in the frame of each HEALTH, so measuring causes no frame and no wake-up. It
 * returns the peer's last stamp and says how long it was held, so the two clocks need not agree.
 *
 * Only reports use this. A liar can make the time of its own links anything up to `ROUND_TRIP_US_MAX`, at both ends.
 * It cannot change that of a link between two others.
 */
import type { MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { lowerMedian } from "../consensus/state/median.ts";

type Timing = Pick<MessageOf<"TIMING">, "stampUs" | "echoUs" | "heldUs">;

/** A link that is silent for so long is closed. */
const ROUND_TRIP_US_MAX = 10_000_000;
/** The figure is the median of the samples of this period. */
const WINDOW_MS = 5_000;
const SAMPLES_MAX = 10;
const NO_ECHO = 0;

interface Peer {
  /** The last stamp that is not returned yet. */
  heard: { readonly stampUs: number; readonly atMs: number } | null;
  readonly samples: { readonly us: number; readonly atMs: number }[];
}

export class RoundTrips {
  readonly #peers = new Map<ReplicaId, Peer>();
  readonly #nowMs: () => number;

  /** `nowMs` is monotonic, with fractions. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** What to send to this peer now. */
  timingFor(replica: ReplicaId): Timing {
    const nowMs = this.#nowMs();
    const peer = this.#peer(replica);
    const { heard } = peer;
    peer.heard = null;
    const stampUs = stampAt(nowMs) || 1;
    if (!heard) return { stampUs, echoUs: NO_ECHO, heldUs: 0 };
    return { stampUs, echoUs: heard.stampUs, heldUs: stampAt(nowMs - heard.atMs) };
  }

  received(from: ReplicaId, { stampUs, echoUs, heldUs }: Timing): void {
    const atMs = this.#nowMs();
    const peer = this.#peer(from);
    peer.heard = { stampUs, atMs };
    const sinceUs = (stampAt(atMs) - echoUs) >>> 0;
    if (echoUs === NO_ECHO || sinceUs > ROUND_TRIP_US_MAX || heldUs > sinceUs) return;
    peer.samples.push({ us: sinceUs - heldUs, atMs });
    if (peer.samples.length > SAMPLES_MAX) peer.samples.shift();
  }

  /** Null without a recent sample, as with a replica of an earlier release. */
  milliseconds(replica: ReplicaId): number | null {
    const fromMs = this.#nowMs() - WINDOW_MS;
    const recent = this.#peers.get(replica)?.samples.filter(({ atMs }) => atMs >= fromMs) ?? [];
    const us = lowerMedian(recent.map((sample) => sample.us));
    return us === null ? null : us / 1_000;
  }

  #peer(replica: ReplicaId): Peer {
    const peer = this.#peers.get(replica) ?? { heard: null, samples: [] };
    this.#peers.set(replica, peer);
    return peer;
  }
}

/** Microseconds modulo 2^32. */
function stampAt(milliseconds: number): number {
  return Math.round(milliseconds * 1_000) >>> 0;
}
