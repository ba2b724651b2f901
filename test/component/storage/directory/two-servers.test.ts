// Tier: component
/** Two servers that start together on a damaged journal (docs/internals/formats.md). */
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { readdir, rm, writeFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { openStorage } from "../../../../storage/directory/on-disk.ts";
import { fill, temporary } from "../../../unit/storage/directories.ts";
import { FOUNDING } from "../../../unit/storage/history.ts";

let root: string;
let directory: string;
beforeEach(async () => {
  root = await temporary();
  directory = join(root, "data");
  await fill(directory, { perSession: 2, sessions: 1, bytes: 10 });
  await writeFile(join(directory, "journal", "CURRENT"), "damaged");
});
afterEach(async () => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  await rm(root, { recursive: true, force: true });
});

const open = () => openStorage({ directory, founding: FOUNDING });

function openInOtherProcess(): unknown {
  const child = fileURLToPath(new URL("../open-child.ts", import.meta.url));
  return JSON.parse(execFileSync(process.execPath, [child, directory], { encoding: "utf8" }));
}

it("keeps the new journal with which another server has replaced the damaged one", async () => {
  const { closeSync } = fs;
  // The first file that this process reads is the damaged one.
  vi.spyOn(fs, "closeSync").mockImplementationOnce((file) => {
    closeSync(file);
    openInOtherProcess();
  });
  syncBuiltinESMExports();
  await expect(open()).rejects.toMatchObject({ code: "STORAGE_LOCKED" });
  expect(await readdir(join(directory, "aside"))).toEqual(["journal-1"]);
  const storage = await open();
  await storage.close();
  expect(storage.repairs).toEqual([]);
});

it("keeps another server out until the damaged journal is moved aside", async () => {
  const { rename } = fs.promises;
  let other: unknown;
  vi.spyOn(fs.promises, "rename").mockImplementationOnce((from, to) => {
    other = openInOtherProcess();
    return rename(from, to);
  });
  syncBuiltinESMExports();
  await (await open()).close();
  expect(other).toEqual({ code: "STORAGE_LOCKED" });
  expect((await readdir(directory)).sort()).toEqual(["aside", "journal", "state"]);
});
