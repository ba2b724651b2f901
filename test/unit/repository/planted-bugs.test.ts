/** The list of planted bugs keeps up with the code: each of them still applies, so that none is hunted in vain. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { describe, expect, it } from "vitest";
import { PLANTED_BUGS } from "../../mutations/all.ts";
import { changed, planted } from "../../mutations/mutation.ts";

const root = join(import.meta.dirname, "../../..");

describe("planted bugs", () => {
  it("each changes text that occurs exactly once in the tree as it is, and leaves code that compiles", () => {
    const read = (file: string): string => readFileSync(join(root, file), "utf8");
    const problems: string[] = [];
    for (const bug of PLANTED_BUGS) {
      try {
        for (const [file, text] of planted(bug, read)) {
          if (text === read(file)) problems.push(`${bug.name} changes nothing`);
          if (file.endsWith(".ts")) transformSync(text, { loader: "ts" });
        }
      } catch (error) {
        problems.push(`${bug.name}: ${error}`);
      }
    }
    expect(problems).toEqual([]);
  });

  it("name test files that exist", () => {
    const files = PLANTED_BUGS.map(({ foundBy }) => foundBy).filter((finder) => typeof finder === "string");
    expect(files.filter((file) => !existsSync(join(root, file)))).toEqual([]);
  });

  it("have names of their own, and are more than a few", () => {
    const names = PLANTED_BUGS.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
    expect(names.length).toBeGreaterThanOrEqual(30);
  });

  it("a change that does not fit, or fits twice, is refused", () => {
    const change = { file: "a.ts", find: "b", replace: "c" };
    expect(changed("abc", change)).toBe("acc");
    expect(changed("a(\n  b)", { ...change, find: "( b)" })).toBe("ac");
    expect(() => changed("ac", change)).toThrow("a.ts: found 0 times");
    expect(() => changed("abbc", change)).toThrow("a.ts: found 2 times");
  });
});
