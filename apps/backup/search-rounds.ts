/** The timing of one search for a plan: which instance each round of offers asks for, and when. It does no I/O. */
import type { View } from "../../protocol/ordering/view.ts";
import { Rendezvous } from "../../server/recovery/rendezvous.ts";
import type { CheckedOffer } from "./plan.ts";

/** The pause between two rounds of offers is this share of the time waited so far, within these bounds. */
const PAUSE = { share: 0.1, msMin: 25, msMax: 2_000 };
/** A plan with a log is put off for at most this long if the members take no new checkpoints. */
const RENDEZVOUS_MS_MAX = 5_000;
/** A cluster that has decided nothing for this long will not prove its last batch by itself. */
const IDLE_MS = 2_000;

export class SearchRounds {
  /** The next round asks for roots from this instance on; 0 asks for none. */
  rootsFrom = 0;
  readonly #rendezvous: Rendezvous;
  readonly #sinceMs: number;
  #nowMs: number;
  #last: { readonly decided: number; readonly sinceMs: number };
  #planSinceMs: number | null = null;
  #isOver = false;

  constructor(view: View, nowMs: number) {
    this.#rendezvous = new Rendezvous(view, 1_000 * PAUSE.msMin);
    this.#sinceMs = nowMs;
    this.#nowMs = nowMs;
    this.#last = { decided: -1, sinceMs: nowMs };
  }

  /** Whether a common checkpoint is still worth waiting for. */
  get expectsCommon(): boolean {
    return !this.#isOver && this.#nowMs - (this.#planSinceMs ?? this.#nowMs) < RENDEZVOUS_MS_MAX;
  }

  get isIdle(): boolean {
    return this.#nowMs - this.#last.sinceMs >= IDLE_MS;
  }

  /** Takes the outcome of a round. */
  observe({ nowMs, offers, hasPlan }: { nowMs: number; offers: readonly CheckedOffer[]; hasPlan: boolean }): void {
    this.#nowMs = nowMs;
    this.#isOver = this.#rendezvous.isOver(1_000 * nowMs, offers);
    if (hasPlan) this.#planSinceMs ??= nowMs;
  }

  /** Sets `rootsFrom` for the next round, and returns the pause before it in milliseconds. */
  advance({ decided, credible, least }: { decided: number; credible: number; least: number }): number {
    const reached = Math.max(credible, least);
    this.#rendezvous.observe({ nowUs: 1_000 * this.#nowMs, decided: reached });
    const { instance } = this.#rendezvous;
    // Roots are comparable without a log only at one instance, so a cluster that has come to rest is asked for its
    // last.
    const isAtRest = decided === this.#last.decided && (this.#isOver || this.isIdle);
    const isFirstRequest = this.rootsFrom === 0 && instance > 0;
    this.rootsFrom = isAtRest ? reached : instance && Math.max(instance, least);
    if (decided !== this.#last.decided) this.#last = { decided, sinceMs: this.#nowMs };
    // A new instance must reach the members before the cluster has passed it.
    if (isFirstRequest) return 0;
    return Math.min(PAUSE.msMax, Math.max(PAUSE.msMin, PAUSE.share * (this.#nowMs - this.#sinceMs)));
  }
}
