/**
 * Asserts what agreement needs of a correct replica's own broadcasts, at the one point that they all pass
 * (docs/internals/protocol/safety.md). It shares no state with the code that decides to send them, so a bug there halts
 * the replica instead of making it equivocate.
 *
 * Invariants, for the life of this process
 * 1. No PROPOSE, WRITE, ACCEPT or SYNC is sent in a regency below that of an earlier one.
 * 2. Two such messages with the same type, instance and regency have the same batch.
 */
import { type Digest, sameBytes } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";

/** Votes are for the running instance or the one before, and proposals for the running instance or the one after. */
const INSTANCES_KEPT = 2;

/** The contents of one type of message in the newest instances. */
class Recent<T> {
  readonly #sent: { readonly instance: number; readonly content: T }[] = [];

  /** Returns the content that was first recorded for the instance. */
  record(instance: number, content: T): T {
    for (const sent of this.#sent) if (sent.instance === instance) return sent.content;
    if (this.#sent.push({ instance, content }) > INSTANCES_KEPT) this.#sent.shift();
    return content;
  }
}

class RegencyVotes {
  readonly proposals = new Recent<Uint8Array>();
  readonly writes = new Recent<Digest>();
  readonly accepts = new Recent<Digest>();
  synced = false;
}

export class SentVotes {
  #regency = 0;
  #votes = new RegencyVotes();

  check(message: Message): void {
    switch (message.type) {
      case "PROPOSE": {
        const first = this.#in(message.regency).proposals.record(message.instance, message.batch);
        assert(first === message.batch || sameBytes(first, message.batch), "a leader proposes one batch per round");
        return;
      }
      case "WRITE": {
        const first = this.#in(message.regency).writes.record(message.instance, message.digest);
        assert(first === message.digest, "a replica sends one WRITE per round");
        return;
      }
      case "ACCEPT":
      case "SIGNED_ACCEPT": {
        const first = this.#in(message.regency).accepts.record(message.instance, message.digest);
        assert(first === message.digest, "a replica sends one ACCEPT per round");
        return;
      }
      case "SYNC": {
        const votes = this.#in(message.regency);
        assert(!votes.synced, "a synchronizer broadcasts one SYNC per regency");
        votes.synced = true;
        return;
      }
      default:
        return;
    }
  }

  #in(regency: number): RegencyVotes {
    assert(regency >= this.#regency, "nothing is sent in a regency that was left");
    if (regency > this.#regency) this.#votes = new RegencyVotes();
    this.#regency = regency;
    return this.#votes;
  }
}
