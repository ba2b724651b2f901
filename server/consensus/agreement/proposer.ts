/**
 * The leader's side of the normal case (protocol section 4): proposes a batch when policy wants one and permission.ts
 * allows it.
 */

import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import { assert, isRejection } from "../../../protocol/base/errors.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { attachesReady, reconfigures, upgradeIn } from "../../../protocol/ordering/administration.ts";
import { type Batch, encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { Chain } from "./chain.ts";
import type { AgreementContext } from "./context.ts";
import type { OwnMessages } from "./own-messages.ts";
import type { Permission } from "./permission.ts";
import type { AuthenticRequest, Policy } from "./policy.ts";
import { trustedProposal } from "./proposal.ts";
import type { Regency } from "./regency.ts";

/** `envelopes` are in the order of `requests`. */
interface OwnBatch {
  readonly batch: Uint8Array;
  readonly requests: readonly Request[];
  readonly envelopes: Uint8Array[];
}

interface ProposerParts {
  readonly policy: Policy;
  readonly regency: Regency;
  readonly chain: Chain;
  readonly permission: Permission;
  readonly own: OwnMessages;
  readonly progress: () => void;
}

export class Proposer {
  readonly #context: AgreementContext;
  readonly #policy: Policy;
  readonly #regency: Regency;
  readonly #chain: Chain;
  readonly #permission: Permission;
  readonly #own: OwnMessages;
  readonly #progress: () => void;

  constructor(context: AgreementContext, parts: ProposerParts) {
    this.#context = context;
    this.#policy = parts.policy;
    this.#regency = parts.regency;
    this.#chain = parts.chain;
    this.#permission = parts.permission;
    this.#own = parts.own;
    this.#progress = parts.progress;
  }

  propose(): void {
    const { round, instance, sinceUs } = this.#chain.running;
    if (this.#chain.leader !== this.#context.self || !this.#permission.mayPropose(this.#chain.running)) return;
    // An instance gets one PROPOSE per regency. A second one would be equivocation.
    if (round.proposal) {
      if (this.wantsEarly) this.#proposeEarly(round.proposal.candidate.batch);
      return;
    }
    if (!this.#policy.isBatchDue(sinceUs)) return;
    const { view } = this.#context;
    assert(this.#chain.settled, "a proposal follows the journal record of the previous decision");
    const { batch, requests, envelopes } = this.freeBatch();
    const regency = this.#regency.number;
    const message: MessageOf<"PROPOSE"> = { type: "PROPOSE", view: view.id, regency, instance, batch, envelopes };
    const candidate = this.#chain.addCandidate(batch, requests);
    assert(!isRejection(candidate), "a proposal of our own is malformed");
    round.proposal = trustedProposal(this.#context, message, candidate);
    this.#context.tell((part) => part.onProposing?.(batch.length));
    this.#context.broadcast(message);
    this.#progress();
  }

  /** True if a waiting request would now be proposed for the instance after the running one. */
  get wantsEarly(): boolean {
    return (
      this.#permission.mayProposeEarly(this.#chain.running) && !this.#own.proposedEarly && this.#policy.wantsEarly()
    );
  }

  /**
   * Proposes the next instance while `running` is undecided. Followers buffer the message until they decide `running`.
   */
  #proposeEarly(running: Batch): void {
    if (!this.#policy.isEarlyBatchDue()) return;
    const { view } = this.#context;
    assert(this.#chain.running.lastRecord?.durable, "an early proposal follows the leader's accept record");
    const instance = running.instance + 1;
    const { batch, requests, envelopes } = this.#build(running);
    const regency = this.#regency.number;
    this.#own.sendEarly({ type: "PROPOSE", view: view.id, regency, instance, batch, envelopes }, requests);
  }

  freeBatch(): OwnBatch {
    return this.#build(null);
  }

  #build(undecided: Batch | null): OwnBatch {
    assert(
      this.#permission.mayTestify && this.#regency.journaled,
      "only an active member proposes, in a journaled regency",
    );
    const plan = this.#policy.planBatch(undecided);
    const before = undecided ?? this.#chain.lastDecided;
    const level = this.#context.level();
    const upgrade = this.#context.foundingUpgrade();
    // An UPGRADE carries its own signatures, and needs no envelope.
    const found = upgrade ? [{ request: upgrade, envelope: EMPTY }] : this.#lookUp(plan.digests);
    const requests = found.map(({ request }) => request);
    const batch = encodeBatch({
      instance: before.instance + 1,
      // Followers reject a timestamp below the previous one, and any format that the cluster's level does not allow.
      timestampMs: Math.max(before.timestampMs, plan.timestampMs),
      elapsedMs: level >= SINCE.elapsedTime ? plan.elapsedMs : undefined,
      requests: requests.map((request) => request.bytes),
      upgrades: requests.some((request) => upgradeIn(request) !== null),
      attaches: level >= SINCE.joinByProposal && requests.some(attachesReady),
      outlined: !upgrade && level >= SINCE.outlinedBatches && !requests.some(reconfigures),
    });
    return { batch, requests, envelopes: found.map(({ envelope }) => envelope) };
  }

  #lookUp(digests: readonly Digest[]): AuthenticRequest[] {
    return digests.map((digest) => this.#policy.lookUp(digest)).filter((found) => found !== undefined);
  }
}
