/**
 * Checks the answers of mirrors (protocol section 12, "Mirrors"). Invariants of an accepted answer:
 * 1. A quorum has signed its head, and more than f signers are members of the newest known view.
 * 2. The head covers the range that the caller asked for, and the proof is one for exactly this range.
 * 3. The time of the head is within `maxAgeMs` of the clock.
 * 4. Its revision is not below that of any answer that was accepted before.
 */
import { bytesOf } from "../../protocol/base/bytes.ts";
import { isRejection, Malformed, QuorateError } from "../../protocol/base/errors.ts";
import { linksOfChain, type ViewChain } from "../../protocol/membership/view-chain.ts";
import { parseNote, type TreeNote } from "../../protocol/proofs/note.ts";
import { checkProof, type ProvenPage } from "../../protocol/proofs/proof-check.ts";
import { parseReceipt, type ReceiptParts, type SignedNote } from "../../protocol/proofs/receipt.ts";
import { refusal } from "../../protocol/proofs/refusal.ts";
import { chainWith, type OpenedNote, openNote, type Trust } from "../../protocol/proofs/verify.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import { quotedBytes } from "../base/text.ts";

/** The cache size for verified tree heads. Mirrors serve only a few at a time. */
const HEADS_KEPT = 8;

export interface Accepted extends ProvenPage {
  readonly head: OpenedNote & { readonly note: TreeNote };
  readonly parts: SignedNote & Pick<ReceiptParts, "proof">;
}

/** The `detail.reason` of a STALE error. BEHIND and OLD_VIEW may be transient. */
type Staleness = "TOO_OLD" | "FUTURE" | "BEHIND" | "OLD_VIEW";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export class MirrorAnswers {
  #trust: Trust;
  #revision: number;
  readonly #maxAgeMs: number;
  /** Heads that were verified with the views of `#trust`, keyed by signed note. */
  readonly #heads = new Map<string, Accepted["head"]>();

  constructor(trust: Trust, { maxAgeMs, minRevision }: { maxAgeMs: number; minRevision: number }) {
    this.#trust = trust;
    this.#maxAgeMs = maxAgeMs;
    this.#revision = minRevision;
  }

  get revision(): number {
    return this.#revision;
  }

  get chain(): ViewChain {
    return this.#trust.chain;
  }

  /** Processes the response of `/views`. A shorter chain is ignored. @throws QuorateError RECEIPT_INVALID */
  learn(views: Uint8Array): void {
    const links = linksOfChain(views);
    if (isRejection(links)) throw refusal("LINK", "its list of view links is malformed");
    this.#trust = { ...this.#trust, chain: chainWith(this.#trust, links) };
    this.#heads.clear();
  }

  /** @throws QuorateError RECEIPT_INVALID, NOT_MIRRORED, STALE */
  accept(answer: Uint8Array, asked: { range: KeyRange; minRevision: number }): Accepted {
    const text = decoder.decode(answer);
    const parts = parseReceipt(text);
    if (parts.proof === null || parts.links.length + parts.values.length > 0) {
      throw refusal("FORM", "the response must contain only a signed tree head and a proof");
    }
    const head = this.#headOf(text.slice(text.indexOf("\n\n")), parts);
    checkCover(head.note, asked.range);
    const page = provenPage(this.#trust, parts.proof, head.note, asked.range);
    this.#checkAge(head, Math.max(this.#revision, asked.minRevision));
    this.#revision = head.note.revision;
    return { head, parts, ...page };
  }

  #headOf(signed: string, parts: SignedNote): Accepted["head"] {
    const known = this.#heads.get(signed);
    if (known) return known;
    const opened = openNote(this.#trust, parts);
    if (opened.note.kind !== "tree") throw refusal("FORM", "the signed note in the response is not a signed tree head");
    const head = { ...opened, note: opened.note };
    if (this.#heads.size >= HEADS_KEPT) this.#heads.clear();
    this.#heads.set(signed, head);
    return head;
  }

  #checkAge({ note, current }: Accepted["head"], minRevision: number): void {
    const stale = (reason: Staleness, why: string): QuorateError =>
      new QuorateError("STALE", `its head ${why}`, { reason, revision: BigInt(note.revision), timeMs: note.timeMs });
    const ageMs = Date.now() - note.timeMs;
    const seconds = `${Math.ceil(Math.abs(ageMs) / 1000)} s`;
    const allowed = `but the limit is ${this.#maxAgeMs / 1000} s`;
    if (ageMs > this.#maxAgeMs) {
      throw stale("TOO_OLD", `is ${seconds} old, ${allowed}; check the mirror's /health, and this machine's clock`);
    }
    if (-ageMs > this.#maxAgeMs) throw stale("FUTURE", `is ${seconds} ahead, ${allowed}; set this machine's clock`);
    if (!current) throw stale("OLD_VIEW", `is signed with keys of view ${note.view} that the cluster has retired`);
    if (note.revision < minRevision) {
      throw stale("BEHIND", `has revision ${note.revision}, but at least ${minRevision} is required; try again later`);
    }
  }
}

/** The view that an answer claims. @throws QuorateError RECEIPT_INVALID */
export function viewOf(answer: Uint8Array): number {
  return parseNote(parseReceipt(decoder.decode(answer)).text).view;
}

function checkCover({ ranges }: TreeNote, { from, to }: KeyRange): void {
  const [own] = ranges as [KeyRange];
  if (from >= own.from && (own.to === null || (to !== null && to <= own.to))) return;
  const prefix = quotedBytes(bytesOf(own.from));
  throw new QuorateError("NOT_MIRRORED", `its signed tree head covers only the keys that begin with ${prefix}`);
}

function provenPage({ crypto }: Trust, proof: Uint8Array, { root }: TreeNote, range: KeyRange): ProvenPage {
  try {
    return checkProof(crypto, proof, root, range);
  } catch (error) {
    throw error instanceof Malformed ? refusal("PROOF", error.message) : error;
  }
}
