/**
 * Shares the event loop among the senders of requests that are not admitted yet (protocol section 8, "Before
 * admission"). The work is timed, because it depends on rights, on the state and on the application's verifier.
 *
 * Invariants
 * 1. Between two passes of the event loop, tasks take `PASS_US` together, plus the last one.
 * 2. Further tasks wait. Senders are served round-robin by the time that they use, and each one's tasks in order.
 * 3. After a task that took longer than `PASS_US`, its sender pauses. A write needs several passes, and would otherwise
 *    wait for such a task in each of them. The pause holds only while it can help somebody else.
 * 4. A small task of a sender with nothing waiting always has room, and goes first in half of each pass. A round of
 *    dozens of costly tasks takes seconds.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { DEBT_MS_MAX, RESULTS_PACE } from "../../protocol/base/limits.ts";
import { requestCost } from "../consensus/queue/admission.ts";
import type { Clock } from "../ports/clock.ts";
import { FairTasks } from "./fair-tasks.ts";
import type { QueueLimits } from "./queue-limits.ts";

export const PASS_US = 25_000;
/** Estimates for receiving, decrypting and authenticating a request, which come before its task. */
const REQUEST_US = 5;
const BYTES_PER_US = 256;
/** The pause, as a multiple of the time beyond `PASS_US`. */
const PAUSE_TIMES = 3;
/** No request takes longer by itself. The rest is a garbage collection, or another process. */
const US_PER_BYTE_MAX = 10;
const SMALL_BYTES_MAX = 4_096;

export interface Turn {
  readonly sender: Digest;
  readonly bytes: number;
  run(): void;
}

export interface Scheduling {
  readonly wakeUp: { by(atUs: number): void };
  /** Requests a pass of the event loop. */
  schedule(): void;
}

interface Options {
  readonly clock: Pick<Clock, "nowUs">;
  readonly limits: () => QueueLimits;
  readonly replica: Scheduling;
  /** Whether work outside these turns may need the next passes. */
  readonly isBusy: () => boolean;
}

interface Pause {
  readonly untilUs: number;
  /** Another sender has had a task just before the long one, or since. */
  isContended: boolean;
}

export class Turns {
  readonly #options: Options;
  readonly #waiting: FairTasks<Turn>;
  /** The tasks of invariant 4, by sender. */
  readonly #first = new Map<Digest, Turn>();
  readonly #pauses = new Map<Digest, Pause>();
  #leftUs = PASS_US;
  #lastSender: Digest | null = null;

  constructor(options: Options) {
    this.#options = options;
    this.#waiting = new FairTasks({
      limits: options.limits,
      pauseEndUs: (sender) => (this.#first.has(sender) ? 0 : this.#pauseEndUs(sender)),
    });
  }

  get size(): number {
    return this.#first.size + this.#waiting.size;
  }

  /** Whether the sender's task would run at once. */
  isOpen(sender: Digest): boolean {
    return this.#leftUs > 0 && this.size === 0 && !this.#pauses.has(sender);
  }

  #pauseEndUs(sender: Digest): number | null {
    const pause = this.#pauses.get(sender);
    return pause && (pause.isContended || this.#options.isBusy()) ? pause.untilUs : null;
  }

  hasRoom(sender: Digest, bytes: number): boolean {
    return this.isOpen(sender) || this.#goesFirst(sender, bytes) || this.#waiting.room(sender, bytes);
  }

  #goesFirst(sender: Digest, bytes: number): boolean {
    if (bytes > SMALL_BYTES_MAX) return false;
    return !this.#first.has(sender) && !this.#waiting.has(sender) && !this.#pauses.has(sender);
  }

  /** The caller checks `hasRoom`, at the latest when the request arrives. */
  take(turn: Turn): void {
    if (this.isOpen(turn.sender)) {
      this.#run(turn);
      return;
    }
    const { sender, bytes } = turn;
    if (this.#goesFirst(sender, bytes)) this.#first.set(sender, turn);
    else this.#waiting.add(sender, turn, { cost: requestCost(bytes, 0), bytes });
    this.#options.replica.schedule();
  }

  /** Call once per pass of the event loop. */
  runPass(): void {
    const { clock, replica } = this.#options;
    this.#leftUs = PASS_US;
    for (const [sender, { untilUs }] of this.#pauses) if (untilUs <= clock.nowUs()) this.#pauses.delete(sender);
    if (this.size === 0) return;
    for (const [sender, turn] of this.#first) {
      if (this.#leftUs <= (this.#waiting.size > 0 ? PASS_US / 2 : 0)) break;
      this.#first.delete(sender);
      this.#run(turn);
    }
    this.#waiting.run(
      () => this.#leftUs > 0,
      (turn) => (this.#run(turn) * RESULTS_PACE) / 1_000,
    );
    const { dueUs } = this.#waiting;
    if (dueUs === 0 || this.#first.size > 0) replica.schedule();
    else replica.wakeUp.by(dueUs);
  }

  /** Returns the duration. */
  #run(turn: Turn): number {
    const { clock } = this.#options;
    const sinceUs = clock.nowUs();
    turn.run();
    const tookUs = clock.nowUs() - sinceUs;
    this.#leftUs -= tookUs + REQUEST_US + turn.bytes / BYTES_PER_US;
    const overrunUs = Math.min(tookUs, turn.bytes * US_PER_BYTE_MAX) - PASS_US;
    const untilUs = sinceUs + tookUs + Math.min(PAUSE_TIMES * overrunUs, DEBT_MS_MAX * 1_000);
    const followsOther = this.#lastSender !== null && this.#lastSender !== turn.sender;
    this.#lastSender = turn.sender;
    for (const [sender, pause] of this.#pauses) pause.isContended ||= sender !== turn.sender;
    if (overrunUs > 0) this.#pauses.set(turn.sender, { untilUs, isContended: followsOther });
    return tookUs;
  }
}
