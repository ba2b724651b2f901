/**
 * The batch that ends a view is decided by Q *signed* ACCEPTs. Batch and ACCEPTs form the view link, which anybody can
 * verify later (protocol section 7).
 *
 * Invariants
 * 1. Only a sender's first signed ACCEPT in a regency counts, and only once it is verified.
 * 2. All signatures in the view link are for the decided digest, and from one regency.
 * 3. Until the link is complete, the replica stays in its view. It votes on the last instance again in each new
 *    regency, and on no later one.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import { acceptStatement, type MessageOf } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";
import type { Candidate } from "./running-instance.ts";
import { VoteBox } from "./votes.ts";

type SignedAccept = MessageOf<"SIGNED_ACCEPT">;

/** Number of regencies whose ACCEPTs are kept. Each may still produce a decision. */
const REGENCIES_MAX = 8;

const NONE = new VoteBox();

export class ViewEnd {
  readonly #context: AgreementContext;
  readonly #progress: () => void;
  /** The ACCEPTs of `#instance`, by regency. */
  readonly #received = new Map<number, VoteBox>();
  readonly #verified = new Map<number, VoteBox>();
  #instance = 0;
  /** The decided batch that ends the view, and the history digest before it. */
  #last: { readonly candidate: Candidate; readonly previous: Digest } | null = null;
  #proven = false;

  constructor(context: AgreementContext, progress: () => void) {
    this.#context = context;
    this.#progress = progress;
  }

  get ended(): boolean {
    return this.#last !== null;
  }

  sign({ view, regency, instance, digest }: MessageOf<"ACCEPT">): SignedAccept {
    const { signer, cluster } = this.#context;
    const statement = { view, regency, instance, digest };
    return { type: "SIGNED_ACCEPT", ...statement, signature: signer(acceptStatement(cluster, statement)) };
  }

  own(accept: SignedAccept): void {
    const { regency, instance, digest, signature } = accept;
    if (!this.#opens(instance)) return;
    const vote = { sender: this.#context.self, digest, signature, standing: "valid" as const };
    this.#box(this.#received, regency).add(vote);
    this.#box(this.#verified, regency).add(vote);
    this.#tryProve();
  }

  receive(from: ReplicaId, accept: SignedAccept): void {
    const { view, regency, instance, digest, signature } = accept;
    if (!this.#opens(instance)) return;
    if (!this.#box(this.#received, regency).add({ sender: from, digest, signature, standing: "unverified" })) return;
    const statement = acceptStatement(this.#context.cluster, { view, regency, instance, digest });
    const publicKey = this.#context.member(from).signKey;
    this.#context.verify([{ publicKey, statement, signature }], ([valid]) => {
      if (!valid) {
        this.#context.emit({ type: "misbehaved", replica: from, code: "ACCEPT_SIGNATURE" });
        return;
      }
      if (instance !== this.#instance) return;
      this.#box(this.#verified, regency).add({ sender: from, digest, signature, standing: "valid" });
      this.#tryProve();
      this.#progress();
    });
  }

  votes(instance: number, regency: number): VoteBox {
    return (instance === this.#instance ? this.#verified.get(regency) : undefined) ?? NONE;
  }

  decided(candidate: Candidate, previous: Digest): void {
    assert(candidate.next && !this.#last, "one batch ends a view");
    // A batch from the log comes without any ACCEPT.
    this.#opens(candidate.batch.instance);
    this.#last = { candidate, previous };
    this.#tryProve();
  }

  /** Adopts a complete, verified view link from any source. */
  take(link: Link): void {
    if (this.#proven || this.#last?.candidate.batch.instance !== link.instance) return;
    this.#proven = true;
    this.#context.emit({ type: "viewLink", link });
    this.#context.tell((part) => part.onViewLink?.());
  }

  #tryProve(): void {
    const last = this.#last;
    if (!last || this.#proven) return;
    const { digest, bytes, batch } = last.candidate;
    const { quorum } = this.#context.view;
    for (const [regency, votes] of [...this.#verified].sort(([a], [b]) => a - b)) {
      if (votes.count(digest) < quorum) continue;
      const signed = votes.of(digest).slice(0, quorum);
      assert(
        signed.filter(({ standing }) => standing === "valid").length === quorum,
        "a view link has Q valid ACCEPTs",
      );
      const signatures = signed.map(({ sender, signature }) => ({ replica: sender, signature }));
      signatures.sort((a, b) => a.replica - b.replica);
      const { instance } = batch;
      this.take({ instance, regency, previous: last.previous, batch: bytes, votes: signatures });
      return;
    }
  }

  /** Only one instance is kept: a newer one replaces it. */
  #opens(instance: number): boolean {
    if (instance < this.#instance || (this.#last && instance > this.#instance)) return false;
    if (instance > this.#instance) {
      this.#instance = instance;
      this.#received.clear();
      this.#verified.clear();
    }
    return true;
  }

  #box(boxes: Map<number, VoteBox>, regency: number): VoteBox {
    const box = boxes.get(regency) ?? new VoteBox();
    boxes.set(regency, box);
    if (boxes.size > REGENCIES_MAX) boxes.delete(Math.min(...boxes.keys()));
    return box;
  }
}
