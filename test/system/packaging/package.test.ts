// Tier: system
/**
 * The package as its users get it: what package.json exports is built, packed, runs and has types
 * (docs/guides/own-service.md).
 */

import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { beforeAll, expect, test } from "vitest";
import { commitOf } from "../../../build/commit.ts";
import { ciPackages } from "../../support/ci-packages.ts";
import { temporaryFolder } from "../../support/cluster.ts";
import { blocksOf, PROGRAM_PAGES, programOf } from "../../support/pages.ts";
import { compiled, type Ended, run } from "../../support/programs.ts";

const COMPILE_MS_MAX = 240_000;
const root = fileURLToPath(new URL("../../..", import.meta.url));
const tsc = pathToFileURL(join(root, "node_modules/typescript/bin/tsc"));

const PROGRAM = `
import { connectService, newIdentity, type OrderedInvocation, ServiceProxy } from "quorate/client";
import { Replica, serve, type Service, type ServiceFactory, snapshotted, utf8 } from "quorate/server";

class Echo implements Service {
  load(): void {}
  execute(command: Uint8Array): Uint8Array { return command; }
  query(command: Uint8Array): Uint8Array | null { return command; }
}
const service: ServiceFactory = () => new Echo();
const started: Promise<Replica> | null = process.argv[2] ? Replica.start({ config: process.argv[2], service, replier: () => "send" }) : null;
const invoke = (proxy: ServiceProxy): OrderedInvocation => proxy.invokeOrderedAsync(utf8("x"), { hashed: true });
console.log(started, [connectService, invoke, newIdentity, serve, snapshotted, Replica.start].every((one) => typeof one === "function"));
`;

const PAGE = `
import { connect, newIdentity } from "quorate/client";

await using kv = await connect({ cluster: await (await fetch("cluster.json")).json(), identity: newIdentity() });
document.body.textContent = (await kv.get("greeting"))?.value ?? "";
`;
/** As docs/guides/browser.md says. A page has no types of Node.js. */
const FOR_BROWSERS = {
  module: "ESNext",
  moduleResolution: "bundler",
  customConditions: ["browser"],
  lib: ["ES2022", "DOM"],
  types: [],
};

/** The complete example programs in the package's documentation. */
function documented(): string[] {
  const documents = ["guides/own-service.md", "reference/client.md", "reference/server.md"];
  const blocks = documents.flatMap((name) => blocksOf(`docs/${name}`, "ts"));
  return [...blocks.filter((code) => code.startsWith("import ")), ...PROGRAM_PAGES.map(programOf)];
}

/** The files that `npm pack` includes, relative to the package root. */
async function packedFiles(): Promise<string[]> {
  const npm = process.env.npm_execpath ?? join(process.execPath, "../../lib/node_modules/npm/bin/npm-cli.js");
  const args = ["pack", "--dry-run", "--json", "--ignore-scripts"];
  const { code, stdout, stderr } = await run(pathToFileURL(npm), args, { cwd: root });
  expect(code, stderr).toBe(0);
  const [{ files }] = Object.values(JSON.parse(stdout)) as [{ files: { path: string }[] }];
  return files.map(({ path }) => path);
}

/** A project that has the package among its modules, as npm installs it, and nothing else of this repository. */
function project(programs: readonly string[], compilerOptions: { skipLibCheck: boolean }): string {
  const folder = temporaryFolder();
  const names = programs.map((_, index) => `program${index}.ts`);
  for (const path of packed) cpSync(join(root, path), join(folder, "node_modules/quorate", path));
  mkdirSync(join(folder, "node_modules/@types"));
  symlinkSync(join(root, "node_modules/@types/node"), join(folder, "node_modules/@types/node"));
  const options = { target: "ES2023", module: "NodeNext", strict: true, types: ["node"], ...compilerOptions };
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions: options, files: names }));
  programs.forEach((program, index) => {
    writeFileSync(join(folder, names[index] as string), program);
  });
  return folder;
}

function manifest(): { exports: object; dependencies: object } {
  return JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
}

const compile = (folder: string): Promise<Ended> =>
  run(tsc, ["-p", folder], { cwd: folder, timeoutMs: COMPILE_MS_MAX });

let packed: readonly string[] = [];
beforeAll(async () => {
  compiled("server/main");
  packed = await packedFiles();
});

