/**
 * Sends one query to all members until a quorum returns matching answers (protocol section 11).
 *
 * Guarantees:
 * 1. Q members of the client's newest view gave the page after the call began, and each was in that view. So it is
 *    true, and includes every statement whose result a client had seen by then.
 * 2. With `settle`, which is for data that one party can change at any rate, the page may instead be made from Q
 *    different ones.
 * 3. Only a member's latest answer counts. Members are asked again only after Q of them answered without agreeing.
 * 4. A page counts only if its member has reached the *horizon*: the lowest instance that Q members had not passed when
 *    they first answered. One of them is correct, and had executed what any earlier call has seen. So equal pages
 *    cannot come from before and after a change that was reverted.
 */

import { aborted, onAbort, type WaitOptions } from "../../client/base/cancelling.ts";
import type { Clock, Scheduled } from "../../client/base/ports.ts";
import { followToNewest } from "../../client/session/newest-view.ts";
import type { Session } from "../../client/session/session.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import { decode } from "../../protocol/base/codec.ts";
import { assert, decoded, isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { ANSWER_BYTES_MAX, DATED, encoded, type Read, splitInstance } from "../../protocol/governance/reads.ts";
import { reachedAt } from "../../protocol/membership/address-list.ts";
import type { Member, ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { MemberAnswer, MemberRequests } from "../members/member-requests.ts";

const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 500;
/** How long Q different pages are given to become equal, before they are settled. */
const SETTLE_MS = 300;

export interface Asking {
  readonly members: Pick<MemberRequests, "ask">;
  /** With `submit`, the session can also follow newer views. */
  readonly session: Pick<Session, "known"> | Pick<Session, "known" | "submit">;
  readonly clock: Clock;
}

export interface PollOptions<P> extends WaitOptions {
  readonly bytesMax?: number;
  /** The page of a member whose release lacks this read. */
  readonly ifUnknown?: P;
  /** Combines different pages, if it can. What `confirming` of them say is true. */
  readonly settle?: (pages: readonly P[], confirming: number) => P | undefined;
}

interface PageVote<P> {
  readonly type: "page";
  readonly bytes: string;
  readonly page: P;
  /** The member's last executed instance. */
  readonly instance: number;
}

type Vote<P> = PageVote<P> | { readonly type: "forbidden" | "newer" | "old" | "none"; readonly problem: string };

/** @throws QuorateError NOT_PERMITTED, QUORUM_UNAVAILABLE, ABORTED */
export function equalAnswer<Q, P>(asking: Asking, read: Read<Q, P>, question: Q, wait: PollOptions<P>): Promise<P> {
  return new Promise((resolve, reject) => new Poll<Q, P>(asking, read, question, wait, { resolve, reject }).start());
}

class Poll<Q, P> {
  readonly #asking: Asking;
  readonly #read: Read<Q, P>;
  readonly #body: Uint8Array;
  readonly #wait: PollOptions<P>;
  readonly #caller: { resolve(page: P): void; reject(error: unknown): void };
  readonly #votes = new Map<ReplicaId, Vote<P>>();
  /** The instance in each member's first page. */
  readonly #firstInstances = new Map<ReplicaId, number>();
  readonly #asked = new Set<ReplicaId>();
  readonly #undo: (() => void)[] = [];
  /** Guarantee 4. It is 0 until Q members have given a page. */
  #horizon = 0;
  #view: View;
  #tick: Scheduled | null = null;
  /** Since when Q members have given pages. */
  #answeredMs: number | null = null;
  #following = false;
  #ended = false;

  constructor(
    asking: Asking,
    read: Read<Q, P>,
    question: Q,
    wait: PollOptions<P>,
    caller: { resolve(page: P): void; reject(error: unknown): void },
  ) {
    this.#asking = asking;
    this.#read = read;
    this.#body = encoded(read.question, question);
    this.#wait = wait;
    this.#caller = caller;
    this.#view = asking.session.known.chain.newest;
  }

  start(): void {
    const { timeoutMs, signal } = this.#wait;
    const timer = this.#asking.clock.after(timeoutMs, () => this.#fail(this.#timedOut()));
    this.#undo.push(() => timer.cancel());
    this.#undo.push(onAbort(signal, () => this.#fail(aborted(signal))));
    if (this.#ended) return;
    this.#askAll();
    this.#scheduleRetry(PAUSE_MS_MIN);
  }

  #scheduleRetry(pauseMs: number): void {
    this.#tick = this.#asking.clock.after(pauseMs, () => {
      const { newest } = this.#asking.session.known.chain;
      const changed = newest !== this.#view;
      if (changed) {
        this.#view = newest;
        this.#votes.clear();
        this.#firstInstances.clear();
        this.#horizon = 0;
        this.#asked.clear();
      }
      if (this.#settled()) return;
      if (this.#count("newer") > 0) this.#follow();
      if (changed || this.#votes.size >= newest.quorum) this.#askAll();
      this.#scheduleRetry(Math.min(2 * pauseMs, PAUSE_MS_MAX));
    });
  }

  #settled(): boolean {
    const { settle } = this.#wait;
    const pages = this.#recent().map(({ page }) => page);
    if (!settle || pages.length < this.#view.quorum) return false;
    const nowMs = this.#asking.clock.monotonicMs();
    this.#answeredMs ??= nowMs;
    const page = nowMs - this.#answeredMs < SETTLE_MS ? undefined : settle(pages, this.#view.f + 1);
    if (page === undefined) return false;
    this.#accept(page);
    return true;
  }

  /** Tries to follow a member's claim of a newer view. A false claim changes nothing. */
  #follow(): void {
    const { session } = this.#asking;
    if (this.#following || !("submit" in session)) return;
    this.#following = true;
    const done = (): void => {
      this.#following = false;
    };
    followToNewest(session, this.#wait.timeoutMs).then(done, done);
  }

  #askAll(): void {
    for (const member of this.#view.members) if (!this.#asked.has(member.id)) void this.#ask(member, this.#view);
  }

  async #ask(member: Member, view: View): Promise<void> {
    const { members, session } = this.#asking;
    const request = {
      path: `${this.#read.path}?${DATED}`,
      body: this.#body,
      timeoutMs: this.#wait.timeoutMs,
      bytesMax: this.#wait.bytesMax ?? ANSWER_BYTES_MAX,
    };
    this.#asked.add(member.id);
    const answer = await members.ask(reachedAt(session.known, view, member), request);
    if (this.#ended || view !== this.#view) return;
    const vote = this.#voteOf(answer);
    this.#asked.delete(member.id);
    this.#votes.set(member.id, vote);
    const isFirst = vote.type === "page" && !this.#firstInstances.has(member.id);
    if (isFirst) {
      this.#firstInstances.set(member.id, vote.instance);
      this.#horizon = [...this.#firstInstances.values()].sort((a, b) => a - b)[view.quorum - 1] ?? 0;
    }
    // A first page can lower the horizon, and so complete a quorum that it is not part of.
    const recent = this.#recent();
    const agreed = recent.find((each) => countEqual(recent, each) >= view.quorum);
    if (agreed) this.#accept(agreed.page);
    else if (this.#isUnknown(recent)) this.#acceptUnknown();
    else if (this.#count("forbidden") >= view.quorum) this.#fail(forbidden());
    else if (isFirst && this.#firstInstances.size === view.quorum) this.#askLagging();
  }

  /** Whether the members that lack the read complete a quorum for `ifUnknown`. */
  #isUnknown(pages: readonly PageVote<P>[]): boolean {
    const { ifUnknown: page } = this.#wait;
    if (page === undefined) return false;
    const bytes = latin1(encoded(this.#read.answer, { view: this.#view.id, page }));
    return this.#count("old") + pages.filter((each) => each.bytes === bytes).length >= this.#view.quorum;
  }

  #acceptUnknown(): void {
    this.#end();
    this.#caller.resolve(this.#wait.ifUnknown as P);
  }

  /** Under load, first answers rarely have one instance. The members have usually caught up by now, so do not pause. */
  #askLagging(): void {
    for (const member of this.#view.members)
      if (this.#lags(this.#votes.get(member.id)) && !this.#asked.has(member.id)) void this.#ask(member, this.#view);
  }

  #lags(vote: Vote<P> | undefined): boolean {
    return vote?.type === "page" && vote.instance < this.#horizon;
  }

  #pages(): PageVote<P>[] {
    return [...this.#votes.values()].filter((vote) => vote.type === "page");
  }

  #recent(): PageVote<P>[] {
    return this.#pages().filter((vote) => !this.#lags(vote));
  }

  #voteOf(answer: MemberAnswer): Vote<P> {
    if (answer.problem !== null) {
      const { problem, cause } = answer;
      return { type: cause === "refused" ? "forbidden" : "none", problem };
    }
    if (answer.status === 403) return { type: "forbidden", problem: "refuses this key" };
    if (answer.status === 404) return { type: "old", problem: "runs a release that is too old" };
    if (answer.status === 503) return { type: "none", problem: "is not ready" };
    const body = answer.status === 200 ? decoded(() => this.#decode(answer.body)) : null;
    if (body === null || isRejection(body)) return { type: "none", problem: "sent an unexpected response" };
    if (body.view === this.#view.id)
      return { type: "page", bytes: body.bytes, page: body.page, instance: body.instance };
    return { type: body.view > this.#view.id ? "newer" : "none", problem: `is in view ${body.view}` };
  }

  /** @throws Malformed */
  #decode(body: Uint8Array) {
    const { instance, answer } = splitInstance(body);
    return { instance, bytes: latin1(answer), ...decode(this.#read.answer, answer) };
  }

  #count(type: Vote<P>["type"]): number {
    return [...this.#votes.values()].filter((vote) => vote.type === type).length;
  }

  #timedOut(): QuorateError {
    const { members, quorum: need, blocking } = this.#view;
    if (this.#count("forbidden") >= blocking) return forbidden();
    const pages = this.#pages();
    // A liar can make all others look behind, so lag is named only if it is all that prevents a quorum.
    const onlyLags = pages.some((vote) => countEqual(pages, vote) >= need);
    const counted = onlyLags ? this.#recent() : pages;
    const have = Math.max(0, ...counted.map((vote) => countEqual(counted, vote)));
    const problems = members.flatMap(({ id }) => {
      const vote = this.#votes.get(id);
      if (vote?.type !== "page") return [`; replica ${id}: ${vote?.problem ?? "no answer in time"}`];
      if (onlyLags && this.#lags(vote)) return [`; replica ${id}: is behind`];
      return countEqual(counted, vote) < have ? [`; replica ${id}: different answer`] : [];
    });
    const message = `${have} replicas gave matching responses, and ${need} are needed${problems.join("")}; see kv status`;
    return new QuorateError("QUORUM_UNAVAILABLE", message, { have, need });
  }

  #accept(page: P): void {
    const giving = this.#view.members.filter(({ id }) => this.#votes.get(id)?.type === "page");
    assert(giving.length >= this.#view.quorum, "Q members of the view gave a page");
    this.#end();
    this.#caller.resolve(page);
  }

  #fail(error: QuorateError): void {
    this.#end();
    this.#caller.reject(error);
  }

  #end(): void {
    this.#ended = true;
    this.#tick?.cancel();
    for (const undo of this.#undo) undo();
  }
}

function countEqual<P>(pages: readonly PageVote<P>[], { bytes }: PageVote<P>): number {
  return pages.filter((page) => page.bytes === bytes).length;
}

function forbidden(): QuorateError {
  const message =
    "this key does not have permission to read this data; use an administrator's key, or that of a client that may read every key";
  return new QuorateError("NOT_PERMITTED", message);
}
