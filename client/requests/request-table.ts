/**
 * The unfinished requests of one session (protocol section 3). Each ordered request contains `ackedBelow`: the client has finished
 * all requests with lower sequences. Invariants:
 * 1. The ordered table is sorted by sequence, so `ackedBelow` is never higher than the first sequence in it.
 * 2. The sequence of every write and ordered read is below the request's own `ackedBelow` + SESSION_WINDOW. Replicas first move the
 *    beginning of the session's window to `ackedBelow`, and then check the request. So the request is inside the window.
 *
 * Unordered requests have their own sequences, because replicas never execute them in the session. So they take no place in the session's
 * window.
 */

import type { Reply } from "../../protocol/gateway/client-frames.ts";
import { LOCAL_READ, type ResolveTarget } from "../../protocol/ordering/request.ts";
import type { Resolution } from "../../protocol/store/commands.ts";
import { type InFlight, isUnordered, LANE_KINDS } from "./call.ts";

export class RequestTable {
  readonly ordered = new Map<number, InFlight>();
  readonly unordered = new Map<number, InFlight>();
  #nextOrdered = 1;
  #nextUnordered = 1;
  /** The lowest unfinished sequence, or the next sequence when all requests are finished. */
  #lowest = 1;
  #live = 0;
  #liveBytes = 0;

  /** The number of writes and ordered reads for which callers wait. */
  get live(): number {
    return this.#live;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  get nextSequence(): number {
    return this.#nextOrdered;
  }

  /** How much of the window the unfinished requests occupy, from 0 to SESSION_WINDOW. */
  get windowUsed(): number {
    return this.#nextOrdered - this.#lowest;
  }

  /** The unfinished request, if there is exactly one and it is the oldest ordered or the newest unordered request. */
  get only(): InFlight | undefined {
    if (this.ordered.size + this.unordered.size !== 1) return undefined;
    return this.ordered.get(this.#lowest) ?? this.unordered.get(this.#nextUnordered - 1);
  }

  /** Returns the numbers for the next ordered request. The caller must `add` this request immediately. */
  nextOrdered(): { sequence: number; ackedBelow: number } {
    const ackedBelow = this.#lowest;
    return { sequence: this.#nextOrdered++, ackedBelow };
  }

  nextUnordered(local = false): { sequence: number; ackedBelow: number } {
    return { sequence: this.#nextUnordered++, ackedBelow: local ? LOCAL_READ : 0 };
  }

  add(entry: InFlight): void {
    if (isUnordered(entry.lane)) {
      this.unordered.set(entry.sequence, entry);
      return;
    }
    this.ordered.set(entry.sequence, entry);
    this.#count(entry, 1);
  }

  /** Returns the request to which a reply belongs, or undefined if the request is finished or was never sent. */
  find(reply: Reply): InFlight | undefined {
    if (reply.kind === "unordered") return this.unordered.get(reply.sequence);
    const entry = this.ordered.get(reply.sequence);
    return entry && LANE_KINDS[entry.lane] === reply.kind ? entry : undefined;
  }

  /** Removes the request. Returns false if it was already removed. */
  remove(entry: InFlight): boolean {
    const table = isUnordered(entry.lane) ? this.unordered : this.ordered;
    if (table.get(entry.sequence) !== entry) return false;
    table.delete(entry.sequence);
    while (this.#lowest < this.#nextOrdered && !this.ordered.has(this.#lowest)) this.#lowest++;
    if (!entry.abandoned) this.#count(entry, -1);
    return true;
  }

  /**
   * Call this when no caller waits for a request any more. The request stays in the table until its outcome is known, because a caller may
   * still ask for the outcome.
   */
  abandon(entry: InFlight): void {
    this.#count(entry, -1);
    entry.abandoned = true;
  }

  *all(): Iterable<InFlight> {
    yield* this.ordered.values();
    yield* this.unordered.values();
  }

  /** Empties both tables and starts the sequences again, for another session. Returns the requests that were in the tables. */
  reset(): InFlight[] {
    const entries = [...this.all()];
    this.ordered.clear();
    this.unordered.clear();
    this.#nextOrdered = 1;
    this.#nextUnordered = 1;
    this.#lowest = 1;
    this.#live = 0;
    this.#liveBytes = 0;
    return entries;
  }

  #count(entry: InFlight, sign: 1 | -1): void {
    if (entry.lane !== "write" && entry.lane !== "read") return;
    this.#live += sign;
    this.#liveBytes += sign * entry.bytes.length;
  }
}

const OUTCOMES_MAX = 1_024;

const nameOf = ({ session, sequence }: ResolveTarget): string => `${session}.${sequence}`;

/** The newest outcomes of finished requests whose callers stopped waiting, for `outcome()`. */
export class Outcomes {
  readonly #byName = new Map<string, Resolution>();

  get empty(): boolean {
    return this.#byName.size === 0;
  }

  get(target: ResolveTarget): Resolution | undefined {
    return this.#byName.get(nameOf(target));
  }

  set(target: ResolveTarget, resolution: Resolution): void {
    this.#byName.set(nameOf(target), resolution);
    if (this.#byName.size <= OUTCOMES_MAX) return;
    for (const oldest of this.#byName.keys()) {
      this.#byName.delete(oldest);
      return;
    }
  }
}
