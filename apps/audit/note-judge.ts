/**
 * Checks notes against the changes of a replay (protocol section 12, "Audit"). It is pure, and shares only the tree
 * hashes with the signer. It keeps one record for each key in the notes' ranges, and no values.
 */
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import {
  byRevisionAndKey,
  entryLine,
  inRanges,
  NOTE_ENTRIES_MAX,
  type Note,
  type NotedPut,
  type NoteEntry,
  quotedKey,
} from "../../protocol/proofs/note.ts";
import { Tree } from "../../protocol/proofs/tree.ts";
import { leafHash } from "../../protocol/proofs/tree-hashes.ts";
import type { AuditedChange, Base } from "./replay.ts";

/** "outside": the replayed instances neither confirm nor refute the note. `why` is empty if the note is true. */
export interface Judgement {
  readonly verdict: "true" | "false" | "outside";
  readonly why: string;
}

const TRUE: Judgement = { verdict: "true", why: "" };
const refuted = (why: string): Judgement => ({ verdict: "false", why });
const outside = (why: string): Judgement => ({ verdict: "outside", why });

interface Case {
  readonly note: Note;
  /** The changes in the note's interval, by revision and key. */
  readonly changes: Map<string, NoteEntry>;
  judgement: Judgement | null;
}

export class NoteJudge {
  readonly #crypto: Pick<Crypto, "sha256">;
  readonly #base: Omit<Base, "keys">;
  readonly #cases: readonly Case[];
  /** The cases without a judgement, by descending revision. */
  readonly #open: Case[];
  readonly #keys = new Map<string, NotedPut>();
  #changedMs: number | null = null;

  constructor(crypto: Pick<Crypto, "sha256">, notes: readonly Note[], { keys, ...base }: Base) {
    this.#crypto = crypto;
    this.#base = base;
    this.#cases = notes.map((note) => ({ note, changes: new Map(), judgement: before(note, base) }));
    this.#open = this.#cases.filter(({ judgement }) => !judgement).sort((a, b) => b.note.revision - a.note.revision);
    for (const [key, found] of this.#open.length > 0 ? keys : []) {
      if (!this.#open.some(({ note }) => inRanges(note.ranges, key))) continue;
      const { modRevision, createRevision, version } = found;
      const { timeMs = 0, writer = null } = found.stamp?.() ?? {};
      const valueHash = crypto.sha256(found.value());
      this.#keys.set(key, { type: "put", key, modRevision, timeMs, writer, createRevision, version, valueHash });
      requireHeapRoom();
    }
  }

  /** Must be called for every change, in order. */
  take(change: AuditedChange): void {
    const { key, revision, timeMs } = change;
    for (let due = this.#open.at(-1); due && due.note.revision < revision; due = this.#open.at(-1)) {
      const late = `revision ${revision} was created before the note's timestamp`;
      due.judgement = due.note.timeMs > timeMs ? refuted(late) : this.#judge(due);
      this.#open.pop();
    }
    this.#changedMs = timeMs;
    const concerned = this.#open.filter(({ note }) => inRanges(note.ranges, key));
    if (concerned.length === 0) return;
    const entry = this.#entryOf(change);
    if (entry.type === "put") this.#keys.set(key, entry);
    else this.#keys.delete(key);
    for (const { note, changes } of concerned) {
      const counts = note.kind === "changes" && revision > note.after && changes.size <= NOTE_ENTRIES_MAX;
      if (counts) changes.set(`${revision} ${key}`, entry);
    }
  }

  /** Returns a verdict for each note; call after the last batch. `timeMs` is the agreed time of that batch. */
  verdicts(end: { readonly revision: number; readonly timeMs: number }): Judgement[] {
    return this.#cases.map((each) => {
      const { note, judgement } = each;
      if (judgement) return judgement;
      if (note.revision > end.revision) {
        if (note.timeMs < end.timeMs) return refuted("its revision did not exist yet at its timestamp");
        return outside(`the executed log ends at revision ${end.revision}`);
      }
      const judged = this.#judge(each);
      return judged === TRUE && note.timeMs > end.timeMs
        ? outside("the executed log ends before its timestamp")
        : judged;
    });
  }

  #entryOf({ key, revision: modRevision, timeMs, writer, stamped, put }: AuditedChange): NoteEntry {
    const change = { key, modRevision, timeMs: stamped ? timeMs : 0, writer: stamped ? writer : null };
    if (!put) return { type: "delete", ...change };
    const { createRevision, version, value } = put;
    return { type: "put", ...change, createRevision, version, valueHash: this.#crypto.sha256(value) };
  }

  /** Call while the state is at the note's revision. */
  #judge({ note, changes }: Case): Judgement {
    if (note.timeMs < (this.#changedMs ?? 0)) return refuted("its revision was created after its timestamp");
    if (note.kind === "changes" && note.after < this.#base.revision) {
      return outside(`the executed log begins after revision ${this.#base.revision}`);
    }
    const fault =
      note.kind === "changes"
        ? difference(note.entries, [...changes.values()].sort(byRevisionAndKey))
        : this.#stateFault(note);
    if (fault !== null) return refuted(fault);
    const isDated = this.#changedMs !== null || note.timeMs >= this.#base.sinceMs;
    return isDated ? TRUE : outside("the executed log begins after its timestamp");
  }

  #stateFault(note: Exclude<Note, { kind: "changes" }>): string | null {
    const entries = [...this.#keys.values()].filter(({ key }) => inRanges(note.ranges, key));
    if (note.kind === "keys")
      return difference(
        note.entries,
        entries.sort((a, b) => (a.key < b.key ? -1 : 1)),
      );
    const tree = new Tree(this.#crypto);
    for (const entry of entries) {
      tree.set(entry.key, leafHash(this.#crypto, entry.key, entry));
      requireHeapRoom();
    }
    return tree.root() === note.root ? null : "its root hash does not match the keys at its revision";
  }
}

/** Judges a note whose revision precedes the replay; null for any other note. */
function before(note: Note, { revision, timeMs }: Omit<Base, "keys">): Judgement | null {
  if (note.revision >= revision) return null;
  if (note.timeMs > timeMs) return refuted(`revision ${revision} was created before the note's timestamp`);
  return outside(`the executed log begins after revision ${revision}`);
}

function difference(noted: readonly NoteEntry[], real: readonly NoteEntry[]): string | null {
  const [notedLines, realLines] = [new Set(noted.map(entryLine)), new Set(real.map(entryLine))];
  const invented = noted.find((entry) => !realLines.has(entryLine(entry)));
  if (invented) return `the log contradicts its entry for the key ${quotedKey(invented.key)}`;
  const hidden = real.find((entry) => !notedLines.has(entryLine(entry)));
  return hidden ? `it omits the key ${quotedKey(hidden.key)}` : null;
}
