// Tier: slow-unit
/** On-disk format numbers keep an earlier release from opening data that it cannot read (protocol section 9). */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { Level } from "level";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { LEVEL_ENTRY } from "../../../../protocol/base/levels.ts";
import type { Storage } from "../../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { CLUSTER_ID, temporary } from "../directories.ts";
import { appendAll, asAppend, at, FOUNDING, historyOf } from "../history.ts";
import { appliedAt } from "../state-contract.ts";
import { upgradeAfter } from "../upgrades.ts";

const LEVEL_1 = Buffer.from([0, 0, 0, 1]);
const LEVEL_5 = Buffer.from([0, 0, 0, 5]);

let root: string;
let directory: string;
let storage: Storage;
beforeEach(async () => {
  root = await temporary();
  directory = join(root, "data");
  await prepareDirectory({ directory, clusterId: CLUSTER_ID });
  storage = await openStorage({ directory, founding: FOUNDING });
});
afterEach(async () => {
  await storage.close();
  await rm(root, { recursive: true, force: true });
});

/** The format number after the checksum in the first record of a closed store. */
async function formatIn(store: string, checksumBytes: number): Promise<number> {
  const level = new Level<Buffer, Buffer>(join(directory, store), {
    keyEncoding: "buffer",
    valueEncoding: "buffer",
    compression: false,
  });
  const [first] = await level.values({ limit: 1 }).all();
  await level.close();
  return first?.readUInt32BE(checksumBytes) ?? 0;
}

/** The formats of both stores; opens them again afterwards. */
async function formats(): Promise<{ journal: number; state: number }> {
  await storage.close();
  const found = { journal: await formatIn("journal", 16), state: await formatIn("state", 8) };
  storage = await openStorage({ directory, founding: FOUNDING });
  expect(storage.repairs).toEqual([]);
  return found;
}

describe("the on-disk format version", () => {
  it("of the journal rises permanently when a protocol UPGRADE is appended", async () => {
    const records = historyOf({ count: 3 });
    await appendAll(storage, records.slice(0, 2));
    expect(await formats()).toEqual({ journal: 2, state: 1 });
    await storage.journal.append([asAppend(upgradeAfter(at(records, 2).digest, { instance: 3, level: 1 }))]);
    expect(await formats()).toEqual({ journal: 3, state: 1 });
    // Another batch was decided instead, but this replica has still voted for the UPGRADE.
    await storage.journal.append([asAppend(at(records, 3))]);
    expect(await formats()).toEqual({ journal: 3, state: 1 });
    await storage.journal.truncate(3);
    expect(await formats()).toEqual({ journal: 3, state: 1 });
  });

  it("of the state store rises permanently when a protocol level is written to it", async () => {
    await appendAll(storage, historyOf({ count: 3 }));
    await storage.state.write({ changes: new Map([["a", LEVEL_1]]), applied: appliedAt(1) });
    expect(await formats()).toEqual({ journal: 2, state: 1 });
    await storage.state.write({ changes: new Map([[LEVEL_ENTRY, LEVEL_1]]), applied: appliedAt(2) });
    expect(await formats()).toEqual({ journal: 2, state: 2 });
    await storage.state.write({ changes: new Map([["a", null]]), applied: appliedAt(3) });
    expect(await formats()).toEqual({ journal: 2, state: 2 });
  });

  it("of a transferred state matches that state's protocol level", async () => {
    const staged = await storage.stage();
    await staged.add([{ digest: "d".repeat(32), bytes: 10, entries: [[LEVEL_ENTRY, LEVEL_1]] }]);
    await staged.complete(appliedAt(5));
    await storage.install(null);
    storage = await openStorage({ directory, founding: FOUNDING });
    expect(await formats()).toEqual({ journal: 2, state: 2 });
    expect(storage.state.applied).toEqual(appliedAt(5));
  });

  it.each([
    ["uses neither CRCs nor separate files for large values at protocol level 1", { level: LEVEL_1, newest: false }],
    ["uses CRCs and separate files for large values at protocol level 5", { level: LEVEL_5, newest: true }],
  ])("of a transferred state %s", async (_, { level, newest }) => {
    const large = Buffer.alloc(100_000, 7);
    const staged = await storage.stage();
    await staged.add([{ digest: "c".repeat(32), bytes: 10, entries: [["klarge", large]] }]);
    await staged.add([{ digest: "d".repeat(32), bytes: 10, entries: [[LEVEL_ENTRY, level]] }]);
    await staged.complete(appliedAt(5));
    await storage.install(null);
    const path = join(directory, "state");
    const raw = new Level<Buffer, Buffer>(path, { valueEncoding: "buffer", compression: false });
    const values = await raw.values().all();
    await raw.close();
    expect(values.some((value) => value.toString("latin1", 0, 4) === "CRC1")).toBe(newest);
    expect((await readdir(path)).some((name) => name.endsWith(".values"))).toBe(newest);
    storage = await openStorage({ directory, founding: FOUNDING });
    expect(large.equals(storage.state.get("klarge") ?? level)).toBe(true);
  });

  it("of the journal rises again with the UPGRADE to protocol level 5, and no later UPGRADE lowers it", async () => {
    const toFour = upgradeAfter(FOUNDING.genesis, { instance: 1, level: 4 });
    const toFive = upgradeAfter(toFour.digest, { instance: 2, level: 5 });
    await appendAll(storage, [toFour]);
    expect(await formats()).toEqual({ journal: 3, state: 1 });
    await appendAll(storage, [toFive]);
    expect(await formats()).toEqual({ journal: 4, state: 1 });
    await appendAll(storage, [upgradeAfter(toFive.digest, { instance: 3, level: 1 })]);
    expect(await formats()).toEqual({ journal: 4, state: 1 });
  });

  it("of the journal rises when a batch in the format of protocol level 5 is appended", async () => {
    const record = at(historyOf({ count: 1 }), 1);
    const batch = Buffer.concat([Buffer.from("QBT3"), record.batch.subarray(4)]);
    await appendAll(storage, [{ ...record, batch }]);
    await storage.close();
    expect(await formatIn("journal", 16)).toBe(4);
  });

  it("of the state store rises again at protocol level 5, and a recreated journal gets the new version too", async () => {
    await appendAll(storage, historyOf({ count: 2 }));
    await storage.state.write({ changes: new Map([[LEVEL_ENTRY, LEVEL_5]]), applied: appliedAt(1) });
    expect(await formats()).toEqual({ journal: 2, state: 3 });
    await storage.state.write({ changes: new Map([["a", null]]), applied: appliedAt(2) });
    await storage.close();
    await rm(join(directory, "journal"), { recursive: true });
    storage = await openStorage({ directory, founding: FOUNDING });
    expect(await formats()).toEqual({ journal: 4, state: 3 });
  });

  it("of both journal and state store rises when a transferred state of protocol level 5 is installed", async () => {
    const staged = await storage.stage();
    await staged.add([{ digest: "d".repeat(32), bytes: 10, entries: [[LEVEL_ENTRY, LEVEL_5]] }]);
    await staged.complete(appliedAt(5));
    await storage.install(null);
    storage = await openStorage({ directory, founding: FOUNDING });
    expect(await formats()).toEqual({ journal: 4, state: 3 });
  });
});
