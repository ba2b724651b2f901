// Tier: component
/** Log output when its reader stalls (docs/operating/monitoring.md). */
import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync, readSync } from "node:fs";
import { afterEach, beforeEach, expect, test } from "vitest";
import { LogOutput } from "../../../server/ports/log-output.ts";
import { openLogger } from "../../../server/process/open-logger.ts";
import { temporaryFolder } from "../../unit/cli/streams.ts";

const LIMIT = 20_000;

let folder: ReturnType<typeof temporaryFolder>;
let pipe: number;
beforeEach(() => {
  folder = temporaryFolder();
  execFileSync("mkfifo", [folder.in("pipe")]);
  pipe = openSync(folder.in("pipe"), constants.O_RDWR | constants.O_NONBLOCK);
});
afterEach(() => {
  closeSync(pipe);
  folder.remove();
});

function read(): string {
  const bytes = Buffer.alloc(1024 * 1024);
  let length = 0;
  try {
    for (;;) length += readSync(pipe, bytes, length, bytes.length - length, null);
  } catch (error) {
    expect(error).toMatchObject({ code: "EAGAIN" });
  }
  return bytes.toString("utf8", 0, length);
}

test("the logger buffers unread lines up to a limit, then drops lines and reports how many", async () => {
  const output = new LogOutput(pipe, LIMIT);
  const logger = openLogger({ level: "info", replica: 3 }, output);
  const words = "x".repeat(1_000);
  for (let number = 0; number < 200; number++) logger.info({ number, words }, "a line");
  expect(output.linesLost).toBeGreaterThan(50);
  const lost = output.linesLost;

  let text = read();
  await output.drained(10_000);
  logger.info({}, "the reader is back");
  text += read();
  const lines = text.trimEnd().split("\n");
  const entries = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  const kept = Array.from({ length: 200 - lost }, (_, number) => number);
  expect(entries.slice(0, -2).map(({ number }) => number)).toEqual(kept);
  expect(entries.at(-2)).toMatchObject({ level: 40, lines: lost, replica: 3 });
  expect(entries.at(-1)).toMatchObject({ msg: "the reader is back" });

  logger.info({}, "and nothing is missing");
  expect(read().split("\n")).toHaveLength(2);
});

test("the logger survives write errors and counts the lost lines", async () => {
  const full = openSync("/dev/full", "w");
  try {
    const output = new LogOutput(full, LIMIT);
    const logger = openLogger({ level: "info", replica: 3 }, output);
    for (let line = 0; line < 3; line++) logger.info({}, "a line");
    expect(output.linesLost).toBeGreaterThanOrEqual(3);
    await output.drained(10_000);
  } finally {
    closeSync(full);
  }
});
