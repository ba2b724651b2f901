/** Errors of the operating system cost no data (docs/internals/formats.md, "Damage, a full disk, or the system"). */
import fs from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { Level } from "level";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { hex } from "../../../../protocol/base/bytes.ts";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { COPIES, LevelStore } from "../../../../storage/leveldb/store.ts";
import { temporary } from "../directories.ts";
import { FOUNDING } from "../history.ts";

let directory: string;
beforeEach(async () => {
  directory = await temporary();
  await prepareDirectory({ directory, clusterId: hex(FOUNDING.cluster) });
});
afterEach(async () => {
  restore();
  await fs.rm(directory, { recursive: true, force: true });
});

const open = () => openStorage({ directory, founding: FOUNDING });
const errno = (code: string): Error => Object.assign(new Error(code), { code });

function fail(call: "mkdir" | "rm", path: string, code: string): void {
  const real = fs[call];
  vi.spyOn(fs, call).mockImplementation(async (at: unknown, options: unknown) => {
    if (at === join(directory, path)) throw errno(code);
    await real(at as string, options as never);
  });
  syncBuiltinESMExports();
}

function restore(): void {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
}

test.each([
  ["mkdir", "journal", "ENOSPC", "STORAGE_FULL"],
  ["mkdir", "state", "EDQUOT", "STORAGE_FULL"],
  ["mkdir", "journal", "EACCES", "STORAGE_FAILED"],
  ["rm", join("state", COPIES), "EACCES", "STORAGE_FAILED"],
] as const)("a first start can be repeated after %s of %s fails with %s", async (call, path, cause, code) => {
  fail(call, path, cause);
  await expect(open()).rejects.toMatchObject({ code });
  restore();
  const storage = await open();
  await storage.close();
  expect(storage.repairs).toEqual([]);
  expect(storage.journal.atOpen.forgotten).toBeNull();
});

test("staging a state on a full disk fails with STORAGE_FULL", async () => {
  const storage = await open();
  fail("mkdir", "staging", "ENOSPC");
  await expect(storage.stage()).rejects.toMatchObject({ code: "STORAGE_FULL" });
  await storage.close();
});

test("after a failed write, a store refuses writes with the same error until it is opened again", async () => {
  const openStore = () => LevelStore.open("state", join(directory, "state"), 1024 * 1024);
  const [key, value] = [Buffer.from("key"), Buffer.from("value")];
  const store = await openStore();
  vi.spyOn(Level.prototype, "put").mockRejectedValueOnce(errno("ENOSPC"));
  await expect(store.write([[key, value]])).rejects.toMatchObject({ code: "STORAGE_FULL" });
  await expect(store.write([[key, value]])).rejects.toMatchObject({ code: "STORAGE_FULL" });
  await expect(store.write([[key, null]])).rejects.toMatchObject({ code: "STORAGE_FULL" });
  expect(store.get(key)).toBeUndefined();
  await store.close();
  const reopened = await openStore();
  await reopened.write([[key, value]]);
  expect(reopened.get(key)).toEqual(value);
  await reopened.close();
});
