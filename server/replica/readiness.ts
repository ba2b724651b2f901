/** Decides what a running replica may answer, and for whom (protocol section 3). */
import type { Digest } from "../../protocol/base/bytes.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import type { Space } from "../requests/space.ts";
import type { ReplicaParts } from "./contract.ts";
import type { Core } from "./core.ts";
import type { followFounding } from "./founding.ts";
import type { Shutdown } from "./shutdown.ts";

type Parts = Pick<ReplicaParts, "cluster" | "self" | "executor" | "start" | "settledFrom">;

interface JudgedReplica {
  readonly core: Pick<Core, "behind" | "current" | "ending" | "time">;
  readonly space: Pick<Space, "diskFull">;
  readonly shutdown: Pick<Shutdown, "draining">;
  readonly foundingUpgrade: ReturnType<typeof followFounding>;
}

export class Readiness {
  readonly #parts: Parts;
  readonly #core: JudgedReplica["core"];
  readonly #space: JudgedReplica["space"];
  readonly #shutdown: JudgedReplica["shutdown"];
  /** No read is answered while there is one, so that no client sees a lower level. */
  readonly #foundingUpgrade: ReturnType<typeof followFounding>;
  /**
   * Reads wait until this instance is executed: the newest journaled at startup, or the one after which a fetched state
   * is known to be correct.
   */
  readonly #readsFrom: number;

  constructor(parts: Parts, replica: JudgedReplica) {
    this.#parts = parts;
    this.#core = replica.core;
    this.#space = replica.space;
    this.#shutdown = replica.shutdown;
    this.#foundingUpgrade = replica.foundingUpgrade;
    this.#readsFrom = Math.max(parts.start.newest?.instance ?? 0, parts.settledFrom);
  }

  get member(): boolean {
    return memberOf(this.#parts.cluster.view, this.#parts.self) !== undefined;
  }

  /** True once the journal found at startup is executed, and any fetched state is known to be correct (settled.ts). */
  get recovered(): boolean {
    return this.#parts.executor.applied.instance >= this.#readsFrom;
  }

  /**
   * No unordered read is answered while the state may be older than one that clients have seen (protocol section 3).
   */
  get answersReads(): boolean {
    // On a full disk the replica does not catch up, so its state may be hours old.
    if (this.#space.diskFull && this.#core.behind) return false;
    if (this.#foundingUpgrade()) return false;
    return this.recovered && this.#core.current && !this.#core.ending;
  }

  /**
   * Local reads need no peers, so a lone survivor can answer them. A replica that has executed nothing refuses them.
   */
  get answersLocalReads(): boolean {
    const least = Math.max(1, this.#parts.settledFrom);
    return (
      this.#parts.executor.applied.instance >= least &&
      !this.#foundingUpgrade() &&
      !this.#core.ending &&
      !this.#core.behind
    );
  }

  /**
   * Grants expire by agreed time, which does not advance while nothing is ordered. So this check uses the local clock,
   * too.
   */
  admits(client: Digest): boolean {
    return this.#parts.executor.screening.permits(client, this.#core.time.nowMs);
  }

  get draining(): boolean {
    return this.#shutdown.draining;
  }
}
