/** `kv recover` moves all stores or none. */
import { mkdirSync, readdirSync, renameSync } from "node:fs";
import { expect, test } from "vitest";
import { setStoresAside } from "../../../../cli/local/set-aside.ts";
import { folderPerTest } from "../streams.ts";

const folder = folderPerTest();

test.skipIf(process.platform === "win32").for([
  ["journal", "EBUSY", /journal is a mount point.*nothing was changed; unmount it/],
  ["state", "EBUSY", /state is a mount point/],
  ["journal", "EXDEV", /aside is on another mount/],
  ["state", "EXDEV", /overlayfs.*to a volume/],
  ["state", "EIO", /^EIO$/],
] as const)("if moving the %s fails with %s, all stores stay in place", ([store, code, message]) => {
  for (const each of ["journal", "state"]) mkdirSync(folder.in(each));
  const rename = (from: string, to: string): void => {
    if (from === folder.in(store)) throw Object.assign(new Error(code), { code });
    renameSync(from, to);
  };
  expect(() => setStoresAside(folder.path, rename)).toThrow(message);
  expect(readdirSync(folder.path, { recursive: true }).sort()).toEqual(["aside", "journal", "state"]);
});
