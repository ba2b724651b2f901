// Exit code 0 lets a script skip the build. npm runs `prepare` also for each `npx kv` in a checkout, which should use
// the build that is there. `npm start` passes --current, and uses it unless a source has changed since. Plain
// JavaScript, so that it starts quickly.
import { lstatSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const SOURCE_FOLDERS = ["admin", "apps", "build", "cli", "client", "platform", "protocol", "server", "storage"];
const SOURCES = [...SOURCE_FOLDERS, "package.json", "package-lock.json", "tsconfig.json"];

const statOf = (path) => lstatSync(join(ROOT, path), { throwIfNoEntry: false });

/** A folder's own time shows deleted and renamed files. */
function hasChanged(path, sinceMs) {
  const stat = statOf(path);
  if (!stat) return false;
  if (stat.mtimeMs >= sinceMs) return true;
  return stat.isDirectory() && readdirSync(join(ROOT, path)).some((name) => hasChanged(join(path, name), sinceMs));
}

function isUsable() {
  // The build writes this file last.
  const built = statOf("dist/LICENSES.txt");
  if (!built) return false;
  if (process.argv.includes("--current")) return !SOURCES.some((path) => hasChanged(path, built.mtimeMs));
  return process.env.npm_command === "exec";
}

process.exit(isUsable() ? 0 : 1);
