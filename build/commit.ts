/** Finds the commit that a build reports (platform/version.ts). */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";

/**
 * Null if git is missing or `root` is not the top of a checkout: a source archive may be unpacked inside another
 * repository.
 */
export function commitOf(root: string): string | null {
  if (!existsSync(join(root, ".git"))) return null;
  const args = ["describe", "--always", "--abbrev=8", "--exclude=*", "--dirty=.dirty"];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}
