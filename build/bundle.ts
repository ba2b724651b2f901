/**
 * `npm run build` writes everything that package.json names into `dist`. The two libraries share their modules, so a program that imports
 * both has one `QuorateError` (decision 063). Each of the programs `kv` and `kv-server` is one script (decision 038). The
 * bundles contain all packages that they use, except the native ones. contents.ts declares these packages.
 * `kv-server` begins with a shell script, which starts node with the right options (server/launch.sh).
 */
import { chmodSync, copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { isBuiltin } from "node:module";
import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { type BuildOptions, build, type Plugin, transform } from "esbuild";
import { commitOf } from "./commit.ts";
import { declare, packageAt, packagesOf } from "./contents.ts";
import { writeDeclarations } from "./declarations.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const DIST = join(ROOT, "dist");
const { version, dependencies } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
  version: string;
  dependencies: object;
};
const QUORATE_BUILD = JSON.stringify({ version, commit: commitOf(ROOT) });
/** Packages with native code. They are not bundled, but installed as packages. */
const NATIVE = ["classic-level", "sodium-native", "uWebSockets.js"];
const PROGRAMS = ["cli/main.js", "server/main.js"];
/**
 * The folder in `dist` for the code that several bundles share. Every bundled file that uses `import.meta.url` must be in a folder directly
 * inside `dist`, because `sources` (below) uses `..` to get from the bundle to `dist`.
 */
const PARTS = "parts";

/**
 * Changes the source files for a bundle. `import.meta.url` is replaced by the URL that the module would have in dist, so that the module
 * finds the files beside it. The import of zod is changed so that the bundle has only the parts that are used, because zod is large.
 * `bundleUrl` is the JavaScript expression for the URL of the bundle.
 */
const sources = (bundleUrl: string): Plugin => ({
  name: "sources",
  setup(builder) {
    builder.onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      const module = relative(ROOT, path).replace(/\.ts$/, ".js").split(sep).join("/");
      const text = (await readFile(path, "utf8"))
        .replaceAll("import.meta.url", `new URL(${JSON.stringify(`../${module}`)}, ${bundleUrl}).href`)
        .replace('import { z } from "zod"', 'import * as z from "zod"');
      return { contents: text, loader: "ts" };
    });
  },
});

/**
 * CommonJS packages load the modules of Node and native packages with `require`, which does not exist in an ES module. This plugin replaces
 * these calls by code that works there.
 */
const required: Plugin = {
  name: "required",
  setup(builder) {
    const namespace = "required";
    builder.onResolve({ filter: /./ }, ({ path, kind }) =>
      kind === "require-call" && (isBuiltin(path) || NATIVE.includes(path)) ? { path, namespace } : undefined,
    );
    builder.onLoad({ filter: /./, namespace }, ({ path }) => {
      const name = JSON.stringify(path);
      const contents = isBuiltin(path) ? `module.exports = process.getBuiltinModule(${name})` : `export * from ${name}`;
      return { contents, resolveDir: ROOT };
    });
  },
};

/** The files that were written, and the source files that they contain. */
interface Bundles {
  readonly outputs: readonly string[];
  readonly inputs: readonly string[];
}

/** Writes the bundles. */
async function bundle(entryPoints: string[], options: BuildOptions): Promise<Bundles> {
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints,
    outdir: DIST,
    outbase: ".",
    bundle: true,
    format: "esm",
    logLevel: "warning",
    define: { QUORATE_BUILD },
    ...options,
    metafile: true,
  });
  return { outputs: Object.keys(metafile.outputs), inputs: Object.keys(metafile.inputs) };
}

const ON_NODE: BuildOptions = {
  platform: "node",
  target: "node20",
  splitting: true,
  chunkNames: `${PARTS}/[name]-[hash]`,
  external: NATIVE,
  plugins: [sources("import.meta.url"), required],
};
/**
 * Options for the browser library, which users bundle again. `keepNames` avoids an error in the minifier of webpack 5.114.1: this minifier
 * may lose the body of a function that is called only once. The error does not happen if functions keep their names.
 */
