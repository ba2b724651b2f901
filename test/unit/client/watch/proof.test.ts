// Tier: slow-unit
/**
 * Watches deliver only proven changes (docs/internals/store.md, "Watches"). Members split random histories into reports
 * at arbitrary revisions, and f members collude. Each delivery must be true, complete and in order, and no quorum may
 * answer a later read without it.
 */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { Proof, type Report } from "../../../../client/watch/proof.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { faultsTolerated, type Mode, type View, viewOf } from "../../../../protocol/ordering/view.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { encodeStoreResult, type WireChange } from "../../../../protocol/store/store-commands.ts";
import { searched } from "../../../support/soak.ts";
import { crypto } from "../fake-replicas.ts";

const NEWEST = 40;

function viewWith(n: number, mode: Mode): View {
  const key = new Uint8Array(32);
  const members = Array.from({ length: n }, (_, id) => {
    return { id, signKey: key, boxKey: key, host: "h", clientPort: 1, peerPort: 2, adminPort: 3 };
  });
  const f = faultsTolerated({ n, mode });
  return viewOf(crypto, { id: 0, cluster: crypto.sha256(key), mode, f, members, administrators: [] });
}

function changeAt(revision: number, key: string, value = `${revision}`): WireChange {
  return {
    key: utf8(key),
    revision,
    value: utf8(value),
    createRevision: revision,
    version: 1,
    lease: new Uint8Array(),
  };
}

function reportOf(after: number, upTo: number, changes: readonly WireChange[]): Report {
  const result = encodeResults([encodeStoreResult({ type: "changes", after, upTo, changes: [...changes] })]);
  return { upTo, digest: crypto.sha256(result) };
}

const within = (changes: readonly WireChange[], after: number, upTo: number): WireChange[] =>
  changes.filter(({ revision }) => revision > after && revision <= upTo);

/** Seeded random numbers. `below(3)` is 0, 1 or 2. */
class Dice {
  #state: number;

  constructor(seed: number) {
    this.#state = (Math.abs(seed) % 2_147_483_646) + 1;
  }

  below(limit: number): number {
    this.#state = (this.#state * 48_271) % 2_147_483_647;
    return this.#state % limit;
  }
}

/** Changes at some of the revisions; some revisions have several. */
function historyOf(dice: Dice): WireChange[] {
  const changes: WireChange[] = [];
  for (let revision = 1; revision <= NEWEST; revision++) {
    for (let left = Math.max(0, dice.below(5) - 2); left > 0; left--) changes.push(changeAt(revision, `k${left}`));
  }
  return changes;
}

/**
 * The history that liars have agreed on: they leave out, invent, move, repeat and alter changes, or say that nothing
 * happened.
 */
function lieAbout(history: readonly WireChange[], dice: Dice): WireChange[] {
  const lie: WireChange[] = [];
  for (let revision = 1; revision <= NEWEST; revision++) {
    if (dice.below(6) === 0) lie.push(changeAt(revision, "invented"));
    for (const change of within(history, revision - 1, revision)) {
      const kind = dice.below(10);
      if (kind === 0) continue;
      if (kind === 1) lie.push(change);
      const moved = kind === 2 ? Math.min(NEWEST, revision + 1) : revision;
      lie.push(kind === 3 ? changeAt(revision, "k1", "altered") : { ...change, revision: moved });
    }
  }
  if (dice.below(8) === 0) return lie.reverse();
  return dice.below(8) === 0 ? [] : lie.sort((a, b) => a.revision - b.revision);
}

interface Member {
  readonly lies: boolean;
  /** What it has executed. */
  executed: number;
  /** Where its next report begins. */
  at: number;
}

/** One watch: members that report arbitrary intervals, and a client that switches to the next sender if one fails. */
class Run {
  readonly #dice: Dice;
  readonly #view: View;
  readonly #history: readonly WireChange[];
  readonly #lie: readonly WireChange[];
  readonly #members: readonly Member[];
  #proof: Proof;
  #sender = 0;
  delivered = 0;
  /** What went wrong, or null. */
  fault: string | null = null;

