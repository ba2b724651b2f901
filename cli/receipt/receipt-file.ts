/** The file for a receipt. It must be new, empty, an earlier receipt, or a pipe or device. */

import { accessSync, constants, realpathSync, rmdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { readLimited } from "../../platform/read-limited.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { RECEIPT_FIRST_LINE } from "../../protocol/proofs/receipt.ts";
import { isStdout } from "../input/piped-files.ts";
import { newScratchFolder } from "../local/scratch-folder.ts";
import { CommandExit, usageError } from "../terminal/exit.ts";

/** Paths under /dev and /proc are written in place, not replaced. */
const SYSTEM_FOLDERS = /^\/(?:dev\/(?!shm\/)|proc\/)/;

export interface ReceiptFile {
  readonly name: string;
  /** The resolved path; null for a pipe or a device. */
  readonly path: string | null;
}

/** Checks that the file can be written, and changes nothing. @throws CommandExit (usage) */
export function receiptFileAt(name: string): ReceiptFile {
  // stdout also carries the command's result, which would corrupt the receipt.
  if (name === "" || isStdout(name)) throw usageError(`the receipt needs a file name, not "${name}"`);
  try {
    const stat = statSync(name, { throwIfNoEntry: false });
    if (stat?.isDirectory() || /[\\/]$/.test(name)) {
      throw usageError(`${name} is a directory; specify a file in it, like ${join(name, "receipt.txt")}`);
    }
    if (stat?.isSocket()) throw usageError(`${name} is a socket; specify a file or a pipe`);
    if (stat) accessSync(name, constants.W_OK);
    if (stat && (!stat.isFile() || SYSTEM_FOLDERS.test(resolve(name)))) return { name, path: null };
    if (stat && stat.size > 0 && !isReceipt(name)) {
      throw usageError(`${name} exists and is not a receipt, so it will not be overwritten; choose another file`);
    }
    const path = stat ? realpathSync(name) : resolve(name);
    rmdirSync(newScratchFolder(dirname(path)));
    return { name, path };
  } catch (error) {
    throw error instanceof CommandExit ? error : unwritable(name, error);
  }
}

function isReceipt(path: string): boolean {
  return readLimited(path, RECEIPT_FIRST_LINE.length).toString("latin1").startsWith(RECEIPT_FIRST_LINE);
}

export function unwritable(name: string, cause: unknown): CommandExit {
  return usageError(`cannot write ${name} ${systemCause(cause)}`);
}
