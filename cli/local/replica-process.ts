/**
 * Runs one kv-server as a child process. Guarantees:
 * - The child stops when this process exits: with `QUORATE_STOP_ON_STDIN_END` it watches the pipe on its stdin.
 * - `stop()` terminates the child, with SIGKILL if necessary.
 * - Its stderr is appended to a log file.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { delimiter, dirname } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath, pathToFileURL } from "node:url";
import { OWN_VARIABLES } from "../../protocol/config/setting-variables.ts";

export const STOP_GRACE_MS = 10_000;

/** The command line for a program of this package, compiled or in TypeScript. */
export function programCommand(program: URL): readonly [file: string, ...args: string[]] {
  return [process.execPath, fileURLToPath(program)];
}

/**
 * The compiled kv-server begins with shell lines that set the heap size (server/launch.sh), so it is started as a shell
 * script. Another release's program is started through its own shebang.
 */
function replicaCommand(program: URL | undefined): readonly [file: string, ...args: string[]] {
  const path = fileURLToPath(program ?? siblingProgram("../../server/main"));
  if (process.platform === "win32" || !path.endsWith("/server/main.js")) return programCommand(pathToFileURL(path));
  return program ? [path] : ["/bin/sh", path];
}

/** `./main.ts` among the sources, `./main.js` in the compiled package. */
export function siblingProgram(path: string): URL {
  const extension = import.meta.url.endsWith(".ts") ? "ts" : "js";
  return new URL(`${path}.${extension}`, import.meta.url);
}

export interface ReplicaExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface ReplicaProcess {
  readonly pid: number;
  /** The ready line, or the exit if the process exited first. */
  readonly ready: Promise<string | ReplicaExit>;
  readonly exited: Promise<ReplicaExit>;
  /** Resolves by the time of the exit: true if the replica reported that it is no longer a member. */
  readonly retired: Promise<boolean>;
  kill(signal: NodeJS.Signals): void;
  stop(): Promise<ReplicaExit>;
}

/** `program` is this package's kv-server by default. @throws Error if the log cannot be written */
export function startReplica(options: {
  config: string;
  log: string;
  program?: URL;
  args?: readonly string[];
  /** How many replicas share this machine's memory; 1 by default. */
  replicasHere?: number;
}): ReplicaProcess {
  const [file, ...args] = replicaCommand(options.program);
  const log = openSync(options.log, "a", 0o600);
  let child: ChildProcess;
  try {
    child = spawn(file, [...args, "--config", options.config, ...(options.args ?? [])], {
      stdio: ["pipe", "pipe", log],
      env: {
        QUORATE_REPLICAS_HERE: String(options.replicasHere ?? 1),
        ...process.env,
        // Do not inherit variables that would override the replica's id, key or data.
        ...Object.fromEntries(OWN_VARIABLES.map((name) => [name, undefined])),
        // The replica runs on the same Node.js binary as this process.
        PATH: `${dirname(process.execPath)}${delimiter}${process.env.PATH ?? ""}`,
        QUORATE_STOP_ON_STDIN_END: "1",
      },
      // The child gets its own process group, so Ctrl-C reaches only this process, which then calls `stop()`.
      detached: true,
      windowsHide: true,
    });
  } finally {
    closeSync(log);
  }
  const exited = new Promise<ReplicaExit>((resolve) => {
    child.on("exit", (code, signal) => resolve({ code, signal }));
    child.on("error", () => resolve({ code: null, signal: null }));
  });
  child.stdin?.on("error", () => {});
  const kill = (signal: NodeJS.Signals): void => {
    if (child.exitCode === null && child.signalCode === null) child.kill(signal);
  };
  const { ready, retired } = saidBy(child);
  return {
    pid: child.pid ?? 0,
    ready: Promise.race([ready, exited]),
    exited,
    retired,
    kill,
    async stop() {
      // Windows has no graceful signals, so request the stop by closing stdin.
      if (process.platform === "win32") child.stdin?.end();
      else kill("SIGTERM");
      using _force = setTimeout(() => kill("SIGKILL"), STOP_GRACE_MS);
      return await exited;
    },
  };
}

function saidBy(child: ChildProcess): { ready: Promise<string>; retired: Promise<boolean> } {
  const lines = child.stdout === null ? null : createInterface({ input: child.stdout });
  const [ready, retired] = [Promise.withResolvers<string>(), Promise.withResolvers<boolean>()];
  lines?.on("line", (line) => {
    if (line.startsWith("ready ")) ready.resolve(line);
    if (line.startsWith("retired ")) retired.resolve(true);
  });
  if (lines) lines.on("close", () => retired.resolve(false));
  else retired.resolve(false);
  return { ready: ready.promise, retired: retired.promise };
}

export function exitText({ code, signal }: ReplicaExit): string {
  if (signal !== null) return `killed by ${signal}`;
  return code === null ? "could not be started" : `exit code ${code}`;
}

const LOG_TAIL_BYTES = 64 * 1024;

export function lastLogMessage(path: string): string | null {
  let text: string;
  try {
    text = readFileSync(path).subarray(-LOG_TAIL_BYTES).toString("utf8");
  } catch {
    return null;
  }
  const last = text.trimEnd().split("\n").at(-1) ?? "";
  if (last === "") return null;
  try {
    const { msg } = JSON.parse(last) as { msg?: unknown };
    return typeof msg === "string" ? msg : last;
  } catch {
    return last;
  }
}
