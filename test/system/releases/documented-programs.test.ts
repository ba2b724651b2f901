// Tier: external
/** The programs in the manual and the examples of the last release compile and run, unchanged, with today's package. */

import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ANY_SIZE, TestCluster, temporaryFolder } from "../../support/cluster.ts";
import { runProgram } from "../../support/guide-reader.ts";
import { blocksOf, PROGRAM_PAGES, programOf } from "../../support/pages.ts";
import { run } from "../../support/programs.ts";
import { LAST_RELEASE, MISSING, releasedPrograms, SKIPPED } from "../../support/released-package.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const RELEASED = new URL("../..", releasedPrograms(LAST_RELEASE).sdk);
const LONG = { timeout: 300_000 };

/** Of these pages, each block that begins with an import is a program. */
const PAGES_WITH_PROGRAMS = ["docs/guides/own-service.md", "docs/reference/client.md", "docs/reference/server.md"];

const released = (path: string): string => new URL(path, RELEASED).href;

/** A project with the released programs, in which "quorate" is this checkout. */
function writeProject(folder: string): void {
  mkdirSync(join(folder, "node_modules/@types"), { recursive: true });
  symlinkSync(ROOT, join(folder, "node_modules/quorate"));
  for (const name of ["@types/node", "zod"])
    symlinkSync(join(ROOT, "node_modules", name), join(folder, "node_modules", name));
  cpSync(new URL("examples", RELEASED), join(folder, "examples"), { recursive: true });
  const blocks = PAGES_WITH_PROGRAMS.flatMap((page) => blocksOf(released(page), "ts"));
  const programs = [
    ...blocks.filter((code) => code.startsWith("import ")),
    ...PROGRAM_PAGES.map((page) => programOf(released(page))),
  ];
  for (const [at, program] of programs.entries()) writeFileSync(join(folder, `program${at}.ts`), program);
  const compilerOptions = {
    target: "ES2023",
    module: "NodeNext",
    strict: true,
    types: ["node"],
    rewriteRelativeImportExtensions: true,
  };
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
}

describe.skipIf(MISSING)(`with today's package, the last release's${SKIPPED}`, () => {
  const project = MISSING ? "" : temporaryFolder((remove) => afterAll(() => remove()));
  const example = (path: string): URL => pathToFileURL(join(project, "examples", path));

  beforeAll(async () => {
    writeProject(project);
    const tsc = pathToFileURL(join(ROOT, "node_modules/typescript/bin/tsc"));
    expect(await run(tsc, [], { cwd: project, timeoutMs: 240_000 })).toMatchObject({ code: 0, stdout: "" });
  }, LONG.timeout);

  test("documented programs and recipes compile", () => {
    expect(readdirSync(project).filter((name) => name.endsWith(".js"))).toHaveLength(7);
    expect(readdirSync(example("recipes")).filter((name) => name.endsWith(".js"))).toHaveLength(5);
  });

  test("README and SDK guides print what they promise", LONG, async () => {
    const cluster = await TestCluster.start(ANY_SIZE);
    symlinkSync(cluster.directory, join(cluster.folder, ".kv"));
    for (const page of PROGRAM_PAGES) await runProgram(released(page), cluster.folder);
  });

  test("shop example passes its own test", LONG, async () => {
    const tested = await run(example("shop/shop.test.js"), [], { cwd: project, timeoutMs: 150_000 });
    expect(tested).toMatchObject({ code: 0, stdout: expect.stringContaining(" pass 1"), stderr: "" });
  });

  test("counter service adds up its client's commands", LONG, async () => {
    const cluster = await TestCluster.create({ replicas: 1 });
    await cluster.startAll(() => ({ program: example("counter/server.js") }));
    const add = (amount: string) => run(example("counter/client.js"), ["--cluster", cluster.clusterPath, amount]);
    expect(await add("5")).toMatchObject({ code: 0, stdout: "5\n" });
    expect(await add("2")).toMatchObject({ code: 0, stdout: "7\n" });
  });
});
