/**
 * No correct replica can be named by evidence (protocol section 12), even by somebody who has every signature that was
 * ever made:
 * 1. The key of a correct replica never signs two WRITEs for one round. A disk that went back unnoticed excuses it.
 * 2. The evidence that a correct replica finds passes the checker of its file, and names a replica that is not correct.
 * 3. No two notes make a correct replica a culprit or a dissenter.
 */
import { latin1Slice } from "../../../protocol/base/bytes.ts";
import { ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { Equivocation } from "../../../protocol/ordering/messages.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import { contradiction } from "../../../protocol/proofs/contradiction.ts";
import { type Note, parseNote } from "../../../protocol/proofs/note.ts";
import { type NoteSignature, noteKey } from "../../../protocol/proofs/receipt.ts";
import { isRefusal } from "../../../protocol/proofs/refusal.ts";
import { checkVoteEvidence, voteEvidenceText } from "../../../protocol/proofs/vote-evidence.ts";
import { culprits } from "../../support/culprits.ts";
import { Violation } from "../contract.ts";
import type { RunObserver, SignedNoteEvent, SignedWriteEvent } from "./events.ts";
import type { ProofsOptions } from "./notes.ts";

/** Each counts a liar once in a seed. */
export const NAMED_BY_VOTES = "proofs: liars named by votes";
export const NAMED_BY_NOTES = "proofs: liars named by notes";

const DIGEST_BYTES = 32;

interface Cosigned {
  readonly text: string;
  readonly note: Note;
  readonly signatures: NoteSignature[];
}

export class AccusationsChecker implements RunObserver {
  readonly #options: ProofsOptions;
  /** The digest of each WRITE, by its signer and the rest of the statement. */
  readonly #writes = new Map<string, string>();
  readonly #excused = new Set<ReplicaId>();
  readonly #named = new Set<ReplicaId>();
  readonly #notes = new Map<string, Cosigned>();

  constructor(options: ProofsOptions) {
    this.#options = options;
  }

  signedWrite({ replica, statement, forgetful }: SignedWriteEvent): void {
    const end = statement.length - DIGEST_BYTES;
    const round = `${replica} ${latin1Slice(statement, 0, end)}`;
    const digest = latin1Slice(statement, end, statement.length);
    const earlier = this.#writes.get(round) ?? digest;
    this.#writes.set(round, digest);
    if (earlier === digest) return;
    if (!forgetful)
      throw new Violation("evidence", `replica ${replica} signs a second, different WRITE for a voting round`);
    if (!this.#excused.has(replica)) this.#options.count("proofs: two WRITEs after an unnoticed rollback");
    this.#excused.add(replica);
  }

  accused(equivocation: Equivocation): void {
    const { crypto, genesis, chain, isCorrect, count } = this.#options;
    const text = voteEvidenceText(genesis, chain(), equivocation);
    const checked = unlessRefused(() =>
      checkVoteEvidence({ crypto, genesis, chain: ViewChain.of(chain().genesis) }, text),
    );
    const { replica } = equivocation;
    if (checked?.member.id !== replica)
      throw new Violation("evidence", `the evidence against replica ${replica} is false`);
    if (this.#excused.has(replica) || this.#named.has(replica)) return;
    if (isCorrect(replica)) throw new Violation("evidence", `two WRITEs name replica ${replica}, which is correct`);
    this.#named.add(replica);
    count(NAMED_BY_VOTES);
  }

  signedNote({ replica, text, signature }: SignedNoteEvent): void {
    const { crypto, genesis, chain } = this.#options;
    const known = this.#notes.get(text);
    const note = known?.note ?? unlessRefused(() => parseNote(text));
    const view = note && chain().of(note.view);
    const member = view && memberOf(view, replica);
    if (!note || !member) return;
    const cosigned = known ?? { text, note, signatures: [] };
    this.#notes.set(text, cosigned);
    const key = noteKey(crypto, genesis, member);
    if (!cosigned.signatures.some(({ name }) => name === key.name)) cosigned.signatures.push({ signature, ...key });
  }

  ended(): void {
    const { crypto, genesis, isCorrect } = this.#options;
    const trust = { crypto, genesis, chain: this.#options.chain() };
    const notes = [...this.#notes.values()];
    for (const [at, a] of notes.entries()) {
      for (const b of notes.slice(0, at)) {
        const found = contradiction(a.note, b.note) === null ? null : culprits(trust, a, b);
        const named = found && [...found.culprits, ...found.dissenters].find(({ id }) => isCorrect(id));
        if (named)
          throw new Violation("evidence", `two notes name replica ${named.id}, which is correct: ${found.why}`);
      }
    }
  }
}

function unlessRefused<T>(check: () => T): T | null {
  try {
    return check();
  } catch (error) {
    if (isRefusal(error)) return null;
    throw error;
  }
}