const IN_BROWSERS: BuildOptions = {
  platform: "browser",
  target: "es2022",
  keepNames: true,
  plugins: [sources("import.meta.url")],
};
/** Options for the page of `kv ui`. Browsers load it as it is. */
const AS_PAGE: BuildOptions = {
  platform: "browser",
  target: "es2022",
  minify: true,
  plugins: [sources("import.meta.url")],
};
/** The files of the page that are copied without a change. */
const PAGE_FILES = ["index.html", "icon.svg"];
/**
 * Options for the programs. Each program is a script in one file, because build/start-program.ts stores its compiled code. The API server
 * for etcd's clients is a script of its own: its packages are large, and only `kv etcd` needs them.
 */
const AS_SCRIPT: BuildOptions = {
  platform: "node",
  target: "node20",
  format: "cjs",
  outExtension: { ".js": ".cjs" },
  minifyWhitespace: true,
  minifySyntax: true,
  external: NATIVE,
  plugins: [sources("bundleUrl")],
  // A field then gets its first value in the constructor, and not `undefined` before that. So V8 knows the type of the field.
  tsconfigRaw: { compilerOptions: { useDefineForClassFields: false } },
  banner: { js: '"use strict";const bundleUrl = require("node:url").pathToFileURL(__filename).href;' },
  // esbuild warns that `import.meta` is empty in a script. Only code that runs from the source files uses it, so the warning is switched
  // off.
  logOverride: { "empty-import-meta": "silent" },
};

/**
 * Writes the files that package.json names as programs. The file of the server is both a shell script and a JavaScript file. The line after
 * `#!/bin/sh` is `":" /*`. In a shell, this line does nothing, and the shell then runs the commands of server/launch.sh. For JavaScript,
 * these commands are inside a comment.
 */
async function writePrograms(): Promise<void> {
  const { code } = await transform(readFileSync(join(ROOT, "build/start-program.ts"), "utf8"), { loader: "ts" });
  const launch = `":" /*\n${readFileSync(join(ROOT, "server/launch.sh"), "utf8")}*/;\n`;
  writeFileSync(join(DIST, "cli/main.js"), `#!/usr/bin/env node\n${code}`, { mode: 0o755 });
  writeFileSync(join(DIST, "server/main.js"), `#!/bin/sh\n${launch}${code}`, { mode: 0o755 });
  for (const program of PROGRAMS) chmodSync(join(DIST, program), 0o755);
}

/** Deletes files of an earlier build that are not part of this one. */
function removeOthers(written: ReadonlySet<string>): void {
  for (const file of readdirSync(DIST, { recursive: true, encoding: "utf8" })) {
    if (/\.(c?js|map|cache)$/.test(file) && !written.has(join(DIST, file))) rmSync(join(DIST, file));
  }
}

writeDeclarations({
  root: ROOT,
  entries: ["client/index.ts", "client/browser.ts", "server/index.ts"],
  installed: Object.keys(dependencies),
});
const built = await Promise.all([
  bundle(
    [
      "client/index.ts",
      "server/index.ts",
      "server/requests/intake-stage/worker.ts",
      "server/network/gateway/thread/worker.ts",
      "cli/local/faulty-replica.ts",
    ],
    ON_NODE,
  ),
  bundle(["cli/bench/echo-server.ts", "cli/running/guard.ts"], { ...ON_NODE, splitting: false }),
  bundle(["cli/main.ts", "server/main.ts", "cli/etcd/api-server.ts"], AS_SCRIPT),
  bundle(["client/browser.ts"], IN_BROWSERS),
  bundle(["cli/ui/page/main.ts", "cli/ui/page/style.css"], AS_PAGE),
]);
for (const file of PAGE_FILES) copyFileSync(join(ROOT, "cli/ui/page", file), join(DIST, "cli/ui/page", file));
removeOthers(new Set(built.flatMap(({ outputs }) => outputs.map((file) => join(ROOT, file)))));
await writePrograms();
// The bundler puts a few functions of its own into the bundles.
const inputs = [...built.flatMap((bundles) => bundles.inputs), "node_modules/esbuild/package.json"];
declare(DIST, packageAt(ROOT), packagesOf(inputs.map((input) => join(ROOT, input))));
