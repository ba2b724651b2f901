/** The block checksums of LevelDB tables. */
import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClassicLevel } from "classic-level";
import { Level } from "level";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { damageIn } from "../../../../storage/leveldb/damaged-files.ts";
import { crc32c, tableIntact } from "../../../../storage/leveldb/tables.ts";

describe("crc32c", () => {
  it.each([
    ["", 0],
    ["123456789", 0xe306_9283],
    ["a", 0xc1d0_4330],
  ])("matches the known checksum of %j", (text, expected) => {
    expect(crc32c(Buffer.from(text))).toBe(expected);
  });

  it("matches the RFC 3720 B.4 vectors for 32 bytes of zeros and of ones", () => {
    expect(crc32c(Buffer.alloc(32))).toBe(0x8a91_36aa);
    expect(crc32c(Buffer.alloc(32, 0xff))).toBe(0x62a8_ab43);
  });

  it("matches a bitwise implementation for every length and alignment", () => {
    const bytes = Uint8Array.from({ length: 600 }, (_, at) => Math.imul(at + 1, 0x9e37_79b1) >>> 24);
    for (let from = 0; from <= 16; from++) {
      let crc = -1;
      for (let to = from; to < bytes.length; to++) {
        expect(crc32c(bytes.subarray(from, to))).toBe(~crc >>> 0);
        crc ^= bytes[to] as number;
        for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f6_3b78 : crc >>> 1;
      }
    }
  });
});

describe("the checksum verification of a LevelDB table file", () => {
  let directory: string;
  let table: Buffer;
  let name: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "quorate-tables-"));
    const level = new Level(directory, { compression: false });
    for (let key = 0; key < 500; key++) await level.put(`key ${key}`, "value ".repeat(key % 30));
    await level.close();
    const reopened = new Level(directory, { compression: false });
    await reopened.open();
    await reopened.close();
    name = (await readdir(directory)).find((file) => file.endsWith(".ldb")) ?? "";
    table = await readFile(join(directory, name));
  });
  afterAll(() => rm(directory, { recursive: true, force: true }));

  it("accepts an intact table of many blocks", () => {
    expect(table.length).toBeGreaterThan(20_000);
    expect(tableIntact(table)).toBe(true);
  });

  it("detects a flipped bit anywhere outside the footer's padding", () => {
    const padding: number[] = [];
    for (let at = 0; at < table.length; at += at < table.length - 200 ? 97 : 1) {
      const flipped = Buffer.from(table);
      flipped[at] = (flipped[at] as number) ^ (1 << (at % 8));
      if (tableIntact(flipped)) padding.push(at);
    }
    // Zeros between the two handles and the magic number, which LevelDB does not read either.
    expect(padding.every((at) => at >= table.length - 48 && at < table.length - 8)).toBe(true);
  });

  it("rejects a truncated table without throwing", () => {
    for (const length of [0, 1, 47, 48, 49, 1000]) {
      expect(tableIntact(table.subarray(0, length))).toBe(false);
      expect(tableIntact(table.subarray(table.length - length))).toBe(false);
    }
  });

  it("reports a corrupt or missing table in a directory, but nothing for a missing directory", async () => {
    expect(await damageIn(join(directory, "missing"))).toBeNull();
    expect(await damageIn(directory)).toBeNull();
    await writeFile(join(directory, name), table.subarray(0, 1000));
    expect(await damageIn(directory)).toBe(`a block of ${name} does not match its checksum`);
    await rm(join(directory, name));
    expect(await damageIn(directory)).toBe(`its file ${name} is missing`);
  });
});

describe("the corruption check of a LevelDB directory", () => {
  it("detects corruption in each of several tables, although it reuses its read buffers", async () => {
    const directory = await mkdtemp(join(tmpdir(), "quorate-tables-"));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const level = new ClassicLevel(directory, { compression: false });
    for (const [at, bytes] of [90_000, 300, 90_000, 200_000, 50, 7_000].entries()) {
      await level.put(`key ${at}`, "v".repeat(bytes));
      // Only flushes the memtable.
      await level.compactRange("z", "z");
    }
    await level.close();
    const names = (await readdir(directory)).filter((file) => file.endsWith(".ldb"));
    expect(names).toHaveLength(6);
    for (const name of names) {
      const path = join(directory, name);
      const table = await readFile(path);
      const flipped = Buffer.concat([table.subarray(0, 30), Buffer.from("w"), table.subarray(31)]);
      for (const damaged of [flipped, table.subarray(0, -1), Buffer.alloc(0)]) {
        await writeFile(path, damaged);
        expect(await damageIn(directory)).toBe(`a block of ${name} does not match its checksum`);
      }
      await writeFile(path, table);
    }
    expect(await damageIn(directory)).toBeNull();
  });
});
