import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { longTestFiles } from "../../long-files.ts";

const importOf = (path: string): string => `import { searched } from ${JSON.stringify(path)};`;

test("the long run takes the long tests and all that search, also through another file, and no others", () => {
  const root = mkdtempSync(join(tmpdir(), "quorate-long-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const files = {
    "test/long.ts": "",
    "test/slow.long.test.ts": "",
    "test/a/direct.test.ts": importOf("../long.ts"),
    "test/a/contract.ts": importOf("../long.ts"),
    "test/b/indirect.test.ts": importOf("../a/contract.ts"),
    "test/b/long.ts": "",
    "test/b/short.test.ts": importOf("./long.ts"),
  };
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  }
  expect(longTestFiles(root)).toEqual(["test/a/direct.test.ts", "test/b/indirect.test.ts", "test/slow.long.test.ts"]);
});
