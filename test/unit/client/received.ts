/** What fake replicas received, for tests to look at. */
import type { FakeCluster } from "./fake-replicas.ts";

/** A value so large that only the designated replier sends it in full. */
export const LARGE = "x".repeat(5_000);

/** Distinct requests a replica received, in order of arrival. */
export function requestsOf(cluster: FakeCluster, id = 0) {
  const seen = new Set<string>();
  return cluster.replica(id).received.filter(({ request }) => !seen.has(request.digest) && seen.add(request.digest));
}

/** The sequence number as if the first session had counted its ordered requests from 1. */
export function countedFromOne(cluster: FakeCluster, sequence: number): number {
  const first = cluster.replicas.flatMap(({ id }) => ordered(cluster, id).slice(0, 1));
  return sequence - Math.min(...first.map(({ request }) => request.sequence)) + 1;
}

/** Distinct ordered requests. */
export function ordered(cluster: FakeCluster, id = 0) {
  return requestsOf(cluster, id).filter(({ request }) => request.kind === "ordered");
}
