/**
 * The size and free space of a file system. Its blocks are counted in `f_frsize`, and `f_bsize` is 256 times that on
 * virtiofs.
 */
import { execFileSync } from "node:child_process";
import { type StatsFs, statfsSync } from "node:fs";
import { statfs } from "node:fs/promises";

const USUAL_BLOCK_BYTES = 4_096;

/** `bsize` is the unit of the two counts. */
export type DiskSpace = Pick<StatsFs, "bavail" | "blocks" | "bsize">;

const units = new Map<string, number>();

export async function diskSpace(directory: string): Promise<DiskSpace> {
  return inRealUnit(directory, await statfs(directory));
}

export function diskSpaceSync(directory: string): DiskSpace {
  return inRealUnit(directory, statfsSync(directory));
}

export function inRealUnit(
  directory: string,
  { bavail, blocks, bsize, frsize }: DiskSpace & { frsize?: number },
): DiskSpace {
  const isDoubtful = process.platform === "linux" && bsize > USUAL_BLOCK_BYTES;
  return { bavail, blocks, bsize: isDoubtful ? frsize || askedUnit(directory, bsize) : bsize };
}

/**
 * Older versions of Node.js do not report `f_frsize`, but `stat` of coreutils and BusyBox does. It runs once per
 * directory.
 */
function askedUnit(directory: string, otherwise: number): number {
  let unit = units.get(directory);
  if (unit === undefined) {
    try {
      unit =
        Number(execFileSync("stat", ["-f", "-c", "%S", "--", directory], { stdio: "pipe", timeout: 1_000 })) ||
        otherwise;
    } catch {
      unit = otherwise;
    }
    units.set(directory, unit);
  }
  return unit;
}
