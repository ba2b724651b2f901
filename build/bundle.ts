/**
 * `npm run build` writes all that package.json names into `dist`. The two libraries share their modules, so a program
 * that imports both has one `QuorateError` (decision 063). Each program is one script (decision 038). All packages but
 * the native ones are bundled.
 */
import { chmodSync, copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { isBuiltin } from "node:module";
import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { type BuildOptions, build, type Plugin, transform } from "esbuild";
import { commitOf } from "./commit.ts";
import { declare, findDependencies, packageAt, packagesOf } from "./contents.ts";
import { writeDeclarations } from "./declarations.ts";
import { describeDependency } from "./native-parts.ts";
import { purePackages, withPureConstants } from "./smaller-code.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const DIST = join(ROOT, "dist");
const { version, engines, dependencies } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
  version: string;
  engines: { node: string };
  dependencies: object;
};
const QUORATE_BUILD = JSON.stringify({ version, commit: commitOf(ROOT) });
/** Installed, not bundled. */
const NATIVE = ["classic-level", "sodium-native", "uWebSockets.js"];
const PROGRAMS = ["cli/main.js", "server/main.js"];
/**
 * The folder of shared chunks. A bundle that uses `import.meta.url` must be one folder below `dist`, because `sources`
 * goes there by `..`.
 */
const PARTS = "parts";

/**
 * Gives each module the `import.meta.url` that it would have in `dist`, so that it finds the files next to it, and
 * imports zod so that tree shaking works. `bundleUrl` is an expression for the URL of the bundle.
 */
const sources = (bundleUrl: string, change?: (text: string) => string): Plugin => ({
  name: "sources",
  setup(builder) {
    builder.onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      const module = relative(ROOT, path).replace(/\.ts$/, ".js").split(sep).join("/");
      const text = (await readFile(path, "utf8"))
        .replaceAll("import.meta.url", `new URL(${JSON.stringify(`../${module}`)}, ${bundleUrl}).href`)
        .replace('import { z } from "zod"', 'import * as z from "zod"');
      return { contents: change?.(text) ?? text, loader: "ts" };
    });
  },
});

/** An ES module has no `require`, with which CommonJS packages load the modules of Node and native packages. */
const required: Plugin = {
  name: "required",
  setup(builder) {
    const namespace = "required";
    builder.onResolve({ filter: /./ }, ({ path, kind }) =>
      kind === "require-call" && (isBuiltin(path) || NATIVE.includes(path)) ? { path, namespace } : undefined,
    );
    builder.onLoad({ filter: /./, namespace }, ({ path }) => {
      const name = JSON.stringify(path);
      const builtin = `module.exports = process.getBuiltinModule(${name})`;
      const contents = isBuiltin(path) ? builtin : `export * from ${name}`;
      return { contents, resolveDir: ROOT };
    });
  },
};

/**
 * These packages import these modules at once. But `ws` needs them only for TLS and compression, and Commander for
 * subcommands that are programs. Loading them would delay every start of `kv`, and every import of the SDK.
 */
const loadedOnUse: Plugin = {
  name: "loaded-on-use",
  setup(builder) {
    const namespace = "loaded-on-use";
    const loadOnUse = (folder: string, filter: RegExp): void =>
      builder.onResolve({ filter }, ({ path, importer }) =>
        importer.includes(join("node_modules", folder, "lib")) ? { path, namespace } : undefined,
      );
    loadOnUse("ws", /^(https|tls|zlib)$/);
    loadOnUse("commander", /^node:child_process$/);
    builder.onLoad({ filter: /./, namespace }, ({ path }) => ({
      contents: `module.exports = new Proxy({}, { get: (_, name) => require("${path}")[name] })`,
    }));
  },
};

const wsForBun: Plugin = {
  name: "ws-for-bun",
  setup(builder) {
    builder.onResolve({ filter: /^ws$/ }, ({ importer }) =>
      importer.startsWith(join(ROOT, "client", sep)) ? { path: join(ROOT, "build", "ws-for-bun.ts") } : undefined,
    );
  },
};

