/**
 * The end of a view (protocol section 7). The batch that ends a view is decided by Q *signed* ACCEPTs. The batch and these ACCEPTs
 * form the view link to the next view. Anybody can verify this view link at any later time.
 *
 * Invariants
 *  1. A signed ACCEPT counts only once its signature is verified. Only the first signed ACCEPT of each sender in each regency counts.
 *  2. All signatures in the view link are for the decided digest, and from one regency.
 *  3. Until the view link is complete, this replica stays in its view. It votes on the last instance again whenever the regency changes,
 *     and it does not vote on any later instance.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Link } from "../../../protocol/membership/view-chain.ts";
import { acceptStatement, type MessageOf } from "../../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "../state/context.ts";
import type { Candidate } from "../state/running-instance.ts";
import { VoteBox } from "../state/votes.ts";

type SignedAccept = MessageOf<"SIGNED_ACCEPT">;

/** Signed ACCEPTs of at most this many regencies are kept at a time. A decision may still come from each of these regencies. */
const REGENCIES_MAX = 8;

const NONE = new VoteBox();

export interface ViewEndPort {
  /** Called when one more signed ACCEPT counts. Perhaps there are enough of them to decide the last instance of the view. */
  progress(): void;
  /** Called when the view link, which proves the next view, is complete. */
  onViewLink(): void;
}

export class ViewEnd {
  readonly #context: CoreContext;
  readonly #port: ViewEndPort;
  /**
   * The signed ACCEPTs of one instance, by regency. This is the running instance, or the last instance of the view once that is decided.
   * Only the first ACCEPT of each sender is kept.
   */
  readonly #received = new Map<number, VoteBox>();
  /** Those ACCEPTs in `#received` whose signatures are verified. */
  readonly #verified = new Map<number, VoteBox>();
  #instance = 0;
  /** The decided batch that ends the view, and the history digest of the instance before it. */
  #last: { readonly candidate: Candidate; readonly previous: Digest } | null = null;
  /** True if the view link to the next view is complete. */
  #proven = false;

  constructor(context: CoreContext, port: ViewEndPort) {
    this.#context = context;
    this.#port = port;
  }

  /** True once the last instance of the view is decided. This replica does not vote on later instances. */
  get ended(): boolean {
    return this.#last !== null;
  }

  sign({ view, regency, instance, digest }: MessageOf<"ACCEPT">): SignedAccept {
    const { signer, cluster } = this.#context;
    const statement = { view, regency, instance, digest };
    return { type: "SIGNED_ACCEPT", ...statement, signature: signer(acceptStatement(cluster, statement)) };
  }

  /** Adds this replica's own signed ACCEPT, whose record is on disk. */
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
      this.#port.progress();
    });
  }

  /** Returns the signed ACCEPTs of one regency whose signatures are verified. */
  votes(instance: number, regency: number): VoteBox {
    return (instance === this.#instance ? this.#verified.get(regency) : undefined) ?? NONE;
  }

  /** Call this when the batch that ends the view is decided. `previous` is the history digest of the instance before it. */
  decided(candidate: Candidate, previous: Digest): void {
    this.#last = { candidate, previous };
    this.#tryProve();
  }

  /**
   * Accepts a view link, which proves the next view. The view link must be complete, and its signatures verified. It does not matter
   * whether this replica or another one made it.
   */
  take(link: Link): void {
    if (this.#proven || this.#last?.candidate.batch.instance !== link.instance) return;
    this.#proven = true;
    this.#context.emit({ type: "viewLink", link });
    this.#port.onViewLink();
  }

  #tryProve(): void {
    const last = this.#last;
    if (!last || this.#proven) return;
    const { digest, bytes, batch } = last.candidate;
    const { quorum } = this.#context.view;
    for (const [regency, votes] of [...this.#verified].sort(([a], [b]) => a - b)) {
      if (votes.count(digest) < quorum) continue;
      const signed = votes.of(digest).slice(0, quorum);
      const signatures = signed.map(({ sender, signature }) => ({ replica: sender, signature }));
      signatures.sort((a, b) => a.replica - b.replica);
      const { instance } = batch;
      this.take({ instance, regency, previous: last.previous, batch: bytes, votes: signatures });
      return;
    }
  }

  /**
   * Returns true if signed ACCEPTs of this instance still count. Only those of one instance are stored: if this instance is newer, the
   * ACCEPTs of the earlier instance are removed.
   */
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
