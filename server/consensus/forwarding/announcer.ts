/**
 * Sends forwarded requests (protocol section 5, "Forwarding by digest"). A large one is announced by its digest, and its
 * body goes only to members that ask for it. Members on earlier releases get the whole request.
 *
 * Invariants
 * 1. An ANNOUNCE means the same as a FORWARD: the sender has the request, and it is overdue.
 * 2. A member can fetch only what was announced, and each request once per T.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { HAVE_DIGESTS_MAX } from "../../../protocol/base/limits.ts";
import type { MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { SMALL_BYTES, TIMES_T } from "../deadlines/timing.ts";
import type { Chain } from "../ordering/chain.ts";
import { PUSHED_BYTES_MAX } from "../queue/confirmation.ts";
import type { PendingRequest, RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Regency } from "../state/regency.ts";

/** Smaller requests are sent whole, because announcing them would save no packets. */
export function isAnnounced({ bytes }: Request): boolean {
  return bytes.length >= SMALL_BYTES;
}

export class Announcer {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #chain: Chain;
  /** For each announced request, when its body was last sent to each member. */
  readonly #sentUs = new WeakMap<PendingRequest, Map<ReplicaId, number>>();

  constructor(context: CoreContext, queue: RequestQueue, regency: Regency, chain: Chain) {
    this.#context = context;
    this.#queue = queue;
    this.#regency = regency;
    this.#chain = chain;
  }

  toAll(entries: readonly PendingRequest[]): void {
    const { view, self } = this.#context;
    const others: PendingRequest[] = [];
    for (const entry of entries) {
      if (isAnnounced(entry.request) || entry.announcedUs !== null) others.push(entry);
      else this.#context.broadcast(this.#forward(entry));
    }
    if (others.length > 0) for (const { id } of view.members) if (id !== self) this.to(id, others);
  }

  to(member: ReplicaId, entries: readonly PendingRequest[]): void {
    const digests: Digest[] = [];
    for (const entry of entries) {
      const { request, had, forwardedUs } = entry;
      if (!this.#context.repeats.hasLeft(member, forwardedUs)) continue;
      const sentUs = this.#sentUs.get(entry) ?? new Map<ReplicaId, number>();
      this.#sentUs.set(entry, sentUs);
      const leaderMayLack = member === this.#chain.leader && !sentUs.has(member) && !had.has(member);
      const pushes = leaderMayLack && request.bytes.length <= PUSHED_BYTES_MAX;
      if (!isAnnounced(request)) this.#context.send(member, this.#forward(entry));
      else if (pushes || !this.takesDigests(member)) this.#sendBody(member, entry);
      else digests.push(request.digest);
    }
    this.#announce(member, digests, { echo: false });
  }

  takesDigests(member: ReplicaId): boolean {
    return this.#context.links()?.knows(member, "ANNOUNCE") === true;
  }

  /** Notifies a member that these requests, which it is still waiting for, are already decided or settled here. */
  echo(member: ReplicaId, digests: readonly Digest[]): void {
    this.#announce(member, digests, { echo: true });
  }

  onFetch(from: ReplicaId, digests: readonly Digest[]): void {
    const { nowUs, requestTimeoutUs } = this.#context;
    for (const digest of digests) {
      const entry = this.#queue.authentic(digest);
      const sentUs = entry && this.#sentUs.get(entry);
      if (!entry || !sentUs || entry.state === "decided") continue;
      const lastUs = sentUs.get(from) ?? Number.NEGATIVE_INFINITY;
      if (nowUs - lastUs >= requestTimeoutUs * TIMES_T.fetchAgain) this.#sendBody(from, entry);
    }
  }

  #announce(member: ReplicaId, all: readonly Digest[], { echo }: { readonly echo: boolean }): void {
    const { instance: decided } = this.#chain.lastDecided;
    for (let at = 0; at < all.length; at += HAVE_DIGESTS_MAX) {
      const digests = all.slice(at, at + HAVE_DIGESTS_MAX);
      this.#context.send(member, { type: "ANNOUNCE", ...this.#place, decided, echo, digests });
    }
  }

  #sendBody(member: ReplicaId, entry: PendingRequest): void {
    const sentUs = this.#sentUs.get(entry);
    if (!this.#context.repeats.tryAnswer(member, entry.request.bytes.length, sentUs?.get(member))) return;
    sentUs?.set(member, this.#context.nowUs);
    this.#context.send(member, this.#forward(entry));
  }

  #forward({ request, envelope }: PendingRequest): MessageOf<"FORWARD"> {
    return { type: "FORWARD", ...this.#place, request: request.bytes, envelope };
  }

  get #place(): { readonly view: number; readonly regency: number } {
    return { view: this.#context.view.id, regency: this.#regency.number };
  }
}