  constructor(view: View, seed: number) {
    this.#dice = new Dice(seed);
    this.#view = view;
    this.#history = historyOf(this.#dice);
    this.#lie = lieAbout(this.#history, this.#dice);
    const first = this.#dice.below(view.n);
    this.#members = view.members.map((_, at) => {
      return { lies: (at + first) % view.n < view.f, executed: 0, at: 0 };
    });
    this.#proof = this.#ask();
  }

  /** Asks all members again, from the last delivered revision. */
  #ask(): Proof {
    const proof = new Proof({ crypto, view: this.#view, after: this.delivered });
    for (const position of this.#members.keys()) this.#askOne(proof, position);
    return proof;
  }

  #askOne(proof: Proof, position: number): void {
    proof.asked(position);
    (this.#members[position] as Member).at = proof.proven;
  }

  #nextSender(): void {
    this.#sender = (this.#sender + 1) % this.#view.n;
    this.#proof = this.#ask();
  }

  /** A correct member reports the true changes up to a random revision. */
  #speak(position: number, member: Member, most: number): void {
    if (member.at >= member.executed) return;
    const upTo = member.at + 1 + this.#dice.below(Math.min(most, member.executed - member.at));
    this.#say(position, member, { upTo, changes: within(this.#history, member.at, upTo) });
  }

  #lieOnce(position: number, member: Member): void {
    if (this.#view.mode === "cft" || this.#dice.below(3) === 0) return;
    const upTo = member.at + this.#dice.below(this.#dice.below(8) === 0 ? 1_000 : 8);
    const told = [this.#history, this.#lie, []][this.#dice.below(3)] ?? [];
    this.#say(position, member, { upTo, changes: within(told, member.at, upTo) });
  }

  #say(position: number, member: Member, { upTo, changes }: { upTo: number; changes: WireChange[] }): void {
    const after = member.at;
    const report = reportOf(after, upTo, changes);
    member.at = upTo;
    if (position === this.#sender) this.#proof.supply(position, { ...report, after, changes });
    else this.#proof.report(position, report);
    this.#deliver();
    if (this.#proof.contradicts(this.#sender) || this.#proof.missing === Number.POSITIVE_INFINITY) {
      this.#nextSender();
    }
  }

  #deliver(): void {
    const proven = this.#proof.take();
    if (proven === null) return;
    const { changes, upTo } = proven;
    const happened = within(this.#history, this.delivered, upTo);
    if (reportOf(0, 0, changes).digest !== reportOf(0, 0, happened).digest) this.fault ??= "not what happened";
    const last = changes.at(-1)?.revision ?? 0;
    const old = this.#members.filter(({ lies, executed }) => lies || executed < last).length;
    if (old >= this.#view.quorum && last > 0) this.fault ??= "a later read can miss it";
    this.delivered = upTo;
  }

  /** Runs random steps. Members execute at their own pace, and lose their connections. */
  random(steps: number): void {
    for (let step = 0; step < steps && this.fault === null; step++) {
      const position = this.#dice.below(this.#view.n);
      const member = this.#members[position] as Member;
      if (member.lies) this.#lieOnce(position, member);
      else if (this.#dice.below(3) === 0) member.executed = Math.min(NEWEST, member.executed + this.#dice.below(9));
      else this.#speak(position, member, 12);
      if (this.#dice.below(40) === 0) this.#askOne(this.#proof, this.#dice.below(this.#view.n));
      if (this.#dice.below(60) === 0) this.#nextSender();
    }
  }

  /** The correct members report everything. If that is not enough, the next member becomes the sender. */
  finish(): void {
    for (let round = 0; round <= this.#view.n && this.delivered < NEWEST; round++) {
      this.#nextSender();
      for (let step = 0; step < 2 * NEWEST; step++) {
        for (const [position, member] of this.#members.entries()) {
          if (member.lies) continue;
          member.executed = NEWEST;
          this.#speak(position, member, 12);
        }
      }
    }
  }
}

const sizes = fc.oneof(
  fc.integer({ min: 4, max: 9 }).map((n) => viewWith(n, "bft")),
  fc.integer({ min: 3, max: 9 }).map((n) => viewWith(n, "cft")),
);

describe("a watch with up to f lying replicas", () => {
  test("delivers exactly the true changes in order, and none that a later read could miss", async () => {
    const property = fc.property(sizes, fc.integer(), (view, seed) => {
      const run = new Run(view, seed);
      run.random(300);
      expect(run.fault).toBeNull();
      run.finish();
      expect(run.fault).toBeNull();
      expect(run.delivered).toBeGreaterThanOrEqual(NEWEST);
    });
    await fc.assert(property, { numRuns: searched(1_000) });
  });

  test("does not deliver an invented change for an interval that other replicas reported as empty", () => {
    const proof = new Proof({ crypto, view: viewWith(4, "bft"), after: 0 });
    for (const position of [0, 1, 2]) proof.asked(position);
    for (const position of [1, 2]) proof.report(position, reportOf(0, 9, []));
    const changes = [changeAt(7, "invented")];
    proof.supply(0, { ...reportOf(0, 9, changes), after: 0, changes });
    expect(proof.take()).toEqual({ upTo: 6, changes: [] });
  });

  test("would deliver a change that a later read can miss if it trusted f+1 replicas instead of a quorum", () => {
    const view = viewWith(4, "bft");
    const faults = new Set<string | null>();
    for (let seed = 1; seed <= 100; seed++) {
      const run = new Run({ ...view, quorum: view.weakQuorum }, seed);
      run.random(300);
      faults.add(run.fault);
    }
    expect(faults).toContain("a later read can miss it");
  });
});

describe("a watch's buffer of changes that replicas have yet to confirm", () => {
  const MIB = 1024 * 1024;
  const view = viewWith(4, "bft");
  const large = Array.from({ length: 20 }, (_, at) => changeAt(at + 1, "k", "x".repeat(MIB)));

  /**
   * A proof in which each member has reported, change by change, up to its revision in `upTos`. Member 0 is the sender.
   */
  function heard(upTos: readonly number[]): Proof {
    const proof = new Proof({ crypto, view, after: 0 });
    for (const position of upTos.keys()) proof.asked(position);
    for (const [position, last] of upTos.entries()) {
      for (let upTo = 1; upTo <= last; upTo++) {
        const changes = within(large, upTo - 1, upTo);
        const report = reportOf(upTo - 1, upTo, changes);
        if (position === 0) proof.supply(0, { ...report, after: upTo - 1, changes });
        else proof.report(position, report);
      }
    }
    return proof;
  }

  test("stops waiting for a replica that lags by more than 16 MiB, which must then be asked again", () => {
    const few = heard([5, 5, 5, 0]);
    expect(few.take()?.changes).toHaveLength(5);
    expect(few.makeRoom()).toEqual({ room: true, behind: [] });
    const many = heard([20, 20, 20, 0]);
    expect(many.take()?.changes).toHaveLength(20);
    expect(many.makeRoom()).toEqual({ room: true, behind: [3] });
    expect(many.makeRoom()).toEqual({ room: true, behind: [] });
  });

  test("reports that it is full if the replica that sends the data is more than 16 MiB ahead of a quorum", () => {
    expect(heard([20, 20, 0, 0]).makeRoom()).toEqual({ room: false, behind: [] });
  });
});

test("replicas that are over 4,096 reports ahead of a watch's sender are asked again, and do not contradict it", () => {
  const proof = new Proof({ crypto, view: viewWith(4, "bft"), after: 0 });
  const history = Array.from({ length: 4_100 }, (_, at) => changeAt(at + 1, "k"));
  for (const position of [0, 1, 2]) proof.asked(position);
  for (const [at, change] of history.entries()) {
    for (const position of [1, 2]) proof.report(position, reportOf(at, at + 1, [change]));
  }
  expect([proof.missing, proof.pending, proof.makeRoom().behind]).toEqual([1, 4_100, []]);
  proof.supply(0, { ...reportOf(0, 4_100, history), after: 0, changes: history });
  expect([proof.take()?.upTo, proof.makeRoom().behind]).toEqual([4_096, [1, 2]]);
  for (const position of [1, 2]) {
    proof.asked(position);
    proof.report(position, reportOf(4_096, 4_100, history.slice(4_096)));
  }
  expect(proof.take()?.changes).toEqual(history.slice(4_096));
});
