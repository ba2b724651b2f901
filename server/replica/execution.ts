/**
 * Executes decided batches in order, and writes the state to disk afterwards (write-behind.ts).
 *
 * Invariants:
 * 1. This replica executes a batch only after its own journal holds the batch as decided. So the state store is never ahead of the journal.
 *    This rule delays no reply, because replies must wait for the journal anyway.
 * 2. The state of a view does not reach the disk before the view link to that view. Otherwise the next start could not prove this view.
 */
import type { Batch } from "../../protocol/ordering/batch.ts";
import type { StateSnapshot } from "../../storage/base/contract.ts";
import type { Decision } from "../consensus/state/contract.ts";
import type { OrderedReply } from "../service/executor.ts";
import type { ReplicaParts } from "./contract.ts";
import { WriteBehind, type WritingReplica } from "./write-behind.ts";

export interface Executed {
  readonly batch: Batch;
  readonly replies: readonly OrderedReply[];
  /** The envelopes of the requests, as the leader proposed them. Empty if this replica did not get the batch in a proposal. */
  readonly envelopes: readonly Uint8Array[];
  readonly tookUs: number;
  /** True if the batch raised the level. */
  readonly raised: boolean;
}

export class Execution {
  readonly #parts: ReplicaParts;
  readonly #writeBehind: WriteBehind;
  /** Decided batches that are not executed yet, oldest first. */
  readonly #decided: Decision[] = [];
  /** The journal holds all batches up to this instance as decided. */
  #durableUpTo: number;

  constructor(parts: ReplicaParts, replica: WritingReplica) {
    this.#parts = parts;
    this.#writeBehind = new WriteBehind(parts, replica);
    this.#durableUpTo = parts.start.lastDecided.instance;
  }

  /** The number of decided batches that wait to be executed. */
  get backlog(): number {
    return this.#decided.length;
  }

  /** Adds the next decided batch. It is executed when it is durable: when the journal holds it as decided. */
  decided(decision: Decision): void {
    this.#decided.push(decision);
  }

  /** Called when the journal holds every batch up to this instance as decided. */
  durable(instance: number): void {
    this.#durableUpTo = instance;
  }

  /** True if the next batch may execute: it is durable, and the state store is not too far behind. */
  get due(): boolean {
    const next = this.#decided[0];
    return next !== undefined && next.instance <= this.#durableUpTo && !this.#writeBehind.full;
  }

  /** Executes the next batch. Returns null if no batch may execute yet. */
  next(): Executed | null {
    if (!this.due) return null;
    const { instance, digest, batch, envelopes } = this.#decided.shift() as Decision;
    const { executor, clock, observer } = this.#parts;
    const sinceUs = clock.nowUs();
    const { level } = executor;
    const replies = executor.execute(batch, digest);
    const tookUs = clock.nowUs() - sinceUs;
    observer.phase("execute", tookUs / 1_000_000);
    let bytes = 0;
    let commands = 0;
    for (const request of batch.requests) {
      bytes += request.bytes.length;
      commands += request.commands.length;
    }
    this.#writeBehind.executed(bytes, commands);
    observer.decided({ instance, requests: batch.requests.length, bytes, digest });
    return { batch, replies, envelopes, tookUs, raised: executor.level > level };
  }

  // ---- the state on disk

  /**
   * True while the executed state belongs to a view whose view link is not on disk yet. The state must not be written then, because the
   * next start could not prove this view.
   */
  get aheadOfLinks(): boolean {
    return this.#parts.executor.view.id > this.#parts.views.stored;
  }

  /** Writes the changes that were made since the last write, if the next write is due. */
  write(): void {
    if (!this.aheadOfLinks) this.#writeBehind.write();
  }

  /** Asks for a snapshot of the state after the last executed instance (`WriteBehind.cut`). Returns false if `then` will not be called. */
  cut(then: (snapshot: StateSnapshot) => void): boolean {
    return !this.aheadOfLinks && this.#writeBehind.cut(then);
  }

  /**
   * Writes everything that was executed. If the view link is not on disk yet, the state is not written, and the next start executes the
   * batches in the journal again.
   */
  async finish(): Promise<void> {
    if (!this.aheadOfLinks) await this.#writeBehind.finish();
  }
}
