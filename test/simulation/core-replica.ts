/**
 * One replica of a core cluster: a real core, what it has under way, and the disk that survives it. Booting follows
 * server/replica/recover.ts: what is on disk says where the core stands, and only records whose certificate verifies
 * count as accepted.
 */

import { bytesOf, type Digest, latin1, utf8 } from "../../protocol/base/bytes.ts";
import type { Position } from "../../protocol/base/position.ts";
import { decodeBatch } from "../../protocol/ordering/batch.ts";
import { certificateChecks } from "../../protocol/ordering/certificate.ts";
import { BANDWIDTH_MBIT_MIN } from "../../protocol/ordering/progress.ts";
import { encodeEnvelope, type Request } from "../../protocol/ordering/request.ts";
import { faultsTolerated, type Mode, type View, viewOf } from "../../protocol/ordering/view.ts";
import { decidedInstance, type Forgotten, type Start, startOf } from "../../server/consensus/agreement/restart.ts";
import type { Authentication, CoreRecord, JournaledInstance } from "../../server/consensus/state/contract.ts";
import { Core } from "../../server/replica/core.ts";
import { UNMEASURED_LINKS } from "../support/core-options.ts";
import { fastCrypto, fastPublicKey } from "./fast-crypto.ts";

export const CLUSTER = latin1(new Uint8Array(32).fill(7)) as Digest;
export const GENESIS = fastCrypto.sha256(utf8("genesis"));
export const CLIENT = fastCrypto.sha256(utf8("client"));
/** Has every third request. */
export const SECOND_CLIENT = fastCrypto.sha256(utf8("second client"));

/** Any well-formed envelope: whether it is good is decided by the `authentic` hook. */
export const ENVELOPE = encodeEnvelope({
  view: 0,
  replier: 0,
  keys: null,
  authenticator: { type: "vector", macs: "0123456789abcdef" },
});

export function seedOf(id: number): Uint8Array {
  return bytesOf(fastCrypto.sha256(utf8(`replica ${id}`)));
}

export function signerOf(id: number): (data: Uint8Array) => Uint8Array {
  return fastCrypto.signer(seedOf(id));
}

/**
 * n members; f of them may lie (in cft mode: crash), or as many as n allows; leaders that take turns have `rotation`
 * instances each.
 */
export function coreView(
  n: number,
  f?: number,
  mode: Mode = "bft",
  rotation = 0,
  administrators: readonly Uint8Array[] = [],
): View {
  const members = Array.from({ length: n }, (_, id) => ({
    id,
    signKey: fastPublicKey(seedOf(id)),
    boxKey: new Uint8Array(32),
    host: "h",
    clientPort: 1,
    peerPort: 2,
    adminPort: 3,
  }));
  const faults = f ?? faultsTolerated({ n, mode });
  return viewOf(fastCrypto, { id: 0, cluster: CLUSTER, mode, f: faults, members, administrators, rotation });
}

interface Pending {
  readonly ticket: number;
  readonly records: readonly CoreRecord[];
}

/** What survives a crash. */
export interface Disk {
  readonly instances: Map<number, JournaledInstance>;
  regency: number;
  wanted: number;
  cleanStop: readonly Uint8Array[] | null;
  forgotten: Forgotten | null;
  /** The state came with a checkpoint of this instance: what lies below it was never in this journal. */
  readonly installed: Position | null;
}

/** A founded disk: like one after a clean stop that had nothing to remember. */
export function emptyDisk(): Disk {
  return { instances: new Map(), regency: 0, wanted: 0, cleanStop: [], forgotten: null, installed: null };
}

export function writeRecord(disk: Disk, record: CoreRecord): void {
  // A clean stop counts only while it is the newest write.
  disk.cleanStop = null;
  if (record.type === "instance") disk.instances.set(record.instance, record);
  if (record.type === "regency") disk.regency = Math.max(disk.regency, record.regency);
  if (record.type === "wanted" || record.type === "regency") disk.wanted = Math.max(disk.wanted, record.regency);
  if (record.type === "forgotten") disk.forgotten = { until: record.until, regency: record.regency };
  if (record.type === "remembered") disk.forgotten = null;
}

export function copyOfDisk(disk: Disk): Disk {
  return { ...disk, instances: new Map(disk.instances) };
}

