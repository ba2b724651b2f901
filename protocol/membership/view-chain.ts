/**
 * View links and the chain of views (protocol section 7). A view link proves view v+1 to every program that knows view v. It
 * consists of the batch with the RECONFIGURE, and the signatures of Q members of v that accepted the batch. There can be only one view link
 * from view v, because any two quorums of v share a correct member. This member accepts only one batch in each instance and regency, and
 * later regencies must continue with that batch. Programs believe a new view only if they have its view link, and not because a replica
 * says so.
 */

import type { Digest } from "../base/bytes.ts";
import { assert, decoded, isRejection, Malformed, type Rejection, reject } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { LINK_BATCH_BYTES_MAX, LINK_BYTES_MAX, REPLICAS_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";
import { batchDigestOf, decodeBatch, historyDigest } from "../ordering/batch.ts";
import { isVerified, type SignatureCheck } from "../ordering/certificate.ts";
import { acceptStatement } from "../ordering/messages.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import { memberOf, type ReplicaId, type View } from "../ordering/view.ts";
import { type NextView, nextView, reconfigurationOf } from "./next-view.ts";

export interface LinkVote {
  readonly replica: ReplicaId;
  readonly signature: Uint8Array;
}

/** A view link: it proves view v+1 to every program that knows view v. It never expires. */
export interface Link {
  readonly instance: number;
  readonly regency: number;
  /** The history digest before the batch: h(instance - 1). */
  readonly previous: Digest;
  /** The batch, which holds only the RECONFIGURE. */
  readonly batch: Uint8Array;
  /** Signatures of members of view v on `acceptStatement`, in ascending order of the members' ids. */
  readonly votes: readonly LinkVote[];
}

const MAGIC = 0x514c_4e31; // "QLN1"

export function encodeLink({ instance, regency, previous, batch, votes }: Link): Uint8Array {
  const writer = new Writer(4096).u32(MAGIC).u53(instance).u32(regency).rawLatin1(previous).bytes(batch);
  writer.u8(votes.length);
  for (const { replica, signature } of votes) writer.u32(replica).raw(signature);
  return writer.finish();
}

/**
 * Decodes a view link and checks only its format, not its signatures. Byte strings in the result are not copied: they share the memory of
 * `bytes`.
 */
export function decodeLink(bytes: Uint8Array): Link | Rejection {
  return decoded(() => {
    if (bytes.length > LINK_BYTES_MAX) throw new Malformed("LINK_TOO_LARGE");
    const reader = new Reader(bytes);
    if (reader.u32() !== MAGIC) throw new Malformed("LINK_MAGIC");
    const place = { instance: reader.u53(), regency: reader.u32(), previous: reader.rawLatin1(32) as Digest };
    const batch = reader.bytes(LINK_BATCH_BYTES_MAX);
    const count = reader.u8();
    if (count === 0 || count > REPLICAS_MAX) throw new Malformed("LINK_VOTES");
    const votes: LinkVote[] = [];
    for (let index = 0; index < count; index++) {
      const replica = reader.u32();
      if (index > 0 && replica <= (votes[index - 1] as LinkVote).replica) throw new Malformed("LINK_VOTES");
      votes.push({ replica, signature: reader.raw(SIGNATURE_BYTES) });
    }
    reader.end();
    return { ...place, batch, votes };
  });
}

/** Returns h(instance), the history digest that the members accepted with the votes of this view link. */
export function decidedBy(crypto: Crypto, cluster: Digest, { instance, previous, batch }: Link): Digest {
  return historyDigest(crypto, { cluster, instance, previous, batchDigest: batchDigestOf(crypto, batch) });
}

/**
 * Returns the signatures that the caller must verify before it trusts this view link from `view`. Returns null if this cannot be a view
 * link from `view`. Then its batch is not a single RECONFIGURE for this view, it has too few votes, or not every vote comes from a
 * different member. When the signatures are valid, `nextOf` returns the view to which the view link leads.
 */
export function verifyLink(crypto: Crypto, view: View, link: Link): SignatureCheck[] | null {
  const { instance, regency, votes } = link;
  if (votes.length < view.quorum) return null;
  if (new Set(votes.map(({ replica }) => replica)).size !== votes.length) return null;
  const batch = decoded(() => decodeBatch(crypto, link.batch));
  if (isRejection(batch) || batch.instance !== instance) return null;
  if (reconfigurationOf(batch)?.expected !== view.digest) return null;
  const digest = decidedBy(crypto, view.cluster, link);
  const statement = acceptStatement(view.cluster, { view: view.id, regency, instance, digest });
  const checks: SignatureCheck[] = [];
  for (const { replica, signature } of votes) {
    const member = memberOf(view, replica);
    if (!member) return null;
    checks.push({ publicKey: member.signKey, statement, signature, relayed: true });
  }
  return checks;
}

/**
 * Returns the view to which a view link leads. The caller must have verified the signatures of the view link. The result is a refusal if
 * the quorum decided a RECONFIGURE that is not allowed.
 */
export function nextOf(crypto: Crypto, view: View, link: Link): NextView {
  const batch = decoded(() => decodeBatch(crypto, link.batch));
  return isRejection(batch) ? { refused: "FORM" } : nextView(crypto, view, batch);
}

/**
 * All known views of a cluster, from the first one on. A `ViewChain` object never changes.
 *
 * Invariants:
 * 1. View v is at position v.
 * 2. View link v leads from view v to view v+1, and its signatures were verified.
 * 3. Each view link has a higher instance than the view link before it.
 */
export class ViewChain {
  readonly #views: readonly View[];
  readonly #links: readonly Link[];

  private constructor(views: readonly View[], links: readonly Link[]) {
    this.#views = views;
    this.#links = links;
  }

  /** Returns a chain with only the first view of a cluster, which is the view in the cluster file. */
  static of(genesis: View): ViewChain {
    assert(genesis.id === 0, "a chain begins with view 0");
    return new ViewChain([genesis], []);
  }

  get genesis(): View {
    return this.#views[0] as View;
  }

  get newest(): View {
    return this.#views[this.#views.length - 1] as View;
  }

  /** Returns the view with this id, or undefined if the chain ends before it. */
  of(viewId: number): View | undefined {
    return this.#views[viewId];
  }

  /** Returns the view whose members decide this instance. */
  at(instance: number): View {
    let viewId = this.newest.id;
    while (viewId > 0 && instance <= (this.#links[viewId - 1] as Link).instance) viewId--;
    return this.#views[viewId] as View;
  }

  /** Returns the first instance of a view: the one after the RECONFIGURE that created the view. */
  firstInstanceOf(viewId: number): number {
    return viewId === 0 ? 1 : (this.#links[viewId - 1] as Link).instance + 1;
  }

  /** Returns the view link from this view to the next one, or undefined if the chain does not have the next view. */
  linkFrom(viewId: number): Link | undefined {
    return this.#links[viewId];
  }

  /** Returns the view link from this view to the next one, and all later view links, oldest first. */
  linksFrom(viewId: number): readonly Link[] {
    return this.#links.slice(viewId);
  }

  /**
   * Returns a chain with one more view link. The caller must have verified the signatures of the view link (`verifyLink`). Returns null if
   * the view link does not lead to a view.
   */
  extended(crypto: Crypto, link: Link): ViewChain | null {
    const next = nextOf(crypto, this.newest, link);
    if ("refused" in next || link.instance < this.firstInstanceOf(this.newest.id)) return null;
    return new ViewChain([...this.#views, next.view], [...this.#links, link]);
  }
}

/**
 * Returns `chain` extended by the view links in `encoded`, which are sorted, oldest first. Verifies all their signatures. Returns a
 * rejection if a view link does not continue the chain: then its sender lied. The check of a view link stops at the first false signature,
 * so a forged view link does not cost much time.
 */
export function followed(crypto: Crypto, chain: ViewChain, encoded: readonly Uint8Array[]): ViewChain | Rejection {
  let reached = chain;
  for (const bytes of encoded) {
    const link = decodeLink(bytes);
    if (isRejection(link)) return link;
    const next = proven(crypto, reached, link);
    if (next === null) return reject("punish", "LINK_INVALID");
    reached = next;
  }
  return reached;
}

const CHAIN_MAGIC = 0x5156_4331; // "QVC1"

/** Encodes the view links of a chain, without its first view. */
export function encodeChain(chain: ViewChain): Uint8Array {
  const links = chain.linksFrom(0);
  const writer = new Writer(4096).u32(CHAIN_MAGIC).u32(links.length);
  for (const link of links) writer.bytes(encodeLink(link));
  return writer.finish();
}

/** Decodes a chain and verifies all its view links. Returns a rejection if a view link is not valid for a cluster with this first view. */
export function decodeChain(crypto: Crypto, genesis: View, bytes: Uint8Array): ViewChain | Rejection {
  const links = decoded(() => {
    const reader = new Reader(bytes);
    if (reader.u32() !== CHAIN_MAGIC) throw new Malformed("CHAIN_MAGIC");
    const count = reader.u32();
    const encoded: Uint8Array[] = [];
    for (let index = 0; index < count; index++) encoded.push(reader.bytes(LINK_BYTES_MAX));
    reader.end();
    return encoded;
  });
  return isRejection(links) ? links : followed(crypto, ViewChain.of(genesis), links);
}

function proven(crypto: Crypto, chain: ViewChain, link: Link): ViewChain | null {
  const checks = verifyLink(crypto, chain.newest, link);
  if (!checks?.every((check) => isVerified(crypto, check))) return null;
  return chain.extended(crypto, link);
}

/** `kv` keeps the encoded chain in a file whose name is that of the cluster file with this suffix. */
export const VIEWS_SUFFIX = ".views";
