/**
 * The `/status` document (docs/reference/status-and-metrics.md). Replicas write a `StatusDocument`. Clients read it as
 * a `ReportedStatus`, which is bounded because a replica may lie.
 */
import { z } from "zod";
import { tryParseJson } from "./base/json-limits.ts";
import { ADMINISTRATORS_MAX, KEY_BYTES_MAX, REPLICAS_MAX } from "./base/limits.ts";
import { MIRRORED_MAX } from "./config/mirrored.ts";
import { keySchema } from "./membership/cluster-schemas.ts";

/** The most instances by which a replica may lag and still count as ready. */
export const READY_LAG_MAX = 1_000;

const count = z.int().min(0);
/** Milliseconds since 1970, up to the largest time that a `Date` can hold. */
const timeMs = count.max(8_640_000_000_000_000);

/** By member: when its vote arrived, in microseconds after the PROPOSE. */
const stepTimes = z.record(z.string().regex(/^\d{1,9}$/), z.number());

const usageSchema = z
  .object({
    party: z.string().max(128),
    quota: count.nullable(),
    used: count,
    changes: count.optional(),
    changeBytes: count.optional(),
  })
  .array();

export const EXPIRY_WARNING_MS = 7 * 24 * 60 * 60 * 1000;
export const EXPIRING_SHOWN = 10;
export const OBSERVATIONS_MAX = 256;

/** The fields of `/status` that `kv` uses. */
const statusSchema = z.object({
  replica: count,
  version: z.string().max(64).optional(),
  commit: z.string().max(64).nullish(),
  cluster: keySchema,
  /** The digest of the cluster file that the replica uses. */
  genesis: z.optional(keySchema),
  view: count,
  regency: count,
  leader: count,
  /** Members that recently failed as leaders; only with rotating leaders. */
  onProbation: z.array(count).max(REPLICAS_MAX).optional(),
  decided: count,
  executed: count,
  revision: z.union([count, z.string().regex(/^\d{1,16}$/)]).transform(String),
  historyDigest: z.string().max(128),
  state: z.string().max(32).optional(),
  /** Whether the replica takes part in ordering, and what it knows of the others. */
  votes: z.boolean().optional(),
  /** The replica has lost its journal, and has not recovered yet. */
  forgotten: z.boolean().optional(),
  /** The public signing key that it has prepared for a rotation, in hex. */
  nextKey: z.string().max(64).nullable().optional(),
  peers: z
    .array(
      z.object({
        replica: count.optional(),
        connected: z.boolean(),
        decided: count.nullish(),
        votes: z.boolean().optional(),
        roundTripMs: z.number().min(0).max(60_000).nullish(),
        leastRoundTripMs: z.number().min(0).max(60_000).nullish(),
      }),
    )
    .max(REPLICAS_MAX)
    .optional(),
  /** The level in force, and the newest level that the replica knows. */
  level: count,
  levelNewest: count,
  /** "store" for the key-value store, else "other"; null while the replica is not running. */
  service: z.string().max(32).nullish(),
  /** Null below level 2. */
  history: z
    .object({
      oldest: z.string().regex(/^\d{1,16}$/),
      changes: count,
      bytes: count,
      most: z.object({ seconds: count, changes: count, bytes: count }),
    })
    .nullable()
    .optional(),
  /** Usage per party; the empty name is for clients without a party. Null below level 7, and in an open cluster. */
  usage: usageSchema.max(1 + ADMINISTRATORS_MAX).nullish(),
  /** The number of clients whose rights expire within `EXPIRY_WARNING_MS`, and some of them. */
  expiring: z
    .object({
      count,
      first: z
        .array(z.object({ client: keySchema, name: z.string().max(128).nullable(), expiresMs: timeMs }))
        .max(EXPIRING_SHOWN),
    })
    .nullish(),
  /** `most` is the limit on clients. */
  clients: z.object({ most: count }).nullish(),
  watches: count.optional(),
  mirrored: z
    .array(
      z.object({
        prefix: z.string().max(KEY_BYTES_MAX),
        keys: count,
        bytes: count,
        /** Pending updates of the mirrored prefix's hash tree; 0 or 1 while it keeps up with writes. */
        waitingCuts: count,
        headTimeMs: timeMs.nullable(),
      }),
    )
    .max(MIRRORED_MAX)
    .nullish(),
  pid: count.optional(),
  /** Request counts since the replica started. */
  requests: z.object({ admitted: count, unordered: count }).optional(),
  /** How often other replicas broke the protocol. */
  faults: z
    .array(z.object({ replica: count, code: z.string().max(64), count }))
    .max(100)
    .optional(),
  /** The lies and disputes that this replica saw (protocol/ordering/lies.ts). `leader` is null except in a dispute. */
  observations: z
    .array(
      z.object({
        replica: count,
        signKey: keySchema,
        kind: z.string().max(32),
        leader: count.nullable(),
        count,
        lastMs: timeMs,
      }),
    )
    .max(OBSERVATIONS_MAX)
    .optional(),
  /** The times of the steps of a few recent instances (server/replica/instance-steps.ts). */
  steps: z
    .array(
      z.object({
        instance: count,
        leader: count,
        timestampMs: count,
        digest: z.string().max(128),
        requests: count,
        writes: stepTimes,
        accepts: stepTimes,
        /** Members that voted for a batch other than the decided one. */
        otherVotes: z.array(count).max(REPLICAS_MAX),
        decidedUs: z.number(),
        executedUs: z.number().nullable(),
      }),
    )
    .max(16)
    .optional(),
  recovery: z
    .object({
      phase: z.string().max(32),
      donor: count.nullable(),
      sources: z.array(count).max(REPLICAS_MAX),
      instance: count,
      bytes: count,
      bytesTotal: count,
      bytesPerSecond: z.number().min(0),
      secondsLeft: z.number().min(0).nullable(),
      startedMs: count,
    })
    .nullable()
    .optional(),
  /** How far the cluster's time is ahead of this replica's clock. */
  timeAheadMs: z.number().min(0).max(Number.MAX_SAFE_INTEGER).optional(),
  alarms: z
    .array(z.object({ code: z.string().max(64), detail: z.string().max(1_000), sinceMs: count }))
    .max(100)
    .optional(),
  checkpoints: z
    .object({
      newest: z.object({ instance: count, root: z.string().max(64), bytes: count, chunks: count }).nullable(),
      computing: z.boolean(),
      period: count,
      /**
       * The last state that a quorum was seen to share, and when this replica hashed it; null if none since its start.
       */
      confirmed: z.object({ instance: count, timeMs: count }).nullable().optional(),
    })
    .optional(),
  log: z.object({ first: count, last: count, bytes: count }).optional(),
  disk: z
    .object({
      journalBytes: count,
      stateBytes: count,
      low: z.boolean().optional(),
      stagingBytes: count.optional(),
      asideBytes: count.optional(),
      freeableBytes: count.optional(),
    })
    .optional(),
});

