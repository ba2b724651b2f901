/** System errors are explained by their cause; only a permission error leads to advice about ownership. */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { systemCause } from "../../../platform/system-cause.ts";
import { readKeyFile } from "../../../server/config.ts";
import { listenError } from "../../../server/network/base/listening.ts";
import { kv, temporaryFolder } from "../cli/streams.ts";

test("the server and kv explain file errors such as a symlink loop, a directory or a missing parent", async () => {
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  symlinkSync("loop", folder.in("loop"));
  mkdirSync(folder.in("folder"));
  writeFileSync(folder.in("file"), "");
  expect(() => readKeyFile(folder.in("loop"), "replica")).toThrow(/\(ELOOP\): its symbolic links form a loop$/);
  for (const [argv, cause] of [
    [["get", "a", "--cluster", folder.in("folder")], "it is a directory"],
    [["client-key", folder.in("nowhere/new.key")], "no such file or directory"],
    [["client-key", folder.in("file/new.key")], "a part of its path is a file"],
    [["snapshot", "verify", "--any-cluster", folder.in("loop")], "form a loop"],
    [["init", "--rotate-key", folder.in("folder")], "it is a directory"],
  ] as const) {
    expect(await kv(argv), argv.join(" ")).toMatchObject({ code: 2, err: expect.stringContaining(cause) });
  }
});

test("the explanation of a system error (systemCause) keeps the original message if the error is unknown", () => {
  expect(systemCause(new Error("run again with --allow-read"))).toContain("run again with --allow-read");
});

test.each([
  ["EACCES", 80, "low ports"],
  ["EACCES", 7_000, "security policy"],
  ["EAFNOSUPPORT", 7_000, "RestrictAddressFamilies"],
  ["EMFILE", 7_000, "too many open files"],
])("the server's error explains the likely cause of %s when it cannot listen on port %d", (code, port, cause) => {
  const { message } = listenError({ listen: { host: "::1", port }, setting: "clientPort", cause: { code } });
  expect(message).toContain(`[::1]:${port}`);
  expect(message).toContain(cause);
});
