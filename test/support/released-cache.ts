/**
 * Builds old releases from git history, or unpacks their packages if these are next to the repository. The cache is
 * outside the repository, so that a release cannot load today's dependencies.
 */

import { execFile, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { isRunning } from "./programs.ts";
import { type PublicData, publicData } from "./public-data.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const CACHE = process.env.QUORATE_TEST_RELEASES ?? join(homedir(), ".cache/quorate/releases");
const NPM_FLAGS = ["--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];
const LOCK_WAIT_MS_MAX = 600_000;

/** Optional: the released packages, and samples of their data. */
export const SAMPLES: PublicData = publicData("released");

/** The commit of each release, oldest first. Two releases have the version 0.1.0, and two 0.8.0. */
export const RELEASE = {
  v0_1_0_level0: "3b6550c",
  v0_1_0_level5: "ec15e44a",
  v0_2_0: "b39d6f0e",
  v0_3_0: "c5c64f63",
  v0_4_0: "57dc4726",
  v0_5_0: "66f96db2",
  v0_6_0: "6d65461a",
  v0_7_0: "f48e634a",
  v0_8_0: "21102d0e",
  v0_8_0_level11: "77820643",
  v0_9_0: "9b8d9cf7",
} as const;
export type Release = (typeof RELEASE)[keyof typeof RELEASE];
export const RELEASES: readonly Release[] = Object.values(RELEASE);
/** The only release whose clients and replicas work with today's. */
export const LAST_RELEASE: Release = RELEASE.v0_9_0;

/** The highest level of each release. */
export const LEVEL_OF: Readonly<Record<Release, number>> = {
  [RELEASE.v0_1_0_level0]: 0,
  [RELEASE.v0_1_0_level5]: 5,
  [RELEASE.v0_2_0]: 6,
  [RELEASE.v0_3_0]: 7,
  [RELEASE.v0_4_0]: 8,
  [RELEASE.v0_5_0]: 9,
  [RELEASE.v0_6_0]: 10,
  [RELEASE.v0_7_0]: 10,
  [RELEASE.v0_8_0]: 10,
  [RELEASE.v0_8_0_level11]: 11,
  [RELEASE.v0_9_0]: 12,
};

const VERSIONS: Readonly<Record<Release, string>> = {
  [RELEASE.v0_1_0_level0]: "0.1.0",
  [RELEASE.v0_1_0_level5]: "0.1.0",
  [RELEASE.v0_2_0]: "0.2.0",
  [RELEASE.v0_3_0]: "0.3.0",
  [RELEASE.v0_4_0]: "0.4.0",
  [RELEASE.v0_5_0]: "0.5.0",
  [RELEASE.v0_6_0]: "0.6.0",
  [RELEASE.v0_7_0]: "0.7.0",
  [RELEASE.v0_8_0]: "0.8.0",
  [RELEASE.v0_8_0_level11]: "0.8.0",
  [RELEASE.v0_9_0]: "0.9.0",
};

export interface ReleasedPrograms {
  readonly kv: URL;
  readonly server: URL;
  readonly sdk: URL;
}

const packageOf = (release: Release): string => join(SAMPLES.path, `quorate-${VERSIONS[release]}-${release}.tgz`);
const isCached = (release: Release): boolean => existsSync(join(CACHE, release));
const isInHistory = (release: Release): boolean =>
  spawnSync("git", ["cat-file", "-e", `${release}^{commit}`], { cwd: ROOT }).status === 0;

export function whyUnavailable(release: Release): string | null {
  if (isCached(release) || existsSync(packageOf(release)) || isInHistory(release)) return null;
  return `the git history lacks release ${release}; use a full clone, or run git fetch --unshallow`;
}

async function install(release: Release, cwd: string): Promise<void> {
  const run = (program: string, ...args: string[]) => promisify(execFile)(program, args, { cwd });
  const checkOut = async (path: string): Promise<void> => {
    await run("git", "-C", ROOT, "archive", "--output", join(cwd, "source.tar"), `${release}^{commit}`, path);
    await run("tar", "-xf", "source.tar");
  };
  if (!existsSync(packageOf(release))) {
    await checkOut(".");
    await run("npm", "ci", "--include=dev", ...NPM_FLAGS);
    await run("npm", "run", "build");
    return;
  }
  await run("tar", "-xzf", packageOf(release), "--strip-components=1");
  // A package has no lockfile. Without history, only its direct dependencies are pinned.
  if (isInHistory(release)) await checkOut("package-lock.json");
  const path = join(cwd, "package.json");
  const { devDependencies, peerDependencies = {}, ...manifest } = JSON.parse(readFileSync(path, "utf8"));
  for (const name of Object.keys(peerDependencies)) manifest.dependencies[name] = devDependencies[name];
  writeFileSync(path, JSON.stringify(manifest));
  await run("npm", "install", ...NPM_FLAGS);
}

/**
 * Waits while another process builds the release. The lock only saves work: a release enters the cache by an atomic
 * rename.
 */
async function waitForOtherBuild(lock: string): Promise<void> {
  for (const deadline = Date.now() + LOCK_WAIT_MS_MAX; Date.now() < deadline; await setTimeout(500)) {
    try {
      const builder = Number(readFileSync(lock, "utf8"));
      if (builder === process.pid || !isRunning(builder)) return;
    } catch {
      return;
    }
  }
}

/** @throws Error if the release is unavailable, or its build fails */
export async function cacheRelease(release: Release): Promise<void> {
  const reason = whyUnavailable(release);
  if (reason) throw new Error(reason);
  mkdirSync(CACHE, { recursive: true });
  const lock = join(CACHE, `${release}.lock`);
  if (existsSync(lock)) await waitForOtherBuild(lock);
  if (isCached(release)) return;
  writeFileSync(lock, `${process.pid}`);
  const folder = mkdtempSync(join(CACHE, "building-"));
  try {
    await install(release, folder);
    renameSync(folder, join(CACHE, release));
  } catch (error) {
    if (!isCached(release)) throw error;
  } finally {
    for (const path of [folder, lock]) rmSync(path, { recursive: true, force: true });
  }
}

/** Call `cacheRelease` first. */
export function releasedPrograms(release: Release): ReleasedPrograms {
  const program = (path: string): URL => pathToFileURL(join(CACHE, release, "dist", path));
  return { kv: program("cli/main.js"), server: program("server/main.js"), sdk: program("client/index.js") };
}
