/**
 * *Founds* a replica: builds its initial state from the snapshot of another cluster (docs/internals/snapshot-format.md,
 * "Founding"), from a charter (protocol section 11), or from a charter and the snapshot that it names.
 *
 * Guarantees:
 * 1. Each replica verifies the whole file, and checks that it is the snapshot named by cluster.json or the charter.
 * 2. The new state has the newest version of each key, with its revisions. Keys with a lease are among them only if the
 *    charter or cluster.json says so. The store's revision rises by their `revisionOffset`. The level stays, unless a
 *    charter changes it.
 * 3. Sessions are not carried over. Grants and names come only from a charter, and so do settings, except those that
 *    cluster.json keeps.
 * 4. After a crash, the founding starts from the beginning.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { bytesOf, type Digest, fromHex, hex, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { assert, hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { CHARTER_FILE, type Charter, fingerprintOf, isChartered } from "../../protocol/governance/charter.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { StagedChunk, StagedState, StateStore, Storage } from "../../storage/base/contract.ts";
import { SETTINGS } from "../service/administration/settings.ts";
import { merged } from "../service/sorted-tree.ts";
import { SERVICE_SPACE } from "../service/state.ts";
import { charterEntries, type ReadCharter } from "./charter-state.ts";
import { SNAPSHOT_FILE } from "./file.ts";
import type { Entry } from "./image-file.ts";
import { type Kept, keptBy } from "./kept-mark.ts";
import { newestEntries, type Origin } from "./newest-entries.ts";
import { isOrigin, type SnapshotOptions, type VerifiedSnapshot, verifySnapshot } from "./verify.ts";

/** The state note that holds the SHA-256 of the initial snapshot or charter. */
const ORIGIN_NOTE = "origin";
/** Limits of one synced write. */
const WRITE = { bytes: 4 * 1024 * 1024, entries: 8_192 } as const;

export function needsFounding(cluster: Cluster, state: Pick<StateStore, "applied" | "note">): boolean {
  if (!cluster.origin || state.applied.instance > 0) return false;
  const note = state.note(ORIGIN_NOTE);
  return !note || !sameBytes(note, fromHex(cluster.origin.snapshot));
}

interface StagingOptions {
  readonly cluster: Cluster;
  readonly charter?: Charter | null;
  readonly crypto: Crypto;
  readonly staged: StagedState;
}

export interface OriginOptions {
  readonly directory: string;
  /** Where the snapshot is verified; `directory` by default. */
  readonly scratchParent?: string | undefined;
  readonly cluster: Cluster;
  readonly charter?: ReadCharter;
  readonly crypto: Crypto;
  readonly storage: Storage;
  readonly logger: Record<"info" | "warn", (detail: Readonly<Record<string, unknown>>, message: string) => void>;
}

/**
 * Builds the replica's initial state if necessary. "ready": nothing to do. "installed": the state was built. "gone":
 * the state must be fetched from peers, because a file is missing, or is damaged after an earlier run.
 * @throws QuorateError SNAPSHOT_INVALID, CONFIG_INVALID (the charter), LEVEL_UNKNOWN, MEMORY_FULL
 */
