// Tier: slow-unit
/**
 * Real LevelDB directories after crashes and disk corruption (docs/internals/formats.md, "At open"). Each either opens
 * at an exact instance with the right contents, or the damage is reported and quarantined.
 */
import { cp, readdir, readFile, rm, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import type { InstanceRecord } from "../../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { searched } from "../../../support/soak.ts";
import { CLUSTER_ID, changesAt, expectPrefix, fill, generator, temporary } from "../directories.ts";
import { asAppend, FOUNDING, historyOf } from "../history.ts";

/** How many bytes are corrupted. Set STORAGE_FLIPS for a longer run, and STORAGE_SEED for a different one. */
const FLIPS = Number(process.env.STORAGE_FLIPS ?? searched(100, 10));
const SEED = Number(process.env.STORAGE_SEED ?? 1);

let root: string;
let directory: string;
let copy: string;
beforeEach(async () => {
  root = await temporary();
  directory = join(root, "data");
  copy = join(root, "copy");
});
afterEach(() => rm(root, { recursive: true, force: true }));

const open = (path: string) => openStorage({ directory: path, founding: FOUNDING });

/** The stores found to be damaged on open or read. Empty for a consistent prefix. */
async function damagedStores(records: readonly InstanceRecord[]): Promise<string[]> {
  const storage = await open(copy);
  try {
    await expectPrefix(storage, records);
    return storage.repairs.map(({ store }) => store);
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== "STORAGE_DAMAGED") throw error;
    return [...storage.repairs.map(({ store }) => store), String(error.detail.store)];
  } finally {
    await storage.close();
  }
}

/** Files of both stores that LevelDB reads. */
async function filesOf(pattern: RegExp): Promise<string[]> {
  const files: string[] = [];
  for (const store of ["journal", "state"]) {
    const names = (await readdir(join(directory, store))).sort();
    for (const name of names) if (pattern.test(name)) files.push(join(store, name));
  }
  return files;
}

async function damagedCopy(name: string, damage: (bytes: Buffer) => void): Promise<void> {
  await cp(directory, copy, { recursive: true });
  const bytes = await readFile(join(copy, name));
  if (bytes.length > 0) damage(bytes);
  await writeFile(join(copy, name), bytes);
}

describe(`a flipped bit in a LevelDB file (seed ${SEED})`, () => {
  it.each([
    ["with a complete journal", undefined],
    ["with a truncated journal", 25],
  ])("is detected, or leaves a consistent prefix of the data, %s", { timeout: 1_200_000 }, async (_, keep) => {
    const size = { perSession: 60, sessions: 2, bytes: 900 };
    const records = await fill(directory, keep ? { ...size, keep } : size);
    const random = generator(SEED);
    const files = await filesOf(/\.(ldb|log)$|^MANIFEST|^CURRENT$/);
    expect(files.filter((name) => name.endsWith(".ldb")).length).toBeGreaterThanOrEqual(2);
    const outcomes = { noticed: 0, prefix: 0 };
    for (let flip = 0; flip < FLIPS; flip++) {
      const name = files[flip % files.length] as string;
      let at = 0;
      await damagedCopy(name, (bytes) => {
        at = random(bytes.length);
        bytes[at] = (bytes[at] as number) ^ (1 << random(8));
      });
      try {
        const stores = await damagedStores(records);
        outcomes[stores.length > 0 ? "noticed" : "prefix"]++;
        // LevelDB rewrites its log on open, which must not hide the damage. A repaired store must be intact.
        const again = (await damagedStores(records)).filter((store) => !stores.includes(store));
        expect(again).toEqual([]);
      } catch (error) {
        throw new Error(`byte ${at} of ${name}, flip ${flip} of seed ${SEED}`, { cause: error });
      }
      await rm(copy, { recursive: true });
    }
    expect(outcomes.noticed).toBeGreaterThan(0);
    expect(outcomes.prefix).toBeGreaterThan(0);
  });

  it("is always detected by the block checksums if it is in a state table, and the state is quarantined", async () => {
    await fill(directory, { perSession: 20, sessions: 2, bytes: 10 });
    const tables = (await filesOf(/\.ldb$/)).filter((name) => name.startsWith("state"));
    const places = searched(40, 6);
    let checked = 0;
    for (const table of tables) {
      const { length } = await readFile(join(directory, table));
      for (let at = 0; at < length - 48; at += Math.ceil(length / places)) {
        await damagedCopy(table, (bytes) => {
          bytes[at] = (bytes[at] as number) ^ 1;
        });
        const storage = await open(copy);
        expect(storage.repairs).toMatchObject([{ store: "state", setAside: "aside/state-1" }]);
        expect(storage.journal.atOpen).toMatchObject({ last: 40, forgotten: null });
        await storage.close();
        await rm(copy, { recursive: true });
        checked++;
      }
    }
    expect(checked).toBeGreaterThan(places);
  });
});

describe(`a LevelDB write-ahead log truncated at a random byte (seed ${SEED})`, () => {
  it.each(["journal", "state"])(
    "leaves the %s store at a consistent earlier instance, or is detected as damage",
    { timeout: 60_000 },
    async (store) => {
      const records = await fill(directory, { perSession: 40, sessions: 2, bytes: 300 });
      const random = generator(SEED + 7);
      const [log] = (await filesOf(/\.log$/)).filter((name) => name.startsWith(store));
      const { length } = await readFile(join(directory, log as string));
      expect(length).toBeGreaterThan(1000);
      for (let cut = 0; cut < searched(40, 4); cut++) {
        const at = random(length);
        await cp(directory, copy, { recursive: true });
        await truncate(join(copy, log as string), at);
        const stores = await damagedStores(records);
        // A state that lost its tail only lags the journal. A journal that lost its tail is behind the state.
        expect([at, stores]).toEqual([at, store === "journal" ? ["journal"] : []]);
        await rm(copy, { recursive: true });
      }
    },
  );
});

describe("a data directory copied during writes", () => {
  it("opens in a consistent state or reports the damage", { timeout: 60_000 }, async () => {
    await prepareDirectory({ directory, clusterId: CLUSTER_ID });
    const records = historyOf({ count: 3_000, bytes: 3_000 });
    const storage = await open(directory);
    let stopped = false;
    const writing = (async () => {
      for (const record of records) {
        if (stopped) return;
        const { instance, digest } = record;
        const regency = { type: "regency", view: 0, regency: instance } as const;
        await storage.journal.append(instance % 5 === 0 ? [regency, asAppend(record)] : [asAppend(record)]);
        const applied = { instance, digest, timestampMs: instance };
        await storage.state.write({ changes: changesAt(instance), applied });
        if (instance % 100 === 0) await storage.journal.truncate(instance - 40);
      }
    })();
    let intact = 0;
    for (let image = 0; image < searched(12, 6); image++) {
      await expect.poll(() => storage.journal.last, { interval: 5 }).toBeGreaterThan(10 * image);
      // Copy the state first, so that it is never ahead of the journal. Files deleted meanwhile are left out.
      for (const store of ["state", "journal"]) {
        await cp(join(directory, store), join(copy, store), { recursive: true, force: true }).catch((cause) => {
          if (cause.code !== "ENOENT") throw cause;
        });
      }
      if ((await damagedStores(records)).length === 0) intact++;
      await rm(copy, { recursive: true });
    }
    stopped = true;
    await writing;
    await storage.close();
    expect(intact).toBeGreaterThan(0);
  });
});
