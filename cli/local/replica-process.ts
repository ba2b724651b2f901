/**
 * Runs one kv-server as a child process. Guarantees:
 * - The child stops when this process ends. Its stdin is a pipe from this process, and `QUORATE_STOP_ON_STDIN_END` makes the replica stop
 *   when the pipe ends.
 * - `stop()` ends the child, with SIGKILL if necessary.
 * - The output of the child is appended to a log file.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { delimiter, dirname } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath, pathToFileURL } from "node:url";

export const STOP_GRACE_MS = 10_000;

/** Returns the command line for a program of this package, which is compiled or TypeScript source. */
export function programCommand(program: URL): readonly [file: string, ...args: string[]] {
  const path = fileURLToPath(program);
  return path.endsWith(".ts")
    ? [process.execPath, "--import", import.meta.resolve("tsx"), path]
    : [process.execPath, path];
}

/**
 * Returns the command line of kv-server. The compiled program begins with shell lines that set the heap size (server/launch.sh), so it is
 * started as a shell script. The program of another release is started with the interpreter that its first line names.
 */
function replicaCommand(program: URL | undefined): readonly [file: string, ...args: string[]] {
  const path = fileURLToPath(program ?? siblingProgram("../../server/main"));
  if (process.platform === "win32" || !path.endsWith("/server/main.js")) return programCommand(pathToFileURL(path));
  return program ? [path] : ["/bin/sh", path];
}

/** Returns the URL of a program of this package: `./main.ts` among the sources, `./main.js` in the compiled package. */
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
  /** Resolves with the ready line, or with a `ReplicaExit` if the process ended before it was ready. */
  readonly ready: Promise<string | ReplicaExit>;
  readonly exited: Promise<ReplicaExit>;
  /** Resolves when the process has exited, with true if the replica reported that it is not a member any more. */
  readonly retired: Promise<boolean>;
  kill(signal: NodeJS.Signals): void;
  /** Sends SIGTERM, and SIGKILL if the process still runs after the grace time. */
  stop(): Promise<ReplicaExit>;
}

/** Starts `kv-server --config FILE`, by default the kv-server of this package. @throws Error when the log cannot be written */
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
        // The replica runs with the same node program as this process.
        PATH: `${dirname(process.execPath)}${delimiter}${process.env.PATH ?? ""}`,
        QUORATE_STOP_ON_STDIN_END: "1",
      },
      // The replica gets its own process group. So Ctrl-C in the terminal reaches only this process, which then stops the replicas with
      // `stop()`.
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
      // On Windows every signal kills at once.
      if (process.platform === "win32") child.stdin?.end();
      else kill("SIGTERM");
      const force = setTimeout(() => kill("SIGKILL"), STOP_GRACE_MS);
      try {
        return await exited;
      } finally {
        clearTimeout(force);
      }
    },
  };
}

/** Reads the replica's stdout. It contains the ready line, and says whether the replica is not a member any more. */
function saidBy(child: ChildProcess): { ready: Promise<string>; retired: Promise<boolean> } {
  const lines = child.stdout === null ? null : createInterface({ input: child.stdout });
  const ready = new Promise<string>((resolve) => {
    lines?.on("line", (line) => {
      if (line.startsWith("ready ")) resolve(line);
    });
  });
  const retired = new Promise<boolean>((resolve) => {
    lines?.on("line", (line) => {
      if (line.startsWith("retired ")) resolve(true);
    });
    if (lines) lines.on("close", () => resolve(false));
    else resolve(false);
  });
  return { ready, retired };
}

export function isExit(outcome: string | ReplicaExit): outcome is ReplicaExit {
  return typeof outcome !== "string";
}

export function exitText({ code, signal }: ReplicaExit): string {
  if (signal !== null) return `killed by ${signal}`;
  return code === null ? "could not be started" : `exit code ${code}`;
}

const LOG_TAIL_BYTES = 64 * 1024;

/** Returns the message of the last line in a replica's log, or null if there is none. */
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
