/**
 * Runs test files in its own tree. One process serves all searches, so that only changed files are transformed again.
 * Each search gets a new thread, which reloads all modules.
 */
import { on } from "node:events";
import { join } from "node:path";
import { createVitest, type Reporter } from "vitest/node";
import config from "../../vitest.config.ts";
import { howFailed, type Report, type TestSearch } from "./finding.ts";
import { escaped } from "./mutation.ts";
import { ROOT } from "./tree.ts";

const searches = on(process, "message") as AsyncIterable<[TestSearch & { changed: string[] }]>;

function say(report: Report): void {
  process.send?.(report);
}

const reporter: Reporter = {
  onTestCaseReady: (test) => say({ at: test.fullName }),
  onTestCaseResult(test) {
    const [error] = test.result().errors ?? [];
    if (error) say({ found: { at: test.fullName, how: howFailed(error), message: error.message } });
  },
  onTestRunEnd(modules, unhandled) {
    const suites = modules.flatMap((module) => [module, ...module.children.allSuites()]);
    const [error] = [...suites.flatMap((suite) => suite.errors()), ...unhandled];
    if (!error) return;
    say({ found: { at: "", how: howFailed(error) === "invalid" ? "invalid" : "crash", message: error.message } });
  },
};

// A thread cannot have V8 options, and planted code does not belong in the module cache.
const { projects: _, execArgv: __, experimental: ___, ...test } = config.test ?? {};
const vitest = await createVitest(
  "test",
  { root: ROOT, config: false, watch: false, pool: "threads", maxWorkers: 1, cache: false, bail: 1 },
  { ...config, test: { ...test, reporters: [reporter] } },
);
await vitest.standalone();

for await (const [{ file, titles, changed }] of searches) {
  for (const path of changed) vitest.invalidateFile(join(ROOT, path));
  const patterns = titles.map((title) => `^${escaped(title).replaceAll(" > ", "(?: >)? ")}$`);
  const testNamePattern = new RegExp(patterns.join("|"));
  await vitest.runTestSpecifications([
    vitest.getRootProject().createSpecification(join(ROOT, file), { testNamePattern }),
  ]);
  say("done");
}
