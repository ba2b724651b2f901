/**
 * Sends the large requests of one channel (protocol section 3, "Uploads"). Socket buffers hide an upload's progress, so
 * a large frame travels in acknowledged parts, unless the channel has proved fast enough for its size. Only its *head*
 * goes before the gateway's grant.
 *
 * Invariants:
 * 1. The parts of two frames never mix.
 * 2. The head fills the round trip of the grant, so an upload that need not queue loses no time.
 */
import { encodeParts, encodeUpload, type Grant, OPEN_MS, PART_BYTES } from "../../protocol/gateway/large-requests.ts";
import type { Channel, Clock } from "../base/ports.ts";

/** An upload is fast if it takes at most a round trip, plus this time, plus its size at `FAST_BYTES_PER_MS`. */
const FAST_MS = 10;
const FAST_BYTES_PER_MS = 10_000;
const SLOW_BYTES_PER_MS = 2_500;
/** An upload shows what the link can do with at most this many times its size. */
const WHOLE_TIMES = 8;
/** Traffic shapers allow short bursts, so a link counts as fast only after this many bytes. */
const BURST_BYTES = 256 * 1024;
const DOUBT_MS = 10_000;
/** More unacknowledged frames than this means that the gateway is misbehaving. */
const UNACKNOWLEDGED_MAX = 8_192;

export interface Uploaded {
  readonly sequence: number;
  /** The number of callers that wait for the request. Without any, the upload is withdrawn. */
  readonly open: number;
}

interface Upload {
  readonly request: Uploaded;
  readonly bytes: number;
  /** The parts that were not sent yet. */
  readonly parts: Uint8Array[];
  /** Null until the upload is announced. */
  sentAt: number | null;
  unacknowledged: number;
  granted: boolean;
  /** The upload had to wait for a GRANT, or was withdrawn, so its duration says nothing about the link. */
  held: boolean;
}

export class Uploads {
  /** Whether the last multipart upload was slower than `SLOW_BYTES_PER_MS`. */
  slow = false;
  /** The time of the last acknowledgement or grant. */
  acknowledgedAt = Number.NEGATIVE_INFINITY;
  /** The same, but not for a request that the gateway has received whole before, and has refused or dropped. */
  advancedAt = Number.NEGATIVE_INFINITY;
  readonly #channel: Channel;
  readonly #clock: Clock;
  readonly #roundTripMs: number;
  #wholeBytesMax = PART_BYTES;
  /** Begins at about TCP's initial window. */
  #headBytes = PART_BYTES;
  #fastBytes = 0;
  #doubtUntil = 0;
  #openUntil = 0;
  readonly #unsent: Upload[] = [];
  readonly #unacknowledged: Upload[] = [];
  readonly #received = new WeakSet<Uploaded>();

  constructor(channel: Channel, clock: Clock, roundTripMs: number) {
    this.#channel = channel;
    this.#clock = clock;
    this.#roundTripMs = roundTripMs;
  }

