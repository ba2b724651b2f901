/**
 * Estimates which leader would be fastest, from the round-trip times that replicas report (docs/operating/leader.md).
 * The estimate follows one put through the protocol: request, PROPOSE, WRITE (not in crash mode), ACCEPT, replies. A
 * message takes half a round trip, and each step waits for the fastest quorum. One client is assumed next to each
 * replica, and the n-f fastest count. A link's time is the larger of its two ends' reports, and a correct end never
 * underestimates. So a faulty replica
 * 1. cannot lower its own estimate;
 * 2. cannot raise another member's above what it would be if the faulty one were down;
 * 3. is recommended only if it is no slower than the current leader would be with the faulty one's links at 0 ms, so it
 *    gains nothing by making the leader look slow.
 */

import type { StatusAnswer } from "../../admin/members/replica-status.ts";
import { type ReplicaId, reachableOf, type View } from "../../protocol/ordering/view.ts";

/**
 * A leader move is recommended only if it saves at least this fraction and this many milliseconds, more than load
 * usually explains.
 */
const GAIN_SHARE_MIN = 0.1;
const GAIN_MS_MIN = 5;

export type Sizes = Pick<View, "mode" | "n" | "f" | "quorum">;

export interface Estimate {
  readonly leader: ReplicaId;
  readonly milliseconds: number;
}

export interface LeaderAdvice {
  /** The leader that a quorum reports; null during a leader change. */
  readonly leader: ReplicaId | null;
  readonly quickest: ReplicaId;
  /** The recommended leader; null unless the gain is large enough and the candidate could not have faked it. */
  readonly moveTo: ReplicaId | null;
  /** One for each member that could lead now, fastest first. */
  readonly estimates: readonly Estimate[];
}

/** The round trip between two members; infinite without a link. */
export type Distance = (from: ReplicaId, to: ReplicaId) => number;

const ascending = (times: number[]): number[] => times.sort((a, b) => (a < b ? -1 : 1));

/** Put latency with this leader, as a function of the client's location. `ids` are the voting members. */
export function putTimes(
  sizes: Sizes,
  ids: readonly ReplicaId[],
  distance: Distance,
  leader: ReplicaId,
): (client: number) => number {
  const delayMs: Distance = (from, to) => (from === to ? 0 : distance(from, to) / 2);
  const quorumAt = (to: ReplicaId, sentMs: ReadonlyMap<ReplicaId, number>): number =>
    ascending([...sentMs].map(([from, ms]) => ms + delayMs(from, to)))[sizes.quorum - 1] ?? Number.POSITIVE_INFINITY;
  const afterVotes = (sentMs: ReadonlyMap<ReplicaId, number>) =>
    new Map(ids.map((id) => [id, Math.max(delayMs(leader, id), quorumAt(id, sentMs))]));
  const proposed = new Map(ids.map((id) => [id, delayMs(leader, id)]));
  const decided = afterVotes(sizes.mode === "bft" ? afterVotes(proposed) : proposed);
  return (client) => delayMs(client, leader) + quorumAt(client, decided);
}

export function estimateMs(sizes: Sizes, ids: readonly ReplicaId[], distance: Distance, leader: ReplicaId): number {
  const counted = reachableOf(sizes);
  const puts = ascending(ids.map(putTimes(sizes, ids, distance, leader))).slice(0, counted);
  return puts.length < counted ? Number.POSITIVE_INFINITY : puts.reduce((sum, ms) => sum + ms, 0) / counted;
}

export function gainsEnough(presentMs: number, otherMs: number): boolean {
  return presentMs - otherMs >= Math.max(GAIN_MS_MIN, GAIN_SHARE_MIN * presentMs);
}

/** Null with leader rotation, or if too few links are measured. */
export function leaderAdvice(
  cluster: Sizes & { readonly rotation: number; readonly replicas: readonly StatusAnswer[] },
): LeaderAdvice | null {
  if (cluster.rotation > 0 || cluster.n === 1) return null;
  const reports = new Map(cluster.replicas.flatMap(({ replica, status }) => (status ? [[replica, status]] : [])));
  const said: Distance = (from, to) =>
    reports.get(from)?.peers?.find(({ replica }) => replica === to)?.leastRoundTripMs ?? Number.POSITIVE_INFINITY;
  const distance: Distance = (one, other) => Math.max(said(one, other), said(other, one));
  const ids = [...reports].flatMap(([id, { votes }]) => (votes === false ? [] : [id]));
  // With fewer than n-f voters, a leader change would stall.
  if (ids.length < reachableOf(cluster)) return null;
  const estimates = ids
    .map((leader) => ({ leader, milliseconds: estimateMs(cluster, ids, distance, leader) }))
    .filter(({ milliseconds }) => Number.isFinite(milliseconds))
    .map(({ leader, milliseconds }) => ({ leader, milliseconds: Math.round(milliseconds * 1_000) / 1_000 }))
    .sort((a, b) => a.milliseconds - b.milliseconds);
  const [first] = estimates;
  if (!first) return null;
  const named = [...reports.values()].map(({ leader }) => leader);
  const leader = named.find((id) => named.filter((other) => other === id).length >= cluster.quorum) ?? null;
  const present = estimates.find((estimate) => estimate.leader === leader);
  const isWorthIt = ({ leader: chosen, milliseconds }: Estimate): boolean => {
    if (!present || !gainsEnough(present.milliseconds, milliseconds)) return false;
    if (cluster.mode === "cft" || cluster.f === 0) return true;
    const withoutDoubt: Distance = (from, to) => (from === chosen || to === chosen ? 0 : distance(from, to));
    return milliseconds <= estimateMs(cluster, ids, withoutDoubt, present.leader);
  };
  return { leader, quickest: first.leader, moveTo: estimates.find(isWorthIt)?.leader ?? null, estimates };
}
