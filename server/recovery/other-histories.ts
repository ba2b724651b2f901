/**
 * Finds members whose history differs from ours (protocol section 6, "Another history"). Evidence requires W of them,
 * so f faulty members cannot make a correct replica doubt its history. Q members with a common history can continue
 * without this replica.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { Status } from "./claims.ts";

/** Members whose history differs from this replica's at `instance`, and perhaps earlier. */
export interface OtherHistory {
  readonly instance: number;
  readonly replicas: readonly ReplicaId[];
}

/** Effects of the core (consensus/state/contract.ts). */
export type HistoryEffect =
  | ({ readonly type: "compareHistory"; readonly member: ReplicaId } & HistoryPoint)
  | ({ readonly type: "otherHistory" } & OtherHistory);

interface Context {
  readonly view: View;
  emit(effect: HistoryEffect): void;
}

/** How often the histories of lagging members are compared with the log. */
const COMPARE_US = 1_000_000;

export class OtherHistories {
  readonly #context: Context;
  readonly #chain: { readonly durableUpTo: number };
  /** For each member that differs: the last point at which it did. */
  readonly #found = new Map<ReplicaId, HistoryPoint>();
  /** The time and the last decided instance of the last comparison. */
  #comparedAt = { atUs: 0, instance: 0 };
  #reported = false;

  constructor(context: Context, chain: { readonly durableUpTo: number }) {
    this.#context = context;
    this.#chain = chain;
  }

  /** Compares a member's digest with ours, for an instance that both have decided. */
  heard(from: ReplicaId, theirs: HistoryPoint, ours: Digest): void {
    if (theirs.digest === ours) this.#found.delete(from);
    else this.#found.set(from, theirs);
    const prevailing = this.#prevailing();
    if (!prevailing || this.#reported) return;
    this.#reported = true;
    this.#context.emit({ type: "otherHistory", ...prevailing });
  }

  /**
   * Compares the histories of members that have lagged for a while. One restored from an old disk may have diverged.
   */
  compareBehind(statuses: ReadonlyMap<ReplicaId, Status>, instance: number, nowUs: number): void {
    const before = this.#comparedAt;
    if (nowUs - before.atUs < COMPARE_US) return;
    this.#comparedAt = { atUs: nowUs, instance };
    const { durableUpTo } = this.#chain;
    for (const [member, { decided, digest }] of statuses) {
      // The digest is compared with the log on disk, so its instance must be durable here.
      if (decided < before.instance && decided <= durableUpTo)
        this.#context.emit({ type: "compareHistory", member, instance: decided, digest });
    }
  }

  /** Forgets differences below `instance`, because a new decision shows a common history with the voters. */
  movedTo(instance: number): void {
    for (const [replica, found] of this.#found) if (found.instance < instance) this.#found.delete(replica);
  }

  /** Null with fewer than W differing members, who might all be faulty. */
  get evidence(): OtherHistory | null {
    return this.#found.size >= this.#context.view.weakQuorum ? otherHistory([...this.#found]) : null;
  }

  /** The history that Q members share, if it differs from ours. */
  #prevailing(): OtherHistory | null {
    for (const { instance, digest } of this.#found.values()) {
      const alike = [...this.#found].filter(([, found]) => found.instance === instance && found.digest === digest);
      // This makes the replica set its own stores aside. That is justified only if the others can go on without it.
      if (alike.length >= this.#context.view.quorum) return otherHistory(alike);
    }
    return null;
  }
}

function otherHistory(found: readonly (readonly [ReplicaId, HistoryPoint])[]): OtherHistory {
  const replicas = found.map(([replica]) => replica).sort((a, b) => a - b);
  return { instance: Math.min(...found.map(([, { instance }]) => instance)), replicas };
}
