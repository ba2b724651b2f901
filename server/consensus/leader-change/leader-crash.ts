/**
 * Suspects a leader at once if it has no link and its client port refuses connections (protocol section 5, "A crashed
 * leader"). The driver does the probing (replica/crash-probe.ts).
 *
 * Invariants
 * 1. Only a member that must act now is probed, so no old refusal is held against a member that has started again.
 * 2. A refusal does not count while the view is ending, because every member then closes its ports for a moment.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Ordering } from "../agreement/ordering.ts";
import type { CoreContext } from "../state/context.ts";
import type { Listener } from "../state/listener.ts";

type Leadership = Pick<Ordering, "acting" | "ending">;

export class LeaderCrash implements Listener {
  readonly #context: CoreContext;
  readonly #ordering: Leadership;
  readonly #disconnected = new Set<ReplicaId>();
  /** The acting member when it was last checked. */
  #acting: ReplicaId | null = null;

  constructor(context: CoreContext, ordering: Leadership) {
    this.#context = context;
    this.#ordering = ordering;
  }

  connected(peer: ReplicaId): void {
    this.#disconnected.delete(peer);
  }

  disconnected(peer: ReplicaId): void {
    this.#disconnected.add(peer);
    // A closed link alone proves no crash: links also close after a timeout, a malformed message or a view change.
    if (peer === this.#ordering.acting) this.#probe();
  }

  refused(peer: ReplicaId): void {
    const { acting, ending } = this.#ordering;
    // While the probe ran, the leader may have changed or reconnected. For `ending`, see invariant 2.
    if (peer !== acting || !this.#disconnected.has(peer) || ending) return;
    this.#context.tell((part) => part.onLeaderFailed?.("LEADER_DOWN"));
  }

  onRegency(): void {
    this.#probe();
  }

  onHandedOver(): void {
    this.#probe();
  }

  /** Under rotating leaders, the acting member also changes when a SYNC arrives. */
  onTimers(): void {
    if (this.#acting !== this.#ordering.acting) this.#probe();
  }

  #probe(): void {
    const peer = this.#ordering.acting;
    this.#acting = peer;
    // A connected member is running, and an observer has no say in leader changes.
    if (this.#disconnected.has(peer) && !this.#context.observes) this.#context.emit({ type: "probe", peer });
  }
}
