/**
 * Decides whether a quorum of a cluster has signed a note (protocol section 12, "Verifying receipts").
 *
 * Invariants:
 * 1. Only the genesis digest and verified view links say who the members are. A receipt cannot replace a known view.
 * 2. An accepted note has valid signatures by Q different keys of the members of its view.
 * 3. No accepted note is dated after the known end of its view.
 */
import { type Digest, hex, sameBytes, utf8 } from "../base/bytes.ts";
import { isRejection } from "../base/errors.ts";
import type { Crypto } from "../crypto/contract.ts";
import { decidedBy, decodeLink, followed, type Link, type ViewChain } from "../membership/view-chain.ts";
import { decodeBatch } from "../ordering/batch.ts";
import type { Member, View } from "../ordering/view.ts";
import { type Note, parseNote } from "./note.ts";
import { noteKey, type ReceiptParts, type SignedNote } from "./receipt.ts";
import { refusal } from "./refusal.ts";

/** What a verifier knows of a cluster. */
export interface Trust {
  readonly crypto: Crypto;
  readonly genesis: Digest;
  readonly chain: ViewChain;
}

/** A note with the members whose signatures hold. They may be fewer than a quorum. */
export interface CheckedNote {
  readonly note: Note;
  readonly view: View;
  /** Ascending by id. */
  readonly signers: readonly Member[];
  /** The known views, and those to which the links of the receipt lead. */
  readonly chain: ViewChain;
}

/** A note that a quorum has signed. */
export interface OpenedNote extends CheckedNote {
  /** W of the signers are members of the newest view of `chain`, with the keys that signed. */
  readonly current: boolean;
}

type Linked = SignedNote & Partial<Pick<ReceiptParts, "links">>;

/** Checks cluster, view links and signatures, but demands no quorum. @throws QuorateError RECEIPT_INVALID */
export function checkNote(trust: Trust, signed: Linked): CheckedNote {
  refuseCrashMode(trust.chain.genesis);
  const note = parseNote(signed.text);
  if (note.genesis !== trust.genesis) {
    const [its, own] = [note.genesis, trust.genesis].map((digest) => hex(digest).slice(0, 16));
    throw refusal("OTHER_CLUSTER", `the note is of another cluster: its genesis digest begins with ${its}, not ${own}`);
  }
  const chain = chainWith(trust, signed.links ?? []);
  const view = chain.of(note.view);
  if (view === undefined) {
    const known = `the known views and the receipt's view links end at view ${chain.newest.id}`;
    throw refusal("UNKNOWN_VIEW", `the note is of view ${note.view}, but ${known}`);
  }
  return { note, view, signers: signersOf(trust, view, signed), chain };
}

/** @throws QuorateError RECEIPT_INVALID */
export function openNote(trust: Trust, signed: Linked): OpenedNote {
  const checked = checkNote(trust, signed);
  const { note, view, signers, chain } = checked;
  if (signers.length < view.quorum) {
    const needed = `a receipt needs ${view.quorum}`;
    throw refusal(
      "QUORUM",
      `only ${signers.length} of the ${view.n} members of view ${view.id} have signed; ${needed}`,
    );
  }
  if (isAfterItsView(trust.crypto, note, chain)) {
    throw refusal("VIEW_ENDED", `the note is dated after the end of view ${view.id}, whose keys signed it`);
  }
  const { members, weakQuorum } = chain.newest;
  const stayed = signers.filter(({ signKey }) => members.some((member) => sameBytes(member.signKey, signKey)));
  return { ...checked, current: stayed.length >= weakQuorum };
}

/** @throws QuorateError RECEIPT_INVALID */
export function refuseCrashMode({ mode }: View): void {
  if (mode === "bft") return;
  const why = "its replicas trust each other and sign no votes, so their signatures prove nothing to others";
  throw refusal("CRASH_MODE", `a cluster in crash mode (cft) has no receipts: ${why}`);
}

/** `links` begin at view 0. Those of known views must be for the known changes. @throws QuorateError RECEIPT_INVALID */
export function chainWith({ crypto, chain }: Pick<Trust, "crypto" | "chain">, links: readonly Uint8Array[]): ViewChain {
  const { cluster, id: newest } = chain.newest;
  for (const [from, bytes] of links.slice(0, newest).entries()) {
    const link = decodeLink(bytes);
    const known = decidedBy(crypto, cluster, chain.linkFrom(from) as Link);
    if (isRejection(link) || decidedBy(crypto, cluster, link) !== known) {
      throw refusal("LINK", `the link from view ${from} is not the change that is known to have ended this view`);
    }
  }
  const longer = followed(crypto, chain, links.slice(newest));
  if (isRejection(longer)) throw refusal("LINK", "a view link is damaged, or a quorum of its view has not signed it");
  return longer;
}

/** A view ends at the agreed time of the batch in its link. */
export function isAfterItsView(crypto: Crypto, note: Note, chain: ViewChain): boolean {
  const link = chain.linkFrom(note.view);
  return link !== undefined && note.timeMs > decodeBatch(crypto, link.batch).timestampMs;
}

/** Signatures of other keys are ignored, as signed notes demand. */
function signersOf({ crypto, genesis }: Trust, view: View, { text, signatures }: SignedNote): Member[] {
  const bytes = utf8(text);
  const signers: Member[] = [];
  for (const member of view.members) {
    const { name, keyId } = noteKey(crypto, genesis, member);
    for (const line of signatures.filter((other) => other.name === name && other.keyId === keyId)) {
      if (signers.some(({ signKey }) => sameBytes(signKey, member.signKey))) {
        throw refusal("SIGNATURE", `the key of replica ${member.id} has signed twice`);
      }
      if (!crypto.verify(member.signKey, bytes, line.signature)) {
        throw refusal(
          "SIGNATURE",
          `the signature of replica ${member.id} does not fit the note; one of them was changed`,
        );
      }
      signers.push(member);
    }
  }
  return signers;
}
