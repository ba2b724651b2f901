/**
 * Sends the large requests of one channel (protocol section 3, "Slow links"). Socket buffers hide an upload's progress, so a large
 * frame travels in acknowledged parts, unless the channel has proved fast enough for its size.
 */
import { encodeSignal } from "../../protocol/gateway/capabilities.ts";
import { encodeParts, PART_BYTES } from "../../protocol/gateway/large-requests.ts";
import type { Channel, Clock } from "../base/ports.ts";

/** An upload is fast if it takes at most a round trip, plus this time, plus its size at `FAST_BYTES_PER_MS`. */
const FAST_MS = 10;
const FAST_BYTES_PER_MS = 10_000;
const SLOW_BYTES_PER_MS = 2_500;
/** A frame is sent in one piece if it is at most this many times the size of an earlier fast upload. */
const WHOLE_TIMES = 8;
/** Traffic shapers allow short bursts, so a link counts as fast only after this many bytes. */
const BURST_BYTES = 256 * 1024;
const DOUBT_MS = 10_000;
/** An upload counts as stalled after this time, which is longer than one TCP retransmission timeout. */
const STALL_MS = 500;
/** More unacknowledged frames than this means that the gateway is misbehaving. */
const UNACKNOWLEDGED_MAX = 8_192;

export class Uploads {
  /** Whether the gateway has the capability `largeRequests`. Null until it has answered. */
  capable: boolean | null = null;
  /** Whether the last multipart upload was slower than `SLOW_BYTES_PER_MS`. */
  slow = false;
  readonly #channel: Channel;
  readonly #clock: Clock;
  readonly #roundTripMs: number;
  #asked = false;
  #wholeBytesMax = PART_BYTES;
  #fastBytes = 0;
  #doubtUntil = 0;
  readonly #unacknowledged: { parts: number; readonly bytes: number; readonly sentAt: number }[] = [];
  #acknowledgedAt = Number.NEGATIVE_INFINITY;

  constructor(channel: Channel, clock: Clock, roundTripMs: number) {
    this.#channel = channel;
    this.#clock = clock;
    this.#roundTripMs = roundTripMs;
  }

  /** Asks once for the gateway's capabilities. Not needed for small requests. */
  negotiate(): void {
    if (!this.#asked) this.#channel.send(encodeSignal("ASK_CAPABILITIES"));
    this.#asked = true;
  }

  /** Returns false if the frame is unsolicited. */
  onCapabilities(capable: boolean): boolean {
    if (!this.#asked || this.capable !== null) return false;
    this.capable = capable;
    return true;
  }

  send(frame: Uint8Array): void {
    if (!this.capable || frame.length <= this.#wholeBytesMax) {
      this.#channel.send(frame);
      return;
    }
    const parts = encodeParts(frame);
    for (const part of parts) this.#channel.send(part);
    this.#unacknowledged.push({ parts: parts.length, bytes: frame.length, sentAt: this.#clock.monotonicMs() });
    if (this.#unacknowledged.length > UNACKNOWLEDGED_MAX) this.#channel.close();
  }

  /** Returns false if the frame is unsolicited. */
  onAcknowledged(): boolean {
    const [upload] = this.#unacknowledged;
    if (!upload) return false;
    const now = this.#clock.monotonicMs();
    this.#acknowledgedAt = now;
    if (--upload.parts > 0) return true;
    this.#unacknowledged.shift();
    const tookMs = now - upload.sentAt - this.#roundTripMs - FAST_MS;
    const fast = tookMs <= upload.bytes / FAST_BYTES_PER_MS;
    this.slow = tookMs > upload.bytes / SLOW_BYTES_PER_MS;
    this.#fastBytes = fast ? this.#fastBytes + upload.bytes : 0;
    if (this.#fastBytes > BURST_BYTES && now >= this.#doubtUntil)
      this.#wholeBytesMax = Math.max(this.#wholeBytesMax, WHOLE_TIMES * upload.bytes);
    return true;
  }

  progresses(now: number): boolean {
    return now - this.#acknowledgedAt < STALL_MS;
  }

  /** Called when a large request is late. Switches back to multipart uploads, in case the link has slowed. */
  doubt(now: number): void {
    this.#wholeBytesMax = PART_BYTES;
    this.#doubtUntil = now + DOUBT_MS;
  }
}
