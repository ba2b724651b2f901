/**
 * SIGTERM and SIGINT stop a server. SIGHUP, SIGUSR1 and SIGUSR2 are ignored, because log rotation sends them to
 * every service; without a handler Node.js would exit or open a debugger. SIGHUP stops it only if its terminal was
 * closed.
 */

import { closeSync, openSync } from "node:fs";
import { isatty } from "node:tty";
import { readVariable } from "../../platform/environment.ts";
import type { DriverLogger } from "../ports/logger.ts";

export const EXIT_AT_ONCE = 1;
const STREAMS = [0, 1, 2];

/** Resolves with the first reason to stop. A second SIGTERM or SIGINT exits at once. */
export function stopRequest(logger: DriverLogger): Promise<string> {
  return new Promise((resolve) => {
    let asked = false;
    const ask = (signal: string): void => {
      if (asked) process.exit(EXIT_AT_ONCE);
      asked = true;
      resolve(signal);
    };
    process.on("SIGTERM", () => ask("SIGTERM"));
    process.on("SIGINT", () => ask("SIGINT"));
    const terminalClosed = terminalWatch();
    process.on("SIGHUP", () => (terminalClosed() ? resolve("SIGHUP") : goesOn(logger, "SIGHUP")));
    for (const signal of ["SIGUSR1", "SIGUSR2"] as const) process.on(signal, () => goesOn(logger, signal));
    if (readVariable(process.env, "QUORATE_STOP_ON_STDIN_END") === "1") {
      process.stdin.on("end", () => resolve("stdin")).on("error", () => resolve("stdin"));
      process.stdin.resume();
    }
  });
}

/** Returns a function that reports whether a terminal on a standard stream has been closed since this call. */
export function terminalWatch(): () => boolean {
  const terminals = STREAMS.filter(isatty);
  return () => {
    const gone = terminals.filter((stream) => !isatty(stream));
    gone.forEach(replaceByNothing);
    return gone.length > 0;
  };
}

function goesOn(logger: DriverLogger, signal: string): void {
  logger.info({ signal }, "signal ignored: settings are read only at startup, and the log goes to stderr");
}

/** Redirects the stream to /dev/null, because Node.js aborts at exit if it cannot restore a closed terminal. */
function replaceByNothing(stream: number): void {
  closeSync(stream);
  openSync("/dev/null", "r+");
}
