/**
 * The counted workloads. One cluster runs them in this order, because a start under valgrind takes longer than a
 * workload.
 */
export interface Workload {
  readonly name: string;
  readonly operation: "put" | "get";
  readonly clients: number;
  readonly connections: number;
  /** Operations of each client before the count, and during it. */
  readonly warmup: number;
  readonly counted: number;
  /**
   * The time of one time slice in lockstep. It gives about the real throughput, and so periodic work its real share.
   */
  readonly stepUs: number;
}

export const WORKLOADS: readonly Workload[] = [
  { name: "own-puts", operation: "put", clients: 100, connections: 100, warmup: 100, counted: 20, stepUs: 2_500 },
  { name: "own-gets", operation: "get", clients: 100, connections: 100, warmup: 50, counted: 20, stepUs: 5_000 },
  { name: "shared-puts", operation: "put", clients: 1_000, connections: 50, warmup: 35, counted: 10, stepUs: 4_000 },
  { name: "lone-put", operation: "put", clients: 1, connections: 1, warmup: 300, counted: 150, stepUs: 400 },
];

export const ROLES = ["client", "leader", "follower"] as const;
export type Role = (typeof ROLES)[number];

/** A figure per operation, by workload and role. */
export type Figures = Record<string, Record<Role, number>>;
