/**
 * Makes a client pause after unordered work that delays others: large reads, and watches that replay the history (protocol section
 * 8, "Work and results"). Taking turns is not enough, because a write needs several turns of the event loop and would wait for a large read
 * in each of them.
 *
 * Invariants
 *  1. A read causes a pause only if another client was served just before, with an ordered request or a much smaller read.
 *  2. Then its large reads take at most 1 / (1 + `PAUSE_TIMES`) of this replica's time.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { DEBT_MS_MAX, REQUEST_COST, RESULTS_PACE } from "../../protocol/base/limits.ts";
import type { Clock } from "../ports/clock.ts";

/** The pause as a multiple of the read's duration. Large, because replicas pause at different times and a write needs a quorum. */
const PAUSE_TIMES = 10;
const FREE_COST = 4 * REQUEST_COST;
/** A read counts as much smaller if the large one costs this many times more. */
const SMALL_READ_DIVISOR = 4;
/** Another client counts as active if it was served within the would-be pause, or within this time if that is longer. */
const RECENT_US_MIN = 10_000;
/** Pauses below the timer resolution accumulate. */
const TIMER_US = 1_000;

interface Served {
  client: Digest | null;
  atUs: number;
  cost: number;
}

/** The last two distinct clients served, to find the most recent client other than a given one. */
class LastTwo {
  #last: Served = { client: null, atUs: Number.NEGATIVE_INFINITY, cost: 0 };
  #before: Served = { client: null, atUs: Number.NEGATIVE_INFINITY, cost: 0 };

  served(client: Digest, atUs: number, cost: number): void {
    if (this.#last.client !== client) [this.#last, this.#before] = [this.#before, this.#last];
    this.#last.client = client;
    this.#last.atUs = atUs;
    this.#last.cost = cost;
  }

  otherThan(client: Digest): Served {
    return this.#last.client === client ? this.#before : this.#last;
  }
}

export class ReadPauses {
  readonly #clock: Pick<Clock, "nowUs">;
  readonly #writers = new LastTwo();
  readonly #readers = new LastTwo();
  readonly #untilUs = new Map<Digest, number>();

  constructor(clock: Pick<Clock, "nowUs">) {
    this.#clock = clock;
  }

  ordered(requests: readonly { readonly client: Digest }[], accountOf = (client: Digest) => client): void {
    const nowUs = this.#clock.nowUs();
    for (const { client } of requests) this.#writers.served(accountOf(client), nowUs, 0);
  }

  /** Charges the client for the time since `sinceUs`, capped by `cost` to exclude garbage collection pauses. */
  read(client: Digest, { cost, sinceUs }: { readonly cost: number; readonly sinceUs: number }): void {
    this.#readers.served(client, sinceUs, cost);
    if (cost <= FREE_COST) return;
    const nowUs = this.#clock.nowUs();
    const tookUs = Math.min(nowUs - sinceUs, (2 * cost * 1_000) / RESULTS_PACE);
    const pauseUs = Math.min(PAUSE_TIMES * tookUs, DEBT_MS_MAX * 1_000);
    const delayed = ({ atUs, cost: theirs }: Served): boolean =>
      sinceUs - atUs < Math.max(RECENT_US_MIN, pauseUs) && theirs * SMALL_READ_DIVISOR <= cost;
    if (!delayed(this.#writers.otherThan(client)) && !delayed(this.#readers.otherThan(client))) return;
    this.impose(client, tookUs + pauseUs, sinceUs);
  }

  /** Starts or extends a pause, even if no other client is active. */
  impose(client: Digest, pauseUs: number, sinceUs: number = this.#clock.nowUs()): void {
    for (const [paid, untilUs] of this.#untilUs) if (untilUs <= sinceUs) this.#untilUs.delete(paid);
    this.#untilUs.set(client, (this.#untilUs.get(client) ?? sinceUs) + pauseUs);
  }

  /** The end of the client's pause, or null if it may be served now. */
  endUs(client: Digest): number | null {
    const untilUs = this.#untilUs.get(client);
    return untilUs !== undefined && untilUs > this.#clock.nowUs() + TIMER_US ? untilUs : null;
  }
}
