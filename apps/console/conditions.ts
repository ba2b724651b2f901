/** The conditions in which `kv dev` can put a replica. The console shows and changes them. */

export const CONDITIONS = ["running", "stopped", "frozen", "cut off", "lying"] as const;
export type Condition = (typeof CONDITIONS)[number];

export interface LocalReplica {
  readonly replica: number;
  readonly condition: Condition;
  readonly changing: boolean;
}

/** The operations that the control server of `kv dev` can perform on replicas. */
export interface Changeable {
  readonly replicas: readonly LocalReplica[];
  /** Resolves when the replica is in this condition. @throws Error with the reason */
  change(replica: number, condition: Condition): Promise<void>;
}

/** The problem of a replica whose status `kv ui` still waits for. */
export const NO_ANSWER_YET = "no answer yet";
