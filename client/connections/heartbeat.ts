/**
 * Detects a dead channel (protocol section 2, "Pings"). A quiet channel gets a ping. Without an answer the replica may
 * only be busy, so a second channel is opened as a test. The first one is dead if it stays silent although the second
 * one is answered.
 *
 * Time is counted in *looks*, the calls of `look`, so that the time in which this program was blocked does not count.
 */

import { CLIENT_SILENCE_MS_MAX, IDLE_CONNECTION_MS_MAX } from "../../protocol/base/limits.ts";
import { encodeSignal, SLOW_BYTES } from "../../protocol/gateway/capabilities.ts";
import type { Channel, ChannelEvents } from "../base/ports.ts";

/** Even a busy channel gets a ping this often, so that the gateway sees traffic from a client that only receives. */
const PING_MS_MAX = IDLE_CONNECTION_MS_MAX / 6;
/** After this silence the replica counts as absent, and a test channel without an answer is replaced. */
const ABSENT_MS = 3_000;
/** While a ping may be stuck behind large frames, only the gateway's notices can arrive. They come every 3 s. */
const NOTICES_MS = 3_000;
/** The minimum bandwidth at which an announced frame arrives in time. */
const BYTES_PER_MS_MIN = 4;
const PINGS_MAX = 64;

export class Heartbeat {
  /** Whether the replica can serve, according to its last PONG. Null if its release does not report this. */
  serves: boolean | null = null;
  readonly #channel: Channel;
  readonly #dial: (events: ChannelEvents) => Channel;
  #heard = false;
  #quietMs = 0;
  #unpingedMs = 0;
  #arrivingBytes = 0;
  #announcedBytes = 0;
  #sentBytes = 0;
  /** The value of `#sentBytes` at each unanswered ping, and at the last answered one. */
  readonly #pings: number[] = [];
  #confirmedBytes = 0;
  #test: { readonly channel: Channel; readonly sinceMs: number; answered: boolean } | null = null;

  constructor(channel: Channel, dial: (events: ChannelEvents) => Channel) {
    this.#channel = channel;
    this.#dial = dial;
    this.#ping();
  }

  get absent(): boolean {
    return !this.#heard && this.#quietMs - this.#allowedMs > ABSENT_MS;
  }

  /** Whether a frame is arriving and has not stalled as far as the channel can see. */
  get receiving(): boolean {
    const { arrivingBytes = 0 } = this.#channel;
    const moves = this.#heard || this.#quietMs === 0 || arrivingBytes !== this.#arrivingBytes;
    return this.#announcedBytes > 0 || (arrivingBytes > 0 && moves);
  }

  sent(bytes: number): void {
    this.#sentBytes += bytes;
  }

  heard(): void {
    this.#heard = true;
    this.#announcedBytes = 0;
  }

  onNotice(frameBytes: number): void {
    this.#announcedBytes = frameBytes;
    // Otherwise a notice proves too little: the other direction may be dead.
    this.#heard ||= frameBytes > 0 || this.#uploads;
  }

  onPong(serves: boolean | null): void {
    this.serves = serves;
    this.#confirmedBytes = this.#pings.shift() ?? this.#confirmedBytes;
  }

  /** Must run every `stepMs`. Returns false if the channel is dead. */
  look(stepMs: number): boolean {
    const { arrivingBytes = 0 } = this.#channel;
    const alive = this.#heard || arrivingBytes !== this.#arrivingBytes;
    this.#heard = false;
    this.#arrivingBytes = arrivingBytes;
    this.#quietMs = alive ? 0 : this.#quietMs + stepMs;
    this.#unpingedMs += stepMs;
    if ((!alive && this.#pings.length === 0) || this.#unpingedMs >= PING_MS_MAX) this.#ping();
    const lateMs = this.#quietMs - this.#allowedMs;
    if (lateMs <= stepMs) this.stop();
    else if (this.#test?.answered || lateMs >= CLIENT_SILENCE_MS_MAX) return false;
    else if (!this.#test || lateMs >= this.#test.sinceMs + ABSENT_MS) this.#beginTest(lateMs);
    return true;
  }

  stop(): void {
    this.#test?.channel.close();
    this.#test = null;
  }

  get #uploads(): boolean {
    return this.#sentBytes - this.#confirmedBytes > SLOW_BYTES;
  }

  get #blind(): boolean {
    return this.#channel.arrivingBytes === undefined;
  }

  /** How long a silence can be explained by large frames in transit. */
  get #allowedMs(): number {
    if (this.serves === null) return this.#uploads || this.#blind ? CLIENT_SILENCE_MS_MAX : 0;
    return Math.max(this.#uploads ? NOTICES_MS : 0, this.#announcedBytes / BYTES_PER_MS_MIN);
  }

  #ping(): void {
    this.#unpingedMs = 0;
    if (this.#pings.length < PINGS_MAX) this.#pings.push(this.#sentBytes);
    this.#channel.send(encodeSignal(this.#blind ? "BLIND_PING" : "PING"));
  }

  #beginTest(sinceMs: number): void {
    this.stop();
    // A refusal is an answer, too: a replica that is only busy does not refuse.
    const answer = (): void => {
      test.answered = true;
    };
    const test = { channel: this.#dial({ onFrame: answer, onClosed: answer }), sinceMs, answered: false };
    this.#test = test;
  }
}
