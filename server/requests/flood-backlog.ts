/**
 * Undoes what a flood leaves behind when the flood guard cuts it off (protocol section 8, "Floods"): pending requests,
 * which would slow every batch for seconds, and a queue that counts as crowded. It is as if the replica had refused
 * those requests. One that any member has forwarded stays, so no leader is blamed for it.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { RequestQueue } from "../consensus/queue/request-queue.ts";
import type { ClientConnection } from "../network/base/contract.ts";

export type BacklogQueue = Pick<RequestQueue, "pendingRequests" | "find" | "forget"> & { readonly crowded?: boolean };

export class FloodBacklog {
  readonly #queue: () => BacklogQueue;
  /** The clients that were cut off since the last pass of the event loop. */
  readonly #clients = new Set<Digest>();
  /** Whom the queue has refused since it became crowded. */
  #refused: { readonly account: Digest; cutOff: boolean } | "several" | null = null;

  constructor(queue: () => BacklogQueue) {
    this.#queue = queue;
  }

  /** Whether the queue has recently refused requests, other than those of a flood that is over. */
  get crowded(): boolean {
    const refused = this.#refused;
    return this.#queue().crowded === true && (refused === null || refused === "several" || !refused.cutOff);
  }

  refused(account: Digest): void {
    this.#refused ??= { account, cutOff: false };
    const refused = this.#refused;
    if (refused !== "several" && refused.account !== account) this.#refused = "several";
  }

  cutOff({ client, account }: ClientConnection): void {
    this.#clients.add(client);
    if (this.#refused !== "several" && this.#refused?.account === account) this.#refused.cutOff = true;
  }

  /** Runs once per pass of the event loop. */
  runPass(): void {
    if (this.#refused !== null && !this.#queue().crowded) this.#refused = null;
    if (this.#clients.size === 0) return;
    const queue = this.#queue();
    for (const { client, key } of queue.pendingRequests()) {
      const entry = this.#clients.has(client) ? queue.find(key) : undefined;
      if (entry?.state !== "waiting" || entry.source !== "client") continue;
      if (entry.holders.size === 0 && entry.announcedUs === null && entry.urgentUs === null) queue.forget(key);
    }
    this.#clients.clear();
  }
}
