/**
 * Drops the pending requests of clients that the flood guard has cut off, which would slow every batch for seconds (protocol section 8,
 * "Floods"). It is as if the replica had refused them: a request that any member has forwarded stays, so no leader is blamed for one.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { RequestQueue } from "../consensus/queue/request-queue.ts";

export type BacklogQueue = Pick<RequestQueue, "pendingRequests" | "find" | "forget">;

export function dropBacklog(queue: BacklogQueue, clients: ReadonlySet<Digest>): void {
  for (const { client, key } of queue.pendingRequests()) {
    const entry = clients.has(client) ? queue.find(key) : undefined;
    if (entry?.state !== "waiting" || entry.source !== "client") continue;
    if (entry.holders.size === 0 && entry.announcedUs === null && entry.urgentUs === null) queue.forget(key);
  }
}
