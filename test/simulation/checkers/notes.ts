/**
 * Every note that the key of a correct replica signs is true in the decided log (protocol section 12), whether or not
 * it is sent:
 * 1. It names this cluster, and a view of which the signer is a member, and which had not ended at its revision and
 *    time.
 * 2. Its revision has every change that was made before its time, and none that was made after it.
 * 3. It lists exactly the keys or changes of its ranges, with their stamps. A head has the root of these keys.
 */
import { isDeepStrictEqual } from "node:util";
import { type Digest, EMPTY } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../../protocol/membership/view-chain.ts";
import { decodeBatch } from "../../../protocol/ordering/batch.ts";
import { memberOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import { entryLine, type Note, parseNote } from "../../../protocol/proofs/note.ts";
import { rootOf } from "../../unit/protocol/proofs/tree-definition.ts";
import { Violation } from "../contract.ts";
import type { DecidedStore } from "./decided-store.ts";
import type { RunObserver, SignedNoteEvent } from "./events.ts";

/** What the checkers of proofs know of a world. */
export interface ProofsOptions {
  readonly crypto: Crypto;
  readonly genesis: Digest;
  chain(): ViewChain;
  isCorrect(replica: ReplicaId): boolean;
  count(what: string): void;
}

export const NOTES_JUDGED = "proofs: notes judged";
export const HEADS_JUDGED = "proofs: heads judged";

export class NotesChecker implements RunObserver {
  readonly #options: ProofsOptions;
  readonly #store: DecidedStore;
  /** The past does not change, so the content of a text is compared once. */
  readonly #compared = new Map<string, Note>();

  constructor(options: ProofsOptions, store: DecidedStore) {
    this.#options = options;
    this.#store = store;
  }

  signedNote({ replica, text }: SignedNoteEvent): void {
    if (!this.#options.isCorrect(replica)) return;
    const known = this.#compared.get(text);
    const note = known ?? parseNote(text);
    const fault = this.#timeFault(note) ?? this.#viewFault(note, replica) ?? (known ? null : this.#contentFault(note));
    if (fault !== null) {
      const what = `a note of the kind ${note.kind} for revision ${note.revision} and time ${note.timeMs}`;
      throw new Violation("notes", `replica ${replica} signs ${what}, but ${fault}`);
    }
    this.#compared.set(text, note);
    this.#options.count(note.kind === "tree" ? HEADS_JUDGED : NOTES_JUDGED);
  }

  #timeFault({ kind, revision, timeMs }: Note): string | null {
    const made = this.#store.made(revision);
    if (!made) return `the log ends at revision ${this.#store.revision}`;
    // Only one revision may be the head of a second, or replicas would sign different ones.
    if (timeMs < made.timeMs + (kind === "tree" ? 1 : 0)) return `this revision was made at ${made.timeMs}`;
    const next = this.#store.made(revision + 1);
    if (next) return timeMs > next.timeMs ? `the next revision was made at ${next.timeMs}` : null;
    return timeMs > this.#store.agreedMs ? `agreed time is only ${this.#store.agreedMs}` : null;
  }

  #viewFault(note: Note, replica: ReplicaId): string | null {
    const { crypto, genesis } = this.#options;
    const chain = this.#options.chain();
    const view = chain.of(note.view);
    if (note.genesis !== genesis) return "it names another cluster";
    if (!view || !memberOf(view, replica)) return `it is no member of view ${note.view}`;
    const link = chain.linkFrom(note.view);
    if (!link) return null;
    const { instance = 0 } = this.#store.made(note.revision) ?? {};
    const isLater = instance > link.instance || note.timeMs > decodeBatch(crypto, link.batch).timestampMs;
    return isLater ? `view ${note.view} had ended by then` : null;
  }

  #contentFault(note: Note): string | null {
    const store = this.#store;
    if (note.kind === "tree") {
      const leaves = store.keys(note.ranges, note.revision).map((put) => [put.key, { value: EMPTY, ...put }] as const);
      return rootOf(new Map(leaves)) === note.root ? null : "the keys of that revision have another root";
    }
    const entries = note.kind === "keys" ? store.keys(note.ranges, note.revision) : store.changes(note.ranges, note);
    for (let at = 0; at < Math.max(entries.length, note.entries.length); at++) {
      const [decided, signed] = [entries[at], note.entries[at]];
      if (isDeepStrictEqual(decided, signed)) continue;
      return `it has ${signed ? entryLine(signed) : "nothing"} where the log has ${decided ? entryLine(decided) : "nothing"}`;
    }
    return null;
  }
}
