/**
 * Detects a dead channel (protocol section 2, "Pings"). A quiet channel is pinged. An unanswered ping may mean a busy
 * replica, so a test channel is opened: if that one is answered while the first stays silent, the first is dead. Time
 * is counted in calls of `tick`, so time with a blocked event loop does not count.
 */

import { CLIENT_SILENCE_MS_MAX, IDLE_CONNECTION_MS_MAX } from "../../protocol/base/limits.ts";
import { encodeSignal, SLOW_BYTES } from "../../protocol/gateway/capabilities.ts";
import type { Channel, ChannelEvents } from "../base/ports.ts";

/** Even a busy channel is pinged this often, so that the gateway does not drop a receive-only client as idle. */
const PING_MS_MAX = IDLE_CONNECTION_MS_MAX / 6;
/** After this silence, the replica counts as absent and an unanswered test channel is replaced. */
const ABSENT_MS = 3_000;
/** The interval of the gateway's keepalives, the only sign of life while a ping is queued behind large frames. */
const NOTICES_MS = 3_000;
/** The minimum bandwidth assumed for an announced frame. */
const BYTES_PER_MS_MIN = 4;
const PINGS_MAX = 64;

export class Heartbeat {
  /** Whether the replica can serve, according to its last PONG. Null before the first. */
  serves: boolean | null = null;
  readonly #channel: Channel;
  readonly #dial: (events: ChannelEvents) => Channel;
  #heard = false;
  #quietMs = 0;
  #unpingedMs = 0;
  #arrivingBytes = 0;
  #announcedBytes = 0;
  #sentBytes = 0;
  /** The number of bytes sent before each unanswered ping, and before the last answered one. */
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

  /** Whether a frame is arriving and has not stalled. */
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
    // A bare keepalive counts only during an upload; otherwise it could hide that our frames are being lost.
    this.#heard ||= frameBytes > 0 || this.#uploads;
  }

  onPong(serves: boolean): void {
    this.serves = serves;
    this.#confirmedBytes = this.#pings.shift() ?? this.#confirmedBytes;
  }

  /** Must run every `stepMs`. Returns false if the channel is dead. */
  tick(stepMs: number): boolean {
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

  /** Does not wait for ticks. A live channel answers its ping before a new one has finished its handshake. */
  testNow(onDead: () => void): void {
    this.#heard = false;
    this.#ping();
    this.#beginTest(0, () => {
      if (!this.#heard && !this.receiving && !this.#uploads) onDead();
    });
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

  #beginTest(sinceMs: number, onGreeted?: () => void): void {
    this.stop();
    // A refused test connection also counts as a response: it shows that the replica is not merely busy.
    const answer = (): void => {
      test.answered = true;
    };
    const onFrame = (): void => {
      answer();
      if (this.#test === test) onGreeted?.();
    };
    const test = { channel: this.#dial({ onFrame, onClosed: answer }), sinceMs, answered: false };
    this.#test = test;
  }
}
