/**
 * The entry point of `kv` and `kv-server`: runs the adjacent `main.cjs` with V8's code cache, because compiling takes a
 * third of a short run. `main.cache` is used only if it is complete and belongs to exactly this program and this
 * Node.js. If it cannot be written, every run compiles.
 */
import { createHash } from "node:crypto";
import { readFileSync, renameSync, unlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { Script } from "node:vm";

interface Program {
  readonly exports: {
    /** Whether this run used most of the commonly needed functions. Only such a run writes the cache. */
    isTypical?(): boolean;
  };
}
type Start = (exports: object, require: NodeJS.Require, module: Program, file: string, folder: string) => void;

const DIGEST_BYTES = 32;
const file: string = fileURLToPath(new URL("./main.cjs", import.meta.url));
const cache: string = fileURLToPath(new URL("./main.cache", import.meta.url));
const source: Buffer = readFileSync(file);

/**
 * V8 itself compares only the length of the source and its own version, and crashes on the cache of another Node.js
 * with that version.
 */
function digestOf(compiled: Buffer): Buffer {
  return createHash("sha256")
    .update(`${process.version} ${process.arch} ${process.execPath}\n`)
    .update(source)
    .update(compiled)
    .digest();
}

function kept(): Buffer | undefined {
  try {
    const bytes = readFileSync(cache);
    const compiled = bytes.subarray(DIGEST_BYTES);
    return digestOf(compiled).equals(bytes.subarray(0, DIGEST_BYTES)) ? compiled : undefined;
  } catch {
    return undefined;
  }
}

function keep(compiled: Buffer): void {
  const written = `${cache}.${process.pid}`;
  try {
    writeFileSync(written, Buffer.concat([digestOf(compiled), compiled]));
    renameSync(written, cache);
  } catch {
    try {
      unlinkSync(written);
    } catch {
      // If the file could not be created, there is nothing to delete.
    }
  }
}

const cachedData: Buffer | undefined = kept();
// esbuild writes only ASCII.
const script: Script = new Script(
  `(function (exports, require, module, __filename, __dirname) {${source.toString("latin1")}\n})`,
  {
    filename: file,
    ...(cachedData ? { cachedData } : {}),
  },
);
const program: Program = { exports: {} };
(script.runInThisContext() as Start)(program.exports, createRequire(file), program, file, dirname(file));
if (!cachedData || script.cachedDataRejected) {
  process.once("exit", () => {
    if (program.exports.isTypical?.()) keep(script.createCachedData());
  });
}
