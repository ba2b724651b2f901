/**
 * A delay-based congestion window for the pieces on one link (protocol section 2, "Flow control"). It keeps the link
 * busy, with about 100 ms of data in front of a vote. TCP alone would put megabytes there, and Node.js cannot limit a
 * socket's send buffer. A peer that acknowledges early or late affects only its own link.
 *
 * A saturated link with delay is also paced. It runs dry while the replicas vote, so TCP would send each proposal as
 * one burst. The first link's burst then fills the router's queue, and the other links lose packets until their
 * congestion windows are tiny.
 */
const KIB = 1024;
const QUEUE_US = 100_000;
/** Round trips of data in the window. Above 1, so that it grows about as fast as TCP's on high-latency links. */
const ROUND_TRIPS = 1.5;
/**
 * A longer round trip is due to a queue or a lost packet, unless no piece was ever faster. It would inflate the window
 * and the batches.
 */
const ROUND_TRIP_US_MAX = 800_000;
/** Also the initial window: on a link that clients have saturated, votes would wait for seconds behind a larger one. */
const BYTES_MIN = 16 * KIB;
const BYTES_MAX = 32 * KIB * KIB;
/** The additive increase, with which links that share an uplink converge to equal shares. */
const INCREASE_BYTES = 4 * KIB;
/**
 * Bounds on the window's change per acknowledgement, because traffic shaping or a process pause can distort a sample.
 */
const GROWTH_MAX = 4;
const DECREASE_MAX = 3 / 4;
const PIECES_PER_WINDOW = 4;
export const PIECE_BYTES_MIN = 8 * KIB;
export const PIECE_BYTES_MAX = 128 * KIB;
/** With a window this large, messages are sent whole, because reassembly would take longer than the transfer. */
const FAST_BYTES = 2 * KIB * KIB;
/**
 * After this time, the round trip is remeasured when the link is idle. After twice this time, the link is drained to
 * measure it.
 */
const ROUND_TRIP_KEPT_US = 5_000_000;
/** A link with at least this round trip is paced for `SATURATED_US` after a piece has waited in a queue. */
const PACED_ROUND_TRIP_US_MIN = 20_000;
const SATURATED_US = 5_000_000;
/** A smaller window is a harmless burst, and has too few pieces to measure a paced rate. */
const PACED_BYTES_MIN = 6 * PIECE_BYTES_MIN;
/** The pace as a multiple of the measured rate. Above 1, so that the window can grow. */
const PACE_GAIN = 1.5;
const PACED_PIECES_PER_WINDOW = 8;
/** A timer that is late by this much loses no bandwidth. */
const PACE_CREDIT_US = 10_000;

interface Sample {
  readonly bytes: number;
  /** Bytes in flight when this piece was sent, including the piece. */
  readonly inFlightBytes: number;
  readonly sentUs: number;
  readonly probes: boolean;
}

export class SendWindow {
  #bytes = BYTES_MIN;
  readonly #inFlight: Sample[] = [];
  #inFlightBytes = 0;
  #roundTripUs = Number.POSITIVE_INFINITY;
  #probedUs = Number.NEGATIVE_INFINITY;
  #saturatedUs = Number.NEGATIVE_INFINITY;
  #dueUs = 0;
  #firstAcknowledgedUs: number | null = null;
  #fastestUs = Number.POSITIVE_INFINITY;
  /** Scales the constants that assume a round trip of at most `ROUND_TRIP_US_MAX`. */
  #stretch = 1;

  /** The pace allows no piece before this time. */
  get dueUs(): number {
    return this.#dueUs;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The largest piece that may be sent now, or 0. */
  room(nowUs: number): number {
    const drains = this.#inFlightBytes > 0 && nowUs - this.#probedUs > 2 * this.#stretch * ROUND_TRIP_KEPT_US;
    if (drains || this.#inFlightBytes >= this.#bytes || nowUs < this.#dueUs) return 0;
    if (this.#probes(nowUs)) return PIECE_BYTES_MIN;
    const pieces = this.#paces(nowUs) ? PACED_PIECES_PER_WINDOW : PIECES_PER_WINDOW;
    return Math.min(PIECE_BYTES_MAX, Math.max(PIECE_BYTES_MIN, Math.floor(this.#bytes / pieces)));
  }

  #paces(nowUs: number): boolean {
    const saturated = nowUs - this.#saturatedUs < SATURATED_US;
    const bursts = this.#bytes >= PACED_BYTES_MIN && this.#bytes < FAST_BYTES;
    return saturated && bursts && this.#roundTripUs >= PACED_ROUND_TRIP_US_MIN;
  }

  /** The time in which the link delivers a window. */
  get #windowUs(): number {
    return ROUND_TRIPS * this.#roundTripUs + QUEUE_US;
  }

  takesWhole(bytes: number, nowUs: number): boolean {
    return this.#bytes >= Math.max(FAST_BYTES, bytes / 2) && !this.#probes(nowUs);
  }

  #probes(nowUs: number): boolean {
    return this.#inFlightBytes === 0 && nowUs - this.#probedUs > this.#stretch * ROUND_TRIP_KEPT_US;
  }

  sent(bytes: number, nowUs: number): void {
    const probes = this.#probes(nowUs);
    if (probes) this.#probedUs = nowUs;
    if (this.#paces(nowUs)) {
      const takesUs = Math.floor((bytes * this.#windowUs) / (PACE_GAIN * this.#bytes));
      this.#dueUs = Math.max(this.#dueUs, nowUs - PACE_CREDIT_US) + takesUs;
    }
    this.#inFlightBytes += bytes;
    this.#inFlight.push({ bytes, inFlightBytes: this.#inFlightBytes, sentUs: nowUs, probes });
  }

  /** Call when the oldest piece is acknowledged. */
  acknowledged(nowUs: number): void {
    const sample = this.#inFlight.shift();
    if (!sample) return;
    this.#inFlightBytes -= sample.bytes;
    const tookUs = Math.max(1, nowUs - sample.sentUs);
    this.#fastestUs = Math.min(this.#fastestUs, tookUs);
    this.#firstAcknowledgedUs ??= nowUs;
    // The first window's pieces may all have waited for the same pause or lost packet.
    if (sample.sentUs >= this.#firstAcknowledgedUs) this.#stretch = Math.max(1, this.#fastestUs / ROUND_TRIP_US_MAX);
    const isRemeasured = sample.probes || this.#stretch > 1;
    this.#roundTripUs = Math.min(isRemeasured ? this.#stretch * ROUND_TRIP_US_MAX : this.#roundTripUs, tookUs);
    if (tookUs > this.#roundTripUs + QUEUE_US / 2) this.#saturatedUs = nowUs;
    const factor = Math.min(GROWTH_MAX, this.#windowUs / tookUs);
    const fitting = sample.inFlightBytes * factor + INCREASE_BYTES;
    // A fast sample never shrinks the window, because there may have been little to send.
    const least = factor < 1 ? this.#bytes * DECREASE_MAX : this.#bytes;
    this.#bytes = Math.min(BYTES_MAX, Math.max(this.#stretch * BYTES_MIN, least, fitting));
  }
}
