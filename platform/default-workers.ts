/** Chooses `workers` where it is not set. Threads help only a replica that has free cores (decision 077). */

import type { Member } from "../protocol/ordering/view.ts";
import { isLoopback } from "./this-machine.ts";

const CORES_MIN = 4;

export interface Machine {
  readonly cores: number;
  /** The value of QUORATE_REPLICAS_HERE. */
  readonly replicasHere: string | undefined;
}

/** Members at the replica's own address share its cores, and so do all members on loopback. */
export function defaultWorkers(
  { cores, replicasHere }: Machine,
  host: string,
  members: readonly Pick<Member, "host">[],
): number {
  const here = members.filter((member) => member.host === host || (isLoopback(host) && isLoopback(member.host)));
  return cores >= CORES_MIN * Math.max(1, here.length, Number(replicasHere) || 1) ? 1 : 0;
}
