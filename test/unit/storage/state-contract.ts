/** The state store's part of the contract (storage/base/contract.ts): snapshots, notes, staging, install, condemn. */
import { describe, expect, it } from "vitest";
import { assert, InvariantViolation } from "../../../protocol/base/errors.ts";
import { CHUNK_BYTES_TARGET } from "../../../protocol/base/limits.ts";
import type { Position } from "../../../protocol/base/position.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { ChunkBuilder } from "../../../protocol/ordering/image.ts";
import type { StagedChunk, StateSnapshot, StateStore, Storage } from "../../../storage/base/contract.ts";
import { appendAll, asAppend, at, codeOf, FOUNDING, following, historyOf } from "./history.ts";

export async function stateOf(state: StateStore): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for await (const chunk of state.chunks({ from: "", to: "\xff" })) {
    for (const [key, value] of chunk) found[key] = Buffer.from(value).toString();
  }
  return found;
}

async function contentsOf(snapshot: StateSnapshot, from = "", to = "\xff"): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for await (const chunk of snapshot.chunks({ from, to })) {
    expect(chunk.length).toBeGreaterThan(0);
    expect(chunk.length).toBeLessThanOrEqual(512);
    for (const [key, value] of chunk) found[key] = Buffer.from(value).toString();
  }
  return found;
}

export function appliedAt(instance: number): Position {
  return { instance, digest: at(historyOf({ count: instance }), instance).digest, timestampMs: instance };
}

/** Chunk `number` has the keys `<number>a` to `<number>c`. */
export function chunk(number: number): StagedChunk {
  const entries = ["a", "b", "c"].map((key) => [`${number}${key}`, Buffer.from(`value of ${number}${key}`)] as const);
  return { digest: String(number).repeat(32), bytes: 100 + number, entries };
}

/** A chunk that ends where an image would end it. */
function imageChunk(number: number): StagedChunk {
  const sizes = [10, 20, CHUNK_BYTES_TARGET];
  const entries = sizes.map((size, at) => [`${number}${"abc"[at]}`, Buffer.alloc(size, number)] as const);
  const builder = new ChunkBuilder();
  const ends = entries.map(([key, value]) => builder.add(key, value));
  assert(ends.join() === "false,false,true", "the chunk ends with its last entry");
  const bytes = builder.take() ?? new Uint8Array(0);
  return { digest: nodeCrypto.sha256(bytes), bytes: bytes.length, entries };
}

function group(instance: number, changes: Record<string, string | null>) {
  const entries = Object.entries(changes).map(
    ([key, value]) => [key, value === null ? null : Buffer.from(value)] as const,
  );
  return { changes: new Map(entries), applied: appliedAt(instance) };
}

