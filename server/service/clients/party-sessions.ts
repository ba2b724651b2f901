/**
 * Keeps each party's sessions and cached replies within its bounds (docs/internals/rules.md, "Bounds per party").
 * Nothing is refused. The party's client that holds the most gives way, so a public key displaces only itself.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { type SessionBounds, sessionBounds } from "../../../protocol/governance/party-bounds.ts";
import { type Client, longestUnused } from "./client-records.ts";
import type { ClientStore } from "./client-store.ts";

export interface BoundedParties {
  readonly parties: readonly string[];
  quotaOf(party: string): number | null;
  /** Sorted. */
  keysOf(party: string): readonly Digest[];
}

const recordsOf = ({ sessions, sequences }: Client): number => sessions.size + sequences;
const bytesOf = ({ cachedBytes }: Client): number => cachedBytes;

export function boundSessions(store: ClientStore, { parties, quotaOf, keysOf }: BoundedParties, nowMs: number): void {
  for (const party of parties) {
    const quota = quotaOf(party);
    if (quota === null) continue;
    const bounds = sessionBounds(quota, parties.length);
    if (store.records <= bounds.records && store.cachedBytes <= bounds.replyBytes) continue;
    shrink(
      store,
      keysOf(party).flatMap((id) => store.clients.get(id) ?? []),
      bounds,
      nowMs,
    );
  }
}

function shrink(store: ClientStore, clients: readonly Client[], bounds: SessionBounds, nowMs: number): void {
  reduce(clients, recordsOf, bounds.records, (client) => {
    if (client.sessions.size > 1) store.evictSession(longestUnused(client, null));
    else store.retire(client, nowMs, true);
  });
  reduce(clients, bytesOf, bounds.replyBytes, (client) => store.dropReplies(client, client.cachedBytes - 1));
}

/** Calls `drop` for the largest client, the first of equals, until the total is within `most`. */
function reduce(
  clients: readonly Client[],
  sizeOf: (client: Client) => number,
  most: number,
  drop: (client: Client) => void,
): void {
  for (let total = clients.reduce((sum, client) => sum + sizeOf(client), 0); total > most; ) {
    const largest = clients.reduce((a, b) => (sizeOf(b) > sizeOf(a) ? b : a));
    total -= sizeOf(largest);
    drop(largest);
    total += sizeOf(largest);
  }
}