export async function foundOrigin(options: OriginOptions): Promise<"ready" | "installed" | "gone"> {
  const { directory, scratchParent, cluster, charter = null, crypto, storage, logger } = options;
  if (!needsFounding(cluster, storage.state)) return "ready";
  if (charter instanceof QuorateError) {
    if (!hasRun(storage) || isAlone(cluster, storage)) throw charter;
    logger.warn({ error: String(charter) }, "the local charter is damaged; fetching the state from the other replicas");
    return "gone";
  }
  if (isChartered(cluster) && !charter) return "gone";
  if (charter && !charter.snapshot) {
    await storage.unstage();
    await stageEntries({ cluster, crypto, staged: await storage.stage() }, charterEntries(crypto, charter));
    await storage.install(null);
    logger.info({ fingerprint: fingerprintOf(cluster) }, "charter verified and loaded as the initial state");
    return "installed";
  }
  if (!existsSync(join(directory, SNAPSHOT_FILE))) return "gone";
  const snapshot = charter?.snapshot?.sha256 ?? cluster.origin?.snapshot;
  logger.info({ snapshot }, "verifying the snapshot that this cluster was created from");
  await storage.unstage();
  const staged = await storage.stage();
  const discard = async (): Promise<void> => {
    await staged.close();
    await storage.unstage();
  };
  try {
    await foundFromSnapshot({ directory, scratchParent, cluster, charter, crypto, staged });
  } catch (error) {
    if (error instanceof QuorateError && error.code === "MEMORY_FULL") await discard();
    if (!hasCode(error, "SNAPSHOT_INVALID") || isAlone(cluster, storage)) throw error;
    if (!hasRun(storage)) throw withTodo(error);
    logger.warn({ error: String(error) }, "the local snapshot is damaged; fetching the state from the other replicas");
    await discard();
    return "gone";
  }
  await storage.install(null);
  logger.info({}, "snapshot verified and loaded as the initial state");
  return "installed";
}

/**
 * Whether the cluster is known to have one member. Without its journal, a replica cannot know whether the cluster has
 * grown.
 */
function isAlone({ view }: Cluster, { journal: { atOpen } }: Storage): boolean {
  return view.n === 1 && atOpen.regency.view === 0 && atOpen.forgotten === null;
}

function withTodo({ code, message, detail, cause }: QuorateError): QuorateError {
  const todo = `copy another founder's data/${SNAPSHOT_FILE} here, or remove it`;
  return new QuorateError(
    code,
    `${message}; ${todo}: the state is then fetched once the others have a checkpoint`,
    detail,
    cause,
  );
}

/** Whether the replica has run before, even if its data is now lost or damaged. */
function hasRun({ journal, repairs }: Storage): boolean {
  const { last, forgotten } = journal.atOpen;
  return last > 0 || forgotten !== null || repairs.length > 0;
}

/**
 * Replaces the content of `staged` with the snapshot's entries, as a complete state at instance 0 for
 * `Storage.install`.
 * @throws QuorateError SNAPSHOT_INVALID, and like `StagedState`
 */
export async function foundFromSnapshot(
  options: StagingOptions & Pick<OriginOptions, "directory" | "scratchParent">,
): Promise<void> {
  const { directory, scratchParent = directory, cluster, charter = null, crypto } = options;
  const file = join(directory, SNAPSHOT_FILE);
  await withOrigin({ cluster, charter, crypto, file, scratchParent }, (origin) => stageOrigin({ ...options, origin }));
}

/**
 * Verifies `file`, and that it is the snapshot from which the cluster was founded.
 * @throws QuorateError SNAPSHOT_INVALID
 */
export async function withOrigin(
  options: Pick<SnapshotOptions, "crypto" | "file" | "scratchParent"> & { cluster: Cluster; charter: Charter | null },
  use: (snapshot: VerifiedSnapshot) => Promise<void>,
): Promise<void> {
  const { cluster, charter, crypto, file, scratchParent } = options;
  const origin = charter?.snapshot ? { ...charter.snapshot, snapshot: charter.snapshot.sha256 } : cluster.origin;
  if (!origin)
    throw new QuorateError(
      "CONFIG_INVALID",
      "the cluster file does not specify an origin snapshot, so there is no initial state to load",
    );
  const snapshot = await verifySnapshot({ file, crypto, clusterFile: null, scratchParent });
  const { summary, state } = snapshot;
  try {
    const root = keptBy(crypto, cluster.origin).length > 0 ? hex(summary.root) : origin.root;
    if (!isOrigin(summary, { ...origin, root })) {
      const why = `is not the snapshot ${origin.snapshot.slice(0, 8)}… of cluster id ${origin.clusterId.slice(0, 8)} that`;
      const found = `it has SHA-256 ${hex(summary.sha256)}`;
      throw new QuorateError(
        "SNAPSHOT_INVALID",
        `${file} ${why} ${charter ? CHARTER_FILE : "cluster.json"} names: ${found}`,
      );
    }
    await use(snapshot);
  } finally {
    await state.close();
  }
}

