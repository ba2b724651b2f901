/**
 * Fetches the last decided batch, which a replica lacks if its state came from a checkpoint, and which a SYNC may have
 * to carry (protocol section 5). With the history digest before it, it must hash to the decided digest.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import type { Position } from "../../../protocol/base/position.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import { BATCH_FETCH_RETRY_US, type BatchFetch, type Candidate, nextFetch } from "../state/running-instance.ts";
import { candidateOf } from "./proposal.ts";

export class LastBatch {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  #candidate: Candidate | null = null;
  #fetch: BatchFetch | null = null;

  constructor(context: CoreContext, queue: RequestQueue) {
    this.#context = context;
    this.#queue = queue;
  }

  find(digest: Digest): Candidate | null {
    return this.#candidate?.digest === digest ? this.#candidate : null;
  }

  ask({ instance, digest }: Position, regency: number, sources: readonly ReplicaId[]): void {
    const { nowUs, self, view } = this.#context;
    const next = nextFetch(this.#fetch, { digest, sources, self, nowUs });
    if (!next) return;
    this.#fetch = next.fetch;
    this.#context.send(next.source, { type: "FETCH_HISTORY", view: view.id, regency, from: instance, to: instance });
    this.#context.emit({ type: "wake", atUs: nowUs + BATCH_FETCH_RETRY_US });
  }

  /** True if the answer had the batch. */
  onHistory(message: MessageOf<"HISTORY">, last: Position): boolean {
    const { instance, digest } = last;
    const [bytes] = message.batches;
    if (this.#fetch?.digest !== digest || message.from !== instance || !bytes) return false;
    const below: Position = { instance: instance - 1, digest: message.previous, timestampMs: 0 };
    const candidate = candidateOf(this.#context, this.#queue, below, bytes);
    if (isRejection(candidate) || candidate.digest !== digest) return false;
    this.#candidate = candidate;
    this.#fetch = null;
    return true;
  }
}