  send(frame: Uint8Array, request: Uploaded): void {
    if (frame.length <= this.#wholeBytesMax) {
      this.#channel.send(frame);
      return;
    }
    // Behind a waiting upload, only an UPLOAD could tell the gateway if that one is withdrawn.
    const granted = !this.queued && this.#clock.monotonicMs() < this.#openUntil;
    const parts = encodeParts(frame);
    this.#unsent.push({ request, bytes: frame.length, parts, sentAt: null, unacknowledged: 0, granted, held: false });
    this.#advance();
    if (this.#unacknowledged.length > UNACKNOWLEDGED_MAX) this.#channel.close();
  }

  /** Whether an upload waits for its grant. */
  get queued(): boolean {
    return this.#unsent.length > 0;
  }

  /** Whether the gateway has yet to receive a part of any upload. */
  get isBusy(): boolean {
    return this.queued || this.#unacknowledged.length > 0;
  }

  /** Whether a part of this request still waits here. */
  holds(request: Uploaded): boolean {
    return this.#unsent.some((upload) => upload.request === request);
  }

  /** Drops what was not sent yet of this request. */
  withdraw(request: Uploaded): void {
    this.#advance(request);
  }

  onGrant({ sequence, open }: Grant): void {
    this.#openUntil = open ? this.#clock.monotonicMs() + OPEN_MS : 0;
    const newest = this.#unsent[0]?.request.sequence === sequence ? this.#unsent[0] : undefined;
    const upload = newest ?? this.#unacknowledged.find(({ request }) => request.sequence === sequence);
    if (!upload || upload.granted) return;
    upload.granted = true;
    this.#acknowledge(upload);
    this.#advance();
  }

  #acknowledge({ request }: Upload): void {
    this.acknowledgedAt = this.#clock.monotonicMs();
    if (!this.#received.has(request)) this.advancedAt = this.acknowledgedAt;
  }

  #advance(unwanted?: Uploaded): void {
    const unsent = this.#unsent;
    let announced = false;
    for (const upload of unsent.filter(({ request }) => request === unwanted || request.open === 0)) {
      unsent.splice(unsent.indexOf(upload), 1);
      upload.held = true;
      announced ||= upload.sentAt !== null;
    }
    if (announced && unsent.length === 0) this.#channel.send(encodeUpload({ sequence: 0, frameBytes: 0 }));
    while (unsent[0] && this.#sendParts(unsent[0])) unsent.shift();
  }

  /** Returns whether the frame is complete. */
  #sendParts(upload: Upload): boolean {
    const { request, bytes, parts, granted } = upload;
    let count = granted ? parts.length : 0;
    if (upload.sentAt === null) {
      upload.sentAt = this.#clock.monotonicMs();
      if (!granted) {
        this.#channel.send(encodeUpload({ sequence: request.sequence, frameBytes: bytes }));
        count = bytes <= this.#headBytes ? parts.length : Math.floor(this.#headBytes / PART_BYTES);
      }
    }
    if (count > 0 && upload.unacknowledged === 0) this.#unacknowledged.push(upload);
    upload.unacknowledged += count;
    for (const part of parts.splice(0, count)) this.#channel.send(part);
    return parts.length === 0;
  }

  /** Returns false if the frame is unsolicited. */
  onAcknowledged(): boolean {
    const [upload] = this.#unacknowledged;
    if (!upload) return false;
    this.#acknowledge(upload);
    // A gateway with room sends the grant before the first acknowledgement.
    if (!upload.granted) {
      upload.held = true;
      this.#headBytes = PART_BYTES;
    }
    if (--upload.unacknowledged > 0) return true;
    this.#unacknowledged.shift();
    if (upload.parts.length > 0) return true;
    this.#received.add(upload.request);
    if (!upload.held) this.#measure(upload, this.acknowledgedAt);
    return true;
  }

  #measure({ bytes, sentAt }: Upload, now: number): void {
    const tookMs = now - (sentAt ?? now) - this.#roundTripMs;
    const fast = tookMs - FAST_MS <= bytes / FAST_BYTES_PER_MS;
    this.slow = tookMs - FAST_MS > bytes / SLOW_BYTES_PER_MS;
    // Twice the bytes per round trip, because `tookMs` may include the wait for the grant.
    const times = (2 * (this.#roundTripMs + FAST_MS)) / Math.max(1, tookMs);
    this.#headBytes = Math.max(PART_BYTES, bytes * Math.min(WHOLE_TIMES, times));
    this.#fastBytes = fast ? this.#fastBytes + bytes : 0;
    if (this.#fastBytes > BURST_BYTES && now >= this.#doubtUntil)
      this.#wholeBytesMax = Math.max(this.#wholeBytesMax, WHOLE_TIMES * bytes);
  }

  /** Called when a large request is late. Switches back to multipart uploads, in case the link has slowed. */
  doubt(now: number): void {
    this.#wholeBytesMax = PART_BYTES;
    this.#headBytes = PART_BYTES;
    this.#openUntil = 0;
    this.#doubtUntil = now + DOUBT_MS;
  }
}
