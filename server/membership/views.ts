/**
 * The chain of views that the replica knows (protocol section 7): one for all stages of the process, kept on disk,
 * served to replicas and clients, and extended only by view links. view-transition.ts moves the replica along it.
 *
 * Invariants:
 * 1. A view link joins the chain only with all its signatures verified.
 * 2. View links are written in order. A replica does nothing in a view before the links to it are on disk.
 * 3. Other replicas' messages about views cause only a bounded number of signature checks.
 */

import { EMPTY, sameBytes } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { LINKS_PER_ANSWER_MAX } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  decodeLink,
  encodeChain,
  encodeLink,
  followLinks,
  type Link,
  linksOfChain,
  ViewChain,
} from "../../protocol/membership/view-chain.ts";
import type { Message, MessageOf } from "../../protocol/ordering/messages.ts";
import { administers, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { StateStore, Storage } from "../../storage/base/contract.ts";

/** Minimum interval between sending view links to one replica, and between requests to it. */
const INTERVAL_US = 200_000;
/** How long view links are ignored from a replica that sent invalid ones. */
const LIE_PAUSE_US = 10_000_000;

export interface ViewsParts {
  readonly crypto: Crypto;
  readonly genesis: View;
  readonly nowUs: () => number;
  readonly misbehaved: (from: ReplicaId) => void;
}

const noteOf = (viewId: number): string => `link ${viewId}`;

export class Views {
  readonly #parts: ViewsParts;
  #chain: ViewChain;
  #stored = 0;
  readonly #servedUs = new Map<ReplicaId, number>();
  readonly #askedUs = new Map<ReplicaId, number>();
  readonly #heardUs = new Map<ReplicaId, number>();

  constructor(parts: ViewsParts) {
    this.#parts = parts;
    this.#chain = ViewChain.of(parts.genesis);
  }

  get chain(): ViewChain {
    return this.#chain;
  }

  /** Only the administrators of the newest view have rights. */
  administers(signKey: Uint8Array): boolean {
    return administers(this.#chain.newest, signKey);
  }

  isMember(signKey: Uint8Array): boolean {
    return this.#chain.newest.members.some((member) => sameBytes(member.signKey, signKey));
  }

  /** Adds the view links that the chain lacks, from both stores. */
  async load(storage: Storage): Promise<void> {
    const { state } = storage;
    let viewId = 0;
    for (let note = state.note(noteOf(0)); note; note = state.note(noteOf(viewId))) {
      if (viewId === this.#chain.newest.id) {
        const longer = followLinks(this.#parts.crypto, this.#chain, [note]);
        if (isRejection(longer)) break;
        this.#chain = longer;
      }
      viewId++;
    }
    this.#stored = viewId;
    const copied = linksOfChain((await storage.readViews()) ?? EMPTY);
    const longer = isRejection(copied)
      ? copied
      : followLinks(this.#parts.crypto, this.#chain, copied.slice(this.#chain.newest.id));
    if (!isRejection(longer)) this.#chain = longer;
  }

  /** Call before a replica runs, so that its journal alone proves every view that it has batches of. */
  async copyToJournal(storage: Storage): Promise<void> {
    if (this.#chain.newest.id === 0) return;
    const chain = encodeChain(this.#chain);
    if (!sameBytes(chain, (await storage.readViews()) ?? EMPTY)) await storage.writeViews(chain);
  }

  /** The newest view whose chain of view links is completely on disk. */
  get stored(): number {
    return this.#stored;
  }

  /** Writes the view links that the state store lacks, and syncs them. */
  async store(state: Pick<StateStore, "note" | "writeNote">): Promise<void> {
    for (let viewId = 0; viewId < this.#chain.newest.id; viewId++) {
      const link = this.#chain.linkFrom(viewId);
      if (link && state.note(noteOf(viewId)) === null) await state.writeNote(noteOf(viewId), encodeLink(link));
      this.#stored = Math.max(this.#stored, viewId + 1);
    }
  }

  /** Adds a link that this replica built from signed ACCEPTs, which it has already verified. */
  adopt(view: View, link: Link): void {
    if (view.id !== this.#chain.newest.id) return;
    this.#chain = this.#chain.extended(this.#parts.crypto, link) ?? this.#chain;
  }

  /**
   * Handles the view information in a message; `mine` is this replica's view. Returns the answer, and whether the chain
   * grew.
   * - View links are verified and added.
   * - Any other message of the view `mine` gets no answer.
   * - A sender that names an older view than the newest known, as FETCH_LINKS does, gets the view links.
   * - A sender in an unknown view is asked for them.
   */
  receive(
    from: ReplicaId,
    message: Message,
    mine: number,
  ): { readonly answer: Message | null; readonly longer: boolean } {
    if (message.type === "LINKS") return { answer: null, longer: this.#follow(from, message) };
    if (message.view === mine) return { answer: null, longer: false };
    return { answer: this.#answerTo(from, message.view, mine), longer: false };
  }

  #answerTo(from: ReplicaId, viewId: number, mine: number): Message | null {
    if (viewId > this.#chain.newest.id) return this.#ask(from, mine);
    return viewId < this.#chain.newest.id ? this.#serve(from, viewId) : null;
  }

  /** Null if there are no links from `viewId` on, or `to` got some within `INTERVAL_US`. */
  #serve(to: ReplicaId, viewId: number): MessageOf<"LINKS"> | null {
    const links = this.encodedFrom(viewId);
    if (links.length === 0 || !this.#due(this.#servedUs, to, INTERVAL_US)) return null;
    return { type: "LINKS", view: this.#chain.newest.id, regency: 0, links };
  }

  /** The encoded links from this view onward, as many as fit in one answer. */
  encodedFrom(viewId: number): Uint8Array[] {
    return this.#chain.linksFrom(viewId).slice(0, LINKS_PER_ANSWER_MAX).map(encodeLink);
  }

  /**
   * Returns the new links that validly extend the chain, without changing it. Verification stops at the first invalid
   * link.
   */
  leadingOn(links: readonly Uint8Array[]): { readonly proven: readonly Uint8Array[]; readonly all: boolean } {
    const { crypto } = this.#parts;
    const fresh = this.#fresh(links);
    const proven: Uint8Array[] = [];
    let reached = this.#chain;
    for (const link of fresh) {
      const longer = followLinks(crypto, reached, [link]);
      if (isRejection(longer)) break;
      reached = longer;
      proven.push(link);
    }
    return { proven, all: proven.length === fresh.length };
  }

  /**
   * Filters out the view links that the chain already has. Compares instances, because copies of a link can have
   * different signatures.
   */
  #fresh(links: readonly Uint8Array[]): Uint8Array[] {
    const firstInstance = this.#chain.firstInstanceOf(this.#chain.newest.id);
    return links.filter((bytes) => {
      const link = decodeLink(bytes);
      return isRejection(link) || link.instance >= firstInstance;
    });
  }

  #ask(of: ReplicaId, mine: number): MessageOf<"FETCH_LINKS"> | null {
    if (!this.#due(this.#askedUs, of, INTERVAL_US)) return null;
    return { type: "FETCH_LINKS", view: Math.max(mine, this.#chain.newest.id), regency: 0 };
  }

  /** Adds the new links only if all are valid. True if the chain grew. */
  #follow(from: ReplicaId, { links }: MessageOf<"LINKS">): boolean {
    const { crypto, nowUs, misbehaved } = this.#parts;
    if (nowUs() < (this.#heardUs.get(from) ?? 0)) return false;
    const { newest } = this.#chain;
    const fresh = this.#fresh(links);
    if (fresh.length === 0) return false;
    const longer = followLinks(crypto, this.#chain, fresh);
    if (isRejection(longer)) {
      this.#heardUs.set(from, nowUs() + LIE_PAUSE_US);
      misbehaved(from);
      return false;
    }
    this.#chain = longer;
    return longer.newest.id > newest.id;
  }

  #due(last: Map<ReplicaId, number>, replica: ReplicaId, intervalUs: number): boolean {
    const nowUs = this.#parts.nowUs();
    if (nowUs - (last.get(replica) ?? Number.NEGATIVE_INFINITY) < intervalUs) return false;
    last.set(replica, nowUs);
    return true;
  }
}
