/**
 * Damage in a LevelDB log file, which LevelDB itself would take for the end of the log (docs/internals/formats.md, "At
 * open").
 */
import { readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { hasDamagedRecord } from "../../../../storage/leveldb/log-format.ts";
import { CLUSTER_ID, temporary } from "../directories.ts";
import { FOUNDING } from "../history.ts";

let root: string;
let directory: string;
let path: string;
/** Three small writes, and one that spans three blocks and contains the first three as its value. */
let log: Buffer;
let smallEnds: number[];

beforeAll(async () => {
  root = await temporary();
  directory = join(root, "data");
  await prepareDirectory({ directory, clusterId: CLUSTER_ID });
  const storage = await openStorage({ directory, founding: FOUNDING });
  const names = await readdir(join(directory, "journal"));
  path = join(directory, "journal", names.find((name) => name.endsWith(".log")) ?? "");
  smallEnds = [];
  for (const regency of [1, 2, 3]) {
    await storage.journal.append([{ type: "regency", view: 0, regency }]);
    smallEnds.push((await stat(path)).size);
  }
  await storage.journal.append([{ type: "cleanStop", messages: [Buffer.alloc(70_000, await readFile(path))] }]);
  await storage.close();
  log = await readFile(path);
});

afterAll(() => rm(root, { recursive: true, force: true }));

function flipped(bytes: Buffer, at: number): Buffer {
  const copy = Buffer.from(bytes);
  copy.writeUInt8(copy.readUInt8(at) ^ (1 << (at % 8)), at);
  return copy;
}

it("finds a wrong bit anywhere in a write that another one follows in the same block", () => {
  const [, beforeLast = 0, end] = smallEnds;
  const small = log.subarray(0, end);
  expect(hasDamagedRecord(small)).toBe(false);
  const missed = Array.from({ length: beforeLast }, (_, at) => at).filter(
    (at) => !hasDamagedRecord(flipped(small, at)),
  );
  expect(missed).toEqual([]);
});

it("takes no torn last write for damage, although its value looks like intact records", () => {
  const start = smallEnds.at(-1) ?? 0;
  expect(hasDamagedRecord(log)).toBe(false);
  for (let at = start; at < log.length; at += 4_099) {
    expect(hasDamagedRecord(log.subarray(0, at)), `cut at ${at}`).toBe(false);
    expect(hasDamagedRecord(Buffer.from(log).fill(0, at, Math.min(log.length, at + 512))), `hole at ${at}`).toBe(false);
  }
});

it("a journal with such damage is set aside, and its replica knows that it has forgotten its votes", async () => {
  await writeFile(path, flipped(log.subarray(0, smallEnds.at(-1)), 30));
  const storage = await openStorage({ directory, founding: FOUNDING });
  await storage.close();
  expect(storage.journal.atOpen.forgotten).not.toBeNull();
  expect(storage.repairs).toMatchObject([{ store: "journal", reason: expect.stringContaining("checksum") }]);
});
