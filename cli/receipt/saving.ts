/**
 * Saves receipts and evidence, which cannot be signed again after compaction. So they are synced, and commands that
 * name the same file take turns. The file is replaced atomically, so it always exists. They hold values, so they are
 * private.
 */
import { hash } from "node:crypto";
import { lstatSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { PRIVATE_MODE, replaceFile } from "../../platform/replace-file.ts";
import { syncPath } from "../../platform/sync.ts";
import { CommandExit, usageError } from "../terminal/exit.ts";
import { type ReceiptFile, unwritable } from "./receipt-file.ts";

/** A turn takes milliseconds. An older lock is never taken over, because its holder may only be suspended. */
const TURN_MS_MAX = 30_000;
const RETRY_MS = 5;
const NEW_FILE = { flag: "wx", mode: PRIVATE_MODE } as const;

/** Returns the path of the earlier receipt's copy. @throws CommandExit (usage) */
export async function saveReceipt({ name, path }: ReceiptFile, text: string): Promise<string | null> {
  try {
    if (path === null) {
      await writeFile(name, text, { flag: "a" });
      return null;
    }
    const lock = lockOf(path);
    if (!(await takes(lock))) {
      const aside = await createNumbered(path, (numbered) => writeFileSync(numbered, text, NEW_FILE));
      throw usageError(`${name} is locked, so the receipt is in ${aside}; if no other kv is running, remove ${lock}`);
    }
    try {
      const copy = (numbered: string): void => writeFileSync(numbered, readFileSync(path), NEW_FILE);
      const earlier = statSync(path, { throwIfNoEntry: false })?.size ? await createNumbered(path, copy) : null;
      replaceFile(path, text, { isPrivate: true });
      await syncPath(dirname(path));
      return earlier;
    } finally {
      rmSync(lock, { recursive: true, force: true });
    }
  } catch (error) {
    throw error instanceof CommandExit ? error : unwritable(name, error);
  }
}

/** Returns the name of a new file next to the receipt, or else in the current directory. @throws CommandExit (usage) */
export async function saveEvidence(receipt: ReceiptFile | null, text: string): Promise<string> {
  const base = receipt?.path ? receipt.name : "receipt";
  let name = `${base}.evidence`;
  try {
    const create = (): void => writeFileSync(name, text, { ...NEW_FILE, flush: true });
    for (let number = 2; !creates(create); number++) name = `${base}.${number}.evidence`;
    await syncPath(dirname(name));
    return name;
  } catch (error) {
    throw unwritable(name, error);
  }
}

/** Hidden, and unlike any name that a user's own lock may have. */
export function lockOf(path: string): string {
  return join(dirname(path), `.quorate-lock-${hash("sha256", basename(path)).slice(0, 12)}`);
}

/** False if another command has held the lock for too long. */
async function takes(lock: string): Promise<boolean> {
  while (!creates(() => mkdirSync(lock))) {
    const held = lstatSync(lock, { throwIfNoEntry: false });
    if (held && Math.abs(Date.now() - held.mtimeMs) > TURN_MS_MAX) return false;
    await setTimeout(RETRY_MS);
  }
  return true;
}

/** Creates the first free one of `path.1`, `path.2` and so on, and returns it. */
async function createNumbered(path: string, create: (numbered: string) => void): Promise<string> {
  let number = 1;
  while (!creates(() => create(`${path}.${number}`))) number++;
  await syncPath(`${path}.${number}`);
  await syncPath(dirname(path));
  return `${path}.${number}`;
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
