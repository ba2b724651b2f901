/**
 * The unfinished requests of one session (protocol section 3). An ordered request's `ackedBelow` declares all lower
 * sequence numbers finished. Invariants:
 * 1. The ordered table is sorted by sequence number, so `ackedBelow` never exceeds its first entry.
 * 2. Every write and ordered read has a sequence number below its `ackedBelow` + SESSION_WINDOW, so replicas accept it.
 * Unordered requests are numbered separately and take no slot in the window.
 */

import { evictOldest } from "../../protocol/base/eviction.ts";
import type { Reply } from "../../protocol/gateway/client-frames.ts";
import { DATED_READ, LOCAL_READ, type ResolveTarget } from "../../protocol/ordering/request.ts";
import type { Resolution } from "../../protocol/store/commands.ts";
import { type InFlight, isUnordered, LANE_KINDS } from "./call.ts";
import type { FirstSequences } from "./session-opening.ts";

export class RequestTable {
  readonly ordered = new Map<number, InFlight>();
  readonly unordered = new Map<number, InFlight>();
  /** The highest sequence number that is finished. */
  newestFinished = 0;
  #nextOrdered: number;
  #nextUnordered: number;
  /** The lowest unfinished sequence number, or the next one if all are finished. */
  #lowest: number;
  #live = 0;
  #liveBytes = 0;

  constructor(first: FirstSequences) {
    this.#nextOrdered = first.ordered;
    this.#nextUnordered = first.unordered;
    this.#lowest = first.ordered;
  }

  /** The number of writes and ordered reads with waiting callers. */
  get live(): number {
    return this.#live;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  get nextSequence(): number {
    return this.#nextOrdered;
  }

  /** The number of sequence numbers in use, from 0 to SESSION_WINDOW. */
  get windowUsed(): number {
    return this.#nextOrdered - this.#lowest;
  }

  /** The unfinished request, if there is exactly one and it is the oldest ordered or the newest unordered request. */
  get only(): InFlight | undefined {
    if (this.ordered.size + this.unordered.size !== 1) return undefined;
    return this.ordered.get(this.#lowest) ?? this.unordered.get(this.#nextUnordered - 1);
  }

  /** The caller must `add` the request at once. */
  nextOrdered(): { sequence: number; ackedBelow: number } {
    const ackedBelow = this.#lowest;
    return { sequence: this.#nextOrdered++, ackedBelow };
  }

  nextUnordered(local = false): { sequence: number; ackedBelow: number } {
    return { sequence: this.#nextUnordered++, ackedBelow: local ? LOCAL_READ : DATED_READ };
  }

  add(entry: InFlight): void {
    if (isUnordered(entry.lane)) {
      this.unordered.set(entry.sequence, entry);
      return;
    }
    this.ordered.set(entry.sequence, entry);
    this.#count(entry, 1);
  }

  find(reply: Reply): InFlight | undefined {
    if (reply.kind === "unordered") return this.unordered.get(reply.sequence);
    const entry = this.ordered.get(reply.sequence);
    return entry && LANE_KINDS[entry.lane] === reply.kind ? entry : undefined;
  }

  /** Returns false if the request was already removed. */
  remove(entry: InFlight): boolean {
    const table = isUnordered(entry.lane) ? this.unordered : this.ordered;
    if (table.get(entry.sequence) !== entry) return false;
    table.delete(entry.sequence);
    if (table === this.ordered) this.newestFinished = Math.max(this.newestFinished, entry.sequence);
    while (this.#lowest < this.#nextOrdered && !this.ordered.has(this.#lowest)) this.#lowest++;
    if (!entry.abandoned) this.#count(entry, -1);
    return true;
  }

  /** Called when the last caller stops waiting. The request is kept so that its outcome can still be resolved. */
  abandon(entry: InFlight): void {
    this.#count(entry, -1);
    entry.abandoned = true;
  }

  *all(): Iterable<InFlight> {
    yield* this.ordered.values();
    yield* this.unordered.values();
  }

  /** Clears the tables for a new session, and returns their requests. */
  reset(first: FirstSequences): InFlight[] {
    const entries = [...this.all()];
    this.ordered.clear();
    this.unordered.clear();
    this.#nextOrdered = first.ordered;
    this.#nextUnordered = first.unordered;
    this.#lowest = first.ordered;
    this.newestFinished = 0;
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

/** Recent outcomes of requests whose callers stopped waiting, for `outcome()`. */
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
    evictOldest(this.#byName, OUTCOMES_MAX);
  }
}
