/**
 * The votes of one kind in one (view, instance, regency). Each sender has one vote: its first one counts (protocol section 4.6).
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

export interface Vote {
  readonly sender: ReplicaId;
  readonly digest: Digest;
  /** The signature of a WRITE; empty for an ACCEPT. */
  readonly signature: Uint8Array;
  /** "unverified" until the signature is checked. This replica's own votes, and votes that only have a MAC, are "valid" from the start. */
  standing: "unverified" | "valid" | "invalid";
}

/**
 * The votes of one kind, WRITE or ACCEPT, in one ballot.
 *
 * Invariants
 *  1. There is at most one vote per sender.
 *  2. An invalid vote does not count, but it stays stored, so that its sender cannot vote a second time.
 *  3. `count(digest)` is the number of votes for this digest that are not invalid.
 */
export class VoteBox {
  readonly #votes = new Map<ReplicaId, Vote>();
  readonly #counts = new Map<Digest, number>();

  /** Adds a vote. Returns false if its sender has voted already. */
  add(vote: Vote): boolean {
    if (this.#votes.has(vote.sender)) return false;
    this.#votes.set(vote.sender, vote);
    this.#counts.set(vote.digest, this.count(vote.digest) + 1);
    return true;
  }

  /** Returns true if this sender has already voted for another digest. No correct replica votes for two digests. */
  conflicts({ sender, digest }: Pick<Vote, "sender" | "digest">): boolean {
    const known = this.#votes.get(sender);
    return known !== undefined && known.digest !== digest;
  }

  invalidate(vote: Vote): void {
    if (vote.standing === "invalid") return;
    vote.standing = "invalid";
    this.#counts.set(vote.digest, this.count(vote.digest) - 1);
  }

  count(digest: Digest): number {
    return this.#counts.get(digest) ?? 0;
  }

  /**
   * Returns a digest that has at least `threshold` votes, or null. If the threshold is more than half of the members, there is at most one
   * such digest. Otherwise the smallest one is returned, so that the choice does not depend on the order of arrival.
   */
  reached(threshold: number): Digest | null {
    let found: Digest | null = null;
    for (const [digest, count] of this.#counts) {
      if (count >= threshold && (found === null || digest < found)) found = digest;
    }
    return found;
  }

  /** Returns the votes for `digest` that are not invalid, in order of arrival. */
  of(digest: Digest): Vote[] {
    const votes: Vote[] = [];
    for (const vote of this.#votes.values())
      if (vote.digest === digest && vote.standing !== "invalid") votes.push(vote);
    return votes;
  }

  /**
   * Returns true if no digest can get `threshold` votes any more, even if all members that have not voted yet choose the same digest.
   * `members` is the number of all members.
   */
  hopeless(threshold: number, members: number): boolean {
    const open = members - this.#votes.size;
    for (const count of this.#counts.values()) if (count + open >= threshold) return false;
    return open < threshold;
  }

  has(sender: ReplicaId): boolean {
    return this.#votes.has(sender);
  }
}
