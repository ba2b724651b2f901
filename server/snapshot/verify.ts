/**
 * Verifies a snapshot file (docs/internals/snapshot-format.md; protocol section 6). The chunks must match the header,
 * certificates must prove the log after the checkpoint, and executing that log must reproduce the signed roots of W
 * members, of which one is correct.
 *
 * Only the state at the end of the log is proven. The state in the chunks is merely the claim of their sender.
 *
 * A salvaged file passes without that proof, so every caller must look at the `standing`.
 */

import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { countBefore } from "../../protocol/base/binary-search.ts";
import { bytesOf, type Digest, hex, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { assert, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { Reader } from "../../protocol/base/layout.ts";
import { KEY_BYTES_MAX, RAISED_REVISION_MAX, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { clientIdOf, publicKeysFrom } from "../../protocol/crypto/identity.ts";
import type { ClusterFile, ClusterOrigin } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { ListedClient } from "../../protocol/ordering/grants.ts";
import { decodeChunk, type ImageHeader, rootOf } from "../../protocol/ordering/image.ts";
import { type Certificate, decodeMessage } from "../../protocol/ordering/messages.ts";
import type { Retention } from "../../protocol/ordering/settings.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { EntryPages } from "../foreign/chunks.ts";
import { ForeignState, type ForeignStore, UnusableState } from "../foreign/foreign-state.ts";
import { Confirmers } from "../recovery/confirmers.ts";
import type { Executor } from "../service/executor.ts";
import { KvService } from "../service/kv-service.ts";
import { SERVICE_SPACE } from "../service/state.ts";
import type { Version } from "../service/store/contract.ts";
import { type PlacedRecord, SnapshotReader, snapshotInvalid } from "./file.ts";
import { provenBatches } from "./history-proof.ts";
import { findValue } from "./image-file.ts";
import { type Metadata, type MetadataOptions, orInvalid, readMetadata } from "./metadata.ts";
import { ScratchState } from "./scratch-state.ts";
import { hasPresentKey, isCurrent, type RootHolder, requireWithinView, type Standing } from "./standing.ts";

export interface SnapshotOptions extends MetadataOptions {
  readonly file: string;
  readonly scratchParent: string;
  readonly onProgress?: (progress: VerifyProgress) => void;
}

export interface VerifyProgress {
  readonly step: "reading" | "checking chunks" | "replaying the log" | "loading keys";
  /** Processed in this step. */
  readonly bytes: number;
  /** From 0 to 1; null if the step's total is unknown. */
  readonly share: number | null;
}

/** Returns a function that reports further bytes of this step. */
function beginStep({ onProgress }: SnapshotOptions, step: VerifyProgress["step"], total = 0): (bytes: number) => void {
  let bytes = 0;
  return (more) => {
    bytes += more;
    onProgress?.({ step, bytes, share: total > 0 ? Math.min(1, bytes / total) : null });
  };
}

export interface SnapshotSigner extends RootHolder {
  readonly signKey: Uint8Array;
  /** Whether the member still has this key in the newest known view. */
  readonly present: boolean;
  /** The member's name in the snapshot; null if the snapshot is unproven. */
  readonly name: string | null;
}

export interface SnapshotSummary {
  readonly clusterFile: ClusterFile;
  readonly standing: Standing;
  /** The view whose members signed the snapshot. */
  readonly view: View;
  /** The known views plus those proven by the snapshot's links, even in an unproven file. */
  readonly chain: ViewChain;
  /** The last instance, after the whole log was executed. */
  readonly instance: number;
  /** The history digest after `instance`. */
  readonly digest: Digest;
  readonly root: Digest;
  readonly timestampMs: number;
  readonly revision: number;
  /** The snapshot's level, at which a cluster founded from it starts. */
  readonly level: number;
  /** The number of keys in the store. */
  readonly entries: number;
  /** The number of keys with a lease. */
  readonly leased: number;
  /** The size of the state, including its client table. */
  readonly bytes: number;
  /** The instance of the checkpoint with which the snapshot begins. */
  readonly checkpoint: number;
  /** The members whose signed roots equal those computed from the file, or the member that salvaged it. */
  readonly signedBy: readonly SnapshotSigner[];
  /** The members whose signed roots differ. They may be correct, if the log made a false checkpoint true only later. */
  readonly contradictedBy: readonly RootHolder[];
  readonly sha256: Uint8Array;
}

export interface SnapshotSettings {
  /** True if every client has all rights. */
  readonly open: boolean;
  readonly maxClients: number;
  readonly history: Retention;
  readonly clientsMustEncrypt: boolean;
}

/** The contents after the last instance. The snapshot's `standing` says how far they can be trusted. */
export interface SnapshotContents extends Pick<Executor["governed"], "grants" | "rules"> {
  readonly settings: SnapshotSettings;
  /** Sorted by id. Includes expired grants, and founding clients that were revoked. */
  readonly clients: readonly ListedClient[];
  /** Names by signing key or client id (latin1), unordered. */
  readonly names: ReadonlyMap<string, string>;
  /** The newest versions, in key order. Valid only while the snapshot's state is open. */
  keys(prefix?: string): Iterable<readonly [key: string, version: Version]>;
}

export interface VerifiedSnapshot {
  readonly summary: SnapshotSummary;
  readonly contents: SnapshotContents;
  /** True if the state includes the batch that ended the view of its signers. */
  readonly endsView: boolean;
  /** The caller must close it. */
  readonly state: ScratchState;
}

/**
 * @throws QuorateError LEVEL_UNKNOWN, MEMORY_FULL; SNAPSHOT_INVALID. Its `detail.foreign` is true if the snapshot holds
 * the entries of another service than the key-value store. If too few roots match, `detail.differing` lists the members
 * with other roots. If a batch of the log cannot be executed, `detail.throwing` is its instance.
 */
export function verifySnapshot(options: SnapshotOptions): Promise<VerifiedSnapshot> {
  return withReader(options, async (reader) => {
    const advance = beginStep(options, "reading");
    const metadata = await readMetadata(reader, options, ({ bytes }) => advance(bytes.length));
    const state = await ScratchState.open(options.scratchParent);
    try {
      const replay = new Replay(options, metadata, state.asStoreAt(metadata.header));
      await replay.run(reader, state);
      return { ...(await replay.conclude()), state };
    } catch (error) {
      await state.close();
      throw error;
    }
  });
}

/**
 * Like `verifySnapshot`, for a file without a log that this process has written from verified chunks. It checks that
 * the file has the `sha256` of what was written, and that W members have signed its root, and then loads the keys.
 */
export function confirmWritten(options: SnapshotOptions, sha256: Uint8Array): Promise<Conclusion> {
  return withReader(options, async (reader) => {
    const [advance, chunks] = [beginStep(options, "reading"), new ChunksInPlace(reader)];
    const metadata = await readMetadata(reader, options, (record) => {
      advance(record.bytes.length);
      chunks.add(record);
    });
    if (!sameBytes(metadata.sha256, sha256)) throw snapshotInvalid("it differs from what was written");
    const wanted = metadata.manifest.map(({ bytes }) => bytes);
    if (chunks.lengths.join() !== wanted.join()) throw snapshotInvalid("its chunks are not those of its manifest");
    return await new Replay(options, metadata, chunks.asStoreAt(metadata.header)).conclude();
  });
}

async function withReader<T>({ file }: SnapshotOptions, use: (reader: SnapshotReader) => Promise<T>): Promise<T> {
  const reader = await SnapshotReader.open(file);
  try {
    return await use(reader);
  } catch (error) {
    const cause = error instanceof UnusableState ? explainUnusable(error) : error;
    if (cause instanceof QuorateError && cause.code === "SNAPSHOT_INVALID") {
      throw new QuorateError("SNAPSHOT_INVALID", `snapshot ${file}: ${cause.message}`, cause.detail, cause);
    }
    throw cause;
  } finally {
    await reader.close();
  }
}

type Conclusion = Omit<VerifiedSnapshot, "state">;

interface Rating {
  readonly standing: Standing;
  readonly holders: readonly RootHolder[];
}

/** The second pass over the file: stages the chunks, executes the log, and compares the roots. */
class Replay {
  readonly #options: SnapshotOptions;
  readonly #metadata: Metadata;
  readonly #foreign: ForeignState;
  readonly #confirmers: Confirmers;
  /** The service of the newest executor. */
  #service: KvService | null = null;
  /** The header of the last root that was compared. */
  #header: ImageHeader;
  #executed: Pick<Position, "instance" | "digest">;
  #certificate: Certificate | null = null;
  #chunks = 0;
  #lastKey = "";
  /** Reports the work of `#foreign`. */
  #advance: (bytes: number) => void;

  constructor(options: SnapshotOptions, metadata: Metadata, store: ForeignStore) {
    const { crypto } = options;
    const { cluster, chain, header, roots } = metadata;
    this.#options = options;
    this.#metadata = metadata;
    this.#header = header;
    this.#executed = header;
    const service = (...given: ConstructorParameters<typeof KvService>): KvService => {
      this.#service = new KvService(...given);
      return this.#service;
    };
    this.#advance = beginStep(options, "replaying the log");
    const pace = async (bytes: number): Promise<void> => this.#advance(bytes);
    // No cache, because a founding or an export reads each value once.
    this.#foreign = new ForeignState(store, { crypto, cluster, service, pace, cacheBytesMax: 0 });
    const rootsOf = (member: ReplicaId): Map<number, Digest> =>
      new Map(roots.filter(({ replica }) => replica === member).map(({ instance, root }) => [instance, root]));
    this.#confirmers = new Confirmers({ view: chain.newest, rootsOf });
    this.#confirmers.add(header.instance, metadata.root);
  }

  async run(reader: SnapshotReader, state: ScratchState): Promise<void> {
    const advance = beginStep(this.#options, "checking chunks", this.#header.bytes);
    // The manifest authenticates the chunks, and certificates the log.
    for await (const { kind, bytes } of reader.reread()) {
      if (kind === "chunk") {
        await this.#chunk(bytes, state);
        advance(bytes.length);
      } else if (kind === "history") await this.#segment(bytes);
    }
    this.#requireAllChunks();
    // A salvage with a base has log beyond its last signed root.
    if (this.#header.instance !== this.#executed.instance) await this.#compare();
  }

  /** Requires the signed roots, and loads the keys. */
  async conclude(): Promise<Conclusion> {
    const rating = this.#standing();
    this.#advance = beginStep(this.#options, "loading keys", this.#header.bytes);
    return await this.#foreign.inspect((executor) => {
      const contents = this.#contents(executor);
      const summary = this.#judged(executor, contents, rating);
      return { summary, contents, endsView: executor.view.id > summary.view.id };
    });
  }

  async #chunk(bytes: Uint8Array, state: ScratchState): Promise<void> {
    const { manifest } = this.#metadata;
    const index = this.#chunks++;
    const place = `chunk ${index + 1} of ${manifest.length}`;
    if (this.#options.crypto.sha256(bytes) !== manifest[index]?.digest) {
      throw snapshotInvalid(`${place} does not match its manifest`);
    }
    const entries = orInvalid(place, () => decodeChunk(bytes));
    if (index > 0 && (entries[0]?.[0] ?? "") <= this.#lastKey) throw snapshotInvalid(`${place} is out of order`);
    this.#lastKey = entries.at(-1)?.[0] ?? "";
    await state.append(bytes, entries);
    // The scratch state keeps some keys of each chunk in the heap.
    requireHeapRoom();
  }

  #requireAllChunks(): void {
    const { manifest } = this.#metadata;
    if (this.#chunks !== manifest.length) {
      throw snapshotInvalid(`it contains ${this.#chunks} of ${manifest.length} chunks`);
    }
  }

  async #segment(bytes: Uint8Array): Promise<void> {
    this.#requireAllChunks();
    const { crypto } = this.#options;
    const message = decodeMessage(bytes);
    const applied = this.#executed;
    const from = applied.instance + 1;
    if (
      isRejection(message) ||
      message.type !== "HISTORY" ||
      message.from !== from ||
      message.previous !== applied.digest
    ) {
      throw snapshotInvalid(`its log does not continue at instance ${from}`);
    }
    const proven = provenBatches(crypto, this.#metadata.chain, message);
    if (proven.length !== message.batches.length || proven.length === 0) {
      throw snapshotInvalid(`its log from instance ${from} on is not certified`);
    }
    this.#certificate = message.proof?.certificate ?? null;
    for (const batch of proven) {
      await this.#foreign.execute(batch).catch((error: unknown) => {
        throw error instanceof UnusableState ? explainUnusable(error, { throwing: batch.instance }) : error;
      });
      this.#executed = batch;
      if (this.#metadata.roots.some(({ instance }) => instance === batch.instance)) await this.#compare();
    }
  }

  async #compare(): Promise<void> {
    const { header, root } = await this.#foreign.computeImage();
    this.#header = header;
    this.#confirmers.add(header.instance, root);
  }

  #contents(executor: Executor): SnapshotContents {
    const { maxClients, retention: history, clientsMustEncrypt, grants, rules } = executor.governed;
    return {
      settings: { open: this.#metadata.cluster.clients === "open", maxClients, history, clientsMustEncrypt },
      ...{ grants, rules, clients: grants.all() },
      names: executor.governed.names.all,
      keys: (prefix) => this.#service?.newestVersions(prefix) ?? [],
    };
  }

  #standing(): Rating {
    const { chain, united, salvagedBy } = this.#metadata;
    const { instance } = this.#header;
    const view = chain.newest;
    requireWithinView(this.#options.crypto, united, view, this.#header);
    if (salvagedBy !== null) return { standing: "unproven", holders: [{ replica: salvagedBy, instance }] };
    const signedBy = holdersIn(this.#confirmers.matched);
    if (!this.#confirmers.believed) {
      const why = `its state is signed by ${signedBy.length} of the ${view.weakQuorum} members required`;
      const other = holdersIn(this.#confirmers.differed).map(
        (by) => `replica ${by.replica} signed a different state at instance ${by.instance}, so one of the two is false`,
      );
      const differing = [...this.#confirmers.differed.keys()];
      throw new QuorateError("SNAPSHOT_INVALID", [why, ...other].join("; "), { differing });
    }
    const current = isCurrent(united, { view, signedBy, instance, certificate: this.#certificate });
    return { standing: current ? "current" : "former", holders: signedBy };
  }

  #judged(executor: Executor, contents: SnapshotContents, { standing, holders }: Rating): SnapshotSummary {
    const { cluster, chain, united, clusterFile, header, sha256 } = this.#metadata;
    const view = chain.newest;
    if (standing !== "current") requirePossible(this.#options.crypto, contents, executor.revision);
    // Names in an unproven file are ignored, because its signer could impersonate another party.
    const names = standing === "unproven" ? null : contents.names;
    const signedBy = holders.map(({ replica, instance }) => {
      const { signKey } = memberOf(view, replica) as Member;
      const present = hasPresentKey(replica, { view, newest: united.newest });
      return { replica, instance, signKey, present, name: names?.get(latin1(signKey)) ?? null };
    });
    return {
      clusterFile,
      standing,
      view,
      chain: united,
      instance: this.#header.instance,
      digest: this.#header.digest,
      root: rootOf(this.#options.crypto, cluster.view, this.#header),
      timestampMs: this.#header.timestampMs,
      revision: executor.revision,
      level: executor.level,
      entries: this.#service?.size ?? 0,
      leased: this.#service?.leasedKeys ?? 0,
      bytes: this.#header.bytes,
      checkpoint: header.instance,
      signedBy,
      contradictedBy: holdersIn(this.#confirmers.differed),
      sha256,
    };
  }
}

function explainUnusable({ unsupported, cause }: UnusableState, detail: { throwing?: number } = {}): QuorateError {
  if (unsupported) return unsupported;
  if (cause instanceof QuorateError && cause.code === "SNAPSHOT_INVALID") return cause;
  const key = cause instanceof QuorateError ? cause.detail.key : null;
  const foreign = Array.isArray(key) && key[0] === SERVICE_SPACE.charCodeAt(0);
  const what = foreign ? "that does not belong to a key-value store" : "that no replica writes";
  return new QuorateError("SNAPSHOT_INVALID", `it contains an entry ${what}`, { foreign, ...detail }, cause);
}

function holdersIn(instances: ReadonlyMap<number, number>): RootHolder[] {
  const all = [...instances].map(([replica, instance]) => ({ replica, instance }));
  return all.sort((a, b) => a.replica - b.replica);
}

export function isOrigin(summary: SnapshotSummary, origin: Omit<ClusterOrigin, "revisionOffset">): boolean {
  const same = summary.instance === origin.instance && hex(summary.root) === origin.root;
  return same && hex(summary.sha256) === origin.snapshot && summary.clusterFile.clusterId === origin.clusterId;
}

/** The entries of a snapshot file whose chunks are verified already, as a state that is only loaded. */
class ChunksInPlace {
  readonly #reader: SnapshotReader;
  readonly #chunks: { readonly firstKey: string; readonly position: number; readonly length: number }[] = [];

  constructor(reader: SnapshotReader) {
    this.#reader = reader;
  }

  /** Takes each record of the file, in order. */
  add({ kind, bytes, position }: PlacedRecord): void {
    if (kind !== "chunk") return;
    // The file's digest is compared only at its end, so these bytes may be damaged.
    const head = new Reader(bytes);
    const firstKey = head.left < 4 ? "" : head.rawLatin1(Math.min(head.u32(), head.left));
    this.#chunks.push({ firstKey, position, length: bytes.length });
  }

  get lengths(): number[] {
    return this.#chunks.map(({ length }) => length);
  }

  asStoreAt(applied: Position): ForeignStore {
    return {
      applied,
      get: (key) => this.#get(key),
      write: async () => assert(false, "no batch is executed on chunks in place"),
      remove: async () => {},
      snapshot: async () => ({ applied, chunks: () => this.#pages(), close: async () => {} }),
    };
  }

  /** Reads a whole chunk. A load asks only for the level, the rules and the quotas. */
  #get(key: string): Uint8Array | undefined {
    const chunk = this.#chunks[countBefore(this.#chunks, ({ firstKey }) => firstKey <= key) - 1];
    return chunk && findValue(key, this.#reader.readSync(chunk), chunk.length);
  }

  async *#pages(): EntryPages {
    for await (const { kind, bytes } of this.#reader.reread()) if (kind === "chunk") yield decodeChunk(bytes);
  }
}

/**
 * The largest counter value accepted. No real cluster reaches it, even after the highest `raiseRevision`, and it leaves
 * a quarter of all safe integers as headroom.
 */
const COUNTER_MAX = RAISED_REVISION_MAX + 2 ** 51;
const SHOWN_KEY_BYTES = 32;

/**
 * Rejects entries that no correct replica writes (docs/internals/snapshot-format.md, "Standing"). A forged state could
 * otherwise list one client but grant rights to another, or contain a counter whose overflow halts every replica of the
 * new cluster.
 *
 * `revision` is the store's. Reads every value. @throws QuorateError SNAPSHOT_INVALID
 */
function requirePossible(crypto: Crypto, contents: SnapshotContents, revision: number): void {
  const forged = (why: string): Error => snapshotInvalid(`it is forged: ${why}; use another snapshot`);
  if (revision > COUNTER_MAX) throw forged(`no cluster can reach revision ${revision}`);
  for (const client of contents.clients) {
    if (client.type !== "granted" || clientIdOf(crypto, publicKeysFrom(client.keys)) === latin1(client.id)) continue;
    throw forged(`the grant of client ${hex(client.id)} has the keys of another client`);
  }
  for (const [key, entry] of contents.keys()) {
    const isCounted = entry.createRevision <= revision && entry.version <= COUNTER_MAX;
    if (isCounted && key.length <= KEY_BYTES_MAX && entry.value().length <= VALUE_BYTES_MAX) continue;
    const what = isCounted ? "size" : "revision or version";
    throw forged(
      `the key that begins with the bytes ${hex(bytesOf(key.slice(0, SHOWN_KEY_BYTES)))} has an impossible ${what}`,
    );
  }
}
