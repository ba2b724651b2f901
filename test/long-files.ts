import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** The files of `npm run test:long`: `*.long.test.ts`, and tests that import `long.ts`, themselves or through other files of `test/`. */
export function longTestFiles(root: string): string[] {
  const files = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .map((file) => join("test", file));
  const imports = files.flatMap((file) => {
    const found = readFileSync(join(root, file), "utf8").matchAll(/(?:from |import\(?\s*)"(\.[^"]*)"/g);
    return [...found].map(([, path = ""]) => ({ file, imported: join(dirname(file), path) }));
  });
  // A set's loop also visits what is added meanwhile.
  const searching = new Set(["test/long.ts"]);
  for (const known of searching) {
    for (const { file, imported } of imports) if (imported === known) searching.add(file);
  }
  return files
    .filter((file) => file.endsWith(".long.test.ts") || (file.endsWith(".test.ts") && searching.has(file)))
    .sort();
}
