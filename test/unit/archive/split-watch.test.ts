/** Noticing a split (protocol section 6, "Splits"): the watches of all members, on one clock and a perfect network. */
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto as crypto } from "../../../protocol/crypto/node.ts";
import type { View } from "../../../protocol/ordering/view.ts";
import { SplitWatch } from "../../../server/archive/split-watch.ts";
import { viewOfSize } from "./fixture.ts";

const digestOf = (text: string) => crypto.sha256(utf8(text));
const PLACE = { view: 0, regency: 0 };
const CRASH_MODE: View = { ...viewOfSize(3), mode: "cft", f: 1, quorum: 2, weakQuorum: 1 };

class Member {
  readonly executor = { applied: { instance: 1, digest: digestOf(""), timestampMs: 1 }, revision: 1 };
  readonly roots: number[] = [];
  readonly watch: SplitWatch;
  /** Members with the same letter have the same state; "-" is down. */
  side: string;
  lags = false;
  readonly #world: World;
  readonly #id: number;

  constructor(world: World, id: number, side: string, settledFrom: number) {
    this.#world = world;
    this.#id = id;
    this.side = side;
    this.watch = new SplitWatch({
      ...{ crypto, view: world.view, self: id, executor: this.executor, settledFrom },
      clock: { nowUs: () => 1_000_000 * world.seconds, wallMs: () => 1_000 * world.seconds },
      port: {
        measure: () => ({ bytes: world.bytes, entries: 0 }),
        hasRoot: (instance) => this.roots.includes(instance),
        takeRoot: () => this.takeRoot(),
        place: () => PLACE,
        broadcast: (message) => {
          for (const other of world.running)
            if (other !== this && message.type === "SUMMARY") other.watch.summary(id, message);
        },
      },
    });
  }

