/**
 * `npm run pack:server` makes the package for servers: the files of `npm pack`, and the binaries of sodium-native and,
 * for each supported Node.js, of uWebSockets.js. They are for this system, or for a named one:
 * `npm run pack:server -- linux-arm64`. With `--uws FOLDER`, uWebSockets.js comes from the upstream release in that
 * directory, instead of the repackaging that npm installs. `--without-uws` leaves it out.
 */
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { copyFileSync, cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { declareAlso, noticesIn, type Part, packageAt } from "./contents.ts";
import { IN_SODIUM, IN_UWS, notice } from "./native-parts.ts";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
/** The ABI versions of Node.js 20, 22 and 24. */
const NODE_MODULE_VERSIONS = [115, 127, 137];

interface Packed {
  readonly filename: string;
  readonly files: readonly { readonly path: string }[];
}

function npmPack(...args: string[]): Packed {
  const said = execFileSync("npm", ["pack", "--json", "--ignore-scripts", ...args], { cwd: ROOT, encoding: "utf8" });
  const [packed] = Object.values(JSON.parse(said) as Packed[] | Record<string, Packed>);
  if (!packed) throw new Error("npm pack names no package");
  return packed;
}

function refuse(why: string): never {
  console.error(why);
  process.exit(2);
}

function readArguments(): { system: string; named: string | undefined; withUws: boolean } {
  try {
    const options = { uws: { type: "string" }, "without-uws": { type: "boolean" } } as const;
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    const [system = `${process.platform}-${process.arch}`, ...more] = positionals;
    const withUws = !values["without-uws"];
    if (more.length === 0 && (withUws || values.uws === undefined)) return { system, named: values.uws, withUws };
  } catch {
    // The usage message below is more helpful.
  }
  return refuse("usage: npm run pack:server -- [SYSTEM] [--uws FOLDER | --without-uws]");
}

function digestsOf(folder: string, files: readonly string[]): Record<string, string> {
  return Object.fromEntries(files.map((file) => [`sha256:${file}`, hash("sha256", readFileSync(join(folder, file)))]));
}

const { system, named, withUws } = readArguments();
const installed = dirname(fileURLToPath(import.meta.resolve("uWebSockets.js")));
// npm runs scripts in the root of the project, wherever the user is.
const binaries = named === undefined ? installed : resolve(process.env.INIT_CWD ?? ".", named);
const sodium = dirname(fileURLToPath(import.meta.resolve("sodium-native")));
if (!existsSync(`${binaries}/`)) refuse(`the directory ${binaries} does not exist`);
const wanted = (withUws ? NODE_MODULE_VERSIONS : []).map(
  (version) => `uws_${system.replace("-", "_")}_${version}.node`,
);
const there = readdirSync(binaries);
const names = wanted.filter((name) => there.includes(name));
if (names.length < (named === undefined ? wanted.length : 1)) {
  const systems = new Set(there.flatMap((name) => /^uws_(.+)_137\.node$/.exec(name)?.[1]?.replace("_", "-") ?? []));
  if (systems.size === 0)
    refuse(`${binaries} has no ${wanted.join(", ")}: specify an unpacked release of uWebSockets.js`);
  refuse(`uWebSockets.js has binaries for ${[...systems].join(", ")}, not for ${system}: use npm pack`);
}
if (!existsSync(join(sodium, "prebuilds", system))) refuse(`sodium-native has no binary for ${system}: use npm pack`);

function uwsPart(): Part {
  const manifest = there.includes("package.json") ? readFileSync(join(binaries, "package.json"), "utf8") : "{}";
  const { name, version } = JSON.parse(manifest) as { name?: string; version?: string };
  const repackaging = packageAt(installed);
  const isRepackaged = name === repackaging.name;
  const source = isRepackaged
    ? `a third party's repackaging, the npm package ${name}@${version}`
    : `the makers' release ${version ?? "of unknown version"}, from a folder that the operator named`;
  const own = noticesIn(binaries);
  return {
    name: "uWebSockets.js",
    version,
    purl: isRepackaged
      ? `pkg:npm/${name}@${version}`
      : `pkg:github/unetworking/uwebsockets.js${version ? `@v${version}` : ""}`,
    licence: "Apache-2.0",
    notices: [notice("uwebsockets"), ...(own.length > 0 ? own : repackaging.notices)],
    properties: { source, ...digestsOf(binaries, names) },
    parts: IN_UWS,
  };
}

const staged = mkdtempSync(join(tmpdir(), "quorate-pack-"));
try {
  for (const { path } of npmPack("--dry-run").files) cpSync(join(ROOT, path), join(staged, path));
  mkdirSync(join(staged, "dist/uws"));
  for (const name of names) copyFileSync(join(binaries, name), join(staged, "dist/uws", name));
  mkdirSync(join(staged, "dist/sodium"));
  const sodiumName = `sodium_${system.replace("-", "_")}.node`;
  copyFileSync(join(sodium, "prebuilds", system, "sodium-native.node"), join(staged, "dist/sodium", sodiumName));
  const uws = withUws ? uwsPart() : null;
  const properties = digestsOf(join(staged, "dist/sodium"), [sodiumName]);
  declareAlso(join(staged, "dist"), [...(uws ? [uws] : []), { ...packageAt(sodium), properties, parts: IN_SODIUM }]);
  const { filename } = npmPack(staged, "--pack-destination", staged);
  const packed = filename.replace(/\.tgz$/, `-${system}.tgz`);
  copyFileSync(join(staged, filename), packed);
  console.error(
    `uWebSockets.js: ${uws ? `${uws.properties?.source} (${binaries})` : "left out; replicas will use ws"}`,
  );
  for (const name of wanted) if (!names.includes(name)) console.error(`${name} is missing: that Node.js will use ws`);
  console.log(packed);
} finally {
  rmSync(staged, { recursive: true, force: true });
}
