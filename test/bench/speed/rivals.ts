/**
 * The programs that today's programs are compared with: those of another commit, of a built checkout, or of the
 * released package.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { cacheRelease, RELEASE, releasedPrograms } from "../../support/released-cache.ts";
import { type Programs, programsIn } from "../harness/programs.ts";

export interface Release extends Programs {
  readonly name: string;
}

/** Today's programs come last. */
type Compare<T> = (releases: readonly Release[], folder: string) => Promise<T>;

/** The `kv bench` of the first release has no option `--keys`. This line of its program sets the number of keys. */
const FIXED_KEYS = "KEYS = 1e4;";

/** Takes the first argument from the command line, unless it is an option. */
export function takePlace(): string | undefined {
  return process.argv[2]?.startsWith("--") === false ? process.argv.splice(2, 1)[0] : undefined;
}

/**
 * Calls `compare` with the rival and with today's programs. `place` is a commit or the folder of a built checkout.
 * Without it, the rival is the released package. Everything that was made for the comparison is removed afterwards, and
 * so is what `compare` writes into `folder`.
 */
export function withRival<T>(place: string | undefined, compare: Compare<T>): Promise<T> {
  return withRivals(
    async (checkout) => [place === undefined ? await firstRelease() : rivalFrom(place, checkout)],
    compare,
  );
}

/** `rivals` may build a commit in the folder `checkout`. */
export async function withRivals<T>(rivals: (checkout: string) => Promise<Release[]>, compare: Compare<T>): Promise<T> {
  const today = { name: "today", ...programsIn("dist") };
  if (!existsSync(today.server)) throw new Error("the compiled programs are missing; run: npm run build");
  const folder = mkdtempSync(join(tmpdir(), "quorate-released-"));
  const checkout = join(folder, "checkout");
  try {
    return await compare([...(await rivals(checkout)), today], folder);
  } finally {
    if (existsSync(checkout)) run("git", ["worktree", "remove", "--force", checkout]);
    rmSync(folder, { recursive: true, force: true });
  }
}

function run(command: string, args: readonly string[], cwd = process.cwd()): void {
  const { status, stderr } = spawnSync(command, args, { cwd, encoding: "utf8" });
  if (status !== 0) throw new Error(`${command} ${args.join(" ")}: ${stderr}`);
}

/** A commit is built in the folder `checkout`. */
function rivalFrom(place: string, checkout: string): Release {
  const built = existsSync(join(place, "dist"));
  const home = built ? resolve(place) : checkout;
  if (!built) {
    process.stderr.write(`building ${place}\n`);
    run("git", ["worktree", "add", "--detach", home, place]);
    run("npm", ["ci"], home);
    if (!existsSync(join(home, "dist"))) run("npm", ["run", "build"], home);
  }
  const program = (path: string): URL => pathToFileURL(join(home, "dist", path));
  return { name: place, kv: program("cli/main.js"), server: program("server/main.js") };
}

async function firstRelease(): Promise<Release> {
  await cacheRelease(RELEASE.v0_1_0_level0);
  return { name: "released", ...releasedPrograms(RELEASE.v0_1_0_level0) };
}

/**
 * Returns the program and the options with which `kv bench` of a release writes to this many keys. For the first
 * release, the program is a copy in `folder` that differs only in this number.
 */
export function benchWithKeys(kv: URL, keys: number, folder: string): { readonly kv: URL; readonly args: string[] } {
  const text = readFileSync(kv, "utf8");
  if (!text.includes(FIXED_KEYS)) return { kv, args: ["--keys", String(keys)] };
  const home = mkdtempSync(join(folder, "keys-"));
  mkdirSync(join(home, "dist", "cli"), { recursive: true });
  for (const name of ["package.json", "node_modules"]) {
    const original = fileURLToPath(new URL(`../../${name}`, kv));
    if (existsSync(original)) symlinkSync(original, join(home, name));
  }
  const copy = join(home, "dist", "cli", "main.js");
  writeFileSync(copy, text.replace(FIXED_KEYS, `KEYS = ${keys};`));
  return { kv: pathToFileURL(copy), args: [] };
}
