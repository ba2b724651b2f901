/** What a save says if its own disk fills. */
import { readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { deliver } from "../../../../cli/snapshot/destination.ts";
import { endingOf } from "../../../../cli/terminal/exit.ts";
import type { Io } from "../../../../cli/terminal/io.ts";
import { folderPerTest } from "../streams.ts";

const folder = folderPerTest();

test("a save to a full disk names the folder, leaves nothing in it, and exits as for any system error", async () => {
  const full = Object.assign(new Error("no space left on device"), { code: "ENOSPC", syscall: "write" });
  const saving = deliver({} as Io, { type: "file", path: folder.in("s.qsnap") }, () => Promise.reject(full));
  const ending = endingOf(await saving.catch((error: unknown) => error), null);
  expect(ending).toEqual({ exitCode: 2, line: expect.stringContaining(`the disk that holds ${folder.path} is full`) });
  expect(readdirSync(folder.path)).toEqual([]);
});
