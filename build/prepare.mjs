// Builds `dist` for a package manager: before `npm pack`, after `npm ci`, and in an installation from a git URL. Plain
// JavaScript, because Node.js runs no TypeScript below a `node_modules` folder.
import { execSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve, sep } from "node:path";

const ROOT = resolve(import.meta.dirname, "..");
const MODULES = join(ROOT, "node_modules");

/** Stdout may belong to `npm pack --json`. */
const npm = (args, cwd) => execSync(`npm ${args}`, { cwd, stdio: ["ignore", 2, 2] });

/** For a checkout that lacks the build's tools, or is below `node_modules`. Bun's checkout of a git URL is both. */
function buildInCopy() {
  const copy = mkdtempSync(join(tmpdir(), "quorate-build-"));
  try {
    cpSync(ROOT, copy, { recursive: true, filter: (path) => path !== MODULES });
    // The options override those of the outer installation, which npm passes on in the environment.
    npm("ci --ignore-scripts --include=dev --no-global --location=project --prefix . --no-audit --no-fund", copy);
    npm("run build --no-global --location=project --prefix .", copy);
    const { packages } = JSON.parse(readFileSync(join(copy, "package-lock.json"), "utf8"));
    const bundled = Object.keys(packages).filter((path) => packages[path].inBundle);
    for (const path of ["dist", ...bundled]) cpSync(join(copy, path), join(ROOT, path), { recursive: true });
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

if (existsSync(join(MODULES, "esbuild")) && !ROOT.split(sep).includes("node_modules")) npm("run build", ROOT);
else buildInCopy();
