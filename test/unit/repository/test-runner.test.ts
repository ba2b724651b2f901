import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { TestModule, TestSpecification } from "vitest/node";
import { EXTERNAL, GROUPS, LEFT_OUT, SLOW_UNITS, SOAK_GROUPS } from "../../runner/groups.ts";
import { progressReporter } from "../../runner/progress.ts";

const root = join(import.meta.dirname, "../../..");
const FILES = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
  .map((path) => `test/${path.replaceAll("\\", "/")}`)
  .filter((path) => path.endsWith(".test.ts") && !/^test\/(?:soak|deploy)\//.test(path));

const matches = (file: string) => (pattern: string) => file.startsWith(pattern.split("**")[0] ?? "");
const groupsOf = (file: string) =>
  [...GROUPS, ...SOAK_GROUPS].filter(
    ({ include, exclude }) => include.some(matches(file)) && !exclude.some(matches(file)),
  );

test("every test file that is not left to the soak is in exactly one of the test runner's groups, and every listed file exists", () => {
  expect(FILES.filter((file) => groupsOf(file).length !== (LEFT_OUT.includes(file) ? 0 : 1))).toEqual([]);
  expect(
    [...SLOW_UNITS, ...EXTERNAL, ...LEFT_OUT].filter((pattern) => !FILES.some((file) => matches(file)(pattern))),
  ).toEqual([]);
});

test("every test that imports the support for old releases or a browser is in the external group", () => {
  const needing = FILES.filter((file) =>
    /from ".*\/support\/(?:released-package|chromium|control-plane)\.ts"/.test(readFileSync(join(root, file), "utf8")),
  );
  expect(needing.length).toBeGreaterThan(10);
  expect(needing.filter((file) => !EXTERNAL.some(matches(file)))).toEqual([]);
});

test("the CI workflow runs every test group", () => {
  const listed = /group: \[(.*)\]/.exec(readFileSync(join(root, ".github/workflows/ci.yml"), "utf8"))?.[1];
  expect(listed?.split(/,? /).sort()).toEqual(GROUPS.map(({ name }) => name).sort());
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
