import { mkdtempSync, rmSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { ChunkBuilder, decodeChunk } from "../../../protocol/ordering/image.ts";
import { ImageFile } from "../../../server/snapshot/image-file.ts";
import { ScratchState } from "../../../server/snapshot/scratch-state.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-scratch-"));
afterAll(() => rmSync(folder, { recursive: true }));

const KEYS = Array.from({ length: 60 }, (_, at) => `k${at}\xe9`).sort();
const sorted = (model: Map<string, string>): [string, string][] => [...model].sort(([a], [b]) => (a < b ? -1 : 1));
const textOf = (value: Uint8Array | undefined): string | undefined => value && latin1(value);

async function appendAll(target: Pick<ImageFile, "append">, model: Map<string, string>): Promise<void> {
  const builder = new ChunkBuilder();
  for (const left = sorted(model); left.length > 0;) {
    for (const [key, value] of left.splice(0, 7)) builder.add(key, bytesOf(value));
    const chunk = builder.take() as Uint8Array;
    await target.append(chunk, decodeChunk(chunk));
  }
}

test("a scratch state reads as its image with all later changes", async () => {
  const key = fc.constantFrom(...KEYS);
  // Large values end LevelDB's pages early.
  const value = fc.constantFrom("", "\0", "\x01", "a".repeat(900), "b".repeat(9_000));
  const image = fc.array(fc.tuple(key, value), { maxLength: 60, size: "max" });
  const changes = fc.array(fc.tuple(key, fc.option(value, { freq: 3 })), { maxLength: 60, size: "max" });
  const property = fc.property(image, changes, key, async (entries, written, middle) => {
    const model = new Map<string, string>(entries);
    const state = await ScratchState.open(folder);
    try {
      await appendAll(state, model);
      await state.write(written.map(([name, text]) => [name, text === null ? null : bytesOf(text)]));
      for (const [name, text] of written) text === null ? model.delete(name) : model.set(name, text);
      expect(KEYS.map((name) => textOf(state.get(name)))).toEqual(KEYS.map((name) => model.get(name)));
      for (const from of ["", middle]) {
        const found: [string, string][] = [];
        for await (const [name, bytes] of state.entries(from)) found.push([name, latin1(bytes)]);
        expect(found).toEqual(sorted(model).filter(([name]) => name >= from));
      }
    } finally {
      await state.close();
    }
  });
  await fc.assert(property, { seed: 1, numRuns: 25 });
});

test("an image file returns values that outlast the next read, and reports a truncation", async () => {
  const model = new Map(KEYS.filter((_, at) => at % 4 > 0).map((key) => [key, key.repeat(200)]));
  const path = join(folder, "image");
  const image = await ImageFile.create(path);
  await appendAll(image, model);
  expect(KEYS.map((key) => image.get(key)).map(textOf)).toEqual(KEYS.map((key) => model.get(key)));
  truncateSync(path, 100);
  expect(() => image.get("z")).toThrow("truncated");
  await expect(image.pages("").next()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await image.close();
});
