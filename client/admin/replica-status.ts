/**
 * Reads what replicas report about themselves. Only the form of a report is checked: its content
 * is one replica's word.
 */
import { z } from "zod";
import { FOUNDING_LEVEL } from "../../protocol/base/levels.ts";
import { KEY_BYTES_MAX, REPLICAS_MAX } from "../../protocol/base/limits.ts";
import { MIRRORED_MAX } from "../../protocol/config/mirrored.ts";
import { type ClusterFile, keySchema } from "../../protocol/membership/cluster.ts";
import { type View, weakQuorumOf } from "../../protocol/ordering/view.ts";
import { credibleMaximum } from "../requests/quorum.ts";
import { FORBIDDEN, NOT_RUNNING } from "./admin-port.ts";
import { askMember, type MemberAddress, type MemberBytes, type MemberGet } from "./member-ports.ts";
import type { Asker } from "./network.ts";

const count = z.int().min(0);
/** Since 1970, up to the largest time that a `Date` can hold. */
const timeMs = count.max(8_640_000_000_000_000);

/** By member: when its vote arrived, in microseconds after the PROPOSE. */
const stepTimes = z.record(z.string().regex(/^\d{1,9}$/), z.number());

/** The fields of `/status` that `kv` uses. Older releases leave out the optional ones. */
const statusSchema = z.object({
  replica: count,
  /** Every build before 0.2.0 says "0.1.0", and names no commit. */
  version: z.string().max(64).optional(),
  commit: z.string().max(64).nullish(),
  cluster: keySchema,
  /** The digest of the cluster file with which the replica runs. */
  genesis: z.optional(keySchema),
  view: count,
  regency: count,
  leader: count,
  /** Members that recently failed as leaders; only where leaders take turns. */
  onProbation: z.array(count).max(REPLICAS_MAX).optional(),
  decided: count,
  executed: count,
  revision: z.union([count, z.string().regex(/^\d{1,16}$/)]).transform(String),
  historyDigest: z.string().max(128),
  state: z.string().max(32).optional(),
  /** Whether the replica takes part in ordering, and what it knows of the others. */
  votes: z.boolean().optional(),
  peers: z
    .array(
      z.object({
        replica: count.optional(),
        connected: z.boolean(),
        votes: z.boolean().optional(),
        roundTripMs: z.number().min(0).max(60_000).nullish(),
        leastRoundTripMs: z.number().min(0).max(60_000).nullish(),
      }),
    )
    .max(REPLICAS_MAX)
    .optional(),
  /** The level in force, and the newest level that the replica knows. */
  level: count.optional(),
  levelNewest: count.optional(),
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
  clientsMustEncrypt: z.boolean().optional(),
  plainClients: z
    .object({
      count,
      newest: z.array(z.object({ client: z.string().regex(/^[0-9a-f]{64}$/), lastMs: timeMs })).max(100),
    })
    .optional(),
  watches: count.optional(),
  mirrored: z
    .array(
      z.object({
        prefix: z.string().max(KEY_BYTES_MAX),
        keys: count,
        bytes: count,
        waitingCuts: count,
        headTimeMs: timeMs.nullable(),
      }),
    )
    .max(MIRRORED_MAX)
    .nullish(),
  pid: count.optional(),
  /** Since the replica's start. */
  requests: z.object({ admitted: count, unordered: count }).optional(),
  /** How often other replicas broke the protocol. */
  faults: z
    .array(z.object({ replica: count, code: z.string().max(64), count }))
    .max(100)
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
  alarms: z
    .array(z.object({ code: z.string().max(64), detail: z.string().max(1_000), sinceMs: count }))
    .max(100)
    .optional(),
  checkpoints: z
    .object({
      newest: z.object({ instance: count, root: z.string().max(64), bytes: count, chunks: count }).nullable(),
      computing: z.boolean(),
      period: count,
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
export type ReplicaStatus = z.output<typeof statusSchema>;
export type Steps = NonNullable<ReplicaStatus["steps"]>[number];
export type RecoveryStatus = NonNullable<ReplicaStatus["recovery"]>;

/** A release that knows no levels reports none. */
export function levelsIn({ level = FOUNDING_LEVEL, levelNewest = FOUNDING_LEVEL }: ReplicaStatus): {
  readonly level: number;
  readonly newest: number;
} {
  return { level, newest: levelNewest };
}

/**
 * The highest level that W members report: one of them is correct, and the level never falls. Null if fewer than n-f
 * answer, because the others may know a higher one.
 */
export function levelInForce({ n, f, mode }: Pick<View, "n" | "f" | "mode">, said: readonly number[]): number | null {
  return said.length < n - f ? null : credibleMaximum({ weakQuorum: weakQuorumOf({ f, mode }) }, said);
}

export interface StatusAnswer {
  readonly replica: number;
  readonly host: string;
  readonly adminPort: number;
  readonly status: ReplicaStatus | null;
  readonly problem: string | null;
  /** The replica answers, but not to this caller. */
  readonly refuses?: boolean;
  /** The ports that gave no report, each with its problem. */
  readonly tried?: string;
}

export type Member = ClusterFile["members"][number];

export async function askReplicas(
  file: ClusterFile,
  timeoutMs: number,
  asker: Asker | null = null,
  ask: typeof askReplica = askReplica,
): Promise<StatusAnswer[]> {
  const { clusterId, members } = file;
  const answers = await Promise.all(members.map((member) => ask(member, { clusterId, timeoutMs, asker })));
  return answers.map((answer) =>
    answer.problem === NOT_RUNNING && isLinked(answer.replica, answers, file) ? { ...answer, problem: CLOSED } : answer,
  );
}

/** A replica that fetches a state has links, but no client port. */
const CLOSED = "runs, but its ports are closed";

function isLinked(replica: number, answers: readonly StatusAnswer[], file: ClusterFile): boolean {
  const linked = answers.filter(({ status }) =>
    status?.peers?.some((peer) => peer.replica === replica && peer.connected),
  );
  return linked.length >= weakQuorumOf(file);
}

/** An answer of another replica or cluster at that address does not count. */
export async function askReplica(
  member: MemberAddress,
  asking: { clusterId: string; timeoutMs: number; asker: Asker | null },
): Promise<StatusAnswer> {
  const { clusterId } = asking;
  const { id: replica, host, adminPort } = member;
  const about = { replica, host, adminPort };
  const body = await memberText(member, "/status", asking);
  if (body.problem !== null) {
    const { problem, tried } = body;
    return { ...about, status: null, problem, refuses: body.status === FORBIDDEN, tried };
  }
  const status = parseStatus(body.text);
  if (!status) return { ...about, status: null, problem: "answers something else" };
  if (status.cluster !== clusterId) return { ...about, status: null, problem: "belongs to another cluster" };
  if (status.replica !== replica) return { ...about, status: null, problem: `is replica ${status.replica}` };
  return { ...about, status, problem: null };
}

export function parseStatus(text: string): ReplicaStatus | null {
  return statusSchema.safeParse(parseJson(text)).data ?? null;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

const ANSWER_BYTES_MAX = 1024 * 1024;

export async function memberText(
  member: MemberAddress,
  path: string,
  asking: Pick<MemberGet, "timeoutMs" | "asker" | "clusterId">,
): Promise<{ readonly text: string; readonly problem: null } | Exclude<MemberBytes, { readonly problem: null }>> {
  const answer = await askMember(member, path, { ...asking, bytesMax: ANSWER_BYTES_MAX });
  return answer.problem === null ? { text: Buffer.from(answer.bytes).toString("utf8"), problem: null } : answer;
}
