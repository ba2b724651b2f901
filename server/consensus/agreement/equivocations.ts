/**
 * Detects a member that signs two different WRITEs for one round (protocol section 12, "Evidence from votes"). It has
 * no influence on which votes count.
 *
 * Invariants
 * 1. A member is reported only after both signatures were verified here.
 * 2. No signature is verified for a correct member, whose WRITEs of one round are equal byte for byte.
 * 3. A faulty member causes at most `CHECKS_PER_WINDOW` verifications in a window, and one report in
 *    `REPORTED_PAUSE_US`.
 */

import { sameBytes } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { type MessageOf, writeStatement } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";

type Write = MessageOf<"WRITE">;

const WINDOW_US = 1_000_000;
export const CHECKS_PER_WINDOW = 16;
/** A member that keeps equivocating is reported again, because an operator may have removed the evidence file. */
export const REPORTED_PAUSE_US = 60_000_000;

interface Voter {
  /** One WRITE for each of the two instances open for voting, indexed by the instance's lowest bit. */
  readonly kept: (Write | undefined)[];
  /** The kept WRITE whose signature was last found valid. */
  verified: Write | null;
  checksLeft: number;
  windowEndUs: number;
}

export class Equivocations {
  readonly #context: AgreementContext;
  readonly #voters = new Map<ReplicaId, Voter>();

  constructor(context: AgreementContext) {
    this.#context = context;
    for (const { id } of context.view.members) {
      this.#voters.set(id, { kept: [undefined, undefined], verified: null, checksLeft: 0, windowEndUs: 0 });
    }
  }

  /** Call with a member's WRITE for the running or last decided instance in the installed regency. */
  saw(from: ReplicaId, write: Write): void {
    const voter = this.#voters.get(from);
    if (!voter) return;
    const slot = write.instance % 2;
    const kept = voter.kept[slot];
    if (kept?.instance !== write.instance || kept.regency !== write.regency) {
      voter.kept[slot] = write;
      return;
    }
    const same = kept.digest === write.digest;
    if ((same && sameBytes(kept.signature, write.signature)) || !this.#mayCheck(voter)) return;
    if (!this.#isSigned(from, voter, write)) return;
    // A first WRITE with an invalid signature is replaced, or it would hide all later ones.
    if (same || (voter.verified !== kept && !this.#isSigned(from, voter, kept))) {
      voter.kept[slot] = write;
      voter.verified = write;
      return;
    }
    voter.checksLeft = 0;
    voter.windowEndUs = this.#context.nowUs + REPORTED_PAUSE_US;
    const { view, regency, instance } = write;
    const signed = ({ digest, signature }: Write) => ({ digest, signature });
    const equivocation = { view, regency, instance, replica: from, writes: [signed(kept), signed(write)] } as const;
    this.#context.emit({ type: "equivocated", equivocation });
  }

  #mayCheck(voter: Voter): boolean {
    const { nowUs } = this.#context;
    if (nowUs >= voter.windowEndUs) {
      voter.windowEndUs = nowUs + WINDOW_US;
      voter.checksLeft = CHECKS_PER_WINDOW;
    }
    return voter.checksLeft >= 2;
  }

  #isSigned(from: ReplicaId, voter: Voter, write: Write): boolean {
    const { crypto, cluster } = this.#context;
    assert(voter.checksLeft > 0, "a member causes a bounded number of verifications");
    voter.checksLeft--;
    return crypto.verify(this.#context.member(from).signKey, writeStatement(cluster, write), write.signature);
  }
}
