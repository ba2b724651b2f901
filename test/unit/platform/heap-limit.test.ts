/** The size of the old generation. The limits are those that Node.js 26 reports for these options. */
import { expect, test } from "vitest";
import { heapOptionBytes, oldGenerationBytes } from "../../../platform/heap-limit.ts";

const MIB = 1024 * 1024;

test.each([
  ["took effect", "--max-old-space-size=192", 192 + 48, 192],
  ["took effect, with a small young generation", "--max_old_space_size=192", 192 + 12, 192],
  ["was given twice", "--max-old-space-size=4096 --max-old-space-size=192", 192 + 192, 192],
  ["was set after the start", "--max-old-space-size=8290", 4_144, null],
  ["was set after the start, and leaves no young generation", "--max-old-space-size=4140", 4_144, null],
  ["lost against a percentage", "--max-old-space-size-percentage=10 --max-old-space-size=1700", 850, null],
  ["is 0", "--max-old-space-size=0", 4_144, null],
])("a heap option that %s counts only if it agrees with V8's limit", (_, options, limitMib, mib) => {
  expect(heapOptionBytes({ options, limitBytes: limitMib * MIB })).toBe(mib && mib * MIB);
});

test.each([
  ["", 4_192, 4_000],
  ['--max-old-space-size="300"', 396, 300],
  ["--max-old-space-size-percentage=1", 336, 240],
  ["--max-old-space-size-percentage 10 --max-old-space-size=300", 2_496, 2_400],
  ["--max-old-space-size-percentage=1 --max-heap-size=1024", 1_776, 240],
  ["--max-semi-space-size=256", 4_864, 4_096],
  ["--max-heap-size=256", 256, 192],
  ["--max-heap-size=1024", 1_024, 832],
  ["--max-heap-size=1024 --max-semi-space-size=100", 1_024, 640],
  ["--max-heap-size=1024 --max-old-space-size=512", 1_280, 512],
  ["--max-heap-size=1024 --max-heap-size=0 --max-old-space-size=512 --max-semi-space-size=16", 560, 512],
])("with the options '%s' and a limit of %i MiB, the keys have %i MiB", (options, limitMib, mib) => {
  expect(oldGenerationBytes({ options, limitBytes: limitMib * MIB, memoryBytes: 24_000 * MIB })).toBe(mib * MIB);
});