test("a TypeScript project that imports the package compiles and runs, and the documented examples compile", async () => {
  const examples = documented();
  expect(examples).toHaveLength(7);
  // The guides run their programs with `node`, which only strips types.
  const options = { skipLibCheck: false, erasableSyntaxOnly: true, verbatimModuleSyntax: true };
  const folder = project([PROGRAM, ...examples], options);
  expect(await compile(folder)).toMatchObject({ code: 0, stdout: "" });
  const { code, stdout, stderr } = await run(pathToFileURL(join(folder, "program0.js")), [], { cwd: folder });
  expect({ code, stdout, stderr }).toEqual({ code: 0, stdout: "null true\n", stderr: "" });
}, 300_000);

test.each(["shop", "registry"])(
  "the %s example compiles in a project of its own, and passes its test in node:test",
  async (name) => {
    const options = { skipLibCheck: false, rewriteRelativeImportExtensions: true };
    const cwd = project([`import "./${name}.test.ts";`], options);
    cpSync(join(cwd, "node_modules/quorate/examples", name), cwd, { recursive: true });
    expect(await compile(cwd)).toMatchObject({ code: 0, stdout: "" });
    const tested = await run(pathToFileURL(join(cwd, `${name}.test.ts`)), [], { cwd, timeoutMs: 150_000 });
    expect(tested).toMatchObject({ code: 0, stdout: expect.stringContaining(" pass 1"), stderr: "" });
  },
  300_000,
);

test.for([
  ["node16", "node16", join(root, "node_modules")],
  ["commonjs", "node10", ciPackages("typescript6")],
] as const)(
  "a CommonJS project with module %s finds the types of every entry point",
  { timeout: 300_000 },
  async ([module, moduleResolution, packages], { skip }) => {
    if (packages === null) return skip("TypeScript 6 is missing");
    const program = `${PROGRAM}
    import { startTestCluster } from "quorate/testing";
    export { verifyReceipt } from "quorate/verify";
    // @ts-expect-error
    export const start = () => startTestCluster({ replicas: "4" });`;
    const options = { skipLibCheck: false, module, moduleResolution, ignoreDeprecations: "6.0" };
    const cwd = project([program], options);
    writeFileSync(join(cwd, "package.json"), "{}");
    const built = await run(pathToFileURL(join(packages, "typescript/bin/tsc")), [], {
      cwd,
      timeoutMs: COMPILE_MS_MAX,
    });
    expect(built).toMatchObject({ code: 0, stdout: "" });
    expect(await run(pathToFileURL(join(cwd, "program0.js")), [], { cwd })).toMatchObject({
      code: 0,
      stdout: "null true\n",
    });
  },
);

test("a browser program that imports the SDK compiles without the Node.js types", async () => {
  const folder = project([PAGE], { skipLibCheck: false, ...FOR_BROWSERS });
  expect(await compile(folder)).toMatchObject({ code: 0, stdout: "" });
}, 300_000);

test("the package's type declarations reject a custom Service whose execute method has a wrong signature", async () => {
  const folder = project(
    [PROGRAM.replace("execute(command: Uint8Array): Uint8Array", "execute(command: string): string")],
    { skipLibCheck: true },
  );
  const { code, stdout } = await compile(folder);
  expect(code).not.toBe(0);
  expect(stdout).toContain("Echo");
}, 300_000);

test("kv and kv-server --version print the package version and, in a git checkout, the commit", async () => {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const commit = commitOf(root) === null ? "" : "\\+[0-9a-f]{8,}(\\.dirty)?";
  for (const program of ["cli/main", "server/main"] as const) {
    expect((await run(compiled(program), ["--version"])).stdout).toMatch(new RegExp(`^${version}${commit}\n$`));
  }
});

test("every file that package.json exports is in the package", () => {
  const { exports } = manifest();
  const targetsOf = (target: string | object): string[] =>
    typeof target === "string" ? [target] : Object.values(target).flatMap(targetsOf);
  expect(Object.keys(exports)).toEqual(["./client", "./verify", "./server", "./testing", "./package.json"]);
  const paths = packed.map((path) => `./${path}`);
  expect(paths).toEqual(expect.arrayContaining(targetsOf(exports)));
  expect(paths).toEqual(expect.arrayContaining(["./examples/counter/counter.ts", "./dist/LICENSES.txt"]));
});

