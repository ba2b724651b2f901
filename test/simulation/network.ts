/**
 * The wires of a simulated world: between any two endpoints (machines and clients, by number) a path in each direction
 * with its own delay, which may be clogged or blocked, and streams on top that behave as TCP does: in order, nothing
 * lost but at the end of the stream, what was sent into a blocked path arrives when it opens. A lossy profile goes
 * beyond TCP: single packets vanish, double and overtake each other on streams that allow it.
 */

import { Bandwidth, BYTES_PER_MBIT, Flow } from "./bandwidth.ts";
import type { Scheduler } from "./scheduler.ts";
import { lossPauseUs, rateUnderLoss } from "./tcp-loss.ts";
import type { Trace } from "./trace.ts";

/** A machine (from 0) or a client (after the machines). */
export type Endpoint = number;
export type Side = 0 | 1;

/** How paths behave for as long as nobody changes it. Delays are one-way. */
export interface Profile {
  readonly minUs: number;
  /** Mean of what comes on top of `minUs`. */
  readonly meanUs: number;
  /** Now and then a packet takes up to `tailUs` longer. */
  readonly tailChance: number;
  readonly tailUs: number;
  /** The chance that sending a packet breaks its stream. */
  readonly breakChance: number;
  /** Beyond TCP, on streams that allow it. */
  readonly lossChance: number;
  readonly duplicateChance: number;
  readonly reorderChance: number;
}

export const RELIABLE: Profile = {
  minUs: 100,
  meanUs: 400,
  tailChance: 0,
  tailUs: 0,
  breakChance: 0,
  lossChance: 0,
  duplicateChance: 0,
  reorderChance: 0,
};

/** What a stream tells one of its ends. `closed` is the last call, and not made to the end that closed it. */
export interface StreamEnd<P> {
  receive(packet: P): void;
  closed(): void;
}

interface Parcel<P> {
  /** Null: the sender closed the stream. */
  readonly packet: P | null;
}

interface AnyStream {
  readonly ends: readonly [Endpoint, Endpoint];
  opened(): void;
  breakIfBlocked(): void;
  break(): void;
}

export class Network {
  readonly scheduler: Scheduler;
  readonly trace: Trace;
  /** Unlimited by default. Healing does not change it. */
  readonly bandwidth: Bandwidth;
  profile: Profile = RELIABLE;
  /** One-way, beside what the profile draws. Healing does not change it. */
  distanceUs: (from: Endpoint, to: Endpoint) => number = () => 0;
  /** The fraction of packets that every path loses and TCP sends again (tcp-loss.ts). Healing does not change it. */
  lossRate = 0;
  /** How many writes a lost packet has delayed. */
  lossPauses = 0;
  /** The rate of each connection on a path. Healing does not change it. */
  pathMbit: (from: Endpoint, to: Endpoint) => number = () => Number.POSITIVE_INFINITY;
  /** Called when a path opened. */
  onOpened: () => void = () => undefined;
  readonly #size: number;
  /** How many blocks lie on the path from a to b, at a * size + b. */
  readonly #blocks: Uint8Array;
  readonly #cloggedUntilUs: Float64Array;
  readonly #releases = new Set<() => void>();
  readonly #streams = new Set<AnyStream>();

  constructor(options: { scheduler: Scheduler; trace: Trace; endpoints: number }) {
    this.scheduler = options.scheduler;
    this.trace = options.trace;
    this.bandwidth = new Bandwidth(options.scheduler);
    this.bandwidth.pathRate = (from, to) =>
      Math.min(
        (this.pathMbit(from, to) * BYTES_PER_MBIT) / 1e6,
        rateUnderLoss({ lossRate: this.lossRate, roundTripUs: this.roundTripUs(from, to) }),
      );
    this.#size = options.endpoints;
    this.#blocks = new Uint8Array(this.#size * this.#size);
    this.#cloggedUntilUs = new Float64Array(this.#size * this.#size);
  }

  /** Nothing arrives at `to` from `from` at present. */
  blocked(from: Endpoint, to: Endpoint): boolean {
    return this.#blocks[from * this.#size + to] !== 0;
  }

  /** Both directions are open. */
  open(a: Endpoint, b: Endpoint): boolean {
    return !this.blocked(a, b) && !this.blocked(b, a);
  }

