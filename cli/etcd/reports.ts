/**
 * What the replicas report about themselves, as etcd shows it for a member. No quorum proves these reports. So the API server uses a report
 * only in these ways: an alarm counts when so many replicas report it that the others cannot form a quorum, and a size is never larger than
 * the largest one of the correct replicas.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { credibleMaximum } from "../../client/requests/quorum.ts";
import type { View } from "../../protocol/ordering/view.ts";

/** The report of one replica. */
export interface ReplicaReport {
  /** The codes of its alarms (docs/operations.md). */
  readonly alarms: readonly string[];
  /** The size of its state store, or null if the replica does not say it. */
  readonly stateBytes: number | null;
}

/**
 * Asks all replicas. The result has the reports of those that answer. The promise may reject, for example if the cluster file is missing.
 */
export type AskReplicas = () => Promise<readonly ReplicaReport[]>;

/** The names of etcd's alarms, by their numbers. */
export const ALARM: readonly string[] = ["NONE", "NOSPACE", "CORRUPT"];

/** The alarms of etcd, with their numbers in etcd's messages, and the alarms of replicas that mean the same. */
const ALARMS: readonly { readonly alarm: number; readonly codes: readonly string[] }[] = [
  { alarm: 1, codes: ["DISK_FULL", "DISK_LOW", "MEMORY_LOW"] },
  { alarm: 2, codes: ["OTHER_HISTORY", "ROOT_MISMATCH"] },
];

/** The API server does not ask the replicas again before this time has passed. */
const KEPT_MS = 2_000;
/** A probe waits this long for new reports, and then uses the last ones. */
const PROBE_MS = 300;

export class Reports {
  readonly #ask: AskReplicas;
  #newest: Promise<readonly ReplicaReport[]> = Promise.resolve([]);
  #last: readonly ReplicaReport[] = [];
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(ask: AskReplicas) {
    this.#ask = ask;
  }

  /** Returns the numbers of etcd's alarms. */
  async alarms({ blocking }: Pick<View, "blocking">, { waits = true } = {}): Promise<readonly number[]> {
    const last = waits ? [] : [sleep(PROBE_MS, null, { ref: false }).then(() => this.#last)];
    const reports = await Promise.race([this.#reports(), ...last]);
    const isRaised = (codes: readonly string[]): boolean =>
      reports.filter(({ alarms }) => alarms.some((code) => codes.includes(code))).length >= blocking;
    return ALARMS.filter(({ codes }) => isRaised(codes)).map(({ alarm }) => alarm);
  }

  /** Returns the size of the store on the disk of a replica, or 0 if fewer than n-f replicas report it. */
  async storeBytes({ n, f }: Pick<View, "n" | "f">): Promise<number> {
    const sizes = (await this.#reports()).flatMap(({ stateBytes }) => stateBytes ?? []);
    return sizes.length < n - f ? 0 : credibleMaximum({ weakQuorum: f + 1 }, sizes);
  }

  #reports(): Promise<readonly ReplicaReport[]> {
    const nowMs = performance.now();
    if (nowMs >= this.#askedMs + KEPT_MS) {
      this.#askedMs = nowMs;
      this.#newest = this.#ask().catch(() => []);
      void this.#newest.then((reports) => {
        this.#last = reports;
      });
    }
    return this.#newest;
  }
}
