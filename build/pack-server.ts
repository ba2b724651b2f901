/**
 * `npm run pack:server` makes the package for servers: the files of `npm pack`, and the binary of sodium-native for
 * this system, or for a named one: `npm run pack:server -- linux-arm64`. `--uws FOLDER` adds uWebSockets.js from the
 * makers' release in that directory (decision 063).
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
/** The ABI version of Node.js 26. */
const ABI_MIN = 147;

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

function readArguments(): { system: string; uwsFolder: string | null } {
  try {
    const { values, positionals } = parseArgs({ options: { uws: { type: "string" } }, allowPositionals: true });
    const [system = `${process.platform}-${process.arch}`, ...more] = positionals;
    // npm runs scripts in the root of the project, wherever the user is.
    const uwsFolder = values.uws === undefined ? null : resolve(process.env.INIT_CWD ?? ".", values.uws);
    if (more.length === 0) return { system, uwsFolder };
  } catch {
    // The usage message below is more helpful.
  }
  return refuse("usage: npm run pack:server -- [SYSTEM] [--uws FOLDER]");
}

function digestsOf(folder: string, files: readonly string[]): Record<string, string> {
  return Object.fromEntries(files.map((file) => [`sha256:${file}`, hash("sha256", readFileSync(join(folder, file)))]));
}

/** The binaries in a release of uWebSockets.js for `system` and each supported Node.js, and their entry in the SBOM. */
function uwsIn(folder: string, system: string): { folder: string; names: string[]; part: Part } {
  if (!existsSync(`${folder}/`)) refuse(`the directory ${folder} does not exist`);
  const there = readdirSync(folder);
  const prefix = `uws_${system.replace("-", "_")}_`;
  const needed = `${prefix}${ABI_MIN}.node`;
  if (!there.includes(needed))
    refuse(`${folder} has no ${needed}: specify an unpacked release of uWebSockets.js, v20.67 or later`);
  const names = there.filter(
    (name) => name.startsWith(prefix) && Number.parseInt(name.slice(prefix.length), 10) >= ABI_MIN,
  );
  const manifest = there.includes("package.json") ? readFileSync(join(folder, "package.json"), "utf8") : "{}";
  const { version } = JSON.parse(manifest) as { version?: string };
  const source = `the makers' release ${version ?? "of unknown version"}, from a folder that the operator named`;
  const part = {
    name: "uWebSockets.js",
    version,
    purl: `pkg:github/unetworking/uwebsockets.js${version ? `@v${version}` : ""}`,
    licence: "Apache-2.0",
    notices: [notice("uwebsockets"), ...noticesIn(folder)],
    properties: { source, ...digestsOf(folder, names) },
    parts: IN_UWS,
  };
  return { folder, names, part };
}

const { system, uwsFolder } = readArguments();
const sodium = dirname(fileURLToPath(import.meta.resolve("sodium-native")));
if (!existsSync(join(sodium, "prebuilds", system))) refuse(`sodium-native has no binary for ${system}: use npm pack`);
const uws = uwsFolder === null ? null : uwsIn(uwsFolder, system);

const staged = mkdtempSync(join(tmpdir(), "quorate-pack-"));
try {
  for (const { path } of npmPack("--dry-run").files) cpSync(join(ROOT, path), join(staged, path));
  if (uws) {
    mkdirSync(join(staged, "dist/uws"));
    for (const name of uws.names) copyFileSync(join(uws.folder, name), join(staged, "dist/uws", name));
    console.error(`uWebSockets.js: ${uws.part.properties?.source} (${uws.folder})`);
  }
  mkdirSync(join(staged, "dist/sodium"));
  const sodiumName = `sodium_${system.replace("-", "_")}.node`;
  copyFileSync(join(sodium, "prebuilds", system, "sodium-native.node"), join(staged, "dist/sodium", sodiumName));
  const properties = digestsOf(join(staged, "dist/sodium"), [sodiumName]);
  declareAlso(join(staged, "dist"), [
    ...(uws ? [uws.part] : []),
    { ...packageAt(sodium), properties, parts: IN_SODIUM },
  ]);
  const { filename } = npmPack(staged, "--pack-destination", staged);
  const packed = filename.replace(/\.tgz$/, `-${system}.tgz`);
  copyFileSync(join(staged, filename), packed);
  console.log(packed);
} finally {
  rmSync(staged, { recursive: true, force: true });
}
