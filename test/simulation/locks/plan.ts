/** What one seed mixes. Each leaves some things out, so that the others meet more often. */
import type { Random } from "../random.ts";

export const STYLES = ["Lock", "Campaign", "Go's Mutex", "Go's Election", "Node's election"] as const;
/** How a program takes a lock through the etcd API. */
export type Style = (typeof STYLES)[number];

export interface Plan {
  /** One replica is several times faster to simulate. */
  readonly replicas: 1 | 4;
  readonly names: readonly string[];
  readonly sdkProcesses: number;
  /** The styles of each etcd program. */
  readonly etcdPrograms: readonly (readonly Style[])[];
  /** The share of etcd programs that choose their lease ids. */
  readonly chosenShare: number;
  /** The share of calls that are cancelled if they take long. */
  readonly cancelShare: number;
  readonly ordinaryKeys: boolean;
  readonly rewrites: boolean;
  readonly rules: boolean;
  /** Programs crash, and the operator revokes leases and deletes keys. */
  readonly losses: boolean;
  readonly cutLines: boolean;
  readonly faultyLeader: boolean;
}

export function drawPlan(random: Random): Plan {
  const styles = STYLES.filter(() => random.chance(0.6));
  const drawStyle = (): Style => random.pick(styles.length > 0 ? styles : STYLES);
  const faultyLeader = random.chance(0.45);
  return {
    replicas: faultyLeader || random.chance(0.1) ? 4 : 1,
    names: random.chance(0.7) ? ["jobs"] : ["jobs", random.pick(["reports", "jobs-old"])],
    sdkProcesses: random.pick([0, 1, 1, 2]),
    etcdPrograms: Array.from({ length: 2 + random.below(2) }, () =>
      random.chance(0.7) ? [drawStyle()] : [drawStyle(), drawStyle()],
    ),
    chosenShare: random.pick([0, 0.5, 1]),
    cancelShare: random.pick([0.1, 0.3, 0.6]),
    ordinaryKeys: random.chance(0.35),
    rewrites: random.chance(0.55),
    rules: random.chance(0.3),
    losses: random.chance(0.5),
    cutLines: random.chance(0.3),
    faultyLeader,
  };
}
