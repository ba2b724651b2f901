/**
 * The entry point of `kv` and `kv-server`: runs the adjacent `main.cjs` with V8's code cache, because compiling takes a
 * third of a short run. `main.cache` is used only if it is complete and belongs to exactly this program and this
 * Node.js. If it cannot be written, every run compiles.
 */
import type { Script as VmScript } from "node:vm";

// An `import` would read every export of these modules, and so load their lazy parts, such as Web Crypto.
const { createCipheriv } = process.getBuiltinModule("node:crypto");
const { readFileSync, renameSync, unlinkSync, writeFileSync } = process.getBuiltinModule("node:fs");
const { createRequire } = process.getBuiltinModule("node:module");
const { dirname } = process.getBuiltinModule("node:path");
const { fileURLToPath } = process.getBuiltinModule("node:url");
const { Script } = process.getBuiltinModule("node:vm");

interface Program {
  readonly exports: {
    /** Whether this run used most of the commonly needed functions. Only such a run writes the cache. */
    isTypical?(): boolean;
  };
}
type Start = (exports: object, require: NodeJS.Require, module: Program, file: string, folder: string) => void;

const DIGEST_BYTES = 48;
const file: string = fileURLToPath(new URL("./main.cjs", import.meta.url));
const cache: string = fileURLToPath(new URL("./main.cache", import.meta.url));
const source: Buffer = readFileSync(file);

/**
 * V8 itself compares only the length of the source and its own version, and crashes on the cache of another Node.js
 * with that version.
 */
function digestOf(compiled: Buffer): Buffer {
  const node = Buffer.from(`${process.version} ${process.arch} ${process.execPath}`);
  return Buffer.concat([node, source, compiled].map(checksumOf));
}

/**
 * GMAC with a fixed key, which is ten times as fast as SHA-256 on many processors. It need only detect accidents,
 * because whoever can write the cache can also change the script.
 */
function checksumOf(bytes: Buffer): Buffer {
  const cipher = createCipheriv("aes-256-gcm", Buffer.alloc(32), Buffer.alloc(12)).setAAD(bytes);
  cipher.final();
  return cipher.getAuthTag();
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
const script: VmScript = new Script(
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
