/**
 * Derives etcd's alarms and database size from the replicas' unverified reports. An alarm is reported when fewer than a
 * quorum of replicas are free of it. The size never exceeds that of the largest correct replica.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { credibleMaximum } from "../../client/requests/quorum.ts";
import { reachableOf, type View } from "../../protocol/ordering/view.ts";

export interface ReplicaReport {
  /** The codes of its alarms (docs/operating/troubleshooting.md). */
  readonly alarms: readonly string[];
  /** The size of its state store, if it reports that. */
  readonly stateBytes: number | null;
}

/** The reports of the replicas that answer. May reject, for example if the cluster file is missing. */
export type AskReplicas = () => Promise<readonly ReplicaReport[]>;

export const ALARM: readonly string[] = ["NONE", "NOSPACE", "CORRUPT"];

/** Each etcd alarm, with the equivalent replica alarms. */
const ALARMS: readonly { readonly alarm: number; readonly codes: readonly string[] }[] = [
  { alarm: 1, codes: ["DISK_FULL", "DISK_LOW", "MEMORY_LOW"] },
  { alarm: 2, codes: ["OTHER_HISTORY", "ROOT_MISMATCH", "STATE_SPLIT"] },
];

const KEPT_MS = 2_000;
/** How long a health probe and other calls wait for fresh reports before they fall back to the previous ones. */
const PROBE_MS = 300;
const CALL_MS = 1_500;

export class Reports {
  readonly #ask: AskReplicas;
  #newest: Promise<readonly ReplicaReport[]> = Promise.resolve([]);
  #last: readonly ReplicaReport[] = [];
  #storeBytes = 1;
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(ask: AskReplicas) {
    this.#ask = ask;
  }

  async alarms({ blocking }: Pick<View, "blocking">, { waits = true } = {}): Promise<readonly number[]> {
    const reports = await this.#reportsWithin(waits ? CALL_MS : PROBE_MS);
    const isRaised = (codes: readonly string[]): boolean =>
      reports.filter(({ alarms }) => alarms.some((code) => codes.includes(code))).length >= blocking;
    return ALARMS.filter(({ codes }) => isRaised(codes)).map(({ alarm }) => alarm);
  }

  /**
   * The disk usage of one replica. If fewer than n-f replicas report it, the last known size, or 1: etcdctl divides by
   * it.
   */
  async storeBytes({ n, f }: Pick<View, "n" | "f">): Promise<number> {
    const sizes = (await this.#reportsWithin(CALL_MS)).flatMap(({ stateBytes }) => stateBytes ?? []);
    if (sizes.length >= reachableOf({ n, f }))
      this.#storeBytes = Math.max(1, credibleMaximum({ weakQuorum: f + 1 }, sizes));
    return this.#storeBytes;
  }

  #reportsWithin(ms: number): Promise<readonly ReplicaReport[]> {
    return Promise.race([this.#reports(), sleep(ms, null, { ref: false }).then(() => this.#last)]);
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