interface Bundles {
  readonly outputs: readonly string[];
  readonly inputs: readonly string[];
}

async function bundle(entryPoints: string[], options: BuildOptions): Promise<Bundles> {
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints,
    outdir: DIST,
    outbase: ".",
    bundle: true,
    format: "esm",
    logLevel: "warning",
    // Node.js masks frames natively, so `ws` needs no `bufferutil`. Reading this variable needs a permission in Deno.
    define: { QUORATE_BUILD, "process.env.WS_NO_BUFFER_UTIL": "true" },
    // The main file of `jsonc-parser` is UMD, whose imports a bundler cannot follow.
    alias: { "jsonc-parser": "jsonc-parser/lib/esm/main.js" },
    ...options,
    metafile: true,
  });
  return { outputs: Object.keys(metafile.outputs), inputs: Object.keys(metafile.inputs) };
}

const ON_NODE: BuildOptions = {
  platform: "node",
  target: "node26",
  splitting: true,
  chunkNames: `${PARTS}/[name]-[hash]`,
  external: NATIVE,
  plugins: [sources("import.meta.url"), loadedOnUse, required, wsForBun],
};
/** The oldest that docs/guides/browser.md names. */
const BROWSERS = ["chrome145", "firefox144", "safari26.2"];
/**
 * Users bundle this again. Without `keepNames`, the minifier of webpack 5.114.1 may lose the body of a function that is
 * called only once.
 */
const IN_BROWSERS: BuildOptions = {
  platform: "browser",
  target: BROWSERS,
  keepNames: true,
  plugins: [sources("import.meta.url")],
};
/** The options for the `kv ui` page. */
const AS_PAGE: BuildOptions = {
  platform: "browser",
  target: BROWSERS,
  minify: true,
  plugins: [sources("import.meta.url")],
};
/** Pages load `quorate/verify` as it is, so it is minified, and says where its licences are. */
const AS_VERIFIER: BuildOptions = {
  ...IN_BROWSERS,
  minify: true,
  plugins: [sources("import.meta.url", withPureConstants), purePackages],
  banner: { js: `/*! quorate/verify ${version}, Apache-2.0; other licences: dist/LICENSES.txt of the package */` },
};
/**
 * For Jest, which loads only CommonJS. Node.js and bundlers take the ES modules also for `require`, so a program has
 * one `QuorateError`. Jest's jsdom environment lacks the text codecs; a plain `require` for them would break bundlers
 * for browsers.
 */
const asCommonJs = (options: BuildOptions): BuildOptions => ({
  ...options,
  format: "cjs",
  splitting: false,
  minify: true,
  keepNames: true,
  outExtension: { ".js": ".cjs" },
  banner: {
    js: '"use strict";const { TextEncoder, TextDecoder } = globalThis.TextEncoder ? globalThis : process.getBuiltinModule?.("node:util") ?? Object(module).require("node:util");',
  },
});
/** `quorate/testing` loads the same build of the SDK as the test, so that `instanceof` works for its errors. */
const asTesting = (extension: string, bundleUrl: string): BuildOptions => ({
  ...ON_NODE,
  splitting: false,
  logOverride: { "empty-import-meta": "silent" },
  plugins: [
    sources(bundleUrl),
    {
      name: "built-sdk",
      setup: (builder) =>
        builder.onResolve({ filter: /client\/index\.ts$/ }, () => ({
          path: `../client/index.${extension}`,
          external: true,
        })),
    },
  ],
});
const PAGE_FILES = ["index.html", "icon.svg"];
/**
 * A program is one script, so that start-program.ts can cache its compiled code. The server of the etcd API is a script
 * of its own, because only `kv etcd` needs its large packages.
 */
