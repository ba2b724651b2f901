/** Counts the votes of one kind in one ballot (protocol section 4.6). */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";

export interface Vote {
  readonly sender: ReplicaId;
  readonly digest: Digest;
  /** Empty for an unsigned ACCEPT. */
  readonly signature: Uint8Array;
  /** Own votes, and those that have only a MAC, are valid from the start. */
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
  readonly #counts = new Map<Digest, number>();

  add(vote: Vote): boolean {
    if (this.#votes.has(vote.sender)) return false;
    this.#votes.set(vote.sender, vote);
    this.#counts.set(vote.digest, this.count(vote.digest) + 1);
    return true;
  }

  /** The sender equivocates. */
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

  /** Of several such digests the smallest, so that the order of arrival does not matter. */
  reached(threshold: number): Digest | null {
    let found: Digest | null = null;
    for (const [digest, count] of this.#counts) {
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

  /** No digest can reach `threshold`, however the remaining members vote. */
  hopeless(threshold: number, members: number): boolean {
    const open = members - this.#votes.size;
    for (const count of this.#counts.values()) if (count + open >= threshold) return false;
    return open < threshold;
  }

  has(sender: ReplicaId): boolean {
    return this.#votes.has(sender);
  }
}
