/**
 * Hunts with the tests of its own tree. One process serves all orders, so that only the files with the bug are
 * transformed again. Every order gets a new thread, which loads all modules anew.
 */
import { on } from "node:events";
import { existsSync, statSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { BaseSequencer, createVitest, type Reporter, type TestCase, type TestSpecification } from "vitest/node";
import { type Finding, howTestFailed, isChecked, type Order, type Report, type TestPlace } from "./finding.ts";
import { ROOT } from "./tree.ts";

const orders = on(process, "message") as AsyncIterable<[Order]>;
let checked = false;

function say(report: Report): void {
  process.send?.(report);
}

function report(found: Finding): void {
  say({ found });
  if (checked || !isChecked(found)) return;
  checked = true;
  void vitest.cancelCurrentRun("test-failure");
}

function placeOf(test: TestCase): TestPlace {
  return { file: relative(ROOT, test.module.moduleId), test: test.fullName };
}

const reporter: Reporter = {
  onTestModuleQueued: ({ moduleId }) => say({ at: { file: relative(ROOT, moduleId), test: "" } }),
  onTestCaseReady: (test) => say({ at: placeOf(test) }),
  onTestCaseResult(test) {
    const [error] = test.result().errors ?? [];
    if (error) report({ place: placeOf(test), how: howTestFailed(error), message: error.message });
  },
  onTestRunEnd(modules, unhandled) {
    for (const module of modules) {
      const suites = [module, ...module.children.allSuites()];
      const [error] = [...suites.flatMap((suite) => suite.errors()), ...unhandled];
      const place = { file: relative(ROOT, module.moduleId), test: "" };
      if (error) report({ place, how: "crash", message: error.message });
    }
  },
};

class AsOrdered extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return files;
  }
}

process.env.QUORATE_LONG = "1";
const vitest = await createVitest(
  "test",
  // A thread cannot have options of V8.
  { root: ROOT, watch: false, pool: "threads", execArgv: [], maxWorkers: 1, cache: false, reporters: [reporter] },
  { test: { sequence: { sequencer: AsOrdered } } },
);
await vitest.standalone();

function patternOf(test: string): string {
  return test.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&").replaceAll(" > ", "(?: >)? ");
}

/** Single tests run together, each file once. */
function ofTests(places: readonly TestPlace[]): TestSpecification[] {
  const files = [...new Set(places.map(({ file }) => file))].filter((file) => existsSync(join(ROOT, file)));
  return files.map((file) => {
    const names = places.filter((place) => place.file === file).map(({ test }) => patternOf(test));
    const testNamePattern = new RegExp(`^(?:${names.join("|")})$`);
    return vitest.getRootProject().createSpecification(join(ROOT, file), { testNamePattern });
  });
}

/** The file that is named after a changed one comes first, and small files before large ones. */
async function ofFiles(places: readonly TestPlace[], changed: readonly string[]): Promise<TestSpecification[]> {
  if (places.length === 0) return [];
  const found = await vitest.globTestSpecifications(places.map(({ file }) => file));
  const names = changed.map((path) => basename(path, ".ts"));
  const rank = ({ moduleId }: TestSpecification): number =>
    names.includes(basename(moduleId, ".test.ts")) ? 0 : statSync(moduleId).size;
  return found.sort((one, other) => rank(one) - rank(other));
}

for await (const [{ places, changed }] of orders) {
  for (const file of changed) vitest.invalidateFile(join(ROOT, file));
  checked = false;
  const all = places.filter((place) => typeof place !== "number");
  const tests = all.filter(({ test }) => test !== "");
  const files = all.filter(({ test }) => test === "");
  for (const specifications of [ofTests(tests), await ofFiles(files, changed)]) {
    if (!checked && specifications.length > 0) await vitest.runTestSpecifications(specifications);
  }
  say("done");
}