test("the built files import only Node.js built-ins and native dependencies", () => {
  const needed = new Set<string>();
  for (const path of packed) {
    if (!/\.c?js$/.test(path) || path.startsWith("node_modules/")) continue;
    const text = readFileSync(join(root, path), "utf8");
    const asked = text.matchAll(
      /^(?:import|export|\}) ?(?:.* from )?"([^"\n]+)";$|\b(?:import|require)\("([^"\n]+)"\)/gm,
    );
    for (const [, imported, loaded] of asked) {
      const specifier = imported ?? loaded ?? "";
      if (!specifier.startsWith(".") && !isBuiltin(specifier)) needed.add(specifier);
    }
  }
  // The last two are optional native dependencies of ws, and are not installed here.
  const optional = ["uWebSockets.js", "bufferutil", "utf-8-validate"];
  expect([...Object.keys(manifest().dependencies), ...optional]).toEqual(expect.arrayContaining([...needed]));
  expect(needed).toContain("classic-level");
});

interface Listed {
  readonly name: string;
  readonly version?: string;
  readonly properties?: readonly { readonly name: string; readonly value: string }[];
  readonly components?: readonly Listed[];
}

/** The names in the CycloneDX list of a package. Each must have its notice. */
function declared(dist: string): Map<string, Listed> {
  const list = JSON.parse(readFileSync(join(dist, "sbom.cdx.json"), "utf8")) as Listed & { bomFormat: string };
  expect(list.bomFormat).toBe("CycloneDX");
  const all = ({ components = [] }: Listed): Listed[] => components.flatMap((each) => [each, ...all(each)]);
  const notices = `\n\n${readFileSync(join(dist, "LICENSES.txt"), "utf8")}`;
  for (const { name, version } of all(list)) expect(notices).toContain(`\n\n${name} ${version ? `${version} ` : ""}(`);
  return new Map(all(list).map((each) => [each.name, each]));
}

test("the package's SBOM and licence notices list the bundled libraries, and omit BoringSSL", () => {
  const names = [...declared(join(root, "dist")).keys()];
  expect(names).toEqual(expect.arrayContaining(["ws", "zod", "@noble/hashes", "protobufjs"]));
  expect(names).not.toContain("BoringSSL");
  expect(packed).toContain("dist/sbom.cdx.json");
});

