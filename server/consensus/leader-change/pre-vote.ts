/**
 * Turns a suspicion into a STOP (protocol section 5, "Pre-vote"). In cft mode every member joins a single STOP, so a
 * follower with a bad link could replace a leader that works for all others. There a follower first sends SUSPECT, and
 * waits for others to agree.
 *
 * Invariants
 * 1. A pre-vote only delays a STOP. It is not journaled and promises nothing, so agreement does not depend on it.
 * 2. A follower's suspicion becomes a STOP once n-Q+1 members share it. Fewer cannot keep the leader from a quorum.
 * 3. A SUSPECT counts only in its regency, and expires. So suspicions at different times do not add up.
 * 4. A member that no longer hears the leader shares any suspicion, so a dead leader is replaced even if only one
 *    member waits for it.
 */
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Regency } from "../agreement/regency.ts";
import type { Synchronization } from "../agreement/synchronization.ts";
import type { Reason } from "../deadlines/reasons.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import { ALIVE_HEARTBEATS } from "../policy/elapsed-time.ts";
import type { CoreContext } from "../state/context.ts";
import type { Listener } from "../state/listener.ts";

export interface PreVoteParts {
  readonly regency: Pick<Regency, "number">;
  readonly ordering: { readonly acting: ReplicaId };
  readonly synchronization: Pick<Synchronization, "wanted" | "leaveRegency">;
}

export class PreVote implements Listener {
  readonly #context: CoreContext;
  readonly #parts: PreVoteParts;
  /** When each other member's last SUSPECT of this regency arrived. */
  readonly #suspectedUs = new Map<ReplicaId, number>();
  #own: { readonly reason: Reason; readonly atUs: number } | null = null;
  #sentUs = Number.NEGATIVE_INFINITY;

  constructor(context: CoreContext, parts: PreVoteParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Call again for as long as the reason holds. A leader that suspects itself resigns. */
  suspect(reason: Reason): void {
    const { view, self, nowUs } = this.#context;
    // In bft mode one follower's STOP deposes nobody, because the others join only f+1. So it needs no pre-vote.
    if (view.mode === "bft" || this.#parts.ordering.acting === self) {
      this.#stop(reason);
      return;
    }
    this.#own = { reason, atUs: nowUs };
    this.#count();
  }

  onSuspect(from: ReplicaId, { regency }: MessageOf<"SUSPECT">): void {
    const { view, nowUs } = this.#context;
    if (view.mode === "bft" || regency !== this.#parts.regency.number) return;
    this.#suspectedUs.set(from, nowUs);
    this.#count();
  }

  onTimers(): void {
    if (this.#own || this.#suspectedUs.size > 0) this.#count();
  }

  onRegency(): void {
    this.#suspectedUs.clear();
    this.#own = null;
    this.#sentUs = Number.NEGATIVE_INFINITY;
  }

  #count(): void {
    const { view, self, nowUs, options, observes } = this.#context;
    const { regency, ordering, synchronization } = this.#parts;
    for (const [member, atUs] of this.#suspectedUs) if (nowUs - atUs >= this.#lifeUs) this.#suspectedUs.delete(member);
    if (this.#own && nowUs - this.#own.atUs >= this.#lifeUs) this.#own = null;
    // Only followers take part, and only until they have asked for another regency.
    if (observes || ordering.acting === self || synchronization.wanted > regency.number) return;
    // Silence supports another member's suspicion (invariant 4), but starts none.
    const reason = this.#own?.reason ?? (this.#suspectedUs.size > 0 && this.#leaderIsSilent ? "LEADER_SILENT" : null);
    if (reason === null) return;
    // A SUSPECT expires at its receivers, so it is repeated, but only once per heartbeat.
    if (nowUs - this.#sentUs >= options.statusIntervalMs * 1_000) {
      this.#sentUs = nowUs;
      this.#context.broadcast({ type: "SUSPECT", view: view.id, regency: regency.number });
    }
    const agreeing = view.members.filter(({ id }) => id === self || this.#suspectedUs.has(id));
    if (agreeing.length >= view.blocking) this.#stop(reason);
  }

  get #lifeUs(): number {
    return ALIVE_HEARTBEATS * this.#context.options.statusIntervalMs * 1_000;
  }

  /** True if the leader has sent nothing for as long as it may take for a request. */
  get #leaderIsSilent(): boolean {
    const { nowUs, requestTimeoutUs, allowance } = this.#context;
    const silenceUs = allowance.silenceUs(this.#parts.ordering.acting, nowUs);
    return silenceUs >= Math.max(TIMES_T.leaderSilent * requestTimeoutUs, this.#lifeUs);
  }

  #stop(reason: Reason): void {
    this.#context.emit({ type: "suspect", leader: this.#parts.ordering.acting, reason });
    this.#parts.synchronization.leaveRegency();
  }
}
