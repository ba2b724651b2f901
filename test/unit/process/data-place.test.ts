/** Unusable data directories and their error messages (docs/reference/errors.md). */
import { chownSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { afterEach, beforeEach, expect, test } from "vitest";
import { describeRootRisk, refuseUnusable } from "../../../server/process/data-place.ts";
import { exitCodeOf } from "../../../server/process/exit-code.ts";
import { temporaryFolder } from "../cli/streams.ts";

let folder: ReturnType<typeof temporaryFolder>;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(() => folder.remove());

function refusalOf(...at: Parameters<typeof refuseUnusable>): unknown {
  try {
    refuseUnusable(...at);
    return null;
  } catch (error) {
    return error;
  }
}

test("the server rejects a data directory that is a file, and treats a dangling symlink as an unmounted disk", () => {
  writeFileSync(folder.in("file"), "");
  expect(refusalOf(folder.in("file"))).toMatchObject({
    code: "CONFIG_INVALID",
    message: expect.stringMatching(/is not a directory$/),
  });
  symlinkSync(folder.in("disk"), folder.in("link"));
  const unmounted = refusalOf(folder.in("link"));
  expect(unmounted).toMatchObject({ code: "STORAGE_FAILED", message: expect.stringMatching(/mount its disk$/) });
  expect(exitCodeOf(unmounted)).toBe(1);
  mkdirSync(folder.in("disk/journal"), { recursive: true });
  expect([refusalOf(folder.in("link")), refusalOf(folder.in("none"))]).toEqual([null, null]);
});

test.each([
  [
    "EACCES",
    2,
    /journal\/LOCK cannot be written \(EACCES\): it belongs to another user; run as root: chown -R \d+ .*\/data$/,
  ],
  ["EROFS", 2, /mounted read-only$/],
  ["EIO", 1, /the disk reported an I\/O error$/],
])(
  "the server's error explains the cause if a file in its data directory cannot be written because of %s",
  (code, exitCode, message) => {
    mkdirSync(folder.in("data/journal"), { recursive: true });
    writeFileSync(folder.in("data/journal/LOCK"), "");
    const refused = refusalOf(folder.in("data"), (path) => {
      if (path.endsWith("LOCK")) throw Object.assign(new Error(code), { code });
    });
    expect(refused).toMatchObject({ code: "STORAGE_FAILED", message: expect.stringMatching(message) });
    expect(exitCodeOf(refused)).toBe(exitCode);
  },
);

test("root is warned in another user's data directory, and nobody else is", () => {
  const owner = process.getuid?.() || 10_001;
  mkdirSync(folder.in("data"));
  chownSync(folder.in("data"), owner, -1);
  expect(describeRootRisk(folder.in("data"), 0)).toMatch(new RegExp(`chown -R ${owner} .*data$`));
  expect(describeRootRisk(folder.in("data"), owner)).toBeNull();
  expect([describeRootRisk("/", 0), describeRootRisk(folder.in("none"), 0)]).toEqual([null, null]);
});

test.each(["staging", "removed", "state"])("the server rejects a data directory with a foreign %s/", (name) => {
  mkdirSync(folder.in(name));
  writeFileSync(folder.in(`${name}/notes.txt`), "mine");
  expect(refusalOf(folder.path)).toMatchObject({ code: "CONFIG_INVALID", message: expect.stringContaining(name) });
  mkdirSync(folder.in("journal"));
  writeFileSync(folder.in("journal/CURRENT"), "");
  expect(refusalOf(folder.path)).toBeNull();
});
