/**
 * Decides whether a quorum of a cluster has signed a note (protocol section 12, "Verifying receipts").
 *
 * Invariants:
 * 1. Only the genesis digest and verified view links determine the members. A receipt cannot replace a known view.
 * 2. An accepted note has valid signatures by Q different keys of the members of its view.
 * 3. No accepted note is dated after the known end of its view.
 */
import { type Digest, hex, sameBytes, utf8 } from "../base/bytes.ts";
import { isRejection, type QuorateError } from "../base/errors.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import { decidedBy, decodeLink, followLinks, type Link, timeOfLink, type ViewChain } from "../membership/view-chain.ts";
import type { Member, View } from "../ordering/view.ts";
import { type Note, parseNote } from "./note.ts";
import { noteKey, type ReceiptParts, type SignedNote } from "./receipt.ts";
import { refusal } from "./refusal.ts";

export interface Trust {
  readonly crypto: VerifyingCrypto;
  readonly genesis: Digest;
  readonly chain: ViewChain;
}

/** A note with the members whose signatures are valid. They may be fewer than a quorum. */
export interface CheckedNote {
  readonly note: Note;
  readonly view: View;
  /** Ascending by id. */
  readonly signers: readonly Member[];
  /** The known views, and those to which the links of the receipt lead. */
  readonly chain: ViewChain;
}

/** A note signed by a quorum. */
export interface OpenedNote extends CheckedNote {
  /** True if at least W signers still have their signing keys in the newest view. */
  readonly current: boolean;
}

export type LinkedNote = SignedNote & Partial<Pick<ReceiptParts, "links">>;

/** Checks cluster, view links and signatures, but does not require a quorum. @throws QuorateError RECEIPT_INVALID */
export function checkNote(trust: Trust, signed: LinkedNote): CheckedNote {
  refuseCrashMode(trust.chain.genesis);
  const note = parseNote(signed.text);
  if (note.genesis !== trust.genesis) {
    const todo = "if you trust that cluster, such as your own before a restore, use its cluster file";
    throw refusal(
      "OTHER_CLUSTER",
      `it is from a different cluster, whose full fingerprint is ${hex(note.genesis)}; ${todo}`,
    );
  }
  const chain = chainWith(trust, signed.links ?? []);
  const view = chain.of(note.view);
  if (view === undefined) {
    const known = `the known views and the receipt's view links end at view ${chain.newest.id}`;
    throw refusal("UNKNOWN_VIEW", `the note is from view ${note.view}, but ${known}`);
  }
  return { note, view, signers: signersOf(trust, view, signed), chain };
}

/** @throws QuorateError RECEIPT_INVALID */
export function openNote(trust: Trust, signed: LinkedNote): OpenedNote {
  return withQuorum(trust.crypto, checkNote(trust, signed));
}

/** @throws QuorateError RECEIPT_INVALID */
export function withQuorum(crypto: VerifyingCrypto, checked: CheckedNote): OpenedNote {
  const fault = quorumFault(crypto, checked);
  if (fault !== null) throw fault;
  return { ...checked, current: isCurrent(checked) };
}

/** Why the note lacks a valid quorum, or null. A view ends at the agreed time of the batch in its link. */
export function quorumFault(crypto: VerifyingCrypto, { note, view, signers, chain }: CheckedNote): QuorateError | null {
  if (signers.length < view.quorum) {
    const signed = `it has the signatures of ${signers.length} of the ${view.n} members of view ${view.id}`;
    return refusal("QUORUM", `${signed}; a receipt needs ${view.quorum}`);
  }
  const end = chain.linkFrom(view.id);
  if (end === undefined || note.timeMs <= timeOfLink(crypto, end)) return null;
  return refusal("VIEW_ENDED", `the note is dated after the end of view ${view.id}, whose keys signed it`);
}

export function isCurrent({ signers, chain }: CheckedNote): boolean {
  const { members, weakQuorum } = chain.newest;
  return signers.filter((signer) => isAmong(members, signer)).length >= weakQuorum;
}

/** Compares by key: a member that has rotated its key counts as a different signer. */
export function isAmong(members: readonly Member[], { signKey }: Member): boolean {
  return members.some((member) => sameBytes(member.signKey, signKey));
}

/** @throws QuorateError RECEIPT_INVALID */
export function refuseCrashMode({ mode }: View): void {
  if (mode === "bft") return;
  const why = "its replicas trust each other and sign no votes, so their signatures prove nothing to others";
  throw refusal("CRASH_MODE", `a cluster in crash mode (cft) has no receipts: ${why}`);
}

/**
 * Extends the chain by `links`, which start at view 0 and must match the known ones.
 * @throws QuorateError RECEIPT_INVALID
 */
export function chainWith({ crypto, chain }: Pick<Trust, "crypto" | "chain">, links: readonly Uint8Array[]): ViewChain {
  const { cluster, id: newest } = chain.newest;
  for (const [from, bytes] of links.slice(0, newest).entries()) {
    const link = decodeLink(bytes);
    const known = decidedBy(crypto, cluster, chain.linkFrom(from) as Link);
    if (isRejection(link) || decidedBy(crypto, cluster, link) !== known) {
      throw refusal("LINK", `the link from view ${from} contradicts the known membership change that ended that view`);
    }
  }
  const longer = followLinks(crypto, chain, links.slice(newest));
  if (isRejection(longer)) throw refusal("LINK", "a view link is damaged, or a quorum of its view has not signed it");
  return longer;
}

/** Signatures by other keys are ignored, as the signed-note format requires. */
function signersOf({ crypto, genesis }: Trust, view: View, { text, signatures }: SignedNote): Member[] {
  const bytes = utf8(text);
  const signers: Member[] = [];
  for (const member of view.members) {
    const { name, keyId } = noteKey(crypto, genesis, member);
    for (const line of signatures.filter((other) => other.name === name && other.keyId === keyId)) {
      if (isAmong(signers, member)) {
        throw refusal("SIGNATURE", `the key of replica ${member.id} has signed twice`);
      }
      if (!crypto.verify(member.signKey, bytes, line.signature)) {
        throw refusal(
          "SIGNATURE",
          `the signature of replica ${member.id} does not match the note; one of them was changed`,
        );
      }
      signers.push(member);
    }
  }
  return signers;
}
