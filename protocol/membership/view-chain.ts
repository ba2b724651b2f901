/**
 * The chain of views (protocol section 7). A *view link* proves view v+1 to anyone who knows view v: the batch with the
 * RECONFIGURE, and the ACCEPT signatures of Q members of v. There is only one link from v, because two quorums share a
 * correct member, which accepts one batch in each instance and regency, and later regencies must continue with it. A
 * view is trusted only with its link.
 */

import type { Digest } from "../base/bytes.ts";
import { assert, decoded, isRejection, Malformed, type Rejection, reject } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { LINK_BATCH_BYTES_MAX, LINK_BYTES_MAX, REPLICAS_MAX } from "../base/limits.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import { batchDigestOf, decodeBatch, historyDigest } from "../ordering/batch.ts";
import { isVerified, type SignatureCheck, voteChecks } from "../ordering/certificate.ts";
import { acceptStatement } from "../ordering/messages.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import type { ReplicaId, View } from "../ordering/view.ts";
import { type NextView, nextView, reconfigurationOf } from "./next-view.ts";

export interface LinkVote {
  readonly replica: ReplicaId;
  readonly signature: Uint8Array;
}

export interface Link {
  readonly instance: number;
  readonly regency: number;
  /** The preceding history digest, h(instance - 1). */
  readonly previous: Digest;
  /** A batch with only the RECONFIGURE. */
  readonly batch: Uint8Array;
  /** Signatures over `acceptStatement`, in ascending order of member id. */
  readonly votes: readonly LinkVote[];
}

const MAGIC = 0x514c_4e31; // "QLN1"

export function encodeLink({ instance, regency, previous, batch, votes }: Link): Uint8Array {
  const writer = new Writer(4096).u32(MAGIC).u53(instance).u32(regency).rawLatin1(previous).bytes(batch);
  writer.u8(votes.length);
  for (const { replica, signature } of votes) writer.u32(replica).raw(signature);
  return writer.finish();
}

/** Checks the format, not the signatures. The result shares the memory of `bytes`. */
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

/** The agreed time of the batch that ended a view. */
export function timeOfLink(crypto: VerifyingCrypto, link: Link): number {
  return decodeBatch(crypto, link.batch).timestampMs;
}

/** The history digest h(instance) that the link's votes accepted. */
export function decidedBy(crypto: VerifyingCrypto, cluster: Digest, { instance, previous, batch }: Link): Digest {
  return historyDigest(crypto, { cluster, instance, previous, batchDigest: batchDigestOf(crypto, batch) });
}

/**
 * The signatures that the caller must verify. Null if the batch is not a single RECONFIGURE for `view`, or the votes
 * are not from a quorum of different members.
 */
export function verifyLink(crypto: VerifyingCrypto, view: View, link: Link): SignatureCheck[] | null {
  const { instance, regency, votes } = link;
  if (votes.length < view.quorum) return null;
  if (new Set(votes.map(({ replica }) => replica)).size !== votes.length) return null;
  const batch = decoded(() => decodeBatch(crypto, link.batch));
  if (isRejection(batch) || batch.instance !== instance) return null;
  if (reconfigurationOf(batch)?.expected !== view.digest) return null;
  const digest = decidedBy(crypto, view.cluster, link);
  return voteChecks(view, votes, acceptStatement(view.cluster, { view: view.id, regency, instance, digest }));
}

/** The view that a verified link leads to, or a refusal if the quorum decided a RECONFIGURE that is not allowed. */
export function nextOf(crypto: VerifyingCrypto, view: View, link: Link): NextView {
  const batch = decoded(() => decodeBatch(crypto, link.batch));
  return isRejection(batch) ? { refused: "FORM" } : nextView(crypto, view, batch);
}

/**
 * All known views of a cluster, from the first one on. Immutable.
 *
 * Invariants:
 * 1. View v is at position v.
 * 2. View link v leads from view v to view v+1, and its signatures were verified.
 * 3. The instances of the view links ascend.
 */
export class ViewChain {
  readonly #views: readonly View[];
  readonly #links: readonly Link[];

  private constructor(views: readonly View[], links: readonly Link[]) {
    this.#views = views;
    this.#links = links;
  }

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

  of(viewId: number): View | undefined {
    return this.#views[viewId];
  }

