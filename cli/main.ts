/**
 * The entry point of `kv`. If the reader of stdout closes the pipe, a listing or stream exits without an error. Any
 * other command goes on without its output, and keeps its exit code.
 */

import { fstatSync } from "node:fs";
import { setDefaultAutoSelectFamilyAttemptTimeout } from "node:net";
import { isolateLookups } from "../platform/dial-options.ts";
import { addSources } from "../platform/stack-sources.ts";
import { systemCause } from "../platform/system-cause.ts";
import { completeStdoutWrites } from "../platform/whole-stdout.ts";
import { DIAL_EACH_ADDRESS } from "../protocol/gateway/dialling.ts";
import { isPartlyRead } from "./input/shared-input.ts";
import { run } from "./program.ts";
import { EXIT, wasInterrupted } from "./terminal/exit.ts";

let onlyPrints = false;
const endWithStdout = (ends: boolean): void => {
  onlyPrints = ends;
};

function onStdoutError(error: NodeJS.ErrnoException): void {
  if (error.code === "EPIPE" && !onlyPrints) return;
  if (error.code === "EPIPE") process.exit(EXIT.OK);
  process.stderr.write(`kv: cannot write to stdout ${systemCause(error)}\n`);
  process.exit(EXIT.USAGE);
}

process.on("uncaughtExceptionMonitor", addSources);
completeStdoutWrites(onStdoutError);
process.stdout.on("error", onStdoutError);
process.stderr.on("error", () => {});

setDefaultAutoSelectFamilyAttemptTimeout(DIAL_EACH_ADDRESS.autoSelectFamilyAttemptTimeout);
const endLookups: () => Promise<void> = isolateLookups();
const { stdin, stdout, stderr, env } = process;
void run(process.argv.slice(2), {
  stdin,
  sharesStdin: isPartlyRead,
  stdout,
  writesFile: () => fstatSync(1).isFile(),
  stderr,
  env,
  endWithStdout,
}).then((exitCode) => {
  onlyPrints = false;
  stdout.write("", (error?: NodeJS.ErrnoException | null) => {
    // This runs before the stream emits the error of an earlier write.
    if (error?.syscall && error.code !== "EPIPE") onStdoutError(error);
    void endLookups().then(() => process.exit(exitCode));
  });
  // A stalled reader must not keep an interrupted process alive.
  if (wasInterrupted()) setTimeout(() => process.exit(exitCode), 1_000);
});

// The launcher (build/start-program.ts) caches compiled code only after a typical run: one that connected.
export { hasConnected as isTypical } from "./cluster/session.ts";
