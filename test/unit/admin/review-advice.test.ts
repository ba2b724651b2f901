/** Many commands and the console show a review, so its texts cannot assume the options of one command. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

test("a review's sentences name no option but --force, except as part of a command", () => {
  const files = globSync(join(import.meta.dirname, "../../../admin/review/**/*.ts"));
  const named = files.flatMap((file) => {
    const code = readFileSync(file, "utf8").replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$|\bkv [^;\n]*/gm, "");
    return code.match(/(?<=[a-z] )--[a-z-]+/g) ?? [];
  });
  expect(new Set(named)).toEqual(new Set(["--force"]));
});
