// Tier: slow-unit
/** The journal and the state with value files and CRCs, from level 5 on (docs/internals/formats.md, "Value files"). */
import { readdir, readFile, rm, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Malformed } from "../../../../protocol/base/errors.ts";
import { LEVEL_ENTRY } from "../../../../protocol/base/levels.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { InstanceRecord, Storage } from "../../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { FILED_BATCH_BYTES_MIN } from "../../../../storage/journal/journal.ts";
import { entryKey, FILED_ENTRY_BYTES_MIN, seal, sealedWithCrc, unseal } from "../../../../storage/state/records.ts";
import { LEVEL_5 } from "../../../support/levels.ts";
import { CLUSTER_ID, temporary } from "../directories.ts";
import { appendAll, at, codeOf, FOUNDING, following, plain } from "../history.ts";
import { upgradeAfter } from "../upgrades.ts";

describe("separate files for large values, outside LevelDB", () => {
  const LARGE = Buffer.alloc(FILED_ENTRY_BYTES_MIN, "large");
  let root: string;
  let directory: string;
  let storage: Storage;
  let records: InstanceRecord[];

  const open = () => openStorage({ directory, founding: FOUNDING });
  const filesOf = async (store: string) =>
    (await readdir(join(directory, store))).filter((name) => /values$/.test(name));

  /** Instance 1 raises the level. Instance 2 has a large batch, and writes a large entry. */
  async function fillAt(level: number): Promise<void> {
    const upgrade = upgradeAfter(FOUNDING.genesis, { instance: 1, level });
    const second = following(upgrade.digest, { instance: 2, bytes: FILED_BATCH_BYTES_MIN, accepted: true });
    records = [upgrade, second, following(second.digest, { instance: 3, bytes: 10, accepted: true })];
    await appendAll(storage, records.slice(0, 1));
    await write(1, { [LEVEL_ENTRY]: Buffer.from([0, 0, 0, level]), early: Buffer.from("early") });
    // The stores must also know their formats after a restart.
    await storage.close();
    storage = await open();
    await appendAll(storage, records.slice(1));
    await write(2, { large: LARGE, small: Buffer.from("small"), empty: new Uint8Array(0) });
    await storage.close();
  }

  function write(instance: number, changes: Record<string, Uint8Array>): Promise<void> {
    const applied = { instance, digest: at(records, instance).digest, timestampMs: instance };
    return storage.state.write({ changes: new Map(Object.entries(changes)), applied });
  }

  async function flip(file: string): Promise<void> {
    const bytes = await readFile(file);
    bytes.writeUInt8(bytes.readUInt8(5_000) ^ 1, 5_000);
    await writeFile(file, bytes);
  }

  beforeEach(async () => {
    root = await temporary();
    directory = join(root, "data");
    await prepareDirectory({ directory, clusterId: CLUSTER_ID });
    storage = await open();
  });
  afterEach(async () => {
    await storage.close();
    await rm(root, { recursive: true, force: true });
  });

  it.each([
    ["not used", LEVEL_5 - 1, 0],
    ["used", LEVEL_5, 1],
  ])("are %s by the journal and the state store at protocol level %i", async (_, level, files) => {
    await fillAt(level);
    expect([(await filesOf("journal")).length, (await filesOf("state")).length]).toEqual([files, files]);
    const [log = ""] = (await readdir(join(directory, "state"))).filter((name) => name.endsWith(".log"));
    expect((await readFile(join(directory, "state", log))).includes("CRC1")).toBe(files > 0);
    storage = await open();
    expect(storage.repairs).toEqual([]);
    const read = await storage.journal.range({ from: 1, to: 3, maxRecords: 3, maxBytes: 1e9 });
    expect(read.map(plain)).toEqual(records.map(plain));
    const values = ["early", "large", "small", "empty"].map((key) => Buffer.from(storage.state.get(key) ?? "missing"));
    expect(values.map(String)).toEqual(["early", String(LARGE), "small", ""]);
  });

  it("count towards the log size, and are deleted when the log is truncated", async () => {
    await fillAt(LEVEL_5);
    const before = storage.journal.logBytes;
    storage = await open();
    expect(storage.journal.logBytes).toBe(before);
    expect((await storage.diskUse()).journalBytes).toBeGreaterThan(FILED_BATCH_BYTES_MIN);
    await storage.journal.truncate(3);
    await storage.close();
    expect(await filesOf("journal")).toEqual([]);
  });

  it.each([
    ["journal", "is missing", "missing", rm],
    ["journal", "is truncated", "too short", (file: string) => truncate(file, 100)],
    ["journal", "has a flipped bit", "does not match", flip],
    ["state", "is missing", "missing", rm],
    ["state", "is truncated", "too short", (file: string) => truncate(file, 100)],
  ] as const)("get the %s store quarantined at startup if one %s", async (store, _, reason, corrupt) => {
    await fillAt(LEVEL_5);
    await corrupt(join(directory, store, "000001.values"));
    storage = await open();
    expect(storage.repairs).toEqual([{ store, reason: expect.stringContaining(reason), setAside: `aside/${store}-1` }]);
    expect(storage.journal.atOpen.forgotten !== null).toBe(store === "journal");
  });

  it("cause STORAGE_DAMAGED on a state read if one has a flipped bit", async () => {
    await fillAt(LEVEL_5);
    await flip(join(directory, "state", "000001.values"));
    storage = await open();
    const damage = await codeOf((async () => storage.state.get("large"))());
    expect(damage).toMatchObject({ code: "STORAGE_DAMAGED", detail: { store: "state", key: "large" } });
  });

  it("are quarantined if they are all that is left of a store", async () => {
    await fillAt(LEVEL_5);
    const state = join(directory, "state");
    for (const name of await readdir(state)) if (!name.endsWith(".values")) await rm(join(state, name));
    storage = await open();
    expect(storage.repairs).toMatchObject([{ store: "state", setAside: "aside/state-1" }]);
    expect(await filesOf("aside/state-1")).toHaveLength(1);
  });
});

describe("the CRC of a stored entry", () => {
  const key = entryKey("key");

  it.each([0, 1, 100])("detects every flipped bit and a wrong key, for a %i-byte value", (length) => {
    const value = new Uint8Array(length).fill(7);
    const stored = Buffer.from(sealedWithCrc(key, value) as Uint8Array);
    expect([...unseal(nodeCrypto, key, stored)]).toEqual([...value]);
    expect(() => unseal(nodeCrypto, entryKey("kez"), stored)).toThrow(Malformed);
    for (let bit = 0; bit < 8 * stored.length; bit++) {
      const wrong = Buffer.from(stored);
      wrong.writeUInt8(wrong.readUInt8(bit >> 3) ^ (1 << (bit % 8)), bit >> 3);
      expect(() => unseal(nodeCrypto, key, wrong)).toThrow(Malformed);
    }
  });

  it("is not confused with an older digest checksum that happens to start with 'CRC1'", () => {
    const crypto = { ...nodeCrypto, sha256: (data: Uint8Array) => `CRC1${nodeCrypto.sha256(data).slice(4)}` };
    expect([...unseal(crypto, key, seal(crypto, key, Buffer.from([1, 2])))]).toEqual([1, 2]);
  });
});