/** Like `foundFromSnapshot`, for a snapshot that is verified already. */
export async function stageOrigin(options: StagingOptions & { readonly origin: Origin }): Promise<void> {
  await stageEntries(options, await originEntries(options));
}

/** The first state of a cluster that is founded from this verified snapshot, in key order. */
export async function originEntries(
  options: Omit<StagingOptions, "staged"> & { readonly origin: Origin },
): Promise<Iterable<Entry>> {
  const { cluster, charter, crypto, origin } = options;
  const revisionOffset = charter?.snapshot?.revisionOffset ?? cluster.origin?.revisionOffset;
  assert(revisionOffset, "only a cluster with an origin has a first state");
  const keeps = keptBy(crypto, cluster.origin);
  const keepsLeases = charter ? charter.snapshot?.keepsLeases : keeps.includes("leases");
  const old = latin1(fromHex((charter?.snapshot ?? cluster.origin)?.clusterId ?? "")) as Digest;
  const hasOrphans = charter ? charter.snapshot?.hasOrphans : keeps.includes("orphans");
  const clusters = { old, founded: cluster.id };
  const leases = keepsLeases ? clusters : undefined;
  const orphans = hasOrphans ? clusters : undefined;
  const revision = origin.summary.revision + revisionOffset;
  const added = charter ? charterEntries(crypto, charter, revision) : keptSettings(origin, keeps);
  const keys = added.flatMap(([name]) => (name.startsWith(SERVICE_SPACE) ? name.slice(SERVICE_SPACE.length) : []));
  // The empty key stands for the store's revision.
  const written = new Set(keys.filter((key) => key !== ""));
  const newLevel = charter?.settings.level;
  const store = await newestEntries(origin, { newLevel, revisionOffset, written, leases, orphans });
  return merged(added, store, false);
}

/** The snapshot's own entries of these settings, in key order. */
function keptSettings({ state }: Origin, keeps: readonly Kept[]): Entry[] {
  return (["encryption", "history"] as const).flatMap((setting): Entry[] => {
    const { entry } = SETTINGS[setting];
    const value = keeps.includes(setting) && state.get(entry);
    return value ? [[entry, value]] : [];
  });
}

async function stageEntries({ cluster, crypto, staged }: StagingOptions, entries: Iterable<Entry>): Promise<void> {
  const { origin } = cluster;
  assert(origin, "only a cluster with an origin has a first state");
  await staged.retain(new Set());
  for (const chunk of cutIntoWrites(crypto, entries)) {
    assert(await staged.add([chunk]), "entries in key order make chunks that do not overlap");
  }
  const store = await staged.complete({ instance: 0, digest: cluster.genesis, timestampMs: 0 });
  await store.writeNote(ORIGIN_NOTE, fromHex(origin.snapshot));
}

/** A founding never resumes, so a digest only has to tell the parts apart, and need not cover their content. */
function* cutIntoWrites(crypto: Crypto, entries: Iterable<Entry>): Generator<StagedChunk> {
  const held: Entry[] = [];
  let bytes = 0;
  const take = (): StagedChunk => ({
    digest: crypto.sha256(bytesOf(held[0]?.[0] ?? "")),
    bytes,
    entries: held.splice(0),
  });
  for (const entry of entries) {
    bytes += entry[0].length + entry[1].length;
    if (held.push(entry) < WRITE.entries && bytes < WRITE.bytes) continue;
    yield take();
    bytes = 0;
  }
  if (held.length > 0) yield take();
}