type Immutable<T> = { readonly [K in keyof T]: Immutable<T[K]> };
type Parsed = z.output<typeof statusSchema>;
type Field<K extends keyof Parsed> = NonNullable<ReportedStatus[K]>;

export type ReportedStatus = Immutable<Parsed>;
export type CheckpointStatus = Field<"checkpoints">;
export type StateConfirmation = NonNullable<CheckpointStatus["confirmed"]>;
export type HistoryStatus = Field<"history">;
export type InstanceSteps = Field<"steps">[number];
export type ReportedObservation = Field<"observations">[number];
export type RecoveryStatus = Field<"recovery">;
export type TreeStatus = Field<"mirrored">[number];
export type TransferPhase = "offers" | "checkpoint" | "log" | "verify" | "install";
export type TransferProgress = RecoveryStatus & { readonly phase: TransferPhase };

export function parseStatus(text: string): ReportedStatus | null {
  return statusSchema.safeParse(tryParseJson(text)).data ?? null;
}

/** A problem that an operator should look at. */
export interface Alarm {
  /** What is wrong; docs/operating/troubleshooting.md explains the codes. */
  readonly code: string;
  readonly detail: string;
  /** Milliseconds since 1970. */
  readonly sinceMs: number;
}

/** A reminder that reports no failure: the cluster's level is below the newest that the replica supports. */
export const LEVEL_ALARM = "LEVEL_LOW";

export const SPLIT_ALARM = "STATE_SPLIT";
export const SPLIT_ADVICE =
  'No replica can tell which state is right. Do not run kv recover; see "Recover from a split" in docs/operating/recovery.md';

export interface HeapUse {
  readonly heapBytes: number;
  readonly heapBytesMax: number;
  /** Memory of the whole process, excluding mapped files. */
  readonly processBytes?: number;
  readonly processBytesMax?: number;
  /** True if memory is low, so that commands that add keys are refused. */
  readonly low: boolean;
}

