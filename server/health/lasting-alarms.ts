/** Alarms that outlast the stage that raised them, most until the process ends. */

import type { Alarm } from "../../protocol/status.ts";
import type { Repair } from "../../storage/base/contract.ts";
import { KEPT_HISTORY_NOTE, type KeptHistory } from "../../storage/base/kept-history.ts";
import type { OtherHistory } from "../recovery/other-histories.ts";

const MANUAL = 'see "Handle different histories" in docs/operating/recovery.md';
const VIEWS_MISSING =
  "the proofs of the membership changes were lost with the state; wait until another member sends them, or copy an administrator's cluster.json.views to data/journal/VIEWS and restart";
const RECOVERED = "recovery is complete, and a restart clears this alarm";

export class LastingAlarms {
  readonly #wallMs: () => number;
  /** The latest repair alarm of each store. */
  readonly #repairs = new Map<Repair["store"], Alarm>();
  readonly #lostLogs = new Map<Repair["store"], Alarm>();
  #rollback: Alarm | null = null;
  /** The repair and rollback alarms after which the replica has voted again. */
  readonly #recovered = new WeakSet<Alarm>();
  #unfounded: Alarm | null = null;
  #views: Alarm | null = null;
  /** The alarm for a diverged history. It is read from a file in `aside/`, so it survives a restart. */
  #otherHistory: Alarm | null = null;
  /** When a weak quorum of members, but not a full quorum, was first seen with a different history. */
  #differingSinceMs: number | null = null;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  get list(): readonly Alarm[] {
    const others = [this.#rollback, this.#unfounded, this.#views, this.#otherHistory].filter((alarm) => alarm !== null);
    return [...this.#repairs.values(), ...this.#lostLogs.values(), ...others].map((alarm) =>
      this.#recovered.has(alarm) ? { ...alarm, detail: `${alarm.detail}; ${RECOVERED}` } : alarm,
    );
  }

  /** Why the snapshot that the cluster starts from is missing; null if it is present or not needed. */
  get unfounded(): string | null {
    return this.#unfounded?.detail ?? null;
  }

  set unfounded(detail: string | null) {
    if (detail !== this.unfounded) this.#unfounded = detail === null ? null : this.#alarm("SNAPSHOT_MISSING", detail);
  }

  set awaitsViews(waits: boolean) {
    this.#views = waits ? this.#alarm("VIEWS_MISSING", VIEWS_MISSING) : null;
  }

  repaired({ store, reason, setAside }: Repair): void {
    const where = setAside === null ? "" : `; the old files are in ${setAside}`;
    this.#repairs.set(store, this.#alarm("REPAIRED", `the ${store} store was reset: ${reason}${where}`));
  }

  /** Marks all repairs and rollbacks so far as overcome. False if there was no new one. */
  completeRecovery(): boolean {
    const losses = [...this.#repairs.values(), this.#rollback].filter((alarm) => alarm !== null);
    const open = losses.filter((alarm) => !this.#recovered.has(alarm));
    for (const alarm of open) this.#recovered.add(alarm);
    return open.length > 0;
  }

  /** The alarm for a replica that has stopped because other members have a different history. */
  differing(found: OtherHistory | null): readonly Alarm[] {
    this.#differingSinceMs = found && (this.#differingSinceMs ?? this.#wallMs());
    // A difference at instance 0 means a different cluster file, which has its own alarm (voters.ts).
    if (!found || found.instance === 0 || this.#differingSinceMs === null) return [];
    const detail = `${otherHistoryText(found)}. This replica cannot tell which is correct and has stopped executing: stop all replicas and copy their data directories before you do anything else; ${MANUAL}`;
    return [{ code: "OTHER_HISTORY", detail, sinceMs: this.#differingSinceMs }];
  }

  /**
   * Sets the OTHER_HISTORY alarm from its marker file in `aside/`. Null clears the alarm, as when an operator has
   * deleted that file.
   */
  set keptHistory(kept: KeptHistory | null) {
    this.#otherHistory = kept && { code: "OTHER_HISTORY", detail: keptText(kept), sinceMs: kept.sinceMs };
  }

  get keepsOtherHistory(): boolean {
    return this.#otherHistory !== null;
  }

  /** Returns null if the store already has this alarm. */
  raiseLostLog(store: Repair["store"]): Alarm | null {
    if (this.#lostLogs.has(store)) return null;
    const detail = `the file ${store}/*.log, which holds the newest writes, was deleted or emptied; the replica saves them again from memory if the disk has space. Exclude the data directory from log rotation and cleanup jobs`;
    const alarm = this.#alarm("LOG_FILE_LOST", detail);
    this.#lostLogs.set(store, alarm);
    return alarm;
  }

  rolledBack(detail: string): void {
    this.#rollback = this.#alarm("ROLLED_BACK", detail);
  }

  #alarm(code: string, detail: string): Alarm {
    return { code, detail, sinceMs: this.#wallMs() };
  }
}

function keptText({ detail, stores }: KeptHistory): string {
  const where =
    stores.length === 0 ? "" : `; this replica's previous data is in ${stores.join(" and ")} of its data directory`;
  const todo = `copy aside/ to a safe place, find the cause, then delete aside/${KEPT_HISTORY_NOTE}; ${MANUAL}`;
  return `${detail}${where}. Acknowledged writes may be missing on the other replicas: ${todo}`;
}

export function otherHistoryText({ instance, replicas }: OtherHistory): string {
  const who = `replica${replicas.length > 1 ? "s" : ""} ${replicas.join(", ")}`;
  // The history digest at instance 0 is derived from the cluster file.
  if (instance === 0) {
    return `${who} started with a different version of cluster.json: kv status with this replica's file shows the differences; restore the original, and run kv recover --replica ID on the replica whose file was edited`;
  }
  return `${who} executed a different history than this replica up to instance ${instance}: more than f replicas are faulty, or disks were rolled back`;
}
