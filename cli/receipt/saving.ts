/**
 * Saves receipts and evidence, which cannot be signed again after compaction. So they are synced, and no step
 * overwrites one, even if several commands name the same file at once.
 */
import { existsSync, statSync } from "node:fs";
import { link, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { syncPath } from "../../platform/sync.ts";
import { inScratchFolder } from "../local/scratch-folder.ts";
import { type ReceiptFile, unwritable } from "./receipt-file.ts";

/** Returns the paths to which earlier receipts have moved. @throws CommandExit (usage) */
export async function saveReceipt({ name, path }: ReceiptFile, text: string): Promise<string[]> {
  const kept: string[] = [];
  try {
    if (path === null) await writeFile(name, text, { flag: "a" });
    else {
      await withStaged(path, text, async (staged) => {
        // Each further round follows another command's receipt.
        while (!(await placed(staged, path))) kept.push(...(await movedAside(path)));
      });
    }
    return kept;
  } catch (error) {
    throw unwritable(name, error);
  }
}

/** Returns the name of a new file next to the receipt, or else in the current directory. @throws CommandExit (usage) */
export async function saveEvidence(receipt: ReceiptFile | null, text: string): Promise<string> {
  const base = receipt?.path ? receipt.name : "receipt";
  let name = `${base}.evidence`;
  try {
    await withStaged(resolve(name), text, async (staged) => {
      for (let number = 2; !(await placed(staged, name)); number++) name = `${base}.${number}.evidence`;
    });
    return name;
  } catch (error) {
    throw unwritable(name, error);
  }
}

/** The text is on disk before it gets a name, and has the mode of the file at `path`. */
async function withStaged(path: string, text: string, place: (staged: string) => Promise<void>): Promise<void> {
  const mode = statSync(path, { throwIfNoEntry: false })?.mode;
  await inScratchFolder(dirname(path), async (folder) => {
    const staged = join(folder, "text");
    await writeFile(staged, text, { mode, flush: true });
    await place(staged);
  });
  await syncPath(dirname(path));
}

/** False if the name is taken. Unlike a rename, a link checks that in the same step. */
async function placed(staged: string, path: string): Promise<boolean> {
  try {
    await link(staged, path);
  } catch (error) {
    if (hasCode(error, "EEXIST") || existsSync(path)) return false;
    // FAT and some network file systems have no links.
    await rename(staged, path);
  }
  return true;
}

/** Frees `path`, and returns where its content is now, if it had any. */
async function movedAside(path: string): Promise<string[]> {
  let number = 1;
  while (!(await succeeds(writeFile(`${path}.${number}`, "", { flag: "wx" }), "EEXIST"))) number++;
  const aside = `${path}.${number}`;
  const isEmpty = (): boolean => !statSync(aside, { throwIfNoEntry: false })?.size;
  try {
    // Another command may have moved it first.
    await succeeds(rename(path, aside), "ENOENT");
    return isEmpty() ? [] : [aside];
  } finally {
    if (isEmpty()) await rm(aside);
  }
}

async function succeeds(step: Promise<void>, allowedCode: string): Promise<boolean> {
  try {
    await step;
    return true;
  } catch (error) {
    if (hasCode(error, allowedCode)) return false;
    throw error;
  }
}

function hasCode(error: unknown, code: string): boolean {
  return (error as NodeJS.ErrnoException).code === code;
}
