/** Builders of requests, batches and executors for the tests of server/service. */

import { type Digest, hex, utf8 } from "../../../protocol/base/bytes.ts";
import { decode } from "../../../protocol/base/codec.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import { decodeRequest, encodeRequest, encodeResolve, type Request } from "../../../protocol/ordering/request.ts";
import { type View, viewOf } from "../../../protocol/ordering/view.ts";
import {
  type Command,
  commandSchema,
  decodeResolution,
  decodeResults,
  encodeCommand,
  type Resolution,
  type Result,
} from "../../../protocol/store/commands.ts";
import type { ServiceState } from "../../../server/service/contract.ts";
import { type BatchOutcome, Executor } from "../../../server/service/executor.ts";
import type { ExecutorOptions, Founding } from "../../../server/service/executor-options.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { decodeResult } from "../../support/results.ts";

export const CLUSTER = nodeCrypto.sha256(utf8("a cluster"));
export const GENESIS = nodeCrypto.sha256(utf8("genesis"));
export const ALICE = nodeCrypto.sha256(utf8("alice"));
export const BOB = nodeCrypto.sha256(utf8("bob"));
export const CAROL = nodeCrypto.sha256(utf8("carol"));

export type StoredMap = Map<string, Uint8Array>;

export interface RequestOptions {
  cluster?: Digest;
  client?: Digest;
  session?: number;
  sequence?: number;
  ackedBelow?: number;
  deadlineMs?: number;
  kind?: Request["kind"];
  commands?: readonly Uint8Array[];
}

export function put(key: string, value = "v", ifRevision: number | null = null): Uint8Array {
  return encodeCommand({ type: "put", key: utf8(key), value: utf8(value), ifRevision });
}

export function get(key: string): Uint8Array {
  return encodeCommand({ type: "get", key: utf8(key) });
}

export function command(value: Command): Uint8Array {
  return encodeCommand(value);
}

/** Decodes a command of level 0 or 1. @throws Malformed */
export function decodeCommand(bytes: Uint8Array): Command {
  return decode(commandSchema, bytes);
}

export function request(options: RequestOptions = {}): Request {
  const { client = ALICE, session = 1000, sequence = 1, ackedBelow = 0, deadlineMs = 0, kind = "ordered" } = options;
  const { commands = [put("key", `${sequence}`)], cluster = CLUSTER } = options;
  const fields = { cluster, client, session, sequence, ackedBelow, kind, deadlineMs, commands };
  return decodeRequest(nodeCrypto, encodeRequest(fields));
}

export function resolve(target: { session?: number; sequence: number }, options: RequestOptions = {}): Request {
  const commands = [encodeResolve({ session: target.session ?? 1000, sequence: target.sequence })];
  return request({ sequence: 900_000, ...options, kind: "resolve", commands });
}

export const kv = (state: ServiceState, level = () => 0): KvService => new KvService(state, level);

/** A first view with these administrators. */
export function viewWith(administrators: readonly Uint8Array[], administratorThreshold = 1): View {
  const key = new Uint8Array(32);
  const member = { id: 0, signKey: key, boxKey: key, host: "localhost", clientPort: 1, peerPort: 2, adminPort: 3 };
  const options = { id: 0, cluster: CLUSTER, mode: "cft", f: 0, members: [member] } as const;
  return viewOf(nodeCrypto, { ...options, administrators, administratorThreshold });
}

export type BenchOptions = Partial<ExecutorOptions> & { store?: StoredMap };

/** An executor with a Map for a disk, fed request by request. */
export class Bench {
  readonly store: StoredMap;
  executor: Executor;
  /** The outcome of the last call of `batch`. */
  lastBatch: BatchOutcome = {
    replies: [],
    deferred: null,
    full: null,
    work: null,
    pausesMs: null,
    revoked: [],
    move: null,
  };
  readonly #options: BenchOptions;

  constructor(options: BenchOptions = {}) {
    this.#options = options;
    this.store = options.store ?? new Map();
    this.executor = this.#start({ instance: 0, digest: GENESIS, timestampMs: 0 });
  }

  #start(applied: ExecutorOptions["applied"]): Executor {
    const founding: Founding = { cluster: CLUSTER, clients: "open", view: viewWith([]), maxClients: 100 };
    const base = { crypto: nodeCrypto, ...founding, stored: this.store, applied, service: kv };
    const executor = new Executor({ ...base, ...this.#options, applied, stored: this.store });
    for (const key of [...this.store.keys()].sort(byteOrder)) {
      executor.loader.load(key, Buffer.from(this.store.get(key) as Uint8Array));
    }
    return executor;
  }

  /** Executes one batch at the given time (the previous one's by default). */
  batch(requests: readonly Request[], timestampMs = this.executor.applied.timestampMs): OrderedReply[] {
    const instance = this.executor.applied.instance + 1;
    const batch: Batch = { instance, timestampMs, requests };
    this.lastBatch = this.executor.execute(batch, nodeCrypto.sha256(utf8(`history ${instance}`)));
    return this.lastBatch.replies;
  }

  /** Executes one request in a batch of its own. */
  one(value: Request, timestampMs?: number): OrderedReply {
    return only(this.batch([value], timestampMs));
  }

  /** Takes a group and writes it to the store; the executor does not learn that it is durable. */
  write(): boolean {
    const group = this.executor.takeGroup();
    if (!group) return false;
    for (const [key, value] of group.changes) {
      if (value) this.store.set(key, new Uint8Array(value));
      else this.store.delete(key);
    }
    return true;
  }

  /** Starts again from an earlier content of the store. */
  restore(entries: Iterable<readonly [string, Uint8Array]>, applied: ExecutorOptions["applied"]): void {
    this.store.clear();
    for (const [key, value] of entries) this.store.set(key, value);
    this.executor = this.#start(applied);
  }

  /** Writes what is left, then starts again from what is stored. */
  restart(): void {
    const { applied } = this.executor;
    this.write();
    this.executor = this.#start(applied);
  }
}

export function byteOrder(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function only<T>(values: readonly T[]): T {
  const [value] = values;
  if (value === undefined || values.length !== 1) throw new Error(`expected one, got ${values.length}`);
  return value;
}

/** The results of an OK reply, decoded. */
export function resultsOf(reply: { result: Uint8Array | null }): Result[] {
  if (!reply.result) throw new Error("the reply is gone");
  return decodeResults(reply.result).map(decodeResult);
}

/** Bytes compared by content: some are Buffers, some are not. */
export function hexOf(bytes: Uint8Array | null): string | null {
  return bytes && hex(bytes);
}

export function resolutionOf(reply: OrderedReply): Resolution {
  if (reply.status !== "OK" || !reply.result) throw new Error(`no resolution but ${reply.status}`);
  return decodeResolution(reply.result);
}

/** A stored map as comparable text, sorted. */
export function dump(store: StoredMap): string[] {
  return [...store]
    .sort(([a], [b]) => byteOrder(a, b))
    .map(([key, value]) => `${Buffer.from(key, "latin1").toString("hex")}=${Buffer.from(value).toString("hex")}`);
}
