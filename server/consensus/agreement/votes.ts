/** Counts the votes of one kind in one round (protocol section 4.6). */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

export interface Vote {
  readonly sender: ReplicaId;
  readonly digest: Digest;
  /** Empty for an unsigned ACCEPT. */
  readonly signature: Uint8Array;
  /** This replica's votes, and those authenticated only by a MAC, are valid from the start. */
  standing: "unverified" | "valid" | "invalid";
}

/**
 * Invariants
 * 1. Only a sender's first vote is kept.
 * 2. An invalid vote does not count, but stays, so that its sender cannot vote again.
 * 3. `count(digest)` is the number of votes for this digest that are not invalid.
 */
export class VoteBox {
  readonly #votes = new Map<ReplicaId, Vote>();
  readonly #tallies: { readonly digest: Digest; count: number }[] = [];

  add(vote: Vote): boolean {
    if (this.#votes.has(vote.sender)) return false;
    this.#votes.set(vote.sender, vote);
    const tally = this.#tallyOf(vote.digest);
    if (tally) tally.count++;
    else this.#tallies.push({ digest: vote.digest, count: 1 });
    return true;
  }

  conflicts({ sender, digest }: Pick<Vote, "sender" | "digest">): boolean {
    const known = this.#votes.get(sender);
    return known !== undefined && known.digest !== digest;
  }

  invalidate(vote: Vote): void {
    assert(this.#votes.get(vote.sender) === vote, "only a counted vote is invalidated");
    if (vote.standing === "invalid") return;
    vote.standing = "invalid";
    const tally = this.#tallyOf(vote.digest);
    if (tally) tally.count--;
  }

  count(digest: Digest): number {
    return this.#tallyOf(digest)?.count ?? 0;
  }

  #tallyOf(digest: Digest): { count: number } | undefined {
    return this.#tallies.find((tally) => tally.digest === digest);
  }

  /**
   * The digest with at least `threshold` votes. If there are several, the smallest, so that arrival order does not
   * matter.
   */
  reached(threshold: number): Digest | null {
    if (this.#votes.size < threshold) return null;
    let found: Digest | null = null;
    for (const { digest, count } of this.#tallies) {
      if (count >= threshold && (found === null || digest < found)) found = digest;
    }
    return found;
  }

  of(digest: Digest): Vote[] {
    const votes: Vote[] = [];
    for (const vote of this.#votes.values())
      if (vote.digest === digest && vote.standing !== "invalid") votes.push(vote);
    return votes;
  }

  has(sender: ReplicaId): boolean {
    return this.#votes.has(sender);
  }
}
