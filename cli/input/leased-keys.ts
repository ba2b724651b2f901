/**
 * `kv restore` and `kv import` cannot copy a lease, so the user must say what becomes of the keys that had one. A
 * lock's key needs no such choice, because it means nothing without its holder.
 */
import { bytesOf, fromHex, hex, latin1 } from "../../protocol/base/bytes.ts";
import { isLockKey } from "../../protocol/store/lock-queue.ts";
import type { SnapshotContents } from "../../server/snapshot/verify.ts";
import { NamedKeys } from "../terminal/named-keys.ts";
import type { KeyValue } from "./jsonl.ts";

/** Stands for the lease of Consul's locks and semaphores. Of its other keys, an export shows no session. */
export const CONSUL_LOCK = "consul";

export const LEASED_CHOICES =
  "add --leased-ttl TIME to keep such keys with a new TTL, or --leased-keys skip to leave them out";

const LEASE_ID = /^[0-9a-f]{16}$/;

type Leased = Pick<KeyValue, "key" | "lease">;

/** Whether the key waited for a lock or election, or held it, in whichever cluster. */
export function wasQueued({ key, lease }: Leased): boolean {
  return lease !== undefined && LEASE_ID.test(lease) && isLockKey(latin1(key), latin1(fromHex(lease)));
}

export function needsChoice(record: Leased): boolean {
  return record.lease !== undefined && record.lease !== CONSUL_LOCK && !wasQueued(record);
}

/** The keys of a snapshot that need a choice. */
export function leasedKeysIn(contents: Pick<SnapshotContents, "keys">): NamedKeys {
  const found = new NamedKeys();
  for (const [name, { lease }] of contents.keys()) {
    if (lease !== "" && needsChoice({ key: bytesOf(name), lease: hex(bytesOf(lease)) })) found.add(bytesOf(name));
  }
  return found;
}
