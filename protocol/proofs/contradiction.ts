/**
 * Finds notes that cannot both be true, and the members that are faulty because of them (protocol section 12, "Evidence
 * from notes").
 *
 * Invariants:
 * 1. Two notes that correct replicas of one cluster signed never contradict each other, whatever their views.
 * 2. A culprit's one key has signed both notes. So it is faulty, however many other members lie.
 * 3. A dissenter is faulty unless a whole quorum has signed a false note. If both notes have a quorum, there are no
 *    dissenters.
 */
import type { VerifyingCrypto } from "../crypto/contract.ts";
import type { Member } from "../ordering/view.ts";
import { byRevisionAndKey, inRanges, type Note, type NoteEntry, quotedKey } from "./note.ts";
import { type CheckedNote, isAmong, quorumFault } from "./verify.ts";

export interface Contradiction {
  /** A human-readable reason, in printable ASCII. */
  readonly why: string;
  /** The members that signed both notes. */
  readonly culprits: readonly Member[];
  /** The other members that signed a note which contradicts one signed by a quorum. */
  readonly dissenters: readonly Member[];
}

/** Why two notes of one cluster cannot both be true, or null. */
export function contradiction(a: Note, b: Note): string | null {
  const [low, high] = a.revision <= b.revision ? [a, b] : [b, a];
  if (low.revision < high.revision && low.timeMs > high.timeMs) {
    return `revision ${low.revision} has a later time than revision ${high.revision}`;
  }
  if (a.kind === "changes" && b.kind === "changes") {
    const after = Math.max(a.after, b.after);
    const odd = differing(a, b, ({ modRevision }) => modRevision > after && modRevision <= low.revision);
    return odd && `they disagree about the change of ${quotedKey(odd.key)} in revision ${odd.modRevision}`;
  }
  if (a.revision !== b.revision) return null;
  if (a.kind === "keys" && b.kind === "keys") {
    const odd = differing(a, b, () => true);
    return odd && `they disagree about the key ${quotedKey(odd.key)} at revision ${a.revision}`;
  }
  if (a.kind !== "tree" || b.kind !== "tree" || a.root === b.root) return null;
  const [own, other] = [a.ranges[0], b.ranges[0]];
  const isSameTree = own?.from === other?.from && own?.to === other?.to;
  return isSameTree ? `they have different roots for the same keys at revision ${a.revision}` : null;
}

type Listing = Extract<Note, { entries: unknown }>;

/**
 * The first entry that one note has and the other one lacks, although both cover it. Both notes are sorted the same
 * way.
 */
function differing(a: Listing, b: Listing, inBoth: (entry: NoteEntry) => boolean): NoteEntry | null {
  const shared = (one: Listing, other: Listing): NoteEntry[] =>
    one.entries.filter((entry) => inBoth(entry) && inRanges(other.ranges, entry.key));
  const [own, others] = [shared(a, b), shared(b, a)];
  const at = own.findIndex((entry, index) => !isSame(entry, others[index]));
  if (at < 0) return others[own.length] ?? null;
  const [mine, theirs] = [own[at] as NoteEntry, others[at]];
  const isEarlier = theirs && (a.kind === "keys" ? theirs.key < mine.key : byRevisionAndKey(theirs, mine) < 0);
  return isEarlier ? theirs : mine;
}

function isSame(a: NoteEntry, b: NoteEntry | undefined): boolean {
  if (a.key !== b?.key || a.modRevision !== b.modRevision || a.timeMs !== b.timeMs || a.writer !== b.writer)
    return false;
  if (a.type === "delete" || b.type === "delete") return a.type === b.type;
  return a.createRevision === b.createRevision && a.version === b.version && a.valueHash === b.valueHash;
}

function blamed(crypto: VerifyingCrypto, a: CheckedNote, b: CheckedNote): Contradiction | null {
  // An unsigned note proves nothing.
  const why = a.signers.length > 0 && b.signers.length > 0 ? contradiction(a.note, b.note) : null;
  if (why === null) return null;
  const both = a.signers.filter((member) => isAmong(b.signers, member));
  const [weak, alsoWeak] = [a, b].filter((note) => quorumFault(crypto, note) !== null);
  const dissenters = weak && !alsoWeak ? weak.signers.filter((member) => !isAmong(both, member)) : [];
  return { why, culprits: both, dissenters };
}

export interface Finding extends Contradiction {
  /** The indexes of the two notes in the input. */
  readonly between: readonly [number, number];
}

/** Returns the first contradiction, and each later one that implicates another member. */
export function findingsAmong(crypto: VerifyingCrypto, notes: readonly CheckedNote[]): Finding[] {
  const findings: Finding[] = [];
  const adds = (found: Contradiction, kind: "culprits" | "dissenters"): boolean =>
    found[kind].some((member) => !findings.some((earlier) => isAmong(earlier[kind], member)));
  for (const [second, b] of notes.entries()) {
    for (const [first, a] of notes.slice(0, second).entries()) {
      const found = blamed(crypto, a, b);
      if (found && (findings.length === 0 || adds(found, "culprits") || adds(found, "dissenters"))) {
        findings.push({ ...found, between: [first, second] });
      }
    }
  }
  return findings;
}