  /** Blocks paths until the returned function is called; streams over them break after `breakAfterUs` of it. */
  block(paths: readonly (readonly [from: Endpoint, to: Endpoint])[], breakAfterUs: number): () => void {
    const at = paths.map(([from, to]) => from * this.#size + to);
    for (const path of at) this.#blocks[path] = (this.#blocks[path] as number) + 1;
    const watch = this.scheduler.after(breakAfterUs, () => {
      for (const stream of [...this.#streams]) stream.breakIfBlocked();
    });
    const release = (): void => {
      if (!this.#releases.delete(release)) return;
      watch.cancel();
      for (const path of at) this.#blocks[path] = (this.#blocks[path] as number) - 1;
      for (const stream of [...this.#streams]) stream.opened();
      this.onOpened();
    };
    this.#releases.add(release);
    return release;
  }

  /** What is sent from `from` to `to` arrives no earlier than `untilUs`. */
  clog(from: Endpoint, to: Endpoint, untilUs: number): void {
    const path = from * this.#size + to;
    this.#cloggedUntilUs[path] = Math.max(this.#cloggedUntilUs[path] as number, untilUs);
  }

  /** Every path open, nothing clogged, calm delays; whoever may have lost packets silently gets fresh streams. */
  heal(): void {
    const lossy = this.profile.lossChance > 0;
    this.profile = RELIABLE;
    this.#cloggedUntilUs.fill(0);
    for (const release of [...this.#releases]) release();
    if (lossy) for (const stream of [...this.#streams]) stream.break();
  }

  /** When a packet sent now from `from` arrives at `to`. */
  arrivalUs(from: Endpoint, to: Endpoint): number {
    const { scheduler, profile } = this;
    let delayUs = this.distanceUs(from, to) + profile.minUs + scheduler.exponential(profile.meanUs);
    if (profile.tailChance > 0 && scheduler.random.chance(profile.tailChance))
      delayUs += scheduler.random.next() * profile.tailUs;
    return Math.max(scheduler.nowUs + delayUs, this.#cloggedUntilUs[from * this.#size + to] as number);
  }

  /** How much later these bytes arrive because some of their packets are lost. */
  lossPauseUs(from: Endpoint, to: Endpoint, bytes: number): number {
    if (this.lossRate === 0) return 0;
    const path = { lossRate: this.lossRate, roundTripUs: this.roundTripUs(from, to) };
    const pauseUs = lossPauseUs(path, bytes, this.scheduler.random);
    if (pauseUs > 0) this.lossPauses++;
    return pauseUs;
  }

  roundTripUs(from: Endpoint, to: Endpoint): number {
    return this.distanceUs(from, to) + this.distanceUs(to, from) + 2 * (this.profile.minUs + this.profile.meanUs);
  }

  add(stream: AnyStream): void {
    this.#streams.add(stream);
  }

  remove(stream: AnyStream): void {
    this.#streams.delete(stream);
  }

  /** Breaks every stream between the two endpoints. */
  breakBetween(a: Endpoint, b: Endpoint): void {
    for (const stream of [...this.#streams]) {
      if (stream.ends.includes(a) && stream.ends.includes(b)) stream.break();
    }
  }
}

/** A connection between two endpoints. */
export class Stream<P> implements AnyStream {
  readonly ends: readonly [Endpoint, Endpoint];
  readonly #network: Network;
  readonly #handlers: readonly [StreamEnd<P>, StreamEnd<P>];
  /** May the profile lose, double and reorder single packets? */
  readonly #lossy: boolean;
  /** Per sending side: when the last packet arrives, and what arrived at a blocked path. */
  readonly #lastUs: [number, number] = [0, 0];
  readonly #held: [Parcel<P>[], Parcel<P>[]] = [[], []];
  readonly #ended: [boolean, boolean] = [false, false];
  readonly #flows: readonly [Flow, Flow];
  readonly #bytesOf: (packet: P) => number;
  #alive = true;

  constructor(
    network: Network,
    options: {
      readonly ends: readonly [Endpoint, Endpoint];
      readonly handlers: readonly [StreamEnd<P>, StreamEnd<P>];
      readonly lossy: boolean;
      readonly bytesOf: (packet: P) => number;
    },
  ) {
    this.#network = network;
    this.ends = options.ends;
    this.#handlers = options.handlers;
    this.#lossy = options.lossy;
    this.#bytesOf = options.bytesOf;
    const [a, b] = options.ends;
    this.#flows = [new Flow(a, b), new Flow(b, a)];
    network.add(this);
  }

  /** It stands, and neither side has closed it. */
  get whole(): boolean {
    return this.#alive && !this.#ended[0] && !this.#ended[1];
  }

  writtenBytes(side: Side): number {
    return this.#flows[side].written;
  }

  queuedBytes(side: Side): number {
    return this.#network.bandwidth.queuedBytes(this.#flows[side]);
  }

  /** Gone without a word to anybody: another stream took its place. */
  abandon(): void {
    if (this.#alive) this.#die();
  }

  send(side: Side, packet: P, { lossy } = { lossy: this.#lossy }): void {
    if (!this.#alive || this.#ended[side]) return;
    const { profile, scheduler, trace } = this.#network;
    const { random } = scheduler;
    if (profile.breakChance > 0 && random.chance(profile.breakChance)) {
      trace.count("fault: broken stream");
      this.break();
      return;
    }
    if (lossy && profile.lossChance > 0 && random.chance(profile.lossChance)) {
      trace.count("fault: lost packet");
      return;
    }
    const reordered = lossy && profile.reorderChance > 0 && random.chance(profile.reorderChance);
    if (reordered) trace.count("fault: reordered packet");
    this.#post(side, { packet }, reordered);
    if (lossy && profile.duplicateChance > 0 && random.chance(profile.duplicateChance)) {
      trace.count("fault: duplicated packet");
      this.#post(side, { packet }, true);
    }
  }

  /**
   * Calls `arrive` when a tiny packet would, behind all that was sent. It draws no random number, and a blocked path
   * loses it.
   */
  trail(side: Side, arrive: () => void): void {
    const { scheduler, bandwidth } = this.#network;
    const flow = this.#flows[side];
    const propagate = (): void => {
      const atUs = Math.max(this.#lastUs[side], scheduler.nowUs + this.#network.roundTripUs(...this.ends) / 2);
      scheduler.at(atUs, () => this.whole && !this.#blockedFrom(side) && arrive());
    };
    if (flow.packets.length > 0) bandwidth.send(flow, 0, propagate);
    else propagate();
  }

  /**
   * One side is gone. What it sent may still arrive (`linger`), and then the other side learns of the end; or the
   * stream breaks at once.
   */
  end(side: Side, options: { linger: boolean }): void {
    if (!this.#alive || this.#ended[side]) return;
    this.#ended[side] = true;
    if (options.linger && !this.#ended[1 - side]) this.#post(side, { packet: null }, false);
    else this.break();
  }

  /** Everything under way is lost, and both sides that are left are told after a while. */
  break(): void {
    if (!this.#alive) return;
    this.#die();
    const { scheduler } = this.#network;
    for (const side of [0, 1] as const) {
      if (!this.#ended[side]) scheduler.after(scheduler.between(50, 5_000), () => this.#handlers[side].closed());
    }
  }

  breakIfBlocked(): void {
    if (!this.#network.open(...this.ends)) this.break();
  }

  /** A path opened: what waited in front of it goes on, ahead of everything sent later. */
  opened(): void {
    for (const side of [0, 1] as const) {
      if (this.#held[side].length === 0 || this.#blockedFrom(side)) continue;
      const atUs = this.#network.arrivalUs(this.ends[side], this.ends[(1 - side) as Side]);
      this.#network.scheduler.at(atUs, () => this.#release(side));
    }
  }

  #release(side: Side): void {
    if (!this.#alive || this.#blockedFrom(side)) return;
    for (const parcel of this.#held[side].splice(0)) this.#deliver(side, parcel);
  }

  #blockedFrom(side: Side): boolean {
    return this.#network.blocked(this.ends[side], this.ends[(1 - side) as Side]);
  }

  #post(side: Side, parcel: Parcel<P>, overtaking: boolean): void {
    const bytes = parcel.packet === null ? 0 : this.#bytesOf(parcel.packet);
    this.#network.bandwidth.send(this.#flows[side], bytes, () => this.#propagate(side, parcel, bytes, overtaking));
  }

  #propagate(side: Side, parcel: Parcel<P>, bytes: number, overtaking: boolean): void {
    const { scheduler } = this.#network;
    const { from, to } = this.#flows[side];
    let atUs = this.#network.arrivalUs(from, to) + this.#network.lossPauseUs(from, to, bytes);
    if (!overtaking) {
      atUs = Math.max(atUs, this.#lastUs[side]);
      this.#lastUs[side] = atUs;
    }
    scheduler.at(atUs, () => this.#arrive(side, parcel));
  }

  #arrive(side: Side, parcel: Parcel<P>): void {
    if (!this.#alive) return;
    if (this.#held[side].length > 0 || this.#blockedFrom(side)) {
      this.#held[side].push(parcel);
      return;
    }
    this.#deliver(side, parcel);
  }

  #deliver(side: Side, parcel: Parcel<P>): void {
    if (!this.#alive) return;
    const other = (1 - side) as Side;
    if (parcel.packet !== null) {
      if (!this.#ended[other]) this.#handlers[other].receive(parcel.packet);
      return;
    }
    this.#die();
    if (!this.#ended[other]) this.#handlers[other].closed();
  }

  #die(): void {
    this.#alive = false;
    for (const flow of this.#flows) this.#network.bandwidth.drop(flow);
    this.#network.remove(this);
  }
}
