/**
 * Finds members whose history differs from the history of this replica (protocol section 6, "Another history"). At least W such
 * members are needed as evidence, so f lying members cannot make a correct replica doubt its own history. If Q such members share one
 * history, they can continue without this replica.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { Status } from "./claims.ts";

/**
 * Members whose history differs from the history of this replica. The histories differ at `instance`, and perhaps already at earlier
 * instances.
 */
export interface OtherHistory {
  readonly instance: number;
  /** In ascending order. */
  readonly replicas: readonly ReplicaId[];
}

export interface OtherHistoriesPort {
  /**
   * Returns the instance up to which this replica's log holds only decided batches, and none that were only accepted. ->
   * `Chain.durableUpTo`
   */
  durableUpTo(): number;
  /**
   * Compares the last decided batch of a member with this replica's log. The member has decided fewer instances than this replica. The
   * result arrives through `heard`. -> the effect `compareHistory`
   */
  compare(member: ReplicaId, at: HistoryPoint): void;
  /**
   * Called when the history of a quorum of other members differs from the history of this replica. Called at most once. -> the effect
   * `otherHistory`
   */
  otherHistory(found: OtherHistory): void;
}

/** If a member stays behind this replica, its history is compared with this replica's log at most once in this time. */
const COMPARE_US = 1_000_000;

export class OtherHistories {
  readonly #view: View;
  readonly #port: OtherHistoriesPort;
  /**
   * For each member whose history differs from the history of this replica: the last instance at which the two history digests differed.
   */
  readonly #found = new Map<ReplicaId, HistoryPoint>();
  /**
   * When the histories of members were last compared with this replica's log, and the last instance that this replica had decided at that
   * time.
   */
  #comparedAt = { atUs: 0, instance: 0 };
  #reported = false;

  constructor(view: View, port: OtherHistoriesPort) {
    this.#view = view;
    this.#port = port;
  }

  /** Compares the history digest of a member with the history digest of this replica, at an instance that both have decided. */
  heard(from: ReplicaId, theirs: HistoryPoint, ours: Digest): void {
    if (theirs.digest === ours) this.#found.delete(from);
    else this.#found.set(from, theirs);
    const prevailing = this.#prevailing();
    if (!prevailing || this.#reported) return;
    this.#reported = true;
    this.#port.otherHistory(prevailing);
  }

  /**
   * Compares this replica's log with the histories of members that have decided fewer instances. Such a member perhaps has another history
   * and stays behind for days. This happens if its disk went back to an older state and the member continued from there. A member that is
   * late only for a moment needs no comparison.
   */
  compareBehind(statuses: ReadonlyMap<ReplicaId, Status>, instance: number, nowUs: number): void {
    const before = this.#comparedAt;
    if (nowUs - before.atUs < COMPARE_US) return;
    this.#comparedAt = { atUs: nowUs, instance };
    const durableUpTo = this.#port.durableUpTo();
    for (const [member, { decided, digest }] of statuses) {
      if (decided < before.instance && decided <= durableUpTo)
        this.#port.compare(member, { instance: decided, digest });
    }
  }

  /**
   * Called when this replica has decided more instances. The members with which it decided them have the same history as this replica. So
   * differences that were found at earlier instances do not count any more.
   */
  movedTo(instance: number): void {
    for (const [replica, found] of this.#found) if (found.instance < instance) this.#found.delete(replica);
  }

  /**
   * The members whose history differs from the history of this replica. Null if there are fewer than W such members, because then perhaps
   * none of them is correct.
   */
  get evidence(): OtherHistory | null {
    return this.#found.size >= this.#view.weakQuorum ? otherHistory([...this.#found]) : null;
  }

  /**
   * Looks for at least Q members that share one history which differs from the history of this replica. Such members can continue without
   * this replica. Returns null if there are fewer.
   */
  #prevailing(): OtherHistory | null {
    for (const { instance, digest } of this.#found.values()) {
      const alike = [...this.#found].filter(([, found]) => found.instance === instance && found.digest === digest);
      if (alike.length >= this.#view.quorum) return otherHistory(alike);
    }
    return null;
  }
}

function otherHistory(found: readonly (readonly [ReplicaId, HistoryPoint])[]): OtherHistory {
  const replicas = found.map(([replica]) => replica).sort((a, b) => a - b);
  return { instance: Math.min(...found.map(([, { instance }]) => instance)), replicas };
}