  /** The view whose members decide this instance. */
  at(instance: number): View {
    let viewId = this.newest.id;
    while (viewId > 0 && instance <= (this.#links[viewId - 1] as Link).instance) viewId--;
    return this.#views[viewId] as View;
  }

  /** The instance after the RECONFIGURE that created the view. */
  firstInstanceOf(viewId: number): number {
    return viewId === 0 ? 1 : (this.#links[viewId - 1] as Link).instance + 1;
  }

  linkFrom(viewId: number): Link | undefined {
    return this.#links[viewId];
  }

  /** Oldest first. */
  linksFrom(viewId: number): readonly Link[] {
    return this.#links.slice(viewId);
  }

  upTo(viewId: number): ViewChain {
    return new ViewChain(this.#views.slice(0, viewId + 1), this.#links.slice(0, viewId));
  }

  /** Appends a link whose signatures are verified (`verifyLink`). Returns null if it does not lead to a view. */
  extended(crypto: VerifyingCrypto, link: Link): ViewChain | null {
    const next = nextOf(crypto, this.newest, link);
    if ("refused" in next || link.instance < this.firstInstanceOf(this.newest.id)) return null;
    return new ViewChain([...this.#views, next.view], [...this.#links, link]);
  }
}

/**
 * Extends `chain` by these links, oldest first. A rejection means that their sender lied. Verification stops at the
 * first invalid signature, so a forgery costs little.
 */
export function followLinks(
  crypto: VerifyingCrypto,
  chain: ViewChain,
  encoded: readonly Uint8Array[],
): ViewChain | Rejection {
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

export const CHAIN_MAGIC = "QVC1";

/** Encodes the links, but not the first view. */
export function encodeChain(chain: ViewChain): Uint8Array {
  const links = chain.linksFrom(0);
  const writer = new Writer(4096).rawLatin1(CHAIN_MAGIC).u32(links.length);
  for (const link of links) writer.bytes(encodeLink(link));
  return writer.finish();
}

/** The encoded links of an encoded chain, unverified. */
export function linksOfChain(bytes: Uint8Array): Uint8Array[] | Rejection {
  return decoded(() => {
    const reader = new Reader(bytes);
    if (reader.rawLatin1(CHAIN_MAGIC.length) !== CHAIN_MAGIC) throw new Malformed("CHAIN_MAGIC");
    const count = reader.u32();
    // Every link has a signature, which bounds the count. A huge list of empty links could exhaust memory.
    if (count * SIGNATURE_BYTES > bytes.length) throw new Malformed("CHAIN_COUNT");
    const encoded: Uint8Array[] = [];
    for (let index = 0; index < count; index++) encoded.push(reader.bytes(LINK_BYTES_MAX));
    reader.end();
    return encoded;
  });
}

/** Also verifies all view links. */
export function decodeChain(crypto: VerifyingCrypto, genesis: View, bytes: Uint8Array): ViewChain | Rejection {
  const links = linksOfChain(bytes);
  return isRejection(links) ? links : followLinks(crypto, ViewChain.of(genesis), links);
}

/** Whether `chain` may replace a stored one: a shorter or a damaged one, but not another cluster's. */
export function replacesChain(crypto: VerifyingCrypto, chain: ViewChain, stored: Uint8Array): boolean {
  const known = decodeChain(crypto, chain.genesis, stored);
  if (!isRejection(known)) return known.newest.id < chain.newest.id;
  const links = linksOfChain(stored);
  const first = isRejection(links) || !links[0] ? null : decodeLink(links[0]);
  if (first === null || isRejection(first)) return true;
  const batch = decoded(() => decodeBatch(crypto, first.batch));
  const from = isRejection(batch) ? undefined : reconfigurationOf(batch)?.expected;
  return from === undefined || from === chain.genesis.digest;
}

function proven(crypto: VerifyingCrypto, chain: ViewChain, link: Link): ViewChain | null {
  const checks = verifyLink(crypto, chain.newest, link);
  if (!checks?.every((check) => isVerified(crypto, check))) return null;
  return chain.extended(crypto, link);
}

/** Appended to the name of the cluster file; `kv` keeps the encoded chain there. */
export const VIEWS_SUFFIX = ".views";
