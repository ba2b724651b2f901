/** Runs child processes at another date. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { temporaryFolder } from "./cluster.ts";

/** Loaded before the program: its `Date` is ahead by as many seconds as the file CLOCK_FILE says, now. */
export const CLOCK = `
const { readFileSync } = require("node:fs");
const Real = Date;
let aheadMs = 0;
const readShift = () => { try { aheadMs = 1000 * Number(readFileSync(process.env.CLOCK_FILE, "utf8")) || 0; } catch {} };
readShift();
setInterval(readShift, 100).unref();
globalThis.Date = class extends Real {
  constructor(...given) { given.length > 0 ? super(...given) : super(Real.now() + aheadMs); }
  static now() { return Real.now() + aheadMs; }
};
`;

/** Returns a function that sets how far ahead the clock is in all programs that this test starts from now on. */
export function shiftableClock(): (aheadSeconds: number) => void {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "clock.cjs"), CLOCK);
  vi.stubEnv("NODE_OPTIONS", `--require ${join(folder, "clock.cjs")}`).stubEnv("CLOCK_FILE", join(folder, "ahead"));
  onTestFinished(() => void vi.unstubAllEnvs());
  return (aheadSeconds) => writeFileSync(join(folder, "ahead"), String(aheadSeconds));
}

export function setDateOfPrograms(date: string): void {
  shiftableClock()(Math.round((Date.parse(date) - Date.now()) / 1_000));
}
