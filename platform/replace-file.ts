/** Replaces a small file atomically: readers see the old content or the new, also after a full disk. */
import { randomBytes } from "node:crypto";
import { renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** Only the owner may read and write. */
export const PRIVATE_MODE = 0o600;

/**
 * The file keeps its mode, unless it `isPrivate`; `newMode` is for a new one. With `flush`, the content is on disk
 * before it has the name.
 */
export function replaceFile(
  path: string,
  content: string | Uint8Array,
  { flush = true, newMode = 0o666, isPrivate = false } = {},
): void {
  const staged = join(dirname(path), `.quorate-${randomBytes(6).toString("hex")}`);
  const mode = isPrivate ? PRIVATE_MODE : (statSync(path, { throwIfNoEntry: false })?.mode ?? newMode);
  try {
    writeFileSync(staged, content, { flag: "wx", mode, flush });
    renameSync(staged, path);
  } finally {
    rmSync(staged, { force: true });
  }
}