export interface SimulatedReplica {
  /** The member it plays. */
  readonly id: number;
  /** Its place in the cluster: the id, but for the second one of twins. */
  readonly slot: number;
  core: Core;
  readonly start: Start;
  up: boolean;
  readonly disk: Disk;
  /** Synced writes under way, in order. */
  journaling: Pending[];
  verifying: { ticket: number; valid: boolean[] }[];
  toExecute: { instance: number; digest: Digest; timestampMs: number; requests: readonly Request[] }[];
  durableUpTo: number;
  executedUpTo: number;
  /** The time of the last executed batch. */
  readonly executedAt: { timestampMs: number };
  /** What its client table would show as executed: the keys of requests. */
  readonly executedKeys: Set<string>;
  /** Clients whose requests must be signed here. */
  readonly demoted: Set<Digest>;
  /** How far its wall clock is ahead. */
  skewMs: number;
}

export interface BootOptions {
  readonly view: View;
  readonly id: number;
  readonly slot: number;
  readonly disk: Disk;
  readonly authenticate: (request: Request, envelope: Uint8Array) => Authentication;
  readonly requestTimeoutMs: number;
  /** How many others must say what they remember of it. */
  readonly hear: number;
  /** The newest level that it knows. */
  readonly levelNewest: number;
  readonly level: number;
  readonly far?: boolean;
  /** When its service wants the next batch, after one with this time. */
  readonly wakeMs: (timestampMs: number) => number | null;
  readonly wantsFirstBatch?: boolean;
  /** What it orders before anything else, on an empty disk. */
  readonly foundingUpgrades: readonly Request[];
}

function isCertified(view: View, { certificate }: JournaledInstance): boolean {
  const checks = certificate && certificateChecks(view, certificate);
  return checks?.every((check) => fastCrypto.verify(check.publicKey, check.statement, check.signature)) ?? false;
}

/** A process on this disk, as far as a core goes. */
export function boot(options: BootOptions): SimulatedReplica {
  const { view, id, slot, disk, authenticate, requestTimeoutMs, hear, levelNewest, level } = options;
  const foundingUpgrades = disk.instances.size === 0 ? options.foundingUpgrades : [];
  const last = Math.max(0, ...disk.instances.keys());
  const newest = disk.instances.get(last) ?? null;
  const base = disk.installed ?? { instance: 0, digest: GENESIS, timestampMs: 0 };
  const decided = decidedInstance({ applied: base.instance, newest });
  const at = disk.instances.get(decided);
  const executedKeys = new Set<string>();
  let { timestampMs } = base;
  for (let instance = base.instance + 1; instance <= decided; instance++) {
    const record = disk.instances.get(instance);
    if (!record) throw new Error(`the journal of replica ${id} lacks instance ${instance}`);
    const batch = decodeBatch(fastCrypto, record.batch);
    for (const request of batch.requests) executedKeys.add(request.key);
    timestampMs = batch.timestampMs;
  }
  const accepted = [...disk.instances.values()]
    .filter((record) => isCertified(view, record))
    .sort((a, b) => b.instance - a.instance);
  const start = startOf(
    {
      regency: disk.regency,
      wanted: disk.wanted,
      newest,
      newestAccepted: accepted[0] ?? null,
      lastRecord: at ?? null,
      cleanStop: disk.cleanStop,
      base: base.instance,
      forgotten: disk.forgotten,
      keptCertificate: null,
      hear,
    },
    { instance: decided, digest: at?.digest ?? base.digest, timestampMs },
  );
  const executedAt = { timestampMs };
  const core = new Core(
    {
      view,
      self: id,
      crypto: fastCrypto,
      signer: signerOf(id),
      authenticate,
      settled: (request) => executedKeys.has(request.key),
      firstInstance: 1,
      viewAt: () => view,
      levelNewest,
      level: () => level,
      wakeMs: () => options.wakeMs(executedAt.timestampMs),
      wantsFirstBatch: options.wantsFirstBatch ?? false,
      executedMs: () => executedAt.timestampMs,
      foundingUpgrade: () => foundingUpgrades.filter((each) => !executedKeys.has(each.key))[0] ?? null,
      links: () => UNMEASURED_LINKS,
      cautiousUntilUs: Number.NEGATIVE_INFINITY,
      options: {
        bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
        batchRequestsMax: 8,
        batchBytesMax: 1_000_000,
        batchWaitUs: 1_000,
        farUs: options.far ? 0 : Number.POSITIVE_INFINITY,
        clockDriftMs: 5_000,
        requestTimeoutMs,
        statusIntervalMs: 250,
        executionLagMax: 16,
        emptyLagMax: Number.POSITIVE_INFINITY,
      },
    },
    start,
  );
  return {
    id,
    slot,
    core,
    start,
    up: true,
    disk,
    journaling: [],
    verifying: [],
    toExecute: [],
    durableUpTo: decided,
    executedUpTo: decided,
    executedAt,
    executedKeys,
    demoted: new Set(),
    skewMs: 0,
  };
}
