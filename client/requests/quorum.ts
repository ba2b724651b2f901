/**
 * Counts the members' replies to a request as votes (protocol section 3). This module uses neither time nor network. Only the
 * latest reply of each member counts, and only verified replies are added. The client accepts a result if `view.quorum` members sent the
 * same status and result digest, and if it has the bytes with that digest.
 */
import { type Digest, EMPTY } from "../../protocol/base/bytes.ts";
import type { Reply, ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { View } from "../../protocol/ordering/view.ts";

/** The verified replies to one request, by the members' positions in the view. */
export class Votes {
  readonly #replies: (Reply | undefined)[] = [];
  #voters = 0;

  constructor(n: number) {
    for (let position = 0; position < n; position++) this.#replies.push(undefined);
  }

  /**
   * Records a member's vote, which replaces its earlier vote. If both votes have the same result, the function keeps the result's bytes
   * that the member sent with its earlier vote.
   */
  add(position: number, reply: Reply): void {
    const earlier = this.#replies[position];
    if (earlier === undefined) this.#voters++;
    else if (
      earlier.body === "full" &&
      reply.body !== "full" &&
      earlier.status === reply.status &&
      earlier.resultDigest === reply.resultDigest
    ) {
      return;
    }
    this.#replies[position] = reply;
  }

  /**
   * Removes the result's bytes from a vote, because they do not match the digest. The vote itself stays: it is a vote for the digest, and
   * the MAC proves that the member sent this digest.
   */
  dropBody(position: number): void {
    const reply = this.#replies[position];
    if (reply) this.#replies[position] = { ...reply, body: "digest", result: EMPTY };
  }

  /** Removes every vote with one of these statuses. */
  forget(statuses: ReadonlySet<ReplyStatus>): void {
    for (let position = 0; position < this.#replies.length; position++) {
      const reply = this.#replies[position];
      if (reply === undefined || !statuses.has(reply.status)) continue;
      this.#replies[position] = undefined;
      this.#voters--;
    }
  }

  has(position: number): boolean {
    return this.#replies[position] !== undefined;
  }

  get voters(): number {
    return this.#voters;
  }

  /** Returns how many members sent this status and result digest. */
  count(status: ReplyStatus, resultDigest: Digest): number {
    let count = 0;
    for (const reply of this.#replies) {
      if (reply !== undefined && reply.status === status && reply.resultDigest === resultDigest) count++;
    }
    return count;
  }

  countStatus(status: ReplyStatus): number {
    let count = 0;
    for (const reply of this.#replies) if (reply !== undefined && reply.status === status) count++;
    return count;
  }

  /** Returns how many of the members that sent this status and digest do not have the result's bytes any more. */
  countGone(status: ReplyStatus, resultDigest: Digest): number {
    let count = 0;
    for (const reply of this.#replies) {
      if (reply?.body === "gone" && reply.status === status && reply.resultDigest === resultDigest) count++;
    }
    return count;
  }

  /** Returns the position of a member that sent the full result, or -1 if there is none. */
  fullAt(status: ReplyStatus, resultDigest: Digest): number {
    return this.#replies.findIndex(
      (reply) => reply?.body === "full" && reply.status === status && reply.resultDigest === resultDigest,
    );
  }

  at(position: number): Reply | undefined {
    return this.#replies[position];
  }

  /** Returns true if a result with status OK can still get `need` votes, provided that `pending` more members answer. */
  okPossible(need: number, pending: number): boolean {
    if (pending >= need) return true;
    for (const reply of this.#replies) {
      if (reply?.status === "OK" && this.count("OK", reply.resultDigest) + pending >= need) return true;
    }
    return false;
  }

  /** Returns the replies with this status that contain the full result. */
  full(status: ReplyStatus): Reply[] {
    const replies: Reply[] = [];
    for (const reply of this.#replies) if (reply?.body === "full" && reply.status === status) replies.push(reply);
    return replies;
  }
}

/**
 * Returns the W-th highest of the numbers that the members claim (W is a weak quorum). At most f members lie, so at least one correct
 * member claims this value or a higher one. Returns 0 if fewer than W members claim a number.
 */
export function credibleMaximum(view: Pick<View, "weakQuorum">, claims: readonly number[]): number {
  return [...claims].sort((a, b) => b - a)[view.weakQuorum - 1] ?? 0;
}
