/** Where large temporary files go. */
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { expect, test } from "vitest";
import { inScratchSpace } from "../../../../cli/local/scratch-space.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { folderPerTest } from "../streams.ts";

const folder = folderPerTest();
const FULL = new QuorateError("STORAGE_FAILED", "full", { store: "scratch" });

test("temporary files go to TMPDIR if their folder cannot be created next to the data", async () => {
  expect(await inScratchSpace(folder.in("missing"), 0, async (path) => dirname(path))).toBe(tmpdir());
});

test.for([
  ["is repeated in TMPDIR if its volume fills", FULL, false, 2, "set TMPDIR"],
  ["is not repeated after it had effects", FULL, true, 1, "set TMPDIR"],
  ["is not repeated after another error", new Error("damaged"), false, 1, "damaged"],
] as const)("a task with temporary files %s", async ([, error, commits, tries, text]) => {
  const parents: string[] = [];
  const task = inScratchSpace(folder.path, 0, (path, commit) => {
    parents.push(dirname(path));
    if (commits) commit();
    return Promise.reject(error);
  });
  await expect(task).rejects.toThrow(text);
  expect(parents).toEqual([folder.path, tmpdir()].slice(0, tries));
});
