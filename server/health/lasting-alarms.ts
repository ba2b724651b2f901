/** Alarms that stay when the stage that raised them ends. Most of them last until the process ends. */
import type { Repair } from "../../storage/base/contract.ts";
import { KEPT_HISTORY_NOTE, type KeptHistory } from "../../storage/base/kept-history.ts";
import type { Alarm } from "../ports/alarm.ts";
import type { OtherHistory } from "../recovery/other-histories.ts";

const MANUAL = 'see "Replicas with different histories" in docs/operations.md';

export class LastingAlarms {
  readonly #wallMs: () => number;
  /** The alarm of the newest repair of each store. The repair of one store must not hide the repair of the other store. */
  readonly #repairs = new Map<Repair["store"], Alarm>();
  #rollback: Alarm | null = null;
  #unfounded: Alarm | null = null;
  /** This alarm comes from a file in `aside/`, so it also exists after a restart of the process. */
  #otherHistory: Alarm | null = null;
  /**
   * The time since which this replica knows at least W members whose decided batches differ from its own. One of these members is correct.
   * But they are no quorum, so they cannot continue without this replica.
   */
  #differingSinceMs: number | null = null;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  get list(): readonly Alarm[] {
    const others = [this.#rollback, this.#unfounded, this.#otherHistory].filter((alarm) => alarm !== null);
    return [...this.#repairs.values(), ...others];
  }

  /**
   * Why this replica lacks the snapshot with which the cluster begins. Null if the replica has the snapshot, or does not need it any more.
   */
  get unfounded(): string | null {
    return this.#unfounded?.detail ?? null;
  }

  set unfounded(detail: string | null) {
    if (detail !== this.unfounded) this.#unfounded = detail === null ? null : this.#alarm("SNAPSHOT_MISSING", detail);
  }

  repaired({ store, reason, setAside }: Repair): void {
    const where = setAside === null ? "" : `; what was there lies in ${setAside}`;
    this.#repairs.set(store, this.#alarm("REPAIRED", `the ${store} store was begun anew: ${reason}${where}`));
  }

  /**
   * Returns the alarm of a replica that does not continue, because the decided batches of other members differ from those of this replica.
   */
  differing(found: OtherHistory | null): readonly Alarm[] {
    this.#differingSinceMs = found && (this.#differingSinceMs ?? this.#wallMs());
    // Another h(0) has an alarm of its own (voters.ts).
    if (!found || found.instance === 0 || this.#differingSinceMs === null) return [];
    const detail = `${otherHistoryText(found)}. It cannot tell who is right, and goes no further: stop all replicas and copy their data directories before anything else; ${MANUAL}`;
    return [{ code: "OTHER_HISTORY", detail, sinceMs: this.#differingSinceMs }];
  }

  /**
   * Sets or ends the alarm about a history that this replica has set aside, because it had executed other batches than the other replicas.
   * `kept` is the content of the file in `aside/` about this. It is null if there is no such file, for example because an operator has
   * deleted it.
   */
  set keptHistory(kept: KeptHistory | null) {
    this.#otherHistory = kept && { code: "OTHER_HISTORY", detail: keptText(kept), sinceMs: kept.sinceMs };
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
    stores.length === 0 ? "" : `; what this replica had lies in ${stores.join(" and ")} of its data directory`;
  const todo = `copy aside/ to a safe place, find out why, then delete aside/${KEPT_HISTORY_NOTE}; ${MANUAL}`;
  return `${detail}${where}. Acknowledged writes may be missing in the others: ${todo}`;
}

export function otherHistoryText({ instance, replicas }: OtherHistory): string {
  const who = `replica${replicas.length > 1 ? "s" : ""} ${replicas.join(", ")}`;
  // h(0) is the digest of the cluster file.
  if (instance === 0) {
    return `${who} began with another version of cluster.json: kv status with this replica's file says what differs; put the first version back, and run kv recover on the replica whose file was edited`;
  }
  return `${who} executed another history than this one up to instance ${instance}: more than f replicas lied, or disks went back`;
}
