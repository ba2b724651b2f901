/** The services of one `kv etcd`, without its sockets, and the requests that etcd's clients send to them. */
import Long from "long";
import type { Call } from "../../../apps/etcd/calls.ts";
import { KvService } from "../../../apps/etcd/kv-service.ts";
import { LeaseService } from "../../../apps/etcd/lease-service.ts";
import { ElectionService, LockService } from "../../../apps/etcd/lock-services.ts";
import type { Compare, DeleteRangeRequest, PutRequest, RangeRequest } from "../../../apps/etcd/messages.ts";
import { Store } from "../../../apps/etcd/store.ts";
import { bytesOf, EMPTY, prefixEnd } from "../../../protocol/base/bytes.ts";
import type { Line, Scene } from "./scene.ts";

/** The client key that all API servers share. */
export const ETCD = "etcd";
const NEVER = new AbortController().signal;
const CREATE = { compare: 1, sort: 2 } as const;
const DESCEND = 2;

export interface ApiServer {
  readonly line: Line;
  readonly store: Store;
  readonly kv: KvService;
  readonly leases: LeaseService;
  readonly locks: LockService;
  readonly elections: ElectionService;
}

export async function startApiServer(scene: Scene): Promise<ApiServer> {
  const line = scene.newLine();
  const open = () => scene.connect(ETCD, line);
  const store = new Store(await open(), open, scene.world.clock, () => undefined);
  const [kv, leases] = [new KvService(store), new LeaseService(store)];
  return { line, store, kv, leases, locks: new LockService(store), elections: new ElectionService(store) };
}

export function callOf(signal: AbortSignal = NEVER): Call {
  return { signal, address: "127.0.0.1:2379", requiresLeader: false };
}

/** A client returns as soon as it cancels, while the server may still be at work. */
export function untilAborted<T>(signal: AbortSignal | undefined, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) reject(signal.reason);
    signal?.addEventListener("abort", () => reject(signal.reason), { once: true });
    work.then(resolve, reject);
  });
}

export function createdAt(key: string, revision: number): Compare {
  const create_revision = Long.fromNumber(revision);
  return { key: bytesOf(key), range_end: EMPTY, result: 0, target: CREATE.compare, create_revision };
}

export function put(key: string, value: string, lease: Long): PutRequest {
  return { key: bytesOf(key), value: bytesOf(value), lease, prev_kv: false, ignore_value: false, ignore_lease: false };
}

export function remove(key: string): DeleteRangeRequest {
  return { key: bytesOf(key), range_end: EMPTY, prev_kv: false };
}

export function get(key: string): RangeRequest {
  const { ZERO } = Long;
  return {
    key: bytesOf(key),
    range_end: EMPTY,
    limit: ZERO,
    revision: ZERO,
    sort_order: 0,
    sort_target: 0,
    serializable: false,
    keys_only: false,
    count_only: false,
    min_mod_revision: ZERO,
    max_mod_revision: ZERO,
    min_create_revision: ZERO,
    max_create_revision: ZERO,
  };
}

export function firstCreated(prefix: string): RangeRequest {
  return { ...get(prefix), range_end: bytesOf(prefixEnd(prefix) ?? ""), limit: Long.ONE, sort_target: CREATE.sort };
}

export function lastCreatedBefore(prefix: string, revision: number): RangeRequest {
  return { ...firstCreated(prefix), sort_order: DESCEND, max_create_revision: Long.fromNumber(revision - 1) };
}
