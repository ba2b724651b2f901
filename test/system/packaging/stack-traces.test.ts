// Tier: system
/** Stack traces of the built package name functions and source files (platform/stack-sources.ts). */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import { TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { compiled, Program, run } from "../../support/programs.ts";

test.each(["cli/main", "server/main"] as const)("an uncaught exception in %s names its source file", async (name) => {
  const bug = join(temporaryFolder(), "bug.cjs");
  writeFileSync(bug, 'process.exit = () => { throw new Error("a bug"); };');
  const program = new Program(process.execPath, ["--require", bug, fileURLToPath(compiled(name)), "--version"]);
  expect(await program.exited).toMatchObject({ code: 1 });
  expect(program.stderr).toContain(` [${name}.ts]`);
});

test("a replica that halts logs the functions and source files of its stack", async () => {
  const cluster = await TestCluster.create({ replicas: 1 });
  const file = join(cluster.folder, "buggy.mjs");
  writeFileSync(
    file,
    `import { serve } from "${new URL("./index.js", compiled("server/main"))}";
    const quiet = () => {};
    const trace = () => { if (process.stdout.bytesWritten > 0) throw new Error("a bug after the ready line"); };
    const logger = { trace, info: quiet, warn: quiet, error: ({ stack = [] }) => console.error(stack.join("\\n")) };
    const service = () => ({ load: quiet, execute: (command) => command, query: () => null });
    process.exit(await serve({ config: process.argv[2], service, logger }));`,
  );
  cluster.configure(0, { logLevel: "trace" });
  const { code, stderr } = await run(pathToFileURL(file), [join(cluster.home(0), "node.yaml")]);
  expect(code).toBe(1);
  expect(stderr).toMatch(/^at Driver\.guard \(.*:\d+\) \[server\/replica\/driver\.ts\]$/m);
});
