/** `npm run wrap` wraps the repository's comments and prose. With `--check`, it only lists the files that need it. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { posix } from "node:path";
import { canWrap, wrapFile } from "./files.ts";
import { COLUMNS } from "./prose.ts";

/** Other folders may hold a developer's data. Git cannot be asked, because a source archive has no repository. */
const FOLDERS =
  ".ci .github admin apps build cli client deploy docs examples platform protocol server storage test".split(" ");

function listFiles(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (entry.isFile()) return [path];
    const isOurs = folder === "." ? FOLDERS.includes(path) : entry.name !== "node_modules";
    return entry.isDirectory() && isOurs ? listFiles(path) : [];
  });
}

for (const path of listFiles(".").filter(canWrap)) {
  const text = readFileSync(path, "utf8");
  const wrapped = wrapFile(path, text);
  if (wrapped === text) continue;
  if (process.argv.includes("--check")) {
    console.error(`${path} has text beyond ${COLUMNS} columns; run: npm run wrap`);
    process.exitCode = 1;
  } else writeFileSync(path, wrapped);
}
