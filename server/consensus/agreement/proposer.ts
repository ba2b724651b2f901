/** The leader's side of the normal case (protocol section 4): proposes a batch when batching.ts wants one and permission.ts allows it. */

import { assert, isRejection } from "../../../protocol/base/errors.ts";
import { type Batch, elapsedMsOf } from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import { roundTripUs } from "../state/allowance.ts";
import type { CoreContext } from "../state/context.ts";
import type { Regency } from "./regency.ts";
import { Batching, type Taken } from "../ordering/batching.ts";
import { type Capacity, capacityOf } from "../ordering/capacity.ts";
import type { Chain } from "./chain.ts";
import type { OwnMessages } from "./own-messages.ts";
import type { Permission } from "./permission.ts";
import { trustedProposal } from "./proposal.ts";
import { QuorumFirst } from "../ordering/quorum-first.ts";

interface ProposerParts {
  readonly queue: RequestQueue;
  readonly regency: Regency;
  readonly chain: Chain;
  readonly permission: Permission;
  readonly own: OwnMessages;
  readonly progress: () => void;
}

export class Proposer {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #chain: Chain;
  readonly #permission: Permission;
  readonly #own: OwnMessages;
  readonly #progress: () => void;
  readonly #capacity: Capacity;
  readonly #batching: Batching;
  readonly #quorumFirst: QuorumFirst;
  readonly #roundTripUs = (): number => roundTripUs(this.#context);

  constructor(context: CoreContext, parts: ProposerParts) {
    this.#context = context;
    this.#queue = parts.queue;
    this.#regency = parts.regency;
    this.#chain = parts.chain;
    this.#permission = parts.permission;
    this.#own = parts.own;
    this.#progress = parts.progress;
    this.#capacity = capacityOf(context);
    this.#batching = new Batching(parts.queue, context, context.foundingUpgrade, this.#capacity);
    this.#quorumFirst = new QuorumFirst(context, parts.chain);
  }

  get wantsDirect(): boolean {
    return this.#batching.distance.wantsDirect(this.#roundTripUs);
  }

  propose(): void {
    const { round, instance, sinceUs } = this.#chain.running;
    if (this.#chain.leader !== this.#context.self || !this.#permission.mayPropose(this.#chain.running)) return;
    if (round.proposal) {
      if (this.wantsEarly) this.#proposeEarly(round.proposal.candidate.batch);
      return;
    }
    const { nowUs, view } = this.#context;
    const dueUs = this.#batching.due(nowUs, sinceUs, this.#context.level());
    if (dueUs === null) return;
    if (dueUs > 0) {
      this.#context.emit({ type: "wake", atUs: dueUs });
      return;
    }
    assert(this.#chain.settled, "a proposal follows the journal record of the previous decision");
    const { batch, requests, envelopes } = this.freeBatch();
    const regency = this.#regency.number;
    const message: MessageOf<"PROPOSE"> = { type: "PROPOSE", view: view.id, regency, instance, batch, envelopes };
    const candidate = this.#chain.addCandidate(batch, requests);
    assert(!isRejection(candidate), "a proposal of our own is malformed");
    round.proposal = trustedProposal(this.#context, message, candidate);
    if (this.#queue.waiting === 0) this.#quorumFirst.proposing(batch.length, this.#capacity.windowBytes());
    this.#context.broadcast(message);
    this.#progress();
  }

  /** True if a waiting request would now be proposed for the instance after the running one. */
  get wantsEarly(): boolean {
    return (
      this.#permission.mayProposeEarly(this.#chain.running) && !this.#own.proposedEarly && this.#batching.wantsEarly
    );
  }

  /** Proposes the next instance while `running` is undecided. Followers buffer the message until they decide `running`. */
  #proposeEarly(running: Batch): void {
    const { nowUs, level, view } = this.#context;
    const { agreedTime, elapsedTime, lastDecided } = this.#chain;
    if (this.#queue.readyUs(nowUs) !== nowUs) return;
    assert(this.#chain.running.lastRecord?.durable, "an early proposal follows the leader's accept record");
    const instance = running.instance + 1;
    const timestampMs = Math.max(running.timestampMs, agreedTime.next());
    const elapsedMs = elapsedTime.next(elapsedMsOf(running, lastDecided.timestampMs));
    const { batch, requests, envelopes } = this.#batching.takeEarly(
      { instance, timestampMs, elapsedMs },
      nowUs,
      level(),
    );
    const regency = this.#regency.number;
    this.#own.sendEarly({ type: "PROPOSE", view: view.id, regency, instance, batch, envelopes }, requests);
  }

  freeBatch(): Taken {
    const { instance } = this.#chain.running;
    const { nowUs, level } = this.#context;
    const { agreedTime, elapsedTime } = this.#chain;
    return this.#batching.take(
      { instance, timestampMs: agreedTime.next(), elapsedMs: elapsedTime.next() },
      nowUs,
      level(),
    );
  }

  /** Requests an empty batch, for a member that abstains until more is decided or for the service (wake-time.ts). */
  wantEmptyBatch(): void {
    this.#batching.wantEmpty();
  }

  onRegency(): void {
    this.#batching.forget();
    this.#quorumFirst.end();
  }

  onDecided(batch: Batch): void {
    this.#batching.decided(batch.requests, this.#context.nowUs);
    this.#quorumFirst.decided();
  }

  onTimers(): void {
    this.#quorumFirst.onTimers();
  }
}
