import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { TestModule, TestSpecification } from "vitest/node";
import { listGroups, parseTier, TEST_FILES } from "../../runner/groups.ts";
import { progressReporter } from "../../runner/progress.ts";

const root = join(import.meta.dirname, "../../..");

test("a test file states its tier in its first line, and is otherwise a unit test", () => {
  expect(parseTier("a", "import x;")).toMatchObject({ tier: "unit", soakOnly: false });
  expect(parseTier("a", "// Tier: slow-unit\nimport x;")).toMatchObject({ tier: "slow-unit", soakOnly: false });
  expect(parseTier("a", "// Tier: system, soak only\r\n")).toMatchObject({ tier: "system", soakOnly: true });
  expect(() => parseTier("a", "// Tier: slow\n")).toThrow('a: there is no tier "slow"');
  expect(() => parseTier("a", "import x;\n// Tier: system\n")).toThrow("first line");
});

test("no test file outside test/unit and test/scenario lacks its tier", () => {
  expect(TEST_FILES.filter(({ path, tier }) => tier === "unit" && !/^test\/(?:unit|scenario)\//.test(path))).toEqual(
    [],
  );
});

test("every test that imports the support for old releases or a browser is in the external group", () => {
  const needing = TEST_FILES.filter(({ path }) =>
    /from ".*\/support\/(?:released-package|chromium|firefox|control-plane)\.ts"/.test(
      readFileSync(join(root, path), "utf8"),
    ),
  );
  expect(needing.length).toBeGreaterThan(10);
  expect(needing.filter(({ tier, soakOnly }) => tier !== "external" && tier !== "deploy" && !soakOnly)).toEqual([]);
});

test("every run of a property is awaited, because its failure would otherwise not fail its test", () => {
  const floating = /(?<!await )\bfc\s*\.(?:assert|sample)\(/;
  const sources = globSync("test/**/*.ts", { cwd: root });
  expect(sources.length).toBeGreaterThan(TEST_FILES.length);
  expect(sources.filter((path) => floating.test(readFileSync(join(root, path), "utf8")))).toEqual([]);
});

test("the CI workflow runs every test group", () => {
  const listed = /group: \[(.*)\]/.exec(readFileSync(join(root, ".github/workflows/ci.yml"), "utf8"))?.[1];
  expect(listed?.split(/,? /).sort()).toEqual(
    listGroups({ soak: false })
      .map(({ name }) => name)
      .sort(),
  );
});

test("the test reporter prints progress at most every 5 s, and then the slowest files", () => {
  const lines: string[] = [];
  let nowMs = 0;
  const reporter = progressReporter({
    showsProgress: true,
    slowest: 2,
    print: (line) => lines.push(line),
    nowMs: () => nowMs,
  });
  reporter.onTestRunStart?.(new Array<TestSpecification>(3));
  for (const [file, duration, ok] of [
    ["a", 2_000, false],
    ["b", 4_000, true],
    ["c", 1_000, true],
  ] as const) {
    nowMs += duration;
    const module = { relativeModuleId: file, ok: () => ok, diagnostic: () => ({ duration, collectDuration: 0 }) };
    reporter.onTestModuleEnd?.(module as TestModule);
  }
  reporter.onTestRunEnd?.([], [], "failed");
  expect(lines).toEqual(["6 s: 2 of 3 files, 1 failed; last: b", "Slowest files:", "    4.0 s  b", "    2.0 s  a"]);
});
