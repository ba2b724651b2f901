/**
 * Divides a budget for FORWARDs among the accounts, round robin (protocol section 8, "Waiting creates no work").
 *
 * Invariant: between two slots of an account, each other one forwards at most `SLOT_BYTES` or one request.
 */
import { assert } from "../../../protocol/base/errors.ts";
import { SMALL_ENTRY_BYTES } from "../deadlines/timing.ts";
import type { ClientQueue, PendingRequest } from "../queue/client-queue.ts";
import { PUSHED_BYTES_MAX } from "../queue/confirmation.ts";
import { isForwarded } from "../queue/quotas.ts";
import type { LinkBudget } from "../state/link-budget.ts";

const SLOT_BYTES = 2 * SMALL_ENTRY_BYTES;
/** An ANNOUNCE with one digest, which also covers the header of a FORWARD. */
const MESSAGE_BYTES = 48;

export function forwardedBytes({ request: { bytes }, envelope }: PendingRequest): number {
  // A larger request is only announced by its digest.
  return MESSAGE_BYTES + (bytes.length > PUSHED_BYTES_MAX ? 0 : bytes.length + envelope.length);
}

/** First an account's oldest and assured requests, even if a member brought them before their client did. */
function rankOf(entry: PendingRequest): number {
  if (isForwarded(entry) ? entry.asked : entry.assured || entry === entry.queue.oldest) return 0;
  return entry.holders.size > 0 ? 1 : 2;
}

export class ForwardScheduler {
  readonly budget: LinkBudget;
  /** The accounts with a due request, the next one first. */
  readonly #order = new Set<ClientQueue>();

  constructor(budget: LinkBudget) {
    this.budget = budget;
  }

  take(due: readonly PendingRequest[]): PendingRequest[] {
    if (due.length + this.#order.size === 0 || !this.budget.hasRoom) return [];
    const waiting = new Map<ClientQueue, PendingRequest[]>();
    for (const entry of due) if (!waiting.get(entry.queue)?.push(entry)) waiting.set(entry.queue, [entry]);
    for (const queue of waiting.keys()) this.#order.add(queue);
    const taken: PendingRequest[] = [];
    for (const queue of this.#order) {
      if (!this.budget.hasRoom) break;
      const entries = waiting.get(queue) ?? [];
      entries.sort((a, b) => rankOf(a) - rankOf(b) || a.forwardedUs - b.forwardedUs || 0);
      let [count, bytes] = [0, 0];
      for (const entry of entries) {
        // The first request is always taken, or one above the limit would never be forwarded.
        if (count > 0 && bytes + forwardedBytes(entry) > SLOT_BYTES) break;
        bytes += forwardedBytes(entry);
        count++;
      }
      assert(count <= 1 || bytes <= SLOT_BYTES, "a turn is bounded");
      taken.push(...entries.splice(0, count));
      this.budget.spend(bytes);
      this.#order.delete(queue);
      if (entries.length > 0) this.#order.add(queue);
    }
    return taken;
  }
}
