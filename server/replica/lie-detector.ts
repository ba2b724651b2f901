/**
 * Turns what a replica sees of the other members into observations (protocol section 12, "Verdicts"). It influences
 * nothing.
 *
 * Invariants
 * 1. A vote is compared only with this replica's own ACCEPT for the same view, regency and instance. That ACCEPT has a
 *    verified certificate, and no round has certificates for two batches. So a correct member's ACCEPT never differs.
 * 2. An observation names the member's key in this replica's view, so it ends with that key.
 * 3. Each member has its own `SLOTS` votes of each type, so none can displace another's.
 */

import { type LieKind, REJECTIONS } from "../../protocol/ordering/lies.ts";
import type { Message, MessageOf } from "../../protocol/ordering/messages.ts";
import { leaderOf, memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { DriverObserver } from "../ports/observer.ts";

type Vote = MessageOf<"WRITE" | "ACCEPT" | "SIGNED_ACCEPT">;

/** A vote is compared if it arrives fewer than this many instances early or late. */
const SLOTS = 8;

export class LieDetector {
  /** The given observer, which now also learns which faults are lies. */
  readonly observer: DriverObserver;
  readonly #view: View;
  readonly #self: ReplicaId;
  /** This replica's ACCEPTs, indexed by `instance % SLOTS`. */
  readonly #accepted: (Vote | undefined)[] = [];
  /** The PROPOSEs of the leaders, with the same index. */
  readonly #proposed: (Pick<Vote, "regency" | "instance"> | undefined)[] = [];
  /** Each member's votes that await this replica's ACCEPT: `SLOTS` WRITEs, then as many ACCEPTs. */
  readonly #waiting = new Map<ReplicaId, (Vote | undefined)[]>();

  constructor(view: View, self: ReplicaId, observer: DriverObserver) {
    this.#view = view;
    this.#self = self;
    if (view.mode === "bft") for (const { id } of view.members) this.#waiting.set(id, []);
    this.observer = {
      ...observer,
      fault: (source, from, code) => {
        observer.fault(source, from, code);
        this.#accuse(from, REJECTIONS[code] ?? null);
      },
      equivocated: (equivocation) => {
        observer.equivocated(equivocation);
        this.#accuse(equivocation.replica, "contradiction");
      },
    };
  }

  #accuse(replica: ReplicaId, kind: LieKind | null): void {
    const member = this.#view.mode === "bft" && replica !== this.#self && memberOf(this.#view, replica);
    if (member && kind) this.observer.observed({ replica, signKey: member.signKey, kind });
  }

  sent(message: Message): void {
    if (message.type !== "ACCEPT" && message.type !== "SIGNED_ACCEPT") {
      this.received(this.#self, message);
      return;
    }
    const slot = message.instance % SLOTS;
    this.#accepted[slot] = message;
    for (const [replica, votes] of this.#waiting) {
      for (let at = slot; at < votes.length; at += SLOTS) {
        const vote = votes[at];
        if (vote && this.#compare(replica, vote)) votes[at] = undefined;
      }
    }
  }

  received(from: ReplicaId, message: Message): void {
    if (message.view !== this.#view.id) return;
    if (message.type === "PROPOSE") {
      const { regency, instance } = message;
      if (from === leaderOf(this.#view, regency, instance)) this.#proposed[instance % SLOTS] = { regency, instance };
    } else if (message.type === "WRITE" || message.type === "ACCEPT" || message.type === "SIGNED_ACCEPT") {
      const votes = this.#waiting.get(from);
      if (!votes || this.#compare(from, message)) return;
      const at = (message.instance % SLOTS) + (message.type === "WRITE" ? 0 : SLOTS);
      if (!isSameRound(votes[at], message)) votes[at] = message;
    }
  }

  /** False if this replica has not accepted a batch in the vote's round. */
  #compare(replica: ReplicaId, vote: Vote): boolean {
    const accepted = this.#accepted[vote.instance % SLOTS];
    if (!isSameRound(accepted, vote)) return false;
    if (accepted?.digest === vote.digest) return true;
    if (vote.type === "WRITE") this.#dispute(replica, vote);
    else this.observer.fault("message", replica, "ACCEPT_CONFLICT");
    return true;
  }

  /** With rotating leaders, the batch of a round without a PROPOSE may have come in the SYNC of another member. */
  #dispute(replica: ReplicaId, write: Vote): void {
    const leader = leaderOf(this.#view, write.regency, write.instance);
    const hasProposed = this.#view.rotation === 0 || isSameRound(this.#proposed[write.instance % SLOTS], write);
    const member = memberOf(this.#view, replica);
    if (member && hasProposed && leader !== replica)
      this.observer.observed({ replica, signKey: member.signKey, kind: "dispute", leader });
  }
}

function isSameRound(a: Pick<Vote, "regency" | "instance"> | undefined, b: Vote): boolean {
  return a?.instance === b.instance && a.regency === b.regency;
}
