// Tier: component
/** Storage on LevelDB: the contract, and tests that need real directories (docs/internals/formats.md). */
import { execFileSync, spawn } from "node:child_process";
import { chmod, cp, mkdir, readdir, rename, rm, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { Level } from "level";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { Storage } from "../../../../storage/base/contract.ts";
import { FOUNDING_MARKER, openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { encodeFounding, FOUNDING_KEY } from "../../../../storage/journal/records.ts";
import { sampled, searched } from "../../../support/soak.ts";
import { storageContract } from "../../../unit/storage/contract.ts";
import { CLUSTER_ID, changesAt, fill, harness, temporary } from "../../../unit/storage/directories.ts";
import { asAppend, codeOf, FOUNDING, historyOf, plain } from "../../../unit/storage/history.ts";

storageContract("LevelDB", harness);

let root: string;
let directory: string;
beforeEach(async () => {
  root = await temporary();
  directory = join(root, "data");
});
afterEach(() => rm(root, { recursive: true, force: true }));

const open = (path = directory) => openStorage({ directory: path, founding: FOUNDING });
const prepare = () => prepareDirectory({ directory, clusterId: CLUSTER_ID });
const names = async (path = directory) => (await readdir(path)).sort();

async function withLevel(
  store: "journal" | "state",
  edit: (level: Level<Buffer, Buffer>) => Promise<void>,
  path = directory,
): Promise<void> {
  // Compressed tables would count as damaged, whatever is edited.
  const options = { compression: false, keyEncoding: "buffer", valueEncoding: "buffer" } as const;
  const level = new Level<Buffer, Buffer>(join(path, store), options);
  try {
    await edit(level);
  } finally {
    await level.close();
  }
}

/** Opens a directory whose journal is missing, and checks that the new journal is marked as forgotten. */
async function openWithLostJournal(): Promise<Storage> {
  const storage = await open();
  expect(storage.repairs).toMatchObject([{ store: "journal", setAside: null }]);
  expect(storage.repairs[0]?.reason).toContain("missing");
  expect(storage.journal.atOpen).toMatchObject({ forgotten: { until: null, regency: 0 }, cleanStop: null });
  return storage;
}

describe("initializing a data directory", () => {
  it("deletes the new-replica marker file on the first open, so that a later missing journal counts as lost", async () => {
    await prepare();
    expect((await stat(directory)).mode & 0o777).toBe(0o700);
    expect(await names()).toEqual([FOUNDING_MARKER]);
    await (await open()).close();
    expect(await names()).toEqual(["journal", "state"]);
    await rm(join(directory, "journal"), { recursive: true });
    await (await openWithLostJournal()).close();
    expect(await names()).toEqual(["journal", "state"]);
  });

  it("sets an existing empty directory to mode 0700 and rejects a non-empty one", async () => {
    await prepare();
    await rm(join(directory, FOUNDING_MARKER));
    await chmod(directory, 0o755);
    await prepare();
    expect((await stat(directory)).mode & 0o777).toBe(0o700);
    expect((await codeOf(prepare())).code).toBe("DIRECTORY_EXISTS");
  });

  it("fails with a one-line STORAGE_FAILED error if the directory cannot be created", async () => {
    await writeFile(join(root, "file"), "");
    const refusal = await codeOf(prepareDirectory({ directory: join(root, "file", "data"), clusterId: CLUSTER_ID }));
    expect(refusal.code).toBe("STORAGE_FAILED");
    expect(refusal.message).not.toContain("\n");
  });

  it("treats a missing or empty directory without the new-replica marker file as a lost journal", async () => {
    await (await openWithLostJournal()).close();
    expect((await stat(directory)).mode & 0o777).toBe(0o700);
    const storage = await open();
    expect([storage.repairs, storage.journal.atOpen.forgotten]).toEqual([[], { until: null, regency: 0 }]);
    await storage.close();
    await rm(directory, { recursive: true });
    await mkdir(directory);
    await (await openWithLostJournal()).close();
  });

  it("treats a missing journal as lost if a state store exists, even with the new-replica marker file", async () => {
    await fill(directory, { perSession: 2, sessions: 1, bytes: 10 });
    await rm(join(directory, "journal"), { recursive: true });
    await writeFile(join(directory, FOUNDING_MARKER), JSON.stringify({ format: 1, clusterId: CLUSTER_ID }));
    const storage = await openWithLostJournal();
    expect(storage.journal.base.instance).toBe(2);
    await storage.close();
    expect(await names()).toEqual(["journal", "state"]);
  });

  it("treats an initialized journal whose records were all deleted as lost", async () => {
    await prepare();
    await (await open()).close();
    await withLevel("journal", (level) => level.clear());
    await (await openWithLostJournal()).close();
  });

  it("quarantines a non-empty journal that lacks its initial record, with or without the new-replica marker file", async () => {
    await fill(directory, { perSession: 2, sessions: 1, bytes: 10 });
    for (let attempt = 1; attempt <= 2; attempt++) {
      await withLevel("journal", (level) => level.del(FOUNDING_KEY as Buffer));
      const storage = await open();
      expect(storage.repairs).toMatchObject([{ store: "journal", setAside: `aside/journal-${attempt}` }]);
      expect(storage.journal.atOpen).toMatchObject({ forgotten: { until: null, regency: 0 }, base: { instance: 2 } });
      await storage.close();
      expect(await names()).toEqual(["aside", "journal", "state"]);
      await writeFile(join(directory, FOUNDING_MARKER), JSON.stringify({ format: 1, clusterId: CLUSTER_ID }));
    }
    expect(await names(join(directory, "aside"))).toEqual(["journal-1", "journal-2"]);
  });

  it("quarantines all files of a journal without a CURRENT file, which LevelDB would delete", async () => {
    await fill(directory, { perSession: 3, sessions: 3, bytes: 10 });
    const before = await names(join(directory, "journal"));
    await rm(join(directory, "journal", "CURRENT"));
    await (await open()).close();
    expect(await names(join(directory, "aside", "journal-1"))).toEqual(before.filter((name) => name !== "CURRENT"));
  });

  it("deletes a new-replica marker file left by a crash and keeps the initialized journal", async () => {
    await fill(directory, { perSession: 2, sessions: 1, bytes: 10 });
    await writeFile(join(directory, FOUNDING_MARKER), JSON.stringify({ format: 1, clusterId: CLUSTER_ID }));
    const storage = await open();
    expect(storage.journal.atOpen.last).toBe(2);
    await storage.close();
    expect(await names()).toEqual(["journal", "state"]);
  });

  it("rejects a new-replica marker file that is malformed or belongs to another cluster", async () => {
    await prepareDirectory({ directory, clusterId: "00".repeat(32) });
    expect((await codeOf(open())).code).toBe("CLUSTER_MISMATCH");
    for (const content of ["", "{", "null", '{"format":1,"clusterId":"zz"}', '{"format":2}']) {
      await writeFile(join(directory, FOUNDING_MARKER), content);
      expect((await codeOf(open())).code).toBe("STORAGE_FAILED");
    }
    expect(await names()).toEqual([FOUNDING_MARKER]);
  });
});

describe("opening a data directory", () => {
  it("fails with STORAGE_LOCKED and names the directory if it is already open", async () => {
    await prepare();
    const storage = await open();
    try {
      const refusal = await codeOf(open());
      expect(refusal.code).toBe("STORAGE_LOCKED");
      expect(refusal.message).toContain(directory);
      expect(refusal.message).not.toContain("\n");
    } finally {
      await storage.close();
    }
  });

  it("keeps other processes out after a second open in this process was refused", async () => {
    await prepare();
    const [first, second] = await Promise.allSettled([open(), open()]);
    const storage = [first, second].find((each) => each.status === "fulfilled")?.value;
    try {
      expect([first.status, second.status].sort()).toEqual(["fulfilled", "rejected"]);
      const child = fileURLToPath(new URL("../open-child.ts", import.meta.url));
      const printed = execFileSync(process.execPath, [child, directory], { encoding: "utf8" });
      expect(JSON.parse(printed)).toEqual({ code: "STORAGE_LOCKED" });
    } finally {
      await storage?.close();
    }
    await (await open()).close();
  });

  it("reports a dangling symlink to an unmounted disk as STORAGE_FAILED, not as corruption", async () => {
    await symlink(join(root, "unmounted", "data"), directory);
    await expect(open()).rejects.toMatchObject({ code: "STORAGE_FAILED", message: expect.stringContaining(directory) });
  });

  it("fails with STORAGE_FORMAT if the journal has an unsupported format version", async () => {
    await prepare();
    await (await open()).close();
    const value = Buffer.from(encodeFounding(nodeCrypto, FOUNDING)).subarray(16);
    value.writeUInt32BE(1, 0);
    const checksum = Buffer.from(nodeCrypto.sha256(Buffer.concat([FOUNDING_KEY, value])).slice(0, 16), "latin1");
    await withLevel("journal", (level) => level.put(FOUNDING_KEY as Buffer, Buffer.concat([checksum, value])));
    expect(await codeOf(open())).toMatchObject({ code: "STORAGE_FORMAT", detail: { found: 1, expected: 4 } });
  });

  it("detects the loss of any single journal record", async () => {
    await fill(directory, { perSession: 12, sessions: 1, bytes: 10 });
    const keys: Buffer[] = [];
    await withLevel("journal", async (level) => {
      for await (const key of level.keys()) keys.push(key);
    });
    expect(keys.length).toBe(1 + 2 + 12);
    for (const [index, key] of sampled(2, [...keys.entries()])) {
      const copy = join(root, "copy");
      await cp(directory, copy, { recursive: true });
      await withLevel("journal", (level) => level.del(key), copy);
      const storage = await open(copy);
      // Losing the newest instance leaves no gap. It is detected because the state has already executed it.
      expect([index, storage.repairs.map(({ store }) => store)]).toEqual([index, ["journal"]]);
      await storage.close();
      await rm(copy, { recursive: true });
    }
  });

  it("ignores journal records that reappear in LevelDB after the journal was truncated", async () => {
    await fill(directory, { perSession: 12, sessions: 1, bytes: 10 });
    const before = new Map<string, [Buffer, Buffer]>();
    await withLevel("journal", async (level) => {
      for await (const entry of level.iterator()) before.set(entry[0].toString("latin1"), entry);
    });
    const storage = await open();
    await storage.journal.append([{ type: "cleanStop", messages: [] }]);
    await storage.journal.truncate(8);
    await storage.close();
    let back = 0;
    await withLevel("journal", async (level) => {
      for (const entry of before.values()) {
        if (await level.get(entry[0])) continue;
        await level.put(...entry);
        back++;
      }
    });
    // Instances 1 to 7, and the control records of two regencies.
    expect(back).toBe(9);
    for (let start = 1; start <= 3; start++) {
      const opened = await open();
      expect(opened.repairs).toEqual([]);
      expect(opened.journal.base.instance).toBe(6 + start);
      expect(opened.journal.atOpen.last).toBe(12);
      expect(await opened.journal.read(3)).toBeNull();
      await opened.journal.append([{ type: "regency", view: 0, regency: 20 + start }]);
      await opened.journal.truncate(8 + start);
      await opened.close();
    }
  });

  it("detects a lost write in the state store and quarantines the store", async () => {
    await fill(directory, { perSession: 3, sessions: 1, bytes: 10 });
    const copy = join(root, "copy");
    await cp(directory, copy, { recursive: true });
    let leftBehind: [Buffer, Buffer] | undefined;
    await withLevel("state", async (level) => {
      for await (const entry of level.iterator({ limit: 1 })) leftBehind = entry;
    });
    const storage = await open();
    const [record] = historyOf({ count: 4, bytes: 10 }).slice(3);
    await storage.journal.append(record ? [asAppend(record)] : []);
    const applied = { instance: 4, digest: record?.digest ?? "", timestampMs: 4 };
    await storage.state.write({ changes: new Map(), applied });
    await storage.close();
    await withLevel("state", (level) => level.put(...(leftBehind as [Buffer, Buffer])));
    const repaired = await open();
    expect(repaired.repairs).toMatchObject([{ store: "state", setAside: "aside/state-1" }]);
    expect([repaired.state.applied.instance, repaired.journal.atOpen.last]).toEqual([0, 4]);
    await repaired.close();
  });

  it("starts with an empty state store and keeps the journal if the state directory is missing", async () => {
    await fill(directory, { perSession: 3, sessions: 2, bytes: 10 });
    await rm(join(directory, "state"), { recursive: true });
    const storage = await open();
    expect(storage.repairs).toMatchObject([{ store: "state", setAside: null }]);
    expect(storage.state.applied.instance).toBe(0);
    expect(storage.journal.atOpen.last).toBe(6);
    await storage.close();
  });

  it("keeps the first and the three newest quarantined journals, plus any kept as evidence", async () => {
    await fill(directory, { perSession: 2, sessions: 1, bytes: 10 });
    const storage = await open();
    await storage.setHistoryAside({ detail: "another history", sinceMs: 1 });
    for (let times = 0; times < 6; times++) await (await open()).condemn("journal");
    // journal-1 is evidence, so journal-2 counts as the first.
    expect(await names(join(directory, "aside"))).toEqual([
      "journal-1",
      "journal-2",
      "journal-5",
      "journal-6",
      "journal-7",
      "other-history.json",
      "state-1",
    ]);
    const again = await open();
    expect(await again.keptHistory()).toMatchObject({ detail: "another history", sinceMs: 1 });
    await rm(join(directory, "aside", "other-history.json"));
    expect(await again.keptHistory()).toBeNull();
    await again.close();
  });

  it("quarantines a journal with a missing table file", async () => {
    await fill(directory, { perSession: 3, sessions: 3, bytes: 10 });
    const table = (await names(join(directory, "journal"))).find((name) => name.endsWith(".ldb"));
    await rm(join(directory, "journal", table ?? ""));
    const storage = await open();
    expect(storage.repairs).toMatchObject([{ store: "journal", setAside: "aside/journal-1" }]);
    expect(storage.journal.atOpen.base.instance).toBe(9);
    await storage.close();
  });

  it("releases the directory's lock when opening fails", async () => {
    await fill(directory, { perSession: 3, sessions: 1, bytes: 10 });
    await codeOf(openStorage({ directory, founding: { ...FOUNDING, replica: 9 } }));
    await (await open()).close();
  });
});

describe("replica storage whose files are deleted while it is open", () => {
  const DELETED = [
    ["the whole directory", ".", "journal"],
    ["the journal", "journal", "journal"],
    ["the state", "state", "state"],
    ["the state's CURRENT file", "state/CURRENT", "state"],
  ] as const;

  it.each(DELETED)("detects the deletion of %s and recreates the store on the next open", async (_, path, lost) => {
    await fill(directory, { perSession: 3, sessions: 2, bytes: 10 });
    const storage = await open();
    expect(await storage.lost()).toBeNull();
    await rm(join(directory, path), { recursive: true });
    expect(await storage.lost()).toBe(lost);
    expect(await storage.condemn(lost)).toBe(path === "state/CURRENT" ? "aside/state-1" : null);
    const anew = await open();
    expect(anew.repairs).toMatchObject([{ store: lost, setAside: null }]);
    expect(anew.journal.atOpen.forgotten === null).toBe(lost === "state");
    expect(await anew.lost()).toBeNull();
    await anew.close();
  });

  it("detects that a copy replaced the data directory and quarantines the copy's journal", async () => {
    await fill(directory, { perSession: 3, sessions: 2, bytes: 10 });
    await cp(directory, join(root, "copy"), { recursive: true });
    const storage = await open();
    await rm(directory, { recursive: true });
    await rename(join(root, "copy"), directory);
    expect(await storage.lost()).toBe("journal");
    await storage.condemn("journal");
    expect(await names(join(directory, "aside"))).toEqual(["journal-1"]);
    const anew = await open();
    expect(anew.journal.atOpen).toMatchObject({ base: { instance: 6 }, forgotten: { until: null } });
    await anew.close();
  });

  it("fails with STORAGE_DAMAGED when a write needs a new file", async () => {
    await prepare();
    const storage = await open();
    await rm(directory, { recursive: true });
    const fillMemtable = async (): Promise<void> => {
      for (const record of historyOf({ count: 12, bytes: 3 * 1024 * 1024 })) {
        await storage.journal.append([asAppend(record)]);
      }
    };
    expect(await codeOf(fillMemtable())).toMatchObject({ code: "STORAGE_DAMAGED", detail: { store: "journal" } });
    await storage.condemn("journal");
  });
});

describe("replica storage on LevelDB", () => {
  it("requests an fsync for every write to the journal and the state store", async () => {
    await prepare();
    const probe = new Level(join(root, "probe"));
    await probe.open();
    const chain = probe.batch();
    const puts = vi.spyOn(Level.prototype, "put");
    const batches = vi.spyOn(Object.getPrototypeOf(chain) as typeof chain, "write");
    try {
      const storage = await open();
      const [one, two] = historyOf({ count: 2 }).map(asAppend);
      await storage.journal.append(one ? [one] : []);
      await storage.journal.append(two ? [{ type: "regency", view: 0, regency: 1 }, two] : []);
      const applied = { instance: 1, digest: historyOf({ count: 1 })[0]?.digest ?? "", timestampMs: 1 };
      await storage.state.write({ changes: changesAt(1), applied });
      await storage.close();
      // One instance; the foundings of both stores, an instance with a regency, and a group.
      const synced = expect.objectContaining({ sync: true });
      expect(puts.mock.calls.map((call) => (call as unknown[])[2])).toEqual([synced]);
      expect(batches.mock.calls).toEqual([[synced], [synced], [synced], [synced]]);
    } finally {
      puts.mockRestore();
      batches.mockRestore();
      await chain.close();
      await probe.close();
    }
  });
});

describe("the journal's LevelDB memtables", () => {
  it("fill up at different times on replicas that write the same data, so that flushes are staggered", async () => {
    const records = historyOf({ count: 17, bytes: 512 * 1024 });
    const writtenUntilFull = async (replica: number): Promise<number> => {
      const path = join(root, `replica ${replica}`);
      await prepareDirectory({ directory: path, clusterId: CLUSTER_ID });
      const storage = await openStorage({ directory: path, founding: { ...FOUNDING, replica } });
      const logs = async () => (await names(join(path, "journal"))).filter((name) => name.endsWith(".log")).join();
      try {
        const first = await logs();
        for (const record of records) {
          await storage.journal.append([asAppend(record)]);
          if ((await logs()) !== first) return record.instance;
        }
        return Number.POSITIVE_INFINITY;
      } finally {
        await storage.close();
      }
    };
    const replicas = searched(8, 3);
    const moments: number[] = [];
    for (let replica = 0; replica < replicas; replica++) moments.push(await writtenUntilFull(replica));
    expect(Math.max(...moments)).toBeLessThanOrEqual(17);
    expect(new Set(moments).size).toBe(replicas);
  });
});

describe("the journal of a process killed with SIGKILL", () => {
  it("loses no acknowledged append", async () => {
    await prepare();
    const child = fileURLToPath(new URL("../append-child.ts", import.meta.url));
    for (let round = 1; round <= searched(3, 1); round++) {
      const process_ = spawn(process.execPath, [child, directory], {
        stdio: ["ignore", "pipe", "inherit"],
      });
      const exited = new Promise((resolve) => process_.once("exit", (_, signal) => resolve(signal)));
      let acknowledged = 0;
      try {
        let lines = 0;
        for await (const line of createInterface({ input: process_.stdout })) {
          acknowledged = Math.max(acknowledged, Number(line));
          if (++lines === 150 * round) process_.kill("SIGKILL");
        }
      } finally {
        process_.kill("SIGKILL");
      }
      expect(await exited).toBe("SIGKILL");
      const storage = await open();
      try {
        const { last } = storage.journal.atOpen;
        expect(acknowledged).toBeGreaterThanOrEqual(150 * round);
        expect(last).toBeGreaterThanOrEqual(acknowledged);
        const found = await storage.journal.range({ from: 1, to: last, maxRecords: last, maxBytes: 1e9 });
        expect(found.map(plain)).toEqual(historyOf({ count: last, bytes: 300 }).map(plain));
        const { instance } = storage.state.applied;
        for (let key = 0; key < 7; key++) {
          const value = storage.state.get(`key ${key}`);
          if (value) expect(Number(Buffer.from(value))).toBeLessThanOrEqual(instance);
        }
      } finally {
        await storage.close();
      }
    }
  });
});
