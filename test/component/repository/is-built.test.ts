// Tier: component
/** `npm start` builds only if the build is missing or outdated. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

const SCRIPT = "build/is-built.mjs";
const BUILT = "dist/LICENSES.txt";
const SOURCE = "server/replica/a.ts";

function write(path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, "");
}

test.each([
  ["reuses the build after a cluster has written its data", ".kv/cluster.json", write, 0],
  ["builds after a source was edited", SOURCE, write, 1],
  ["builds after a source was deleted", SOURCE, rmSync, 1],
  ["builds if the last build is incomplete", BUILT, rmSync, 1],
])("npm start %s", (_, path, change: (path: string) => void, code) => {
  const root = mkdtempSync(join(tmpdir(), "quorate-built-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  cpSync(join(import.meta.dirname, "../../..", SCRIPT), join(root, SCRIPT));
  for (const file of [SOURCE, BUILT]) write(join(root, file));
  for (const entry of readdirSync(root, { recursive: true, encoding: "utf8" })) utimesSync(join(root, entry), 1, 1);
  utimesSync(join(root, BUILT), 2, 2);
  change(join(root, path));
  const result = spawnSync(process.execPath, [join(root, SCRIPT), "--current"], { encoding: "utf8" });
  expect(result).toMatchObject({ status: code, stderr: "" });
});
