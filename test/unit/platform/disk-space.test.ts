import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { type DiskSpace, inRealUnit, shortageOf, usableBytes } from "../../../platform/disk-space.ts";

const VIRTIOFS = { bavail: 10, blocks: 20, bsize: 1024 * 1024 };

test.skipIf(process.platform !== "linux")(
  "disk space is measured in f_frsize blocks, even if Node.js omits that field",
  () => {
    expect(inRealUnit(tmpdir(), { ...VIRTIOFS, frsize: 512 })).toEqual({ bavail: 10, blocks: 20, bsize: 512 });
    expect(inRealUnit(tmpdir(), VIRTIOFS).bsize).toBeLessThanOrEqual(statfsSync(tmpdir()).bsize);
  },
);

const MIB = 1024 * 1024;
const disk = (freeMib: number, files: number, ffree: number): DiskSpace =>
  inRealUnit("/", { bavail: freeMib * 256, blocks: 1_000_000, bsize: 4_096, files, ffree });

test.for([
  ["enough of both", disk(64, 300, 64), null],
  ["too few bytes", disk(63, 300, 64), "bytes"],
  ["too few inodes", disk(64, 300, 63), "inodes"],
  ["neither", disk(0, 300, 0), "both"],
  ["no count of inodes", disk(64, 0, 0), null],
  ["a negative count of free inodes", disk(64, 300, -1), null],
  ["more free inodes than inodes", disk(64, 1, 2), null],
] as const)("the shortage of a disk with %s is named", ([, space, shortage]) => {
  expect(shortageOf(space)).toBe(shortage);
});

test.for([
  ["an old ceph-fuse", 0x6573_5546, 4 * MIB, null],
  ["another FUSE file system", 0x6573_5546, 4_096, "inodes"],
  ["NFS", 0x6969, 4 * MIB, "inodes"],
] as const)("a count of 0 free inodes is ignored only for ceph-fuse: %s", ([, type, bsize, shortage]) => {
  const space = { type, bsize, frsize: bsize, bavail: 1_000_000, blocks: 2_000_000, files: 1_038, ffree: 0 };
  expect(shortageOf(inRealUnit("/", space))).toBe(shortage);
});

test("free bytes are usable only as far as there are inodes for new files", () => {
  const disks = [disk(100, 300, 0), disk(100, 300, 10), disk(100, 300, 200), disk(100, 0, 0)];
  expect(disks.map((space) => usableBytes(space) / MIB)).toEqual([0, 10, 100, 100]);
});
