/**
 * Verifies a snapshot file (docs/internals/snapshot-format.md; protocol section 6). The chunks must match the header,
 * certificates must prove the log after the checkpoint, and executing that log must reproduce the signed roots of W
 * members, of which one is correct.
 *
 * Only the state at the end of the log is proven. The state in the chunks is merely the claim of their sender.
 *
 * A salvaged file passes without that proof, so every caller must look at the `standing`.
 */

import { type Digest, hex, latin1, textOf } from "../../protocol/base/bytes.ts";
import { decode } from "../../protocol/base/codec.ts";
import { decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { isLevelUnknown } from "../../protocol/base/levels.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  type Cluster,
  type ClusterFile,
  type ClusterOrigin,
  clusterOf,
  parseClusterFile,
  shortId,
} from "../../protocol/membership/cluster.ts";
import { editsOf } from "../../protocol/membership/cluster-edits.ts";
import { decodeLink, followLinks, ViewChain } from "../../protocol/membership/view-chain.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import {
  type ChunkSummary,
  decodeChunk,
  decodeManifest,
  type ImageHeader,
  rootOf,
  rootStatement,
} from "../../protocol/ordering/image.ts";
import { type Certificate, decodeMessage, imageHeaderSchema } from "../../protocol/ordering/messages.ts";
import { type Member, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import { Executor } from "../service/executor.ts";
import { foundingOf } from "../service/executor-options.ts";
import { KvService } from "../service/kv-service.ts";
import { SERVICE_SPACE } from "../service/state.ts";
import type { SnapshotContents } from "./contents.ts";
import {
  type RootOfMember,
  rootsSchema,
  SnapshotReader,
  salvageSchema,
  salvageStatement,
  snapshotInvalid,
} from "./file.ts";
import { provenBatches } from "./history-proof.ts";
import { requirePossible } from "./possible.ts";
import { ScratchState } from "./scratch-state.ts";
import {
  hasPresentKey,
  isCurrent,
  type RootHolder,
  requireWithinView,
  type Standing,
  unitedChain,
} from "./standing.ts";

export interface SnapshotOptions {
  readonly file: string;
  readonly crypto: Crypto;
  /** The cluster that the snapshot must belong to. If null, its embedded cluster file is trusted unverified. */
  readonly clusterFile: ClusterFile | null;
  /** The verified views of `clusterFile`. Without them, the view links in the snapshot are all that is known. */
  readonly known?: ViewChain | undefined;
  readonly scratchParent: string;
  readonly onProgress?: (progress: { readonly bytes: number; readonly bytesTotal: number }) => void;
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
  /** The number of keys with a lease, which a cluster founded from the snapshot does not inherit. */
  readonly leased: number;
  /** The size of the state, including its client table. */
  readonly bytes: number;
  /** The instance of the checkpoint with which the snapshot begins. */
  readonly checkpoint: number;
  /** The members whose signed roots equal those computed from the file, or the member that salvaged it. */
  readonly signedBy: readonly SnapshotSigner[];
  /** The members whose signed roots differ. */
  readonly contradictedBy: readonly RootHolder[];
  readonly sha256: Uint8Array;
}

export interface VerifiedSnapshot {
  readonly summary: SnapshotSummary;
  readonly contents: SnapshotContents;
  /** The caller must close it. */
  readonly state: ScratchState;
}

/**
 * @throws QuorateError LEVEL_UNKNOWN; SNAPSHOT_INVALID, whose `detail.foreign` is true if the snapshot holds the
 * entries of another service than the key-value store
 */
export async function verifySnapshot(options: SnapshotOptions): Promise<VerifiedSnapshot> {
  const reader = await SnapshotReader.open(options.file);
  try {
    const frame = await readFrame(reader, options);
    const state = await ScratchState.open(options.scratchParent);
    try {
      return await new Replay(options, frame, state).run(reader);
    } catch (error) {
      await state.close();
      throw error;
    }
  } catch (cause) {
    if (cause instanceof QuorateError && cause.code === "SNAPSHOT_INVALID") {
      throw new QuorateError("SNAPSHOT_INVALID", `snapshot ${options.file}: ${cause.message}`, cause.detail, cause);
    }
    throw cause;
  } finally {
    await reader.close();
  }
}

/** The snapshot's metadata: everything except the chunks and the log, checked as far as possible without them. */
interface Frame {
  readonly clusterFile: ClusterFile;
  readonly cluster: Cluster;
  /** The chain from the first view to the one whose members signed the roots. */
  readonly chain: ViewChain;
  /** `chain`, or the known one if that is longer. */
  readonly united: ViewChain;
  /** The member that signed an unproven file. */
  readonly salvagedBy: ReplicaId | null;
  readonly header: ImageHeader;
  readonly root: Digest;
  readonly manifest: readonly ChunkSummary[];
  readonly roots: readonly RootOfMember[];
  readonly sha256: Uint8Array;
}

function orInvalid<T>(what: string, decode: () => T): T {
  const value = decoded(decode);
  if (isRejection(value)) throw snapshotInvalid(`its ${what} is malformed (${value.code})`);
  return value;
}

const BROKEN_CHAIN = "its view links do not form a chain";

/** The first pass over the file, which checks its integrity. */
async function readFrame(reader: SnapshotReader, options: SnapshotOptions): Promise<Frame> {
  const { crypto } = options;
  const found = new Map<string, Uint8Array>();
  const links: Uint8Array[] = [];
  const records = reader.records();
  let next = await records.next();
  for (; !next.done; next = await records.next()) {
    const { kind, bytes } = next.value;
    // Reject invalid links early, so that millions of empty records cannot exhaust memory.
    if (kind === "link" && isRejection(decodeLink(bytes))) throw snapshotInvalid(BROKEN_CHAIN);
    if (kind === "link") links.push(bytes);
    else if (kind !== "chunk") found.set(kind, bytes);
  }
  const part = (kind: string): Uint8Array => found.get(kind) as Uint8Array;
  const { clusterFile, cluster } = clusterIn(part("cluster"), options);
  const chain = followLinks(crypto, ViewChain.of(cluster.view), links);
  if (isRejection(chain)) throw snapshotInvalid(BROKEN_CHAIN);
  const united = unitedChain(crypto, { inFile: chain, known: options.known ?? ViewChain.of(cluster.view) });
  const header = orInvalid("header", () => decode(imageHeaderSchema, part("header")));
  const manifest = orInvalid("manifest", () => decodeManifest(part("manifest")));
  const bytes = manifest.reduce((sum, chunk) => sum + chunk.bytes, 0);
  if (
    crypto.sha256(part("manifest")) !== header.manifest ||
    manifest.length !== header.chunks ||
    bytes !== header.bytes
  ) {
    throw snapshotInvalid("its manifest does not match its header");
  }
  const roots = orInvalid("list of roots", () => decode(rootsSchema, part("roots")));
  const view = chain.newest;
  for (const { replica, instance, root, signature } of roots) {
    const member = memberOf(view, replica);
    if (!member)
      throw snapshotInvalid(
        `it contains a state root from replica ${replica}, which is not a member of view ${view.id}`,
      );
    const statement = rootStatement(cluster.id, { view: view.id, instance, root });
    if (!crypto.verifyRelayed(member.signKey, statement, signature)) {
      throw snapshotInvalid(`the signature of replica ${replica} on its state root at instance ${instance} is invalid`);
    }
  }
  const root = rootOf(crypto, cluster.view, header);
  const salvage = found.get("salvage");
  if (salvage && (found.has("history") || roots.length > 0)) {
    throw snapshotInvalid("it is marked as salvaged, but has a log or signed state roots");
  }
  const salvagedBy = salvage ? salvagerOf(crypto, salvage, { view, root }) : null;
  return { clusterFile, cluster, chain, united, salvagedBy, header, root, manifest, roots, sha256: next.value };
}

function salvagerOf(crypto: Crypto, record: Uint8Array, { view, root }: { view: View; root: Digest }): ReplicaId {
  const { replica, signature } = orInvalid("salvage record", () => decode(salvageSchema, record));
  const member = memberOf(view, replica);
  if (member && crypto.verify(member.signKey, salvageStatement(view, root), signature)) return replica;
  throw snapshotInvalid(
    `it names replica ${replica} of view ${view.id} as its source, but has no valid signature from that replica`,
  );
}

function clusterIn(bytes: Uint8Array, options: SnapshotOptions): { clusterFile: ClusterFile; cluster: Cluster } {
  const embedded = textOf(bytes);
  if (embedded === null) throw snapshotInvalid("its cluster file is malformed");
  try {
    const clusterFile = parseClusterFile(embedded, "its cluster file");
    const cluster = clusterOf(options.crypto, clusterFile);
    if (!options.clusterFile) return { clusterFile, cluster };
    const expected = clusterOf(options.crypto, options.clusterFile);
    if (expected.genesis !== cluster.genesis) {
      throw snapshotInvalid(
        expected.id === cluster.id
          ? `the specified cluster file differs from the one in the snapshot: ${editsOf(clusterFile, options.clusterFile)}`
          : `it belongs to cluster id ${shortId(cluster.id)}, not to ${shortId(expected.id)} as originally founded`,
      );
    }
    return { clusterFile: options.clusterFile, cluster: expected };
  } catch (cause) {
    if (cause instanceof QuorateError && cause.code === "CONFIG_INVALID") throw snapshotInvalid(cause.message, cause);
    throw cause;
  }
}

/** The second pass over the file: stages the chunks, executes the log, and compares the roots. */
class Replay {
  readonly #options: SnapshotOptions;
  readonly #frame: Frame;
  readonly #state: ScratchState;
  /** Null until all chunks are read, because decoding entries requires the level entry. */
  #executor: Executor | null = null;
  #service: KvService | null = null;
  readonly #rootInstances: ReadonlySet<number>;
  readonly #signedBy = new Map<number, number>();
  readonly #contradictedBy = new Map<number, number>();
  #header: ImageHeader;
  #certificate: Certificate | null = null;
  #chunks = 0;
  #lastKey = "";
  #bytes = 0;

  constructor(options: SnapshotOptions, frame: Frame, state: ScratchState) {
    const { header, roots } = frame;
    this.#options = options;
    this.#frame = frame;
    this.#state = state;
    this.#header = header;
    this.#rootInstances = new Set(roots.map((root) => root.instance));
  }

  async run(reader: SnapshotReader): Promise<VerifiedSnapshot> {
    for await (const { kind, bytes } of reader.records()) {
      if (kind === "chunk") await this.#chunk(bytes);
      else if (kind === "history") await this.#segment(bytes);
      this.#bytes += bytes.length;
      this.#options.onProgress?.({ bytes: this.#bytes, bytesTotal: this.#frame.header.bytes });
    }
    const executor = await this.#loaded();
    this.#compare(this.#frame.header.instance, this.#frame.root);
    if (this.#header.instance !== executor.applied.instance) await this.#flush(executor);
    const contents = this.#contents(executor);
    return { summary: this.#judged(executor, contents), contents, state: this.#state };
  }

  async #chunk(bytes: Uint8Array): Promise<void> {
    const { manifest } = this.#frame;
    const index = this.#chunks++;
    const place = `chunk ${index + 1} of ${manifest.length}`;
    if (this.#options.crypto.sha256(bytes) !== manifest[index]?.digest) {
      throw snapshotInvalid(`${place} does not match its manifest`);
    }
    const entries = orInvalid(place, () => decodeChunk(bytes));
    if (index > 0 && (entries[0]?.[0] ?? "") <= this.#lastKey) throw snapshotInvalid(`${place} is out of order`);
    this.#lastKey = entries.at(-1)?.[0] ?? "";
    await this.#state.write(entries);
  }

  /** The first call loads the entries. @throws QuorateError LEVEL_UNKNOWN */
  async #loaded(): Promise<Executor> {
    if (this.#executor) return this.#executor;
    this.#requireAllChunks();
    const { instance, digest, timestampMs } = this.#frame.header;
    const applied = { instance, digest, timestampMs };
    const { crypto } = this.#options;
    const founding = foundingOf(this.#frame.cluster);
    const service = (...given: ConstructorParameters<typeof KvService>): KvService => {
      this.#service = new KvService(...given);
      return this.#service;
    };
    const executor = orUnwritten("", () => {
      return new Executor({ crypto, ...founding, stored: this.#state, applied, service });
    });
    for await (const [key, value] of this.#state.entries()) orUnwritten(key, () => executor.loader.load(key, value));
    this.#executor = executor;
    return executor;
  }

  #requireAllChunks(): void {
    const { manifest } = this.#frame;
    if (this.#chunks !== manifest.length) {
      throw snapshotInvalid(`it contains ${this.#chunks} of ${manifest.length} chunks`);
    }
  }

  async #segment(bytes: Uint8Array): Promise<void> {
    const executor = await this.#loaded();
    const { crypto } = this.#options;
    const message = decodeMessage(bytes);
    const { applied } = executor;
    const from = applied.instance + 1;
    if (
      isRejection(message) ||
      message.type !== "HISTORY" ||
      message.from !== from ||
      message.previous !== applied.digest
    ) {
      throw snapshotInvalid(`its log does not continue at instance ${from}`);
    }
    const proven = provenBatches(crypto, this.#frame.chain, message);
    if (proven.length !== message.batches.length || proven.length === 0) {
      throw snapshotInvalid(`its log from instance ${from} on is not certified`);
    }
    this.#certificate = message.proof?.certificate ?? null;
    for (const { instance, digest, bytes: batchBytes } of proven) {
      const batch = orInvalid(`batch of instance ${instance}`, () => decodeBatch(crypto, batchBytes));
      if (batch.instance !== instance || batch.timestampMs < executor.applied.timestampMs) {
        throw snapshotInvalid(`the batch of instance ${instance} is not valid for execution`);
      }
      executor.execute(batch, digest);
      if (!this.#rootInstances.has(instance)) continue;
      await this.#flush(executor);
      this.#compare(instance, rootOf(crypto, this.#frame.cluster.view, this.#header));
    }
    await this.#write(executor);
  }

  async #write(executor: Executor): Promise<void> {
    const group = executor.takeGroup();
    if (!group) return;
    await this.#state.write(group.changes);
    executor.groupDurable();
  }

  async #flush(executor: Executor): Promise<void> {
    await this.#write(executor);
    this.#header = await this.#state.header(this.#options.crypto, executor.applied);
  }

  #compare(instance: number, root: Digest): void {
    for (const signed of this.#frame.roots) {
      if (signed.instance !== instance) continue;
      const matches = signed.root === root ? this.#signedBy : this.#contradictedBy;
      matches.set(signed.replica, instance);
    }
  }

  #contents(executor: Executor): SnapshotContents {
    const { maxClients, retention: history, clientsMustEncrypt, grants, rules } = executor.governed;
    return {
      settings: { open: this.#frame.cluster.clients === "open", maxClients, history, clientsMustEncrypt },
      ...{ grants, rules, clients: grants.all() },
      names: executor.governed.names.all,
      keys: () => this.#service?.newestVersions() ?? [],
    };
  }

  #standing(): { standing: Standing; holders: RootHolder[] } {
    const { chain, united, salvagedBy } = this.#frame;
    const { instance } = this.#header;
    const view = chain.newest;
    requireWithinView(this.#options.crypto, united, view, this.#header);
    if (salvagedBy !== null) return { standing: "unproven", holders: [{ replica: salvagedBy, instance }] };
    const signedBy = holdersIn(this.#signedBy);
    if (signedBy.length < view.weakQuorum) {
      const why = `its state is signed by ${signedBy.length} of the ${view.weakQuorum} members required`;
      const other = holdersIn(this.#contradictedBy).map(
        (by) => `replica ${by.replica} signed a different state at instance ${by.instance}`,
      );
      throw snapshotInvalid([why, ...other].join("; "));
    }
    const current = isCurrent(united, { view, signedBy, instance, certificate: this.#certificate });
    return { standing: current ? "current" : "former", holders: signedBy };
  }

  #judged(executor: Executor, contents: SnapshotContents): SnapshotSummary {
    const { cluster, chain, united, clusterFile, header, sha256 } = this.#frame;
    const view = chain.newest;
    const { standing, holders } = this.#standing();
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
      contradictedBy: holdersIn(this.#contradictedBy),
      sha256,
    };
  }
}

/**
 * Runs `read`, which decodes the entry `key` (any entry if empty), and reports a failure as an invalid snapshot.
 * @throws QuorateError SNAPSHOT_INVALID, LEVEL_UNKNOWN
 */
function orUnwritten<T>(key: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    if (isLevelUnknown(cause)) throw cause;
    const foreign = key.startsWith(SERVICE_SPACE);
    const what = foreign ? "that does not belong to a key-value store" : "that no replica writes";
    throw new QuorateError("SNAPSHOT_INVALID", `it contains an entry ${what}`, { foreign }, cause);
  }
}

function holdersIn(instances: ReadonlyMap<number, number>): RootHolder[] {
  const all = [...instances].map(([replica, instance]) => ({ replica, instance }));
  return all.sort((a, b) => a.replica - b.replica);
}

export function isOrigin(summary: SnapshotSummary, origin: Omit<ClusterOrigin, "revisionOffset">): boolean {
  const same = summary.instance === origin.instance && hex(summary.root) === origin.root;
  return same && hex(summary.sha256) === origin.snapshot && summary.clusterFile.clusterId === origin.clusterId;
}
