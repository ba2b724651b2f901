/**
 * JSON lines on stderr, readable lines on a terminal. Text that an attacker controls is shortened before it gets here.
 */

import { isatty } from "node:tty";
import { type Logger, pino } from "pino";
import { readVariable } from "../../platform/environment.ts";
import type { LogLevel } from "../config.ts";
import { type LogOutput, standardError } from "../ports/log-output.ts";
import { readableLine } from "./readable-log.ts";

export function openLogger(options: { level: LogLevel; replica: number }, output: LogOutput = standardError()): Logger {
  const readable = isatty(2);
  const logger = pino(
    { level: options.level, base: { replica: options.replica }, timestamp: pino.stdTimeFunctions.isoTime },
    {
      write(line: string) {
        const lines = output.takeLost();
        if (lines > 0) logger.warn({ lines }, "log lines were dropped because the log reader stopped reading");
        output.write(readable ? readableLine(line, !readVariable(process.env, "NO_COLOR")) : line);
      },
    },
  );
  return logger;
}
