/**
 * The bandwidth of simulated sites. A limited endpoint has an uplink and a downlink, which its busy connections share
 * max-min fairly, as TCP does in the long run. A path may have a lower rate of its own. There is no slow start, no
 * header and no router queue. Nothing here draws a random number.
 */
import type { Scheduled, Scheduler } from "./scheduler.ts";

export const BYTES_PER_MBIT = 125_000;
/** A kernel accepts this much at once, so a sender does not see it as queued. */
const SOCKET_BUFFER_BYTES = 128 * 1024;
const ROUNDING_BYTES = 1e-3;

/** One direction of a site's access link. */
interface Link {
  readonly bytesPerUs: number;
  /** While rates are assigned: the rate and the number of flows that are left. */
  left: number;
  open: number;
  readonly flows: Flow[];
}

function linkOf(bytesPerUs: number): Link {
  return { bytesPerUs, left: 0, open: 0, flows: [] };
}

/** One direction of a connection. */
export class Flow {
  readonly from: number;
  readonly to: number;
  /** `end` is the value of `sent` at which the packet is through. */
  readonly packets: { readonly end: number; readonly through: () => void }[] = [];
  written = 0;
  sent = 0;
  bytesPerUs = 0;
  /** The limited links that it crosses, as of when it became busy or last completed a packet. */
  links: readonly Link[] = [];
  pathRate = 0;

  constructor(from: number, to: number) {
    this.from = from;
    this.to = to;
  }
}

export class Bandwidth {
  /** The most that one connection on this path carries, in bytes per µs. */
  pathRate: (from: number, to: number) => number = () => Number.POSITIVE_INFINITY;
  readonly #scheduler: Pick<Scheduler, "nowUs" | "after">;
  readonly #sites = new Map<number, { readonly up: Link; readonly down: Link }>();
  readonly #busy = new Set<Flow>();
  #advancedUs = 0;
  #timer: Scheduled | null = null;

  constructor(scheduler: Pick<Scheduler, "nowUs" | "after">) {
    this.#scheduler = scheduler;
  }

  /** Also applies to what is being sent. */
  limit(endpoint: number, upMbit: number, downMbit: number = upMbit): void {
    const link = (mbit: number): Link => linkOf((mbit * BYTES_PER_MBIT) / 1e6);
    this.#advance();
    this.#sites.set(endpoint, { up: link(upMbit), down: link(downMbit) });
    for (const flow of this.#busy) this.#route(flow);
    this.#share();
  }

  limits(a: number, b: number): boolean {
    return this.#sites.has(a) || this.#sites.has(b) || Number.isFinite(this.pathRate(a, b));
  }

  /** Calls `through` when the last byte has passed both links: at once if neither is limited. */
  send(flow: Flow, bytes: number, through: () => void): void {
    flow.written += bytes;
    if (!this.limits(flow.from, flow.to)) {
      flow.sent = flow.written;
      through();
      return;
    }
    flow.packets.push({ end: flow.written, through });
    if (this.#busy.has(flow)) return;
    this.#advance();
    this.#busy.add(flow);
    this.#route(flow);
    this.#share();
  }

  /** Including the part of a packet that is not through yet. */
  sentBytes(flow: Flow): number {
    const since = this.#busy.has(flow) ? this.#sinceAdvance(flow) : 0;
    return Math.round(Math.min(flow.written, flow.sent + since));
  }

  queuedBytes(flow: Flow): number {
    return Math.max(0, flow.written - this.sentBytes(flow) - SOCKET_BUFFER_BYTES);
  }

  drop(flow: Flow): void {
    if (!this.#busy.has(flow)) return;
    this.#advance();
    this.#busy.delete(flow);
    flow.packets.length = 0;
    flow.written = flow.sent;
    this.#share();
  }

  #sinceAdvance({ bytesPerUs }: Flow): number {
    return Number.isFinite(bytesPerUs) ? bytesPerUs * (this.#scheduler.nowUs - this.#advancedUs) : bytesPerUs;
  }

  #advance(): void {
    for (const flow of this.#busy) flow.sent = Math.min(flow.written, flow.sent + this.#sinceAdvance(flow));
    this.#advancedUs = this.#scheduler.nowUs;
  }

  #route(flow: Flow): void {
    flow.pathRate = this.pathRate(flow.from, flow.to);
    const links = [this.#sites.get(flow.from)?.up, this.#sites.get(flow.to)?.down, linkOf(flow.pathRate)];
    flow.links = links.filter((link): link is Link => link !== undefined && Number.isFinite(link.bytesPerUs));
  }

  #complete(): void {
    this.#advance();
    let changed = false;
    for (const flow of this.#busy) {
      const { packets } = flow;
      const { length } = packets;
      while (packets[0] && packets[0].end <= flow.sent + ROUNDING_BYTES) packets.shift()?.through();
      if (packets.length === 0) this.#busy.delete(flow);
      else if (packets.length < length && flow.pathRate !== this.pathRate(flow.from, flow.to)) this.#route(flow);
      else continue;
      changed = true;
    }
    if (changed) this.#share();
    else this.#schedule();
  }

  /**
   * Progressive filling: the link with the smallest fair share fixes the rate of its flows, and so on with what is
   * left.
   */
  #share(): void {
    let open: Link[] = [];
    for (const flow of this.#busy) {
      const isAlone = flow.links.length === 1 && Number.isFinite(flow.pathRate);
      flow.bytesPerUs = isAlone ? flow.pathRate : Number.POSITIVE_INFINITY;
      if (isAlone) continue;
      for (const link of flow.links) {
        if (link.open === 0) open.push(link);
        link.left = link.bytesPerUs;
        link.flows[link.open++] = flow;
      }
    }
    for (const link of open) link.flows.length = link.open;
    for (; open.length > 0; open = open.filter((link) => link.open > 0)) {
      const bottleneck = open.reduce((a, b) => (b.left / b.open < a.left / a.open ? b : a));
      const share = bottleneck.left / bottleneck.open;
      for (const flow of bottleneck.flows) {
        if (Number.isFinite(flow.bytesPerUs)) continue;
        flow.bytesPerUs = share;
        for (const link of flow.links) {
          link.left -= share;
          link.open--;
        }
      }
    }
    this.#schedule();
  }

  #schedule(): void {
    let nextUs = Number.POSITIVE_INFINITY;
    for (const { packets, sent, bytesPerUs } of this.#busy) {
      if (packets[0] && bytesPerUs > 0) nextUs = Math.min(nextUs, (packets[0].end - sent) / bytesPerUs);
    }
    this.#timer?.cancel();
    this.#timer = Number.isFinite(nextUs) ? this.#scheduler.after(nextUs, () => this.#complete()) : null;
  }
}
