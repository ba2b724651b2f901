/**
 * The accounts that have urgent requests (protocol section 5, "The backstop").
 *
 * Invariant: keys without rights do not raise `competing`. Only a statement can come from one, and all statements count
 * as one account.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { ClientQueue, PendingRequest } from "./client-queue.ts";

export class UrgentAccounts {
  readonly queues = new Set<ClientQueue>();
  /** The number of urgent requests of each account; under null, of statements. */
  readonly #counts = new Map<ClientQueue | null, number>();

  get competing(): number {
    return this.#counts.size;
  }

  add(entry: PendingRequest): void {
    entry.queue.urgent = (entry.queue.urgent ?? new Set()).add(entry);
    this.queues.add(entry.queue);
    this.#count(entry, 1);
  }

  delete(entry: PendingRequest): void {
    const { urgent } = entry.queue;
    if (!urgent?.delete(entry)) return;
    if (urgent.size === 0) this.queues.delete(entry.queue);
    this.#count(entry, -1);
  }

  #count({ request, queue }: PendingRequest, sign: 1 | -1): void {
    const key = request.kind === "administer" ? null : queue;
    const count = (this.#counts.get(key) ?? 0) + sign;
    assert(count >= 0, "only an urgent request stops being urgent");
    if (count > 0) this.#counts.set(key, count);
    else this.#counts.delete(key);
  }
}
