import { link, mkdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { sizeBytes } from "../../../../storage/base/files.ts";
import { temporary } from "../directories.ts";

test("measuring a directory's disk usage splits a hard-linked file's size between its links, rounding down", async () => {
  const folder = await temporary();
  onTestFinished(() => rm(folder, { recursive: true }));
  const [live, copy] = [join(folder, "live"), join(folder, "copy")];
  for (const directory of [live, copy]) await mkdir(directory);
  await writeFile(join(live, "table"), new Uint8Array(101));
  expect(await sizeBytes(live)).toBe(101);
  await link(join(live, "table"), join(copy, "table"));
  expect([await sizeBytes(live), await sizeBytes(copy), await sizeBytes(folder)]).toEqual([50, 50, 100]);
});