  takeRoot(): void {
    if (this.side === "-" || !this.#world.scans) return;
    const { instance } = this.executor.applied;
    this.roots.push(instance);
    for (const { watch } of this.#world.running) watch.root(this.#id, { instance, root: digestOf(this.side) });
  }
}

type Difference = "revision" | "results" | "values";

class World {
  readonly view: View;
  readonly members: Member[];
  seconds = 0;
  bytes = 1_000;
  /** False for a state so large that no root is complete in time. */
  scans = true;

  constructor(sides: string, differs: Difference, { view = viewOfSize(sides.length), unsettled = -1 } = {}) {
    this.view = view;
    this.members = [...sides].map((side, id) => new Member(this, id, side, id === unsettled ? 2 : 0));
    if (differs === "revision") for (const { executor, side } of this.members) executor.revision = side.charCodeAt(0);
    this.#differs = differs;
  }

  readonly #differs: Difference;

  get running(): Member[] {
    return this.members.filter(({ side }) => side !== "-");
  }

  /** "!" for each member with the alarm. */
  get alarms(): string {
    return this.members.map(({ watch }) => (watch.alarm ? "!" : ".")).join("");
  }

  run(seconds: number, load: "idle" | "writes" | "refused writes" = "idle", each: () => void = () => {}): this {
    for (let second = 0; second < seconds; second++) {
      this.seconds++;
      if (load !== "idle") this.#batch(load === "writes");
      each();
      for (const { watch } of this.running) watch.check();
    }
    return this;
  }

  #batch(writes: boolean): void {
    for (const { executor, watch, side } of this.running.filter(({ lags }) => !lags)) {
      const { instance, digest, timestampMs } = executor.applied;
      executor.applied = { instance: instance + 1, digest, timestampMs: 1_000 * this.seconds };
      executor.revision += Number(writes);
      watch.executed(timestampMs, [{ resultDigest: digestOf(this.#differs === "results" ? side : "") }]);
    }
  }

  /** A faulty member states this about the instance of replica 0, to all. */
  lie(liar: number, value: string): void {
    const { instance } = this.member(0).executor.applied;
    const results = digestOf(value);
    for (const { watch } of this.running) {
      watch.summary(liar, { type: "SUMMARY", ...PLACE, instance, revision: value.charCodeAt(0), results });
      watch.root(liar, { instance, root: digestOf(value) });
    }
  }

  member(id: number): Member {
    return this.members[id] as Member;
  }
}

describe.each([
  ["aabb", "!!!!"],
  ["aabc", "!!!!"],
  ["abcd", "!!!!"],
  ["aab-", "..!."],
  ["aaaabbb", "!!!!!!!"],
  ["aaaab--", "....!.."],
  ["aaaa", "...."],
  ["aaa-", "...."],
  ["abc", "!!!"],
  ["ab-", "!!."],
])("states %s raise the alarms %s within a minute", (sides, alarms) => {
  const view = sides.length === 3 ? CRASH_MODE : viewOfSize(sides.length);

  it.each(["idle", "writes"] as const)("by their revisions alone (%s)", (load) => {
    const world = new World(sides, "revision", { view });
    world.scans = false;
    expect(world.run(30, load).alarms).toBe(alarms);
  });

  it.each([
    ["values", "idle"],
    ["values", "refused writes"],
    ["results", "writes"],
  ] as const)("with equal revisions and different %s (%s)", (differs, load) => {
    expect(new World(sides, differs, { view }).run(45, load).alarms).toBe(alarms);
  });
});

describe("the alarm STATE_SPLIT", () => {
  it.each(["aaa-", "aaaaa--", "aa--"])("is not raised by f liars among %s", (sides) => {
    const world = new World(sides, "revision");
    const liars = world.view.members.slice(-world.view.f).map(({ id }) => id);
    for (const load of ["writes", "idle"] as const) {
      world.run(60, load, () => {
        for (const liar of [...liars, 98, 99]) world.lie(liar, "x");
      });
      expect(world.alarms).not.toContain("!");
    }
  });

  it("is not raised by a liar and a member that lags", () => {
    const world = new World("aaa-", "revision");
    world.member(2).lags = true;
    expect(world.run(60, "writes").run(60, "idle", () => world.lie(3, "x")).alarms).toBe("....");
  });

  it("is not raised by a liar and a member that has not yet confirmed the state that it fetched from it", () => {
    const world = new World("aax-", "revision", { unsettled: 2 });
    world.scans = false;
    expect(world.run(60, "idle", () => world.lie(3, "x")).alarms).toBe("....");
  });

  it("is not raised by summaries of another view", () => {
    const world = new World("aa--", "revision");
    const summary = { type: "SUMMARY", view: 1, regency: 0, instance: 1, revision: 7, results: digestOf("") } as const;
    for (const from of [2, 3]) world.member(0).watch.summary(from, summary);
    expect(world.run(60).alarms).toBe("....");
  });

  it("is not raised if a slow member completes a quorum", () => {
    const world = new World("baa-", "revision");
    world.scans = false;
    world.run(5);
    expect(world.alarms).toBe("....");
    world.lie(3, "a");
    expect(world.run(60).alarms).toBe("....");
  });

  it("is not kept away by a liar that keeps changing its root", () => {
    const world = new World("baa-", "values");
    expect(
      world.run(60, "idle", () => world.lie(3, world.seconds % 4 < 2 ? "a" : "x")).member(0).watch.alarm,
    ).not.toBeNull();
  });

  it("names no member, outlasts silence and equal revisions, and ends when a quorum agrees", () => {
    const world = new World("aabb", "values").run(30);
    expect(world.member(0).watch.alarm?.detail).not.toMatch(/replicas? \d/);
    world.scans = false;
    expect(world.run(300, "writes").alarms).toBe("!!!!");
    world.scans = true;
    for (const member of world.members) member.side = "a";
    expect(world.run(15).alarms).toBe("....");
  });

  it("ends when repaired members restate the same instance", () => {
    const world = new World("aabb", "revision").run(30);
    for (const id of [2, 3]) {
      Object.assign(world.member(id), { side: "-" });
      world.lie(id, "a");
    }
    expect(world.run(1).alarms.slice(0, 2)).toBe("..");
  });
});

describe("early roots", () => {
  it("are not taken under steady writes, and once at rest", () => {
    const world = new World("aaaa", "values").run(600, "writes");
    expect(world.member(0).roots).toEqual([]);
    expect(world.run(600).member(0).roots).toHaveLength(1);
  });

  it("of a large state keep to their budget, whatever a liar or a client does", () => {
    const [lied, paused] = [new World("aaa-", "values"), new World("aaaa", "values")];
    for (const world of [lied, paused]) world.bytes = 600_000_000;
    lied.run(960, "writes", () => lied.lie(3, "x"));
    while (paused.seconds < 960) paused.run(1, "writes").run(11);
    expect(lied.member(0).roots.length).toBeLessThanOrEqual(4);
    expect(paused.member(0).roots.length).toBeLessThanOrEqual(8);
  });
});
