/** Contradictory notes, and the replicas that they incriminate (protocol section 12, "Evidence from notes"). */
import { describe, expect, it } from "vitest";
import { contradiction } from "../../../../protocol/proofs/contradiction.ts";
import type { ChangesNote, Note, NoteEntry, TreeNote } from "../../../../protocol/proofs/note.ts";
import { inRanges } from "../../../../protocol/proofs/note.ts";
import { checkEvidence, evidenceText, noteEvidence, parseEvidence } from "../../../../protocol/proofs/note-evidence.ts";
import type { SignedNote } from "../../../../protocol/proofs/receipt.ts";
import { EVERY_KEY, rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { culprits } from "../../../support/culprits.ts";
import { Notary, outcomeOf, put, TIME_MS, WRITER } from "./notary.ts";

const notary = new Notary();
const red = notary.keys();
const blue = notary.keys({ entries: [put("color", "blue")] });
const changes = (more: Partial<ChangesNote> = {}): Note => ({ ...red, kind: "changes", after: 2, ...more });
const head = (more: Partial<TreeNote> = {}): Note => ({ ...notary.header(), kind: "tree", root: WRITER, ...more });

function named(a: SignedNote, b: SignedNote, trust = notary.trust()) {
  const found = culprits(trust, a, b);
  return found && { culprits: found.culprits.map(({ id }) => id), dissenters: found.dissenters.map(({ id }) => id) };
}

describe("two signed statements about the store's contents", () => {
  it.each<[string, Note, Note]>([
    ["different values for a key", red, blue],
    ["different writers for a key", red, notary.keys({ entries: [put("color", "red", { writer: null })] })],
    ["a key as present in one and absent in the other", red, notary.keys({ entries: [] })],
    [
      "overlapping ranges that disagree on whether a key exists",
      red,
      notary.keys({ ranges: [EVERY_KEY], entries: [put("a", "v")] }),
    ],
    ["change histories of which one omits a change", changes(), changes({ after: 1, revision: 9, entries: [] })],
    ["different Merkle roots for the same revision", head(), head({ root: notary.genesis })],
    [
      "a higher revision with an earlier time",
      red,
      head({ revision: 6, timeMs: TIME_MS - 1, ranges: [rangeOfKey("z")] }),
    ],
  ])("contradict each other if they show %s", (_, a, b) => {
    expect([contradiction(a, b), contradiction(b, a)]).toEqual([expect.any(String), expect.any(String)]);
  });

  it("contradict each other if any field of an entry differs", () => {
    for (const field of [{ modRevision: 4 }, { timeMs: 1 }, { createRevision: 1 }, { version: 9 }]) {
      expect(contradiction(red, notary.keys({ entries: [put("color", "red", field)] }))).not.toBeNull();
    }
    const gone = { ...put("color", "red"), type: "delete" } as const;
    expect(contradiction(changes(), changes({ entries: [gone] }))).not.toBeNull();
  });

  it("yield a contradiction message that names the key missing from one of them", () => {
    const of = (keys: string): Note =>
      notary.keys({ ranges: [EVERY_KEY], entries: [...keys].map((key) => put(key, "")) });
    for (const key of "abc") {
      const [all, fewer] = [of("abc"), of("abc".replace(key, ""))];
      for (const why of [contradiction(all, fewer), contradiction(fewer, all)]) expect(why).toContain(`"${key}"`);
    }
  });

  it("never contradict each other if both describe the same history", () => {
    const timeOf = (revision: number): number => [0, 10, 10, 20, 30, 40][revision] as number;
    const change = (key: string, modRevision: number) => ({ key, modRevision, timeMs: timeOf(modRevision) });
    const written = (key: string, at: number): NoteEntry =>
      put(key, `${at}`, { ...change(key, at), createRevision: 1 });
    const gone: NoteEntry = { type: "delete", ...change("a", 3), writer: null };
    const history = [written("a", 1), written("b", 2), gone, written("b", 4)];
    const notes: Note[] = [];
    for (const ranges of [[EVERY_KEY], [rangeOfKey("a")], [rangeOfKey("b")]]) {
      for (let revision = 0; revision <= 4; revision++) {
        const past = history.filter(({ key, modRevision }) => modRevision <= revision && inRanges(ranges, key));
        const entries = [...new Map(past.map((entry) => [entry.key, entry])).values()].filter(
          (last) => last.type === "put",
        );
        for (const timeMs of [timeOf(revision), timeOf(revision + 1)]) {
          const header = { ranges, revision, timeMs, view: timeMs % 3 };
          notes.push(notary.keys({ ...header, entries }), head({ ...header, root: JSON.stringify(entries) }));
          for (let after = 0; after <= revision; after++) {
            notes.push(changes({ ...header, after, entries: past.filter(({ modRevision }) => modRevision > after) }));
          }
        }
      }
    }
    expect(notes).toHaveLength(150);
    expect(notes.flatMap((a) => notes.flatMap((b) => contradiction(a, b) ?? []))).toEqual([]);
  });
});

describe("fault attribution for contradictory signed statements", () => {
  it("blames exactly the members that signed both statements when each has a quorum", () => {
    const found = named(notary.sign(red, [0, 1, 2]), notary.sign(blue, [1, 2, 3]));
    expect(found).toEqual({ culprits: [1, 2], dissenters: [] });
  });

  it("blames a member that contradicts a quorum, but not members of two groups smaller than a quorum", () => {
    expect(named(notary.sign(blue, [2, 3]), notary.sign(red))).toEqual({ culprits: [2], dissenters: [3] });
    expect(named(notary.sign(red, [0, 1]), notary.sign(blue, [3]))).toEqual({ culprits: [], dissenters: [] });
  });

  it("never blames a member for a signature that it did not make", () => {
    const moved = { ...notary.sign(red, [3]), text: notary.sign(blue).text };
    expect(outcomeOf(() => named(notary.sign(red), moved))).toMatch(/^SIGNATURE/);
    expect(named(notary.sign(red), notary.sign(blue, []))).toBeNull();
  });

  it("does not blame a member's new key for a statement signed with its old key", () => {
    const rotated = new Notary();
    rotated.change((view) => rotated.world.rotating(view, 0));
    const forged = rotated.sign(rotated.keys({ view: 0, entries: [], timeMs: TIME_MS + 1 }), [0, 2, 3]);
    const own = rotated.sign(rotated.keys(), [0, 1]);
    expect(named(forged, own, rotated.trust(1))).toEqual({ culprits: [], dissenters: [] });
  });

  it("detects a rollback, in which a quorum signs a lower revision with a later time", () => {
    const before = notary.sign(notary.keys({ revision: 9 }), [0, 1, 2]);
    const other = { ranges: [rangeOfKey("size")], entries: [] };
    const after = notary.sign(notary.keys({ ...other, revision: 4, timeMs: TIME_MS + 1 }), [1, 2, 3]);
    const evidence = noteEvidence(notary.trust(), before, [after]);
    expect(evidence?.replicas).toEqual([1, 2]);
    expect(checkEvidence(notary.trust(), evidence?.text ?? "").findings).toMatchObject([
      { why: "revision 4 has a later time than revision 9", culprits: [{ id: 1 }, { id: 2 }] },
    ]);
  });
});

describe("an evidence file of contradictory signed statements", () => {
  it("identifies every lying replica using only the cluster file, and omits statements that prove nothing", () => {
    const large = new Notary({ n: 7 });
    large.change((view) => large.world.rotating(view, 6));
    const lie = (value: string, id: number) => large.sign(large.keys({ entries: [put("color", value)] }), [id]);
    const useless = [large.sign(large.keys(), [5], "quorate/note/1\n"), large.sign(large.keys({ timeMs: 1 }), [4])];
    const evidence = noteEvidence(large.trust(1), large.sign(large.keys()), [...useless, lie("a", 6), lie("b", 5)]);
    expect(evidence?.replicas).toEqual([5, 6]);
    const { notes, findings } = checkEvidence(large.trust(0), evidence?.text ?? "");
    expect(notes).toHaveLength(3);
    expect(findings).toMatchObject([{ dissenters: [{ id: 6 }] }, { dissenters: [{ id: 5 }] }]);
    expect(noteEvidence(large.trust(1), large.sign(large.keys()), useless)).toBeNull();
  });

  it("is rejected if it has no contradiction, only one statement, or too many statements", () => {
    const of = (count: number): string => evidenceText({ links: [], notes: Array(count).fill(notary.sign(red)) });
    expect(outcomeOf(() => checkEvidence(notary.trust(), of(2)))).toMatch(/^NO_CONTRADICTION/);
    expect(outcomeOf(() => parseEvidence(of(1)))).toMatch(/^FORM/);
    expect(parseEvidence(of(22)).notes).toHaveLength(22);
    expect(outcomeOf(() => parseEvidence(of(23)))).toMatch(/^TOO_LARGE/);
  });
});
