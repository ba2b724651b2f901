/**
 * The size and free space of a file system, in bytes and in inodes. Its blocks are counted in `f_frsize`, and `f_bsize`
 * is 256 times that on virtiofs.
 */
import { execFileSync } from "node:child_process";
import { type StatsFs, statfsSync } from "node:fs";
import { statfs } from "node:fs/promises";

const USUAL_BLOCK_BYTES = 4_096;
const FUSE_TYPE = 0x6573_5546;
const CEPH_BLOCK_BYTES = 4 * 1024 * 1024;
const MIB = 1024 * 1024;

/** A disk with less free space counts as full: a failed write is attributed to it, and a replica does not resume. */
export const WORKING_SPACE: Space = { bytes: 64 * MIB, inodes: 64 };

export const FEW_INODES = "it has too few free inodes; see df -i";

/** `bsize` is the unit of the two block counts. `files` and `ffree` count inodes. */
export type DiskSpace = Pick<StatsFs, "bavail" | "blocks" | "bsize"> & {
  readonly files?: number | undefined;
  readonly ffree?: number | undefined;
};

export interface Space {
  readonly bytes: number;
  readonly inodes: number;
}

/** What a disk lacks. */
export type DiskShortage = "bytes" | "inodes" | "both";

const units = new Map<string, number>();

export async function diskSpace(directory: string): Promise<DiskSpace> {
  return inRealUnit(directory, await statfs(directory));
}

export function diskSpaceSync(directory: string): DiskSpace {
  return inRealUnit(directory, statfsSync(directory));
}

export function inRealUnit(
  directory: string,
  { bavail, blocks, bsize, frsize, files, ffree, type }: DiskSpace & { frsize?: number; type?: number },
): DiskSpace {
  const isDoubtful = process.platform === "linux" && bsize > USUAL_BLOCK_BYTES;
  const unit = isDoubtful ? frsize || askedUnit(directory, bsize) : bsize;
  // Old versions of ceph-fuse always report 0 free inodes, although CephFS has no such limit.
  const isOldCeph = type === FUSE_TYPE && bsize === CEPH_BLOCK_BYTES && ffree === 0;
  return { bavail, blocks, bsize: unit, files: isOldCeph ? 0 : files, ffree };
}

/**
 * Infinite if the file system has no such limit. Then it reports no inodes (btrfs, Windows), or a free count that
 * cannot be true (CephFS, shared folders of virtual machines).
 */
export function freeInodes({ files = 0, ffree = 0 }: DiskSpace): number {
  return files > 0 && ffree >= 0 && ffree <= files ? ffree : Number.POSITIVE_INFINITY;
}

/** The bytes that fit into new files. It allows an inode for each MiB, the size of the stores' smallest tables. */
export function usableBytes(space: DiskSpace): number {
  return Math.min(space.bavail * space.bsize, freeInodes(space) * MIB);
}

export function shortageOf(space: DiskSpace, needed: Space = WORKING_SPACE): DiskShortage | null {
  const lacksBytes = space.bavail * space.bsize < needed.bytes;
  if (freeInodes(space) >= needed.inodes) return lacksBytes ? "bytes" : null;
  return lacksBytes ? "both" : "inodes";
}

/** Explains ENOSPC, which does not say what is missing. False if `directory` cannot be measured. */
export function lacksInodes(directory: string): boolean {
  try {
    return freeInodes(diskSpaceSync(directory)) < WORKING_SPACE.inodes;
  } catch {
    return false;
  }
}

/**
 * Node.js 26.0 does not report `f_frsize`, but `stat` of coreutils and BusyBox does. It runs once per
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
