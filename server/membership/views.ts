/**
 * The chain of views that this replica knows (protocol section 7). This replica keeps the chain on disk, and sends it to other
 * replicas and to clients. It learns of new views only by view links. The process has one chain in all its stages. view-change.ts describes
 * how a replica moves to the next view.
 *
 * Invariants:
 * 1. A view link is added to the chain only if all its signatures are verified.
 * 2. View links are written to disk in order. A replica does nothing in a view before the view links to that view are on disk.
 * 3. Messages of other replicas about views cause only a bounded number of signature checks.
 */

import { sameBytes } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { LINKS_PER_ANSWER_MAX } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { decodeLink, encodeLink, followed, type Link, ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Message, MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { StateStore } from "../../storage/base/contract.ts";

/**
 * This replica sends view links to the same replica at most once in this time. It also asks the same replica for view links at most once in
 * this time.
 */
const INTERVAL_US = 200_000;
/** After a replica has sent invalid view links, its view links are ignored for this long. */
const LIE_PAUSE_US = 10_000_000;

export interface ViewsParts {
  readonly crypto: Crypto;
  readonly genesis: View;
  readonly nowUs: () => number;
  /** Called when another replica has sent invalid view links. */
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

  /** Returns true if this is the key of an administrator of the newest view. Administrators of earlier views have no rights any more. */
  administers(signKey: Uint8Array): boolean {
    return this.#chain.newest.administrators.some((key) => sameBytes(key, signKey));
  }

  /** Loads from the state store the view links that the chain does not have yet. */
  load(state: Pick<StateStore, "note">): void {
    let viewId = 0;
    for (let note = state.note(noteOf(0)); note; note = state.note(noteOf(viewId))) {
      if (viewId === this.#chain.newest.id) {
        const longer = followed(this.#parts.crypto, this.#chain, [note]);
        if (isRejection(longer)) break;
        this.#chain = longer;
      }
      viewId++;
    }
    this.#stored = viewId;
  }

  /** The number of the newest view to which this replica has all view links on disk. */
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

  /** Adds a view link that this replica has made itself from signed ACCEPTs. This replica has verified their signatures one by one. */
  adopt(view: View, link: Link): void {
    if (view.id !== this.#chain.newest.id) return;
    this.#chain = this.#chain.extended(this.#parts.crypto, link) ?? this.#chain;
  }

  /**
   * Handles what a message of another replica says about views. `mine` is this replica's view. `answer` is the message to send back, if
   * any. `longer` is true if the chain has grown.
   * - View links in the message are verified and added to the chain.
   * - Any other message that belongs to the view `mine` gets no answer.
   * - A replica that asks for view links gets them.
   * - If the message belongs to a view that is older than the newest known one, the sender gets view links, too.
   * - If the message belongs to a view that this replica does not know yet, this replica asks the sender for view links.
   */
  receive(
    from: ReplicaId,
    message: Message,
    mine: number,
  ): { readonly answer: Message | null; readonly longer: boolean } {
    if (message.type === "LINKS") return { answer: null, longer: this.#follow(from, message) };
    if (message.view === mine) return { answer: null, longer: false };
    const asked = message.type === "FETCH_LINKS";
    const answer = asked ? this.#serve(from, message.view) : this.#answerTo(from, message.view, mine);
    return { answer, longer: false };
  }

  #answerTo(from: ReplicaId, viewId: number, mine: number): Message | null {
    if (viewId > this.#chain.newest.id) return this.#ask(from, mine);
    return viewId < this.#chain.newest.id ? this.#serve(from, viewId) : null;
  }

  /**
   * Returns the view links from the view `viewId` on. Returns null if there are none. Also returns null if the replica `to` got view links
   * less than `INTERVAL_US` ago, so that a replica that asks again and again causes little work.
   */
  #serve(to: ReplicaId, viewId: number): MessageOf<"LINKS"> | null {
    const links = this.encodedFrom(viewId);
    if (links.length === 0 || !this.#due(this.#servedUs, to, INTERVAL_US)) return null;
    return { type: "LINKS", view: this.#chain.newest.id, regency: 0, links };
  }

  /** Returns the encoded view links, beginning with the link from this view to the next one: at most as many as one answer may contain. */
  encodedFrom(viewId: number): Uint8Array[] {
    return this.#chain.linksFrom(viewId).slice(0, LINKS_PER_ANSWER_MAX).map(encodeLink);
  }

  /**
   * Returns the new view links in `links`, up to the first one that does not continue the chain. The chain itself does not change. This
   * function checks the signatures of each returned view link, and of the first invalid one.
   */
  leadingOn(links: readonly Uint8Array[]): { readonly proven: readonly Uint8Array[]; readonly all: boolean } {
    const { crypto } = this.#parts;
    const fresh = this.#fresh(links);
    const proven: Uint8Array[] = [];
    let reached = this.#chain;
    for (const link of fresh) {
      const longer = followed(crypto, reached, [link]);
      if (isRejection(longer)) break;
      reached = longer;
      proven.push(link);
    }
    return { proven, all: proven.length === fresh.length };
  }

  /**
   * Leaves out view links to views that this replica already knows. It compares the instances and not the bytes, because the same view link
   * can have signatures of other members.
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

  /** Adds the view links that are new to the chain, but only if all of them are valid. Returns true if the chain has grown. */
  #follow(from: ReplicaId, { links }: MessageOf<"LINKS">): boolean {
    const { crypto, nowUs, misbehaved } = this.#parts;
    if (nowUs() < (this.#heardUs.get(from) ?? 0)) return false;
    const { newest } = this.#chain;
    const fresh = this.#fresh(links);
    if (fresh.length === 0) return false;
    const longer = followed(crypto, this.#chain, fresh);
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
