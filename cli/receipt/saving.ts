/**
 * Saves receipts and evidence, which cannot be signed again after compaction. So they are synced, and commands that
 * name the same file take turns. The file is replaced atomically, so it always exists and keeps its mode.
 */
import { hash } from "node:crypto";
import { constants, copyFileSync, existsSync, lstatSync, mkdirSync, rmSync, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { setTimeout } from "node:timers/promises";
import { replaceFile } from "../../platform/replace-file.ts";
import { syncPath } from "../../platform/sync.ts";
import { type ReceiptFile, unwritable } from "./receipt-file.ts";

/** A turn takes milliseconds, so a lock of this age was left by a command that was killed. */
const ABANDONED_MS = 30_000;
const RETRY_MS = 5;

/** Returns the path of the earlier receipt's copy. @throws CommandExit (usage) */
export async function saveReceipt({ name, path }: ReceiptFile, text: string): Promise<string | null> {
  try {
    if (path === null) {
      await writeFile(name, text, { flag: "a" });
      return null;
    }
    return await inTurn(path, async () => {
      const copy = await keepEarlier(path);
      replaceFile(path, text);
      return copy;
    });
  } catch (error) {
    throw unwritable(name, error);
  }
}

/** Returns the name of a new file next to the receipt, or else in the current directory. @throws CommandExit (usage) */
export async function saveEvidence(receipt: ReceiptFile | null, text: string): Promise<string> {
  const base = receipt?.path ? receipt.name : "receipt";
  let name = `${base}.evidence`;
  try {
    await inTurn(resolve(name), () => {
      for (let number = 2; existsSync(name); number++) name = `${base}.${number}.evidence`;
      replaceFile(name, text);
    });
    return name;
  } catch (error) {
    throw unwritable(name, error);
  }
}

/** Hidden, and unlike any name that a user's own lock may have. */
export function lockOf(path: string): string {
  return join(dirname(path), `.quorate-lock-${hash("sha256", basename(path)).slice(0, 12)}`);
}

async function keepEarlier(path: string): Promise<string | null> {
  if (!statSync(path, { throwIfNoEntry: false })?.size) return null;
  let number = 1;
  while (!creates(() => copyFileSync(path, `${path}.${number}`, constants.COPYFILE_EXCL))) number++;
  await syncPath(`${path}.${number}`);
  return `${path}.${number}`;
}

/** Runs `save` while no other command saves to `path`, and then syncs the folder. */
async function inTurn<T>(path: string, save: () => T | Promise<T>): Promise<T> {
  const lock = lockOf(path);
  const unlock = (): void => rmSync(lock, { recursive: true, force: true });
  while (!creates(() => mkdirSync(lock))) {
    const held = lstatSync(lock, { throwIfNoEntry: false });
    if (held && Math.abs(Date.now() - held.mtimeMs) > ABANDONED_MS) unlock();
    else await setTimeout(RETRY_MS);
  }
  try {
    const saved = await save();
    await syncPath(dirname(path));
    return saved;
  } finally {
    unlock();
  }
}

/** False if the name is taken. */
function creates(create: () => void): boolean {
  try {
    create();
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}