export function stateContract(harness: { storage(): Storage; reopen(): Promise<Storage> }): void {
  const { storage, reopen } = harness;

  describe("a snapshot of the state store", () => {
    it("keeps showing the entries from when it was taken, despite later writes", async () => {
      await appendAll(storage(), historyOf({ count: 9 }));
      const many = Object.fromEntries(Array.from({ length: 1500 }, (_, index) => [`k${index}`, `v${index}`]));
      await storage().state.write(group(3, many));
      const snapshot = await storage().state.snapshot();
      expect(snapshot.applied).toEqual(appliedAt(3));
      const reading = snapshot.chunks({ from: "", to: "\xff" })[Symbol.asyncIterator]();
      await reading.next();
      await storage().state.write(group(5, { k1: null, k2: "changed", new: "x" }));
      await storage().state.write(group(6, { k3: null }));
      const later = await storage().state.snapshot();
      expect(await contentsOf(snapshot)).toEqual(many);
      expect(await contentsOf(snapshot, "k10", "k11")).toEqual(
        Object.fromEntries(Object.entries(many).filter(([key]) => key >= "k10" && key < "k11")),
      );
      await reading.return?.();
      const { k1, k3, ...rest } = many;
      expect([k1, k3, await contentsOf(later)]).toEqual(["v1", "v3", { ...rest, k2: "changed", new: "x" }]);
      await snapshot.close();
      expect((await codeOf(contentsOf(snapshot))).code).toBe("STORAGE_FAILED");
      await later.close();
    });

    it("cannot be taken during a write, and cannot be read after the store is closed", async () => {
      await appendAll(storage(), historyOf({ count: 2 }));
      const writing = storage().state.write(group(1, { a: "1" }));
      expect(() => storage().state.snapshot()).toThrow(InvariantViolation);
      await writing;
      const snapshot = await storage().state.snapshot();
      await storage().close();
      expect((await codeOf(contentsOf(snapshot))).code).toBe("STORAGE_FAILED");
    });
  });

  describe("the state store's local metadata", () => {
    it("can be written, replaced and removed without affecting the replicated entries", async () => {
      await appendAll(storage(), historyOf({ count: 2 }));
      const { state } = storage();
      expect(state.note("roots")).toBeNull();
      await Promise.all([
        state.writeNote("roots", Buffer.from("one")),
        state.write(group(1, { roots: "entry" })),
        state.writeNote("roots", Buffer.from("two")),
        state.writeNote("gone", Buffer.from("x")),
        state.writeNote("gone", null),
      ]);
      for (const next of [async () => storage(), reopen]) {
        const opened = (await next()).state;
        expect(Buffer.from(opened.note("roots") ?? "").toString()).toBe("two");
        expect(opened.note("gone")).toBeNull();
        expect(await stateOf(opened)).toEqual({ roots: "entry" });
        expect(await contentsOf(await opened.snapshot())).toEqual({ roots: "entry" });
      }
    });
  });

  describe("the staging area for a state transfer", () => {
    it("keeps received chunks across restarts, and drops those no longer wanted", async () => {
      const staged = await storage().stage();
      expect(staged.held.size).toBe(0);
      const [one, two, three, four] = [1, 2, 3, 4].map(imageChunk) as [
        StagedChunk,
        StagedChunk,
        StagedChunk,
        StagedChunk,
      ];
      await staged.add([one, four]);
      await staged.add([three]);
      expect((await storage().diskUse()).stagingBytes).toBeGreaterThan(100);
      await reopen();
      const again = await storage().stage();
      const held = [one, three, four].map(({ digest, bytes }) => [digest, bytes] as const);
      expect(new Map(again.held)).toEqual(new Map(held));
      await again.retain(new Set([one.digest, three.digest]));
      await again.add([two]);
      expect(new Set(again.held.keys())).toEqual(new Set([one, two, three].map(({ digest }) => digest)));
      const state = await again.complete(appliedAt(20));
      expect(Object.keys(await stateOf(state)).map((key) => key[0])).toEqual([..."111222333"]);
      expect(storage().state.applied.instance).toBe(0);
      expect(await stateOf(storage().state)).toEqual({});
    });

    it("rejects a chunk whose key range overlaps another chunk's", async () => {
      const staged = await storage().stage();
      expect(await staged.add([chunk(1), chunk(3)])).toBe(true);
      const names: readonly (readonly string[])[] = [["1b"], ["0", "1a"], ["3c", "4"], ["0", "9"], ["1bb", "2"]];
      for (const [index, keys] of names.entries()) {
        const entries = keys.map((key) => [key, Buffer.from("false")] as const);
        const overlapping = { digest: String.fromCharCode(97 + index).repeat(32), bytes: 1, entries };
        expect(await staged.add([chunk(4), overlapping]), keys.join()).toBe(false);
        expect(staged.held.size).toBe(2);
      }
      expect(await staged.add([chunk(2), chunk(3), chunk(4)])).toBe(true);
      await staged.retain(new Set([chunk(1).digest, chunk(3).digest, chunk(4).digest]));
      expect(await staged.add([{ ...chunk(2), digest: "2b".repeat(16) }])).toBe(true);
      const state = await staged.complete(appliedAt(20));
      const all = [1, 2, 3, 4].flatMap((number) => chunk(number).entries);
      expect(await stateOf(state)).toEqual(Object.fromEntries(all.map(([key, value]) => [key, value.toString()])));
    });

    it("is emptied if the transfer was completed but not installed, or was discarded", async () => {
      const state = await (async () => {
        const staged = await storage().stage();
        await staged.add([chunk(1)]);
        return staged.complete(appliedAt(5));
      })();
      await state.write(group(6, { "1a": "changed" }));
      expect((await reopen()).state.applied.instance).toBe(0);
      const staged = await storage().stage();
      expect(staged.held.size).toBe(0);
      await staged.add([chunk(2)]);
      await storage().unstage();
      await storage().unstage();
      expect((await storage().diskUse()).stagingBytes).toBe(0);
      expect((await storage().stage()).held.size).toBe(0);
    });
  });

  describe("installing a transferred state", () => {
    /** Stages chunks 1 and 2 at instance 20 and executes one more on top. */
    async function completed(): Promise<void> {
      const staged = await storage().stage();
      await staged.add([chunk(1), chunk(2)]);
      const state = await staged.complete(appliedAt(20));
      await state.write(group(21, { "1a": null, x: "21" }));
    }
    const entries = () => ({
      ...Object.fromEntries([...chunk(1).entries, ...chunk(2).entries].slice(1).map(([k, v]) => [k, v.toString()])),
      x: "21",
    });

    it("replaces the live state and restarts the journal after the transferred instance", async () => {
      const records = historyOf({ count: 25 });
      await appendAll(storage(), records.slice(0, 8));
      await storage().journal.append([{ type: "regency", view: 0, regency: 6 }]);
      await storage().journal.append([{ type: "forgotten", until: null, regency: 7 }]);
      await storage().state.write(group(4, { old: "gone" }));
      await completed();
      await storage().install(at(records, 23).certificate);
      for (let attempt = 0; attempt < 2; attempt++) {
        await reopen();
        expect(storage().repairs).toEqual([]);
        expect(storage().state.applied).toEqual(appliedAt(21));
        expect(await stateOf(storage().state)).toEqual(entries());
        expect(storage().journal.atOpen).toMatchObject({
          base: { instance: 21, digest: at(records, 21).digest },
          first: 0,
          last: 0,
          newestAccepted: null,
          keptCertificate: { instance: 23 },
          forgotten: { until: null, regency: 7 },
          regency: { view: 0, regency: 6 },
          cleanStop: null,
        });
        expect(await storage().journal.read(8)).toBeNull();
        expect(await storage().diskUse()).toMatchObject({ stagingBytes: 0, asideBytes: 0 });
      }
      await appendAll(storage(), records.slice(21));
      expect((await reopen()).journal.atOpen).toMatchObject({ first: 22, last: 25 });
    });

    it.each([
      ["the journal's quorum certificate if it is newer than the transfer's", 8, 5, 8],
      ["the transfer's quorum certificate if the journal has none", 0, 5, 5],
      ["no quorum certificate if neither the journal nor the transfer has one", 0, 0, null],
    ])("keeps %s", async (_, accepted, given, kept) => {
      const records = historyOf({ count: 8, accepted: (instance) => instance <= accepted });
      await appendAll(storage(), records);
      await completed();
      await storage().install(given > 0 ? at(historyOf({ count: given }), given).certificate : null);
      const summary = (await reopen()).journal.atOpen;
      expect(summary.keptCertificate?.instance ?? null).toBe(kept);
    });

    it("leaves the journal unchanged if it extends beyond the installed state", async () => {
      await appendAll(storage(), historyOf({ count: 25 }));
      await storage().journal.truncate(23);
      await completed();
      await storage().install(null);
      await reopen();
      expect(storage().repairs).toEqual([]);
      expect(storage().journal.atOpen).toMatchObject({ first: 23, last: 25, base: { instance: 22 } });
      expect(storage().state.applied.instance).toBe(21);
    });

    it("discards the journal's newest record if its batch differs from the decided one", async () => {
      const records = historyOf({ count: 23 });
      const other = following(at(records, 20).digest, { instance: 21, bytes: 50, accepted: true });
      await appendAll(storage(), [...records.slice(0, 20), other]);
      await completed();
      await storage().install(at(records, 21).certificate);
      for (let attempt = 0; attempt < 2; attempt++) {
        await reopen();
        expect(storage().repairs).toEqual([]);
        expect(storage().state.applied).toEqual(appliedAt(21));
        expect(storage().journal.atOpen).toMatchObject({
          base: { instance: 21, digest: at(records, 21).digest },
          last: 0,
          newestAccepted: null,
          keptCertificate: { instance: 21 },
        });
      }
      await appendAll(storage(), records.slice(21));
      expect((await reopen()).journal.atOpen).toMatchObject({ first: 22, last: 23 });
    });

    it("keeps the journal if it ends with the same instance and batch as the state", async () => {
      await appendAll(storage(), historyOf({ count: 21 }));
      await completed();
      await storage().install(null);
      expect((await reopen()).journal.atOpen).toMatchObject({ first: 1, last: 21, newestAccepted: { instance: 21 } });
      expect(storage().repairs).toEqual([]);
    });

    it("quarantines the state if its history hash conflicts with an empty journal's starting hash", async () => {
      await completed();
      await storage().install(null);
      await reopen();
      const staged = await storage().stage();
      await staged.complete({ ...appliedAt(21), digest: "z".repeat(32) });
      await storage().install(null);
      await reopen();
      expect(storage().repairs).toMatchObject([{ store: "state", setAside: "aside/state-1" }]);
    });

    it("quarantines the state if its history hash conflicts with the journal's records", async () => {
      await appendAll(storage(), historyOf({ count: 25 }));
      const staged = await storage().stage();
      await staged.complete({ ...appliedAt(20), digest: "z".repeat(32) });
      await storage().install(null);
      await reopen();
      expect(storage().repairs).toMatchObject([{ store: "state", setAside: "aside/state-1" }]);
      expect(storage().journal.atOpen).toMatchObject({ first: 1, last: 25 });
    });
  });

  describe("declaring a store damaged (condemn)", () => {
    it("quarantines a damaged state store, starts an empty one and keeps the journal", async () => {
      await appendAll(storage(), historyOf({ count: 9 }));
      await storage().state.write(group(4, { a: "1" }));
      expect(await storage().condemn("state")).toBe("aside/state-1");
      await reopen();
      expect(storage().state.applied).toEqual({ instance: 0, digest: FOUNDING.genesis, timestampMs: 0 });
      expect(storage().journal.atOpen).toMatchObject({ last: 9, forgotten: null });
      expect(storage().repairs).toMatchObject([{ store: "state" }]);
      expect((await storage().diskUse()).asideBytes).toBeGreaterThan(0);
    });

    it("quarantines a damaged journal, and starts a new one that marks past votes as unknown", async () => {
      await appendAll(storage(), historyOf({ count: 9 }));
      await storage().state.write(group(4, { a: "1" }));
      expect(await storage().condemn("journal")).toBe("aside/journal-1");
      await reopen();
      expect(await stateOf(storage().state)).toEqual({ a: "1" });
      expect(storage().journal.atOpen).toMatchObject({
        base: { instance: 4, digest: appliedAt(4).digest },
        forgotten: { until: null, regency: 0 },
      });
      expect(storage().repairs).toMatchObject([{ store: "journal" }]);
      await storage().journal.append([asAppend(at(historyOf({ count: 5 }), 5))]);
      expect((await reopen()).journal.atOpen).toMatchObject({ first: 5, last: 5 });
    });
  });

  describe("setting aside a history that diverged from the cluster's", () => {
    it("quarantines journal and state, starts empty ones and keeps the first incident's report", async () => {
      await appendAll(storage(), historyOf({ count: 9 }));
      await storage().state.write(group(4, { a: "1" }));
      expect(await storage().keptHistory()).toBeNull();
      const kept = { detail: "three have another one", sinceMs: 7, stores: ["aside/journal-1", "aside/state-1"] };
      expect(await storage().setHistoryAside({ detail: kept.detail, sinceMs: 7 })).toEqual(kept);
      await reopen();
      expect(await storage().keptHistory()).toEqual(kept);
      expect(storage().state.applied.instance).toBe(0);
      expect(storage().journal.atOpen).toMatchObject({ last: 0, forgotten: { until: null, regency: 0 } });
      // A second call keeps the first note.
      const later = await storage().setHistoryAside({ detail: "again", sinceMs: 8 });
      expect(later.stores).toEqual(["aside/journal-2", "aside/state-2"]);
      expect(await (await reopen()).keptHistory()).toEqual(kept);
    });
  });

  it("opens without repairs if the state is older than the truncated journal, so that a state transfer can follow", async () => {
    await appendAll(storage(), historyOf({ count: 9 }));
    await storage().state.write(group(2, { a: "1" }));
    await storage().journal.truncate(6);
    await reopen();
    expect([storage().repairs, storage().state.applied.instance, storage().journal.base.instance]).toEqual([[], 2, 5]);
  });
}