test("the package's SBOM lists LevelDB, Snappy and every package that comes with it", () => {
  const parts = declared(join(root, "dist"));
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as {
    packages: Record<string, { version: string; dev?: true }>;
  };
  for (const [path, { version, dev }] of Object.entries(packages)) {
    if (path !== "" && !dev) expect(parts.get(path.replace(/^.*node_modules\//, "")), path).toMatchObject({ version });
  }
  expect(parts.get("classic-level")?.components).toMatchObject([
    { name: "LevelDB", version: "1.20" },
    { name: "Snappy" },
  ]);
});

test("the package contains its dependencies, so that no package manager is asked to run their install scripts", () => {
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as {
    packages: Record<string, { dev?: true }>;
  };
  const needed = Object.entries(packages).filter(([path, { dev }]) => path !== "" && !dev);
  expect(packed).toEqual(expect.arrayContaining(needed.map(([path]) => `${path}/package.json`)));
  expect(packed).toContain("node_modules/classic-level/prebuilds/linux-x64/classic-level.node");
});

test("the default server package has libsodium, but no uWebSockets.js", async () => {
  const cwd = temporaryFolder();
  const script = pathToFileURL(join(root, "build/pack-server.ts"));
  expect(await run(script, ["--unknown"], { cwd })).toMatchObject({ code: 2 });
  const { code, stdout, stderr } = await run(script, ["linux-x64"], { cwd, timeoutMs: COMPILE_MS_MAX });
  expect(code, stderr).toBe(0);
  const files = execFileSync("tar", ["-xvzf", stdout.trim()], { cwd, encoding: "utf8" });
  expect(files.match(/(?<=^package\/dist\/.*\/)\w+\.node$/gm)).toEqual(["sodium_linux_x64.node"]);
  expect(files).toContain("package/node_modules/classic-level/prebuilds/linux-x64/classic-level.node");
  const names = [...declared(join(cwd, "package/dist")).keys()];
  expect(names).toContain("libsodium");
  expect(names).not.toContain("uWebSockets.js");
}, 300_000);

test("the server package's build takes uWebSockets.js from the --uws option, and lists the binaries' components in its SBOM", async () => {
  const cwd = temporaryFolder();
  const pack = (...args: string[]) =>
    run(pathToFileURL(join(root, "build/pack-server.ts")), ["linux-x64", ...args], {
      cwd,
      env: { INIT_CWD: cwd },
      timeoutMs: COMPILE_MS_MAX,
    });
  mkdirSync(join(cwd, "release"));
  writeFileSync(join(cwd, "release/uws_linux_x64_137.node"), "for an older Node.js");
  expect(await pack("--uws", "release")).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("has no uws_linux_x64_147.node"),
  });
  writeFileSync(join(cwd, "release/package.json"), '{"name":"uWebSockets.js","version":"20.99.0"}');
  for (const name of ["x64_147", "x64_151", "arm64_147"])
    writeFileSync(join(cwd, `release/uws_linux_${name}.node`), "stand-in");
  const { code, stdout, stderr } = await pack("--uws", "release");
  expect(code, stderr).toBe(0);
  expect(stderr).toContain("the makers' release 20.99.0");
  const files = execFileSync("tar", ["-xvzf", stdout.trim()], { cwd, encoding: "utf8" });
  expect(files.match(/uws_\w+\.node$/gm)?.sort()).toEqual(["uws_linux_x64_147.node", "uws_linux_x64_151.node"]);
  expect(readFileSync(join(cwd, "package/dist/uws/uws_linux_x64_147.node"), "utf8")).toBe("stand-in");
  const parts = declared(join(cwd, "package/dist"));
  expect([...parts.keys()]).toEqual(expect.arrayContaining(["ws", "BoringSSL", "lsquic", "libsodium"]));
  expect(parts.get("uWebSockets.js")?.properties).toContainEqual({
    name: "quorate:sha256:uws_linux_x64_147.node",
    value: hash("sha256", "stand-in"),
  });
}, 300_000);

test("the prepare script builds on npm install and npm pack, but npx reuses an existing build", async () => {
  const cwd = temporaryFolder();
  const { prepare } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).scripts;
  for (const path of ["build/is-built.mjs", "build/prepare.mjs"]) cpSync(join(root, path), join(cwd, path));
  mkdirSync(join(cwd, "tool"));
  writeFileSync(join(cwd, "tool/package.json"), '{"name":"esbuild","version":"1.0.0"}');
  const scripts = { prepare, build: "mkdir -p dist && echo built >>dist/LICENSES.txt" };
  writeFileSync(
    join(cwd, "package.json"),
    JSON.stringify({
      name: "stand-in",
      version: "1.0.0",
      bin: { kv: "kv.js" },
      scripts,
      devDependencies: { esbuild: "file:tool" },
    }),
  );
  writeFileSync(join(cwd, "kv.js"), "#!/usr/bin/env node\n", { mode: 0o755 });
  const buildsAfter = (...args: string[]): number => {
    const env = { PATH: process.env.PATH, HOME: temporaryFolder() };
    execFileSync("npm", ["--offline", "--no-audit", ...args], { cwd, env, stdio: "pipe" });
    return readFileSync(join(cwd, "dist/LICENSES.txt"), "utf8").split("built").length - 1;
  };
  expect([["install"], ["exec", "--", "kv"], ["pack"]].map((args) => buildsAfter(...args))).toEqual([1, 1, 2]);
}, 300_000);

test("the prepare script builds a checkout that is below node_modules and lacks its dependencies, as Bun's is", () => {
  const cwd = join(temporaryFolder(), "node_modules/stand-in");
  cpSync(join(root, "build/prepare.mjs"), join(cwd, "build/prepare.mjs"));
  const build = 'import { cpSync } from "node:fs"; cpSync("engine" as string, "dist", { recursive: true });';
  writeFileSync(join(cwd, "build/bundle.ts"), build);
  mkdirSync(join(cwd, "engine"));
  writeFileSync(join(cwd, "engine/package.json"), '{"name":"engine","version":"1.0.0"}');
  execFileSync("tar", ["-czf", "engine.tgz", "engine"], { cwd });
  const needs = { dependencies: { engine: "file:engine.tgz" }, bundleDependencies: ["engine"] };
  const scripts = { build: "node build/bundle.ts" };
  writeFileSync(join(cwd, "package.json"), JSON.stringify({ name: "stand-in", type: "module", scripts, ...needs }));
  const env = { PATH: process.env.PATH, HOME: temporaryFolder(), npm_config_offline: "true" };
  execFileSync("npm", ["install", "--package-lock-only", "--no-audit"], { cwd, env, stdio: "pipe" });
  // `npm install -g` sets this variable.
  execFileSync(process.execPath, ["build/prepare.mjs"], {
    cwd,
    env: { ...env, npm_config_global: "true" },
    stdio: "pipe",
  });
  for (const folder of ["dist", "node_modules/engine"])
    expect(readFileSync(join(cwd, folder, "package.json"), "utf8")).toContain("engine");
}, 300_000);
