/** A replica reports its settings as they are in effect. */
import { expect, test, vi } from "vitest";
import type { ServerConfig } from "../../../server/config.ts";
import { type Circumstances, Settings, type Surroundings } from "../../../server/health/settings.ts";

const MIB = 1024 * 1024;

function reported(change: Partial<ServerConfig & Surroundings & Circumstances>) {
  const config = { batch: { requestsMax: 1, bytesMax: 4 * MIB }, workers: 0, tls: null, diskReserveBytes: 256 * MIB };
  const machine = { heapBytes: 576 * MIB, memoryBytes: 1024 * MIB, cores: 4, env: {}, noUws: null };
  const warn = vi.fn();
  const logger = { info: vi.fn(), warn, error: warn };
  const settings = new Settings({ ...config, ...change } as ServerConfig, { ...machine, ...change }, logger);
  for (let tick = 0; tick < 2; tick++) settings.check({ level: 7, diskBytes: 9_000 * MIB, ...change });
  const { warnings } = settings.status;
  const harmless = warnings.filter((text) => text.startsWith("uWebSockets.js"));
  for (const text of harmless) expect(logger.info).toHaveBeenCalledWith({}, text);
  expect(warn).toHaveBeenCalledTimes(warnings.length - harmless.length);
  return settings.status;
}

test("a replica's status reports the settings that are in effect, not the configured ones", () => {
  expect(reported({ tls: { certFile: "c", keyFile: "k" }, noUws: "tls is set" })).toMatchObject({
    batch: { bytesMax: 4 * MIB - 1024 },
    adminAccess: "local",
    gateway: "ws",
    warnings: [],
  });
});

test("a replica without uWebSockets.js reports its gateway, and no warning", () => {
  expect(reported({ noUws: "it is not installed" })).toMatchObject({ gateway: "ws", warnings: [] });
});

test.each<[string, string, Parameters<typeof reported>[0]]>([
  ["its heap size differs from QUORATE_HEAP_MIB", "although QUORATE_HEAP_MIB", { env: { QUORATE_HEAP_MIB: "64" } }],
  ["its heap is too large for its memory", "too large for this replica's 1024 MiB", { heapBytes: 4096 * MIB }],
  ["it has more worker threads than free cores", "needs free cores", { workers: 8 }],
  ["uWebSockets.js does not load", "uWebSockets.js is not available", { noUws: "version GLIBC_2.38 not found" }],
  [
    "mirrored prefixes are set at a protocol level without mirrors",
    "mirrored has no effect",
    { mirrored: ["a"], level: 5 },
  ],
  ["its disk is smaller than the disk reserve", "always reported as low", { diskBytes: 200 * MIB }],
  [
    "its file system does not report free space",
    "does not report its free space",
    { diskBytes: Number.POSITIVE_INFINITY },
  ],
  ["its disk reserve is too small for a compaction", "that a compaction may need", { diskReserveBytes: MIB }],
])("a replica reports exactly one settings warning if %s", (_, text, change) => {
  expect(reported(change).warnings).toEqual([expect.stringContaining(text)]);
});