/** The effective settings, without paths or secrets. */
export interface EffectiveSettings {
  readonly requestTimeoutMs: number;
  readonly bandwidthMbitMin: number | undefined;
  readonly checkpointPeriod: number;
  readonly diskReserveBytes: number;
  readonly batch: { readonly requestsMax: number; readonly bytesMax: number };
  readonly workers: number;
  readonly logLevel: string;
  readonly adminAccess: "local" | "all";
  readonly tls: boolean;
  readonly gateway: "uWebSockets.js" | "ws";
  readonly heapBytes: number;
  /** The limit for the whole process. */
  readonly memoryBytes: number;
  /** For each overridden setting, the variable or flag that set it. */
  readonly overrides: Readonly<Record<string, string>>;
  readonly warnings: readonly string[];
}

/** What a replica knows about a peer. `decided` is only the peer's claim. */
export interface PeerStatus {
  readonly replica: number;
  readonly connected: boolean;
  /** The peer is connected and reports that it takes part in ordering. */
  readonly votes?: boolean;
  /** The peer's last decided instance; null until it has reported one. */
  readonly decided: number | null;
  /** The last instance in which the peer abstains after a restart, or 0; null until it has reported one. */
  readonly abstainingUntil: number | null;
  /** Bytes queued for sending to the peer. */
  readonly queuedBytes: number;
  /** The median round-trip time of the link in the last 20 s; null without a link. */
  readonly roundTripMs?: number | null;
  /** The minimum round-trip time in the last minute, which is barely affected by load. */
  readonly leastRoundTripMs?: number | null;
}

/**
 * What a replica reports about itself. `/status` has more; docs/reference/status-and-metrics.md explains the fields.
 */
export interface ReplicaStatus {
  readonly replica: number;
  readonly version: string;
  /** The commit from which the replica was built, or null if the build does not know it. */
  readonly commit: string | null;
  /**
   * "voting" in normal operation. Otherwise "recovering", "transferring", "catching up", "following", "recalling",
   * "forgotten", "synchronizing", "abstaining", "cut off", "draining", "disk full", "disk stalled" or "halted".
   */
  readonly state: string;
  readonly n: number;
  readonly f: number;
  readonly quorum: number;
  readonly view: number;
  readonly regency: number;
  readonly leader: number;
  /** The last decided instance. */
  readonly decided: number;
  /** The last executed instance. */
  readonly executed: number;
  /** See `Service.revision`. */
  readonly revision: string;
  /** How many clients the client table holds, and how many it may hold; null while the replica is not running. */
  readonly clients: { readonly known: number; readonly most: number } | null;
  /**
   * The oldest readable revision, the number and size of the kept changes, and the limits set by administrators. Null
   * if the service keeps no history.
   */
  readonly history: HistoryStatus | null;
  /** Open watches at this replica. */
  readonly watches: number;
  /** The tree of each mirrored prefix; null while the replica is not running. */
  readonly mirrored: readonly TreeStatus[] | null;
  /** The history digest of the last executed instance, in hex; equal on replicas that executed the same batches. */
  readonly historyDigest: string;
  /** The level in force after the last executed instance. */
  readonly level: number;
  /** The newest level that this release can execute. */
  readonly levelNewest: number;
  readonly peers: readonly PeerStatus[];
  /** The progress of fetching a checkpoint or the missing log; null at other times. */
  readonly recovery: TransferProgress | null;
  /** How far the cluster's time is ahead of the clocks; 0 in normal operation. */
  readonly timeAheadMs: number;
  /** How far this machine's clock is ahead of those of the other replicas; negative if it is behind. */
  readonly clockErrorMs: number;
  /** Problems that an operator should look at. */
  readonly alarms: readonly Alarm[];
}

/** The full `/status` document: `ReplicaStatus`, the schema's other fields, and fields that no client reads. */
export interface StatusDocument extends ReplicaStatus, Omit<ReportedStatus, keyof ReplicaStatus> {
  readonly pid: number;
  readonly faultModel: string;
  readonly rotation: number;
  readonly onProbation: Field<"onProbation">;
  readonly disk: Field<"disk">;
  readonly memory: HeapUse | null;
  readonly settings?: EffectiveSettings;
  readonly queues?: Readonly<Record<string, number>>;
  readonly requests?: Field<"requests"> & Readonly<Record<string, number>>;
}
