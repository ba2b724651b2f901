/**
 * Chooses and keeps the number of a session (protocol section 3, "Sessions"): microseconds since 1970 with ten random
 * low bits, a safe integer until the year 2255. Replicas accept a new session only above the *watermark*, the highest
 * number of the client's sessions that they have evicted, and at most an hour ahead of the cluster's time. After a
 * refusal the client begins another session.
 *
 * Two processes with one key can draw the same number. Each also draws its first sequence numbers, so they share no
 * request.
 */
import { SESSION_WINDOW } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import type { ResolveTarget } from "../../protocol/ordering/request.ts";
import type { Clock } from "../base/ports.ts";

const LOW = 1_024;
/**
 * Range of the random offset from the watermark (67 s). It keeps two processes with one identity and slow clocks from
 * choosing the same session number.
 */
const ABOVE_FLOOR = 2 ** 26;
/** Session numbers only increase, unless the last one is this far (20 min) ahead of the clock. */
const AHEAD_MAX = 20 * 60_000_000;

/** Creates the session numbers of a process. Only simulators need their own, which they pass to every connection. */
export class SessionNumbers {
  #last = 0;

  /** @internal `floor` is the watermark, or 0. `correctionMs` corrects a wrong clock. */
  next(clock: Clock, floor = 0, correctionMs = 0): number {
    const nowMs = clock.wallMs() + correctionMs;
    const micros = Math.floor((nowMs * 1_000) / LOW) * LOW + Math.floor(clock.random() * LOW);
    const least = floor === 0 ? 0 : floor + 1 + Math.floor(clock.random() * ABOVE_FLOOR);
    const above = this.#last - micros < AHEAD_MAX ? this.#last + 1 : 0;
    this.#last = Math.max(micros, above, least);
    return this.#last;
  }

  /**
   * @internal Lets the next number fall back to the clock. A cluster at `maxClients` rejects numbers that are far
   *   ahead.
   */
  refusedAsAhead(): void {
    this.#last = 0;
  }
}

/** First sequence numbers are drawn from here to twice this, which leaves as many for the session's requests. */
const FIRST_MIN = 2 ** 51;
export const SEQUENCE_DRAW_BYTES = 7;

export interface FirstSequences {
  readonly ordered: number;
  readonly unordered: number;
}

function drawSequences(crypto: Pick<Crypto, "random">): FirstSequences {
  const append = (drawn: number, byte: number): number => (drawn % (FIRST_MIN / 256)) * 256 + byte;
  const draw = (): number => FIRST_MIN + crypto.random(SEQUENCE_DRAW_BYTES).reduce(append, 0);
  return { ordered: draw(), unordered: draw() };
}

/** Whether the sequence number can belong to a session that drew its first one. */
export function isDrawnSequence(sequence: number): boolean {
  return sequence >= FIRST_MIN && sequence < 3 * FIRST_MIN;
}

/**
 * The target of a RESOLVE that opens `session` at the replicas. It is `cancelled` until the base of the session has
 * risen to a drawn sequence number.
 */
export function openerOf(session: number): ResolveTarget {
  return { session, sequence: 1 };
}

/** A session that is this far from the cluster's time is replaced. */
const OFF_MS_MAX = 40 * 60_000;

interface OpeningParts {
  readonly clock: Clock;
  readonly numbers: SessionNumbers;
  readonly crypto: Pick<Crypto, "random">;
}

export class SessionOpening {
  /** If true, a new session begins once all requests have finished. */
  mustEnd = false;
  /** A visitor is of use only in the session that it visits, and leaves its end to the owner. */
  readonly isVisit: boolean;
  readonly #parts: OpeningParts;
  #number: number;
  #first: FirstSequences;
  #placed = false;

  /**
   * With `visits`, it continues the session of that request, from the lowest `ackedBelow` that the request can have.
   */
  constructor(parts: OpeningParts, visits?: ResolveTarget) {
    this.#parts = parts;
    this.#number = visits?.session ?? parts.numbers.next(parts.clock);
    this.#first = drawSequences(parts.crypto);
    this.isVisit = visits !== undefined;
    if (!visits) return;
    this.#first = { ...this.#first, ordered: visits.sequence - SESSION_WINDOW + 1 };
    this.#placed = true;
  }

  get first(): FirstSequences {
    return this.#first;
  }

  get number(): number {
    return this.#number;
  }

  /** `watermark` is 0 unless the old session expired. Any number above it is valid, regardless of the clock. */
  begin(watermark: number, clockCorrectionMs: number): void {
    this.#number = this.#parts.numbers.next(this.#parts.clock, watermark, clockCorrectionMs);
    this.#first = drawSequences(this.#parts.crypto);
    this.#placed = watermark > 0;
    this.mustEnd = false;
  }

  /**
   * Whether a wrong clock has put the session number so far from the cluster's time that replicas may reject it.
   * Checked once per session, before the first request.
   */
  isMisplaced(cluster: { readonly clockCorrectionMs: number }): boolean {
    if (this.#placed) return false;
    this.#placed = true;
    return Math.abs(this.#number / 1_000 - this.#parts.clock.wallMs() - cluster.clockCorrectionMs) >= OFF_MS_MAX;
  }

  refusedAsAhead(): void {
    this.mustEnd = true;
    this.#parts.numbers.refusedAsAhead();
  }
}
