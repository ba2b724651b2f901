/**
 * Runs the COMMAND of `kv watch` and `kv lock`. Guarantees:
 * - No shell interprets the words of COMMAND.
 * - COMMAND gets keys and other data from the store only in its environment and its standard input.
 * - If COMMAND calls `kv`, that `kv` uses the same cluster and client key as this process.
 */
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { constants } from "node:os";
import { resolve } from "node:path";
import type { Command } from "commander";
import { variableFiles } from "../../client/files/variable-files.ts";
import { textOf } from "../../protocol/base/bytes.ts";
import { clusterPathOf, type Globals } from "../input/globals.ts";
import { type Io, writeErr } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";
import type { Tree } from "./process-tree.ts";

/**
 * Splits the arguments at `--`; `after` is null without one. Commander drops the `--`, so it is looked up in the raw
 * command line.
 */
export function wordsOf(command: Command): {
  readonly own: readonly string[];
  readonly after: readonly string[] | null;
} {
  let program: Command & { rawArgs?: readonly string[] } = command;
  while (program.parent) program = program.parent;
  const given = program.rawArgs ?? [];
  const dashes = given.indexOf("--");
  const { args } = command;
  const length = given.length - dashes - 1;
  // A `--` before the subcommand does not begin a COMMAND.
  if (dashes < 0 || length > args.length) return { own: args, after: null };
  return { own: args.slice(0, args.length - length), after: args.slice(args.length - length) };
}

/** The paths of the cluster file and the key are absolute, because COMMAND may change its directory. */
export function environmentOf(
  { env }: Pick<Io, "env">,
  globals: Pick<Globals, "cluster" | "identity">,
  variables: Readonly<Record<string, string | undefined>>,
): NodeJS.ProcessEnv {
  // Content that is in use is inherited. Content that a path has overridden would cause a warning in COMMAND.
  const pass = (name: string, path: string | undefined): NodeJS.ProcessEnv =>
    path === undefined || variableFiles.has(path) ? {} : { [name]: resolve(path), [`${name}_DATA`]: undefined };
  return {
    ...env,
    ...pass("KV_CLUSTER", clusterPathOf(globals)),
    ...pass("KV_IDENTITY", globals.identity),
    ...variables,
  };
}

/** A key for an environment variable: unchanged if it is text without a zero byte, else escaped. Never empty. */
export function keyVariable(key: Uint8Array): string {
  const text = textOf(key);
  return text === null || text.includes("\0") ? printable(key) : text;
}

/** Exit codes as in shells. The signal number is added to SIGNALLED. */
const NOT_FOUND = 127;
const NOT_STARTED = 126;
const SIGNALLED = 128;

export const codeOfSignal = (signal: NodeJS.Signals): number => SIGNALLED + constants.signals[signal];

export interface Running {
  readonly child: ChildProcess;
  /** Resolves with the exit code that a shell would report, once the output has been read. */
  readonly ended: Promise<number>;
}

/**
 * In a terminal, COMMAND stays in `kv`'s job, so that it can use the terminal. Otherwise it gets its own process group,
 * which holds its children and shields it from a logout's SIGHUP.
 */
export function getsOwnGroup({ stdin, stdout, stderr }: Io): boolean {
  return process.platform !== "win32" && !(stdin.isTTY || stdout.isTTY || stderr.isTTY);
}

export function newTree(): { -readonly [K in keyof Tree]: Tree[K] } {
  return { root: null, group: null, mark: `KV_RUN_${randomBytes(8).toString("hex")}` };
}

/** Keeps `tree` up to date. If the start fails, the reason goes to stderr. */
export function startCommand(
  [file = "", ...args]: readonly string[],
  io: Io,
  { tree, env, stdio }: { tree: ReturnType<typeof newTree>; env: NodeJS.ProcessEnv; stdio: StdioOptions },
): Running {
  const detached = getsOwnGroup(io);
  // Unset `_`: under `nohup kv` it names nohup, and `endTree` would spare the children as daemons.
  const child = spawn(file, args, { env: { ...env, _: undefined, [tree.mark]: "1" }, stdio, detached });
  tree.root = child.pid ?? null;
  if (detached) tree.group = tree.root;
  child.on("exit", () => {
    tree.root = null;
  });
  const ended = new Promise<number>((end) => {
    child.on("error", (error: NodeJS.ErrnoException) => {
      // If the child has started, the error is a later one, such as a failed kill, and the child is still running.
      if (child.pid !== undefined) return;
      const missing = error.code === "ENOENT";
      const why = missing ? "was not found" : `cannot be started (${error.code ?? error.message})`;
      writeErr(io, `kv: the command ${printable(Buffer.from(file))} ${why}\n`);
      end(missing ? NOT_FOUND : NOT_STARTED);
    });
    child.on("close", (code, signal) => end(code ?? codeOfSignal(signal ?? "SIGKILL")));
  });
  return { child, ended };
}
