/** The conditions in which `kv dev` can put a replica. The console shows and changes them. */

export const CONDITIONS = ["running", "stopped", "frozen", "cut off", "lying"] as const;
export type Condition = (typeof CONDITIONS)[number];

/** A replica that `kv dev` runs. */
export interface LocalReplica {
  readonly replica: number;
  readonly condition: Condition;
  /** True while the replica changes to this condition. */
  readonly changing: boolean;
}

/** The functions of `kv dev` that the control server needs. */
export interface Changeable {
  readonly replicas: readonly LocalReplica[];
  /** Resolves when the replica is in this condition. @throws Error that says why this is not possible */
  change(replica: number, condition: Condition): Promise<void>;
}
