/**
 * Makes a snapshot from the data of one stopped replica (docs/internals/snapshot-format.md, "Salvage"). It is proven
 * only if it is an earlier snapshot with the certified log since then. The result has passed the checks of
 * `kv snapshot verify`.
 */
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname } from "node:path";
import { knownChain } from "../../client/files/known-cluster.ts";
import { sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import { encode } from "../../protocol/base/codec.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Signer } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto as crypto } from "../../protocol/crypto/node.ts";
import { clusterFileText } from "../../protocol/membership/cluster.ts";
import { encodeLink, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { encodeManifest, imageHeader, rootOf } from "../../protocol/ordering/image.ts";
import { encodeMessage, imageHeaderSchema } from "../../protocol/ordering/messages.ts";
import { memberOf, type View } from "../../protocol/ordering/view.ts";
import { type KeylessConfig, readKeyFile } from "../../server/config.ts";
import { chunksOf, manifestOf } from "../../server/foreign/chunks.ts";
import { NEXT_KEY_SUFFIX } from "../../server/process/replica-keys.ts";
import { type NewestState, Survivor } from "../../server/process/survivor.ts";
import { SnapshotReader, SnapshotWriter, salvageSchema, salvageStatement } from "../../server/snapshot/file.ts";
import { type SnapshotSummary, verifySnapshot } from "../../server/snapshot/verify.ts";
import { inScratchFolder } from "../local/scratch-folder.ts";
import { CommandExit, EXIT, usageError } from "../terminal/exit.ts";
import { describeProgress } from "./verified.ts";

export interface SalvageOptions {
  readonly config: KeylessConfig;
  /** The replica's key, which signs an unproven file. Null with a base. */
  readonly identity: Identity | null;
  /** The path of an earlier snapshot to extend with the replica's log. */
  readonly base: string | null;
  /** The name to show in messages if `base` is a temporary copy. */
  readonly baseName?: string;
  /** The output file. Temporary files go into its directory, which the caller deletes after a failure. */
  readonly path: string;
  readonly onPhase: (text: string) => void;
}

interface Written {
  readonly chain: ViewChain;
  /** The last instance of the base snapshot; null if none was used. */
  readonly base: number | null;
  readonly logLast: number;
  /** The instance before which the file ends, because its execution throws. */
  readonly throwing: number | null;
  /** Warnings about the data, one sentence each. */
  readonly remarks: readonly string[];
}

export interface Salvaged extends Written {
  readonly summary: SnapshotSummary;
}

/** @throws CommandExit; QuorateError STORAGE_*, CLUSTER_MISMATCH, SNAPSHOT_INVALID, LEVEL_UNKNOWN */
export async function salvageSnapshot(options: SalvageOptions): Promise<Salvaged> {
  const written = await write(options, null);
  try {
    return await verified(options, written);
  } catch (error) {
    // The log after a base is first executed by the verification.
    const throwing = error instanceof QuorateError ? error.detail.throwing : null;
    if (typeof throwing !== "number" || written.base === null) throw error;
    await rm(options.path);
    return await verified(options, await write(options, throwing));
  }
}

async function write(options: SalvageOptions, throwing: number | null): Promise<Written> {
  const { config, path, onPhase } = options;
  const known = await knownChain({ path: config.clusterPath, file: config.clusterFile });
  return await inScratchFolder(dirname(path), async (folder) => {
    onPhase("copying the data");
    const survivor = await Survivor.open(config, { folder, known });
    try {
      return await writeBest(options, survivor, throwing);
    } finally {
      await survivor.close();
    }
  });
}

async function verified(options: SalvageOptions, written: Written): Promise<Salvaged> {
  options.onPhase("verifying");
  return { ...written, summary: await summaryOf(options.path, options, written.chain) };
}

async function summaryOf(
  file: string,
  { config, path, onPhase }: SalvageOptions,
  known: ViewChain,
): Promise<SnapshotSummary> {
  const { clusterFile } = config;
  const { summary, state } = await verifySnapshot({
    file,
    crypto,
    clusterFile,
    known,
    scratchParent: dirname(path),
    onProgress: (progress) => onPhase(describeProgress(progress)),
  });
  await state.close();
  return summary;
}

async function writeBest(options: SalvageOptions, survivor: Survivor, throwing: number | null): Promise<Written> {
  const { base: basePath, path, onPhase } = options;
  const remarks = survivor.losses.map(({ store, reason }) => `the replica's ${store} cannot be used: ${reason}`);
  const written = { chain: survivor.chain, logLast: survivor.log.last, remarks };
  if (basePath !== null) {
    const { baseName = basePath } = options;
    onPhase(`verifying ${baseName}`);
    const base = await summaryOf(basePath, options, survivor.chain);
    await refuseBase(baseName, base, survivor);
    const obstacle = obstacleTo(base, survivor);
    if (obstacle === null) {
      onPhase("appending the log");
      const upTo = throwing === null ? survivor.log.last : throwing - 1;
      await writeFile(path, (writer) => addContinued(writer, { basePath, base, survivor, upTo }));
      return { ...written, remarks: [...remarks, ...throwRemarks(throwing)], base: base.instance, throwing };
    }
    const todo = "specify a newer base, or omit --base to get an unproven file";
    throw new CommandExit(EXIT.REFUSED, `${baseName} cannot be continued: ${obstacle}; ${todo}`);
  }
  onPhase("reading the state");
  const state = await survivor.newestState();
  if (state === null) {
    const todo = "use another replica's data, or a snapshot";
    throw usageError([`replica ${options.config.replica} has no state to salvage`, ...remarks, todo].join("; "));
  }
  await writeFile(path, (writer) => addUnproven(writer, { options, chain: survivor.chain, state }));
  const doubts = [...doubtsAbout(state, survivor), ...throwRemarks(state.throwing)];
  return { ...written, remarks: [...remarks, ...doubts], base: null, throwing: state.throwing };
}

function throwRemarks(instance: number | null): string[] {
  if (instance === null) return [];
  const loss = "if the replicas executed it, acknowledged writes are missing";
  return [`the file ends before instance ${instance}, whose execution throws; ${loss}`];
}

/** @throws CommandExit (usage) */
async function refuseBase(path: string, { standing, instance, digest }: SnapshotSummary, survivor: Survivor) {
  if (standing === "unproven")
    throw usageError(`--base ${path} is unproven; specify a file that kv snapshot save wrote`);
  const own = await survivor.digestAt(instance);
  // A mismatch in the log's last batch is harmless, because that batch may be undecided.
  if (own === null || own === digest || instance === survivor.log.last) return;
  const why = `the replica's log has a different history from ${path} at instance ${instance}, so one of them is false`;
  throw usageError(`${why}; keep both as evidence, and use the snapshot alone or another replica's data`);
}

/** Why the replica's log cannot extend the base snapshot; null if it can, or has nothing newer. */
function obstacleTo({ instance, view, chain }: SnapshotSummary, { log }: Survivor): string | null {
  if (log.last <= instance) return null;
  if (view.mode === "cft") return "in crash mode the log has no signatures";
  if (log.after > instance) return `it ends at instance ${instance}, and the log begins only after ${log.after}`;
  const end = chain.linkFrom(view.id)?.instance ?? log.last;
  return end < log.last ? `it is from view ${view.id}, which ended at instance ${end}` : null;
}

function doubtsAbout({ position: { instance }, undecided, unsettled }: NewestState, { log }: Survivor): string[] {
  const doubts: string[] = [];
  if (undecided)
    doubts.push(`the replica had accepted instance ${instance}, but did not know yet whether it was decided`);
  if (unsettled)
    doubts.push("the replica had fetched its state from another replica, and no quorum had confirmed it yet");
  if (log.last > instance)
    doubts.push(`the replica could not execute its log from instance ${instance + 1} to ${log.last}`);
  return doubts;
}

async function writeFile(path: string, addRecords: (writer: SnapshotWriter) => Promise<void>): Promise<void> {
  const writer = await SnapshotWriter.create(path);
  try {
    await addRecords(writer);
    await writer.finish();
  } catch (error) {
    await writer.abort();
    throw error;
  }
}

/** Copies the base snapshot, and inserts the replica's newer certified log before the roots. */
async function addContinued(
  writer: SnapshotWriter,
  { basePath, base, survivor, upTo }: { basePath: string; base: SnapshotSummary; survivor: Survivor; upTo: number },
): Promise<void> {
  const reader = await SnapshotReader.open(basePath);
  try {
    for await (const { kind, bytes } of reader.records()) {
      if (kind === "roots") {
        for await (const history of survivor.certifiedLog(
          { after: base.instance, upTo },
          base.chain.upTo(base.view.id),
        )) {
          await writer.add("history", encodeMessage(history));
        }
      }
      await writer.add(kind, bytes);
    }
  } finally {
    await reader.close();
  }
}

async function addUnproven(
  writer: SnapshotWriter,
  { options, chain, state }: { options: SalvageOptions; chain: ViewChain; state: NewestState },
): Promise<void> {
  const { config } = options;
  const { view, sign } = signerOf(options, chain, state);
  // The manifest comes before the chunks, so the entries are read twice.
  const manifest = await manifestOf(crypto, state.entries());
  const header = imageHeader(crypto, state.position, manifest);
  const signature = sign(salvageStatement(view, rootOf(crypto, chain.genesis, header)));
  await writer.add("cluster", utf8(clusterFileText(config.clusterFile)));
  await writer.add("salvage", encode(salvageSchema, { replica: config.replica, signature }));
  for (const link of chain.upTo(view.id).linksFrom(0)) await writer.add("link", encodeLink(link));
  await writer.add("header", encode(imageHeaderSchema, header));
  await writer.add("manifest", encodeManifest(manifest));
  for await (const chunk of chunksOf(state.entries())) await writer.add("chunk", chunk);
  await writer.addRoots([]);
}

/**
 * The newest view, no older than the state's, that contains a key of this replica.
 * @throws QuorateError KEY_FILE_INVALID
 */
function signerOf(
  { config, identity }: SalvageOptions,
  chain: ViewChain,
  state: NewestState,
): { view: View; sign: Signer } {
  const { replica, keyPath, clusterPath } = config;
  const nextPath = `${keyPath}${NEXT_KEY_SUFFIX}`;
  const identities = existsSync(nextPath) ? [identity, readKeyFile(nextPath, "replica")] : [identity];
  for (let viewId = chain.newest.id; viewId >= state.view; viewId--) {
    const view = chain.of(viewId) as View;
    const signKey = memberOf(view, replica)?.signKey;
    const own = signKey && identities.find((each) => each && sameBytes(each.signKey, signKey));
    if (own) return { view, sign: crypto.signer(own.signSeed) };
  }
  const why = `the key in ${keyPath} does not belong to replica ${replica} in view ${state.view} or any later known view`;
  throw new QuorateError("KEY_FILE_INVALID", `${why}; use its newest key, and the newest ${clusterPath}.views`);
}
