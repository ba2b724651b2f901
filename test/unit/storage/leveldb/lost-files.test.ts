// Tier: slow-unit
/** Lost log files, and damage to CURRENT and the file list (docs/internals/formats.md, "At open", "Lost log files"). */
import { cp, readdir, readFile, rename, rm, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import * as sync from "../../../../platform/sync.ts";
import type { Storage } from "../../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { damageIn } from "../../../../storage/leveldb/damaged-files.ts";
import { currentOf } from "../../../../storage/leveldb/file-list.ts";
import { isMarkedEmpty, LogFiles, listLogs, logName } from "../../../../storage/leveldb/log-files.ts";
import { NODE_SYSTEM } from "../../../../storage/leveldb/value-system.ts";
import { CLUSTER_ID, changesAt, expectPrefix, temporary } from "../directories.ts";
import { asAppend, FOUNDING, historyOf } from "../history.ts";

const STORES = ["journal", "state"] as const;
const RECORDS = historyOf({ count: 4, bytes: 100 });

let root: string;
let directory: string;
/** Open, with instance 1 in tables and instance 2 in the log files. */
let storage: Storage;

beforeEach(async () => {
  root = await temporary();
  directory = join(root, "data");
  await prepareDirectory({ directory, clusterId: CLUSTER_ID });
  await open();
  await writeNext();
  await storage.flush();
  await writeNext();
});
afterEach(async () => {
  vi.restoreAllMocks();
  await storage.close();
  await rm(root, { recursive: true, force: true });
});

async function open(): Promise<void> {
  storage = await openStorage({ directory, founding: FOUNDING });
}

async function writeNext(): Promise<void> {
  const record = RECORDS[storage.journal.last];
  if (!record) throw new Error("the history is too short");
  const { instance, digest } = record;
  await storage.journal.append([asAppend(record)]);
  await storage.state.write({ changes: changesAt(instance), applied: { instance, digest, timestampMs: instance } });
}

/** Continues with a copy of the files as they are now, which closing cannot change. */
async function crash(): Promise<void> {
  await cp(directory, `${directory}-crashed`, { recursive: true });
  await storage.close();
  directory = `${directory}-crashed`;
}

async function harmLogs(harm: (path: string) => Promise<void>, stores: readonly string[] = STORES): Promise<void> {
  for (const store of stores) {
    const logs = await listLogs(join(directory, store));
    expect(logs).toHaveLength(1);
    for (const log of logs) await harm(join(directory, store, logName(log)));
  }
}

async function expectOpensAt(journal: number, state = journal): Promise<void> {
  await open();
  expect([storage.repairs, storage.journal.last, storage.state.applied.instance]).toEqual([[], journal, state]);
  await expectPrefix(storage, RECORDS);
}

async function expectSetAsideWhole(store: string, reason: RegExp): Promise<void> {
  const before = (await readdir(join(directory, store))).sort();
  await open();
  expect(storage.repairs).toMatchObject([{ store, reason: expect.stringMatching(reason) }]);
  expect((await readdir(join(directory, "aside", `${store}-1`))).sort()).toEqual(before);
}

describe("a closed store without its log file", () => {
  it("is set aside if it is the journal, even if the state has lost the same writes", async () => {
    await crash();
    await harmLogs(rm);
    await expectSetAsideWhole("journal", /\d+\.log is missing/);
    expect(storage.journal.atOpen.forgotten).not.toBeNull();
  });

  it("can be salvaged from aside/ with an empty file in its place", async () => {
    await crash();
    await harmLogs(rm);
    await open();
    await storage.close();
    const [name = ""] = /\d+\.log/.exec(storage.repairs[0]?.reason ?? "") ?? [];
    await rm(join(directory, "journal"), { recursive: true });
    await rename(join(directory, "aside", "journal-1"), join(directory, "journal"));
    await writeFile(join(directory, "journal", name), "");
    await expectOpensAt(1);
  });

  it("opens at an earlier instance if it is the state", async () => {
    await crash();
    await harmLogs(rm, ["state"]);
    await expectOpensAt(2, 1);
  });

  it.each([
    ["a flush", () => storage.flush()],
    ["a compaction", () => storage.shrink(true)],
    ["opening", () => storage.close().then(open)],
  ])("opens intact if the file was empty after %s", async (_, empty) => {
    await empty();
    expect(await storage.rescueWrites()).toEqual([]);
    await crash();
    await harmLogs(rm);
    await expectOpensAt(2);
  });

  it("is set aside if an earlier release has left the marker of an older file", async () => {
    await storage.flush();
    const marker = await readFile(join(directory, "journal", "FLUSHED"));
    await storage.close().then(open).then(writeNext).then(crash);
    await writeFile(join(directory, "journal", "FLUSHED"), marker);
    await harmLogs(rm);
    await expectSetAsideWhole("journal", /\.log is missing/);
  });
});

describe.skipIf(process.platform === "win32")("an open store", () => {
  it.each<[string, (path: string) => Promise<void>]>([
    ["deleted", rm],
    ["truncated", truncate],
    ["rotated", (path) => rename(path, `${path}.1`).then(() => writeFile(path, ""))],
  ])("keeps the writes from before and after its log file was %s", async (_, harm) => {
    expect(await storage.rescueWrites()).toEqual([]);
    await harmLogs(harm);
    await writeNext();
    expect(await storage.lost()).toBeNull();
    expect(await storage.rescueWrites()).toEqual(STORES);
    expect(await storage.rescueWrites()).toEqual([]);
    await writeNext();
    await crash();
    await expectOpensAt(4);
  });

  it("reports a deleted log file that a routine flush has replaced", async () => {
    await harmLogs(rm);
    await storage.flush();
    expect(await storage.rescueWrites()).toEqual(STORES);
    expect(await storage.rescueWrites()).toEqual([]);
  });

  it("keeps its writes if it is closed before it notices a deleted log file", async () => {
    await harmLogs(rm);
    await storage.close();
    await expectOpensAt(2);
  });

  it("reports a deleted log file on a full disk, and flushes once there is space", async () => {
    await harmLogs(rm, ["journal"]);
    vi.spyOn(NODE_SYSTEM, "freeBytes").mockResolvedValueOnce(0);
    expect(await storage.rescueWrites()).toEqual(["journal"]);
    expect(await listLogs(join(directory, "journal"))).toEqual([]);
    expect(await storage.rescueWrites()).toEqual(["journal"]);
    await crash();
    await expectOpensAt(2);
  });

  it("does not flush into a copy that has replaced its directory", async () => {
    await rename(directory, join(root, "moved"));
    await cp(join(root, "moved"), directory, { recursive: true });
    await harmLogs(rm);
    const before = await readdir(directory, { recursive: true });
    expect(await storage.rescueWrites()).toEqual([]);
    await storage.flush();
    await storage.close();
    expect(await readdir(directory, { recursive: true })).toEqual(before);
  });

  it("syncs its own directory when it opens, and at the first write to an empty log file", async () => {
    const paths = STORES.map((store) => [join(directory, store)]);
    const syncPath = vi.spyOn(sync, "syncPath");
    const listSynced = async (action: () => Promise<void>): Promise<unknown> => {
      syncPath.mockClear();
      await action();
      return syncPath.mock.calls.filter(([path]) => path !== directory);
    };
    await storage.close();
    expect(await listSynced(open)).toEqual(paths);
    expect(await listSynced(writeNext)).toEqual(paths);
    expect(await listSynced(writeNext)).toEqual([]);
  });
});

describe("an empty log file", () => {
  const create = (): Promise<void> => writeFile(join(root, logName(7)), "");

  it("is not marked as empty while a write is running", async () => {
    const logs = await LogFiles.track(root);
    await logs.write(() => logs.flush(create));
    expect(await isMarkedEmpty(root, 7)).toBe(false);
  });

  it("still counts as lost if it was truncated and the flush fails", async () => {
    const logs = await LogFiles.track(root);
    await logs.write(create);
    await logs.flush(async () => {});
    expect([await isMarkedEmpty(root, 7), await logs.isLost()]).toEqual([false, true]);
  });

  it("does not count as lost during the flush that creates it", async () => {
    const logs = await LogFiles.track(root);
    await logs.write(async () => {});
    await logs.flush(async () => {
      await create();
      expect(await logs.isLost()).toBe(false);
    });
    expect([await isMarkedEmpty(root, 7), await logs.isLost()]).toEqual([true, false]);
  });
});

describe.each(STORES)("the %s store", (store) => {
  const findList = async (): Promise<string> => join(directory, store, await currentOf(join(directory, store)));

  it.each(["", "\0".repeat(16), "..\n"])("is set aside with all its files if CURRENT holds %j", async (content) => {
    await storage.close();
    await writeFile(join(directory, store, "CURRENT"), content);
    await expectSetAsideWhole(store, /CURRENT/);
  });

  it("is set aside with all its tables if its file list has lost the last record", async () => {
    const list = await findList();
    const { size } = await stat(list);
    await storage.flush();
    await storage.close();
    await truncate(list, size);
    await expectSetAsideWhole(store, /MANIFEST/);
  });

  it("is found damaged before it opens if any byte of its file list has a wrong bit", async () => {
    await storage.close();
    const list = await findList();
    const bytes = await readFile(list);
    for (let wrong = 0; wrong < bytes.length; wrong++) {
      await writeFile(
        list,
        bytes.map((byte, at) => (at === wrong ? byte ^ (1 << (at % 8)) : byte)),
      );
      const damage = await damageIn(join(directory, store), { needsLastWrites: store === "journal" });
      expect(damage, `byte ${wrong}`).toMatch(/MANIFEST/);
    }
  });

  it("opens intact if a crash tore the file list's record of a flush", async () => {
    const before = join(root, "before");
    await cp(directory, before, { recursive: true });
    await storage.flush();
    await storage.close();
    // LevelDB deletes the old log file only after the record is synced.
    await cp(before, directory, { recursive: true, force: false });
    const list = await findList();
    await truncate(list, (await stat(list)).size - 3);
    await expectOpensAt(2);
  });
});