const AS_SCRIPT: BuildOptions = {
  platform: "node",
  target: "node26",
  format: "cjs",
  outExtension: { ".js": ".cjs" },
  // Whitespace and comments stay, because platform/stack-sources.ts needs them.
  minifySyntax: true,
  external: NATIVE,
  plugins: [sources("bundleUrl"), loadedOnUse],
  // A field is then never `undefined` before its first value, so V8 knows its type.
  tsconfigRaw: { compilerOptions: { useDefineForClassFields: false } },
  // Node.js defines these two globals as getters, which V8 calls at each use.
  banner: {
    js: '"use strict";const { Buffer, performance } = globalThis;const bundleUrl = require("node:url").pathToFileURL(__filename).href;',
  },
  // Only code that runs from the source files uses `import.meta`.
  logOverride: { "empty-import-meta": "silent" },
};

/**
 * The server's file is both a shell script and JavaScript. Its second line, `":" /*`, does nothing in a shell, which
 * continues with server/launch.sh. For JavaScript, it begins a comment around these commands.
 */
async function writePrograms(): Promise<void> {
  const compiled = async (file: string): Promise<string> =>
    (await transform(readFileSync(join(ROOT, "build", file), "utf8"), { loader: "ts" })).code;
  const check = (await compiled("check-node.ts")).replaceAll("NODE_MAJOR_MIN", engines.node.replace(">=", ""));
  const code = await compiled("start-program.ts");
  const early = await compiled("optimize-early.ts");
  const launch = `":" /*\n${readFileSync(join(ROOT, "server/launch.sh"), "utf8")}*/;\n`;
  writeFileSync(join(DIST, "cli/main.js"), `#!/usr/bin/env node\n${check}${code}`, { mode: 0o755 });
  writeFileSync(join(DIST, "server/main.js"), `#!/bin/sh\n${launch}${check}${early}${code}`, { mode: 0o755 });
  for (const program of PROGRAMS) chmodSync(join(DIST, program), 0o755);
}

/** Deletes what is left of an earlier build. */
function removeOthers(written: ReadonlySet<string>): void {
  for (const file of readdirSync(DIST, { recursive: true, encoding: "utf8" })) {
    if (/\.(c?js|map|cache)$/.test(file) && !written.has(join(DIST, file))) rmSync(join(DIST, file));
  }
}

writeDeclarations({
  root: ROOT,
  entries: ["client/index.ts", "client/browser.ts", "client/verify.ts", "server/index.ts", "cli/testing.ts"],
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
      "cli/testing-process.ts",
    ],
    ON_NODE,
  ),
  bundle(["cli/bench/echo-server.ts", "cli/running/guard.ts"], { ...ON_NODE, splitting: false }),
  bundle(["cli/main.ts", "server/main.ts", "apps/etcd/api-server.ts"], AS_SCRIPT),
  bundle(["cli/testing.ts"], asTesting("js", "import.meta.url")),
  bundle(["cli/testing.ts"], asCommonJs(asTesting("cjs", 'require("node:url").pathToFileURL(__filename).href'))),
  bundle(["client/browser.ts"], IN_BROWSERS),
  bundle(["client/verify.ts"], AS_VERIFIER),
  bundle(["client/index.ts"], asCommonJs(ON_NODE)),
  bundle(["client/browser.ts", "client/verify.ts"], asCommonJs(IN_BROWSERS)),
  bundle(["apps/console/page/main.ts", "apps/console/page/style.css"], AS_PAGE),
]);
for (const file of PAGE_FILES)
  copyFileSync(join(ROOT, "apps/console/page", file), join(DIST, "apps/console/page", file));
removeOthers(new Set(built.flatMap(({ outputs }) => outputs.map((file) => join(ROOT, file)))));
await writePrograms();
// The bundler puts a few of its own helpers into the bundles.
const inputs = [...built.flatMap((bundles) => bundles.inputs), "node_modules/esbuild/package.json"];
declare(DIST, packageAt(ROOT), [
  ...packagesOf(inputs.map((input) => join(ROOT, input))),
  ...findDependencies(ROOT).map(describeDependency),
]);
