/**
 * Turns an executed MOVE into a STOP for the next regency of the chosen member (protocol section 5, "Moving the
 * leader"). The rest is an ordinary leader change, so nothing here can affect agreement.
 *
 * Invariants
 * 1. A replica acts on a MOVE only in the regency in which it got the batch in a PROPOSE. So all replicas that act ask
 *    for the same regency, and a MOVE from the journal, from a peer's log or from a SYNC has no effect.
 * 2. The chosen member gets one regency and no special treatment: it is monitored and replaced like any leader.
 * 3. A replica asks only for a member that it knows to be alive and nearly up to date.
 */
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Chain } from "../agreement/chain.ts";
import type { Regency } from "../agreement/regency.ts";
import type { Synchronization } from "../agreement/synchronization.ts";
import { ALIVE_HEARTBEATS } from "../policy/elapsed-time.ts";
import type { CoreContext } from "../state/context.ts";
import type { LedInstance, Listener } from "../state/listener.ts";

/**
 * Maximum lag in instances. A distant member's STATUS can be hundreds behind when the others are close together and
 * busy.
 */
const LAG_MAX = 1_000;

export interface MoveParts {
  readonly regency: Regency;
  readonly chain: Chain;
  readonly synchronization: Synchronization;
  readonly catchUp: {
    /** The last decided instance that the member reported; null unless it has sent a STATUS since `sinceUs`. */
    heightOf(replica: ReplicaId, sinceUs: number): number | null;
  };
}

export class LeaderMove implements Listener {
  readonly #context: CoreContext;
  readonly #parts: MoveParts;
  /** Above this instance, every decided batch reached this replica in a PROPOSE of the current regency. */
  #staleUpTo: number;

  constructor(context: CoreContext, parts: MoveParts) {
    this.#context = context;
    this.#parts = parts;
    this.#staleUpTo = parts.chain.lastDecided.instance;
  }

  onDecided(led: LedInstance | null): void {
    // The batch came from a SYNC or a peer's log, so others may have acted on its MOVE in an earlier regency.
    if (led === null) this.#staleUpTo = this.#parts.chain.lastDecided.instance;
  }

  onRegency(): void {
    this.#staleUpTo = this.#parts.chain.lastDecided.instance;
  }

  executed({ instance, leader }: { readonly instance: number; readonly leader: ReplicaId }): void {
    const { view, self, observes } = this.#context;
    const { regency, chain, synchronization } = this.#parts;
    // Acting on a stale MOVE could bring back a leader that has since been replaced for a reason.
    if (observes || instance <= this.#staleUpTo || leader === chain.leader) return;
    // Moving to a dead or lagging member would stall the cluster. This replica gets no STATUS from itself to check.
    const hindrance = leader === self ? null : this.#hindrance(leader, instance);
    this.#context.emit({ type: "move", leader, hindrance });
    // The current leader sends no STOP: the others would follow it to the next regency instead of the chosen leader's.
    if (hindrance !== null || chain.leader === self) return;
    const next = view.members.map((_, ahead) => regency.number + ahead);
    const chosen = next.find((number) => leaderOf(view, number, instance) === leader);
    if (chosen !== undefined) synchronization.askFor(chosen);
  }

  #hindrance(leader: ReplicaId, instance: number): "silent" | "behind" | null {
    const { nowUs, options } = this.#context;
    const height = this.#parts.catchUp.heightOf(leader, nowUs - ALIVE_HEARTBEATS * options.statusIntervalMs * 1_000);
    if (height === null) return "silent";
    return height < instance - LAG_MAX ? "behind" : null;
  }
}
