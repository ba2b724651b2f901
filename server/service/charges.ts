/**
 * The extra cost charged to each client for the last batch (protocol section 8, "Work and results"). Charges only delay
 * later requests: they are not replicated state, and no result depends on them.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { evictOldest } from "../../protocol/base/eviction.ts";

const REPEATABLE_MAX = 16_384;

export class Charges {
  /**
   * Extra work per client, in `REQUEST_COST` units. It delays a client only while other clients are waiting. Includes
   * every client in `pausesMs`.
   */
  work: Map<Digest, number> | null = null;
  /** Delays for wasting log space. They apply even if no other client waits. */
  pausesMs: Map<Digest, number> | null = null;
  /** Recently executed statements and RESOLVEs, which the client table does not deduplicate. */
  readonly #repeatable = new Set<Digest>();

  beginBatch(): void {
    this.work = null;
    this.pausesMs = null;
  }

  charge(client: Digest, cost: number): void {
    this.work ??= new Map();
    this.work.set(client, (this.work.get(client) ?? 0) + cost);
  }

  pause(client: Digest, ms: number): void {
    this.charge(client, 0);
    this.pausesMs ??= new Map();
    this.pausesMs.set(client, (this.pausesMs.get(client) ?? 0) + ms);
  }

  /** Charges once per `digest`: otherwise a leader could inflate a client's charges by replaying its request. */
  chargeOnce(digest: Digest, client: Digest, cost: number): void {
    if (this.#repeatable.has(digest)) return;
    this.#repeatable.add(digest);
    evictOldest(this.#repeatable, REPEATABLE_MAX);
    if (cost > 0) this.charge(client, cost);
  }

  wasCharged(digest: Digest): boolean {
    return this.#repeatable.has(digest);
  }
}
