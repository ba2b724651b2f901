/**
 * Cautious mode (protocol section 4, "Cautious mode"). After *partly authenticated* requests, which only some replicas
 * can verify, have caused a disruption, a leader proposes only requests that 2f other members have (HAVE or FORWARD).
 * Refusing single clients would not help, because identities are free.
 *
 * Invariants
 * 1. A correct cautious leader's requests are proven to W correct replicas. The others hold the proposal for one ASK
 *    and its answers (vouching.ts).
 * 2. A replica is cautious only while 2f other members answer its ASKs.
 * 3. Each replica decides alone whether it is cautious. Agreement does not depend on it.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Listener } from "../state/listener.ts";
import type { Vouching } from "./vouching.ts";

const CAUTION_US = 600_000_000;
/** Members have this long to answer the first ASK. */
const FIRST_ANSWERS_US = 1_000_000;

export class Caution implements Listener {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #vouching: Vouching;
  #untilUs: number;
  #sinceUs = Number.NEGATIVE_INFINITY;

  constructor(context: CoreContext, queue: RequestQueue, vouching: Vouching, untilUs: number) {
    this.#context = context;
    this.#queue = queue;
    this.#vouching = vouching;
    this.#untilUs = untilUs;
  }

  /** When cautious mode ends. It carries over to the next view. */
  get untilUs(): number {
    return this.#untilUs;
  }

  /** True if cautious mode began in this step. The replaced leader is then not blamed, because it had no warning. */
  get begins(): boolean {
    return this.#sinceUs === this.#context.nowUs;
  }

  /**
   * Call when requests that only some replicas can authenticate have caused a leader change, or have crowded honest
   * clients out of the queue.
   */
  begin(): void {
    const { nowUs, view } = this.#context;
    // In crash mode followers trust the leader's authentication, so no request can make them hold a proposal.
    if (view.mode === "cft") return;
    const began = nowUs >= this.#untilUs;
    this.#untilUs = nowUs + CAUTION_US;
    if (!began) return;
    this.#sinceUs = nowUs;
    this.#vouching.ask();
    this.#queue.demandMembers(view.witnesses);
  }

  onUnprovenChange(): void {
    this.begin();
  }

  onClientNamed(client: Digest): void {
    if (this.#queue.mustSign(client)) this.#context.emit({ type: "mustSign", client });
  }

  onTimers(): void {
    if (this.#queue.keptOutByUnseen(this.#context.nowUs)) this.begin();
  }

  /** Called whenever the periodic STATUS is sent. */
  heartbeat(): void {
    const { nowUs, view } = this.#context;
    if (nowUs >= this.#untilUs) {
      this.#queue.demandMembers(1);
      return;
    }
    // Cautious mode was inherited from the previous view, so the wait for the first answers starts now.
    if (this.#sinceUs === Number.NEGATIVE_INFINITY) this.#sinceUs = nowUs;
    const enough = nowUs - this.#sinceUs < FIRST_ANSWERS_US || this.#vouching.enoughAnswer;
    // If too few members answer, no request would get enough HAVEs, and a cautious leader would stall (invariant 2).
    this.#queue.demandMembers(enough ? view.witnesses : 1);
    this.#vouching.ask();
  }
}
