/**
 * The released packages and the data that they left behind. They lie beside the repository; `MISSING` says why a test has to be skipped
 * where they are not there.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
export const RELEASED = join(ROOT, "../shared/data/released");

/** The commits that were released, oldest first. */
export const RELEASES = ["3b6550c", "ec15e44a", "b39d6f0e"] as const;
export type Release = (typeof RELEASES)[number];

const VERSIONS: Readonly<Record<Release, string>> = { "3b6550c": "0.1.0", ec15e44a: "0.1.0", b39d6f0e: "0.2.0" };

const packageOf = (release: Release): string => join(RELEASED, `quorate-${VERSIONS[release]}-${release}.tgz`);
const absent = RELEASES.map(packageOf).find((path) => !existsSync(path));

export const MISSING: string | null = absent === undefined ? null : `${absent} is not there`;
/** For the end of a test's name. */
export const SKIPPED: string = MISSING ? ` (skipped: ${MISSING})` : "";

export function unpack(archive: string, folder: string): void {
  const { status, stderr } = spawnSync("tar", ["-xzpf", archive, "-C", folder], { encoding: "utf8" });
  if (status !== 0) throw new Error(`${archive} could not be unpacked: ${stderr}`);
}

export interface ReleasedPrograms {
  readonly kv: URL;
  readonly server: URL;
  readonly sdk: URL;
}

/** A released package in an empty folder. It runs on the dependencies of today. @throws Error when their versions differ */
export function unpackedPackage(folder: string, release: Release = "3b6550c"): ReleasedPrograms {
  unpack(packageOf(release), folder);
  const home = join(folder, "package");
  const { dependencies } = JSON.parse(readFileSync(join(home, "package.json"), "utf8")) as {
    dependencies: Record<string, string>;
  };
  for (const [name, version] of Object.entries(dependencies)) {
    // What only its programs need is part of their files.
    if (name === "pino-pretty") continue;
    const installed = JSON.parse(readFileSync(join(ROOT, "node_modules", name, "package.json"), "utf8")) as {
      version: string;
    };
    if (!version.endsWith(installed.version)) throw new Error(`${name} is ${installed.version}, not ${version}`);
  }
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  const program = (path: string): URL => pathToFileURL(join(home, "dist", path));
  return { kv: program("cli/main.js"), server: program("server/main.js"), sdk: program("client/index.js") };
}
