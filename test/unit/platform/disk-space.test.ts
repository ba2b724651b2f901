import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { inRealUnit } from "../../../platform/disk-space.ts";

const VIRTIOFS = { bavail: 10, blocks: 20, bsize: 1024 * 1024 };

test.skipIf(process.platform !== "linux")(
  "disk space is measured in f_frsize blocks, even if Node.js omits that field",
  () => {
    expect(inRealUnit(tmpdir(), { ...VIRTIOFS, frsize: 512 })).toEqual({ bavail: 10, blocks: 20, bsize: 512 });
    expect(inRealUnit(tmpdir(), VIRTIOFS).bsize).toBeLessThanOrEqual(statfsSync(tmpdir()).bsize);
  },
);
