/** The file through which the load steers lockstep.c. */
import { writeFileSync } from "node:fs";

const RING_BYTES = 4_096;
const STARTUP_STEP_US = 1_000;

export function createRing(path: string): void {
  writeFileSync(path, new Uint8Array(RING_BYTES));
  steerRing(path, { stepUs: STARTUP_STEP_US, counting: false });
}

/** Takes effect in each process at its next time slice. */
export function steerRing(path: string, { stepUs, counting }: { stepUs: number; counting: boolean }): void {
  writeFileSync(path, Int32Array.of(stepUs, Number(counting)), { flag: "r+" });
}
