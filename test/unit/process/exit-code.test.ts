/** Which errors allow a service manager to restart the server (docs/operating/deploy.md). */
import { expect, test } from "vitest";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { exitCodeOf } from "../../../server/process/exit-code.ts";

const systemError = (code: string): Error => Object.assign(new Error(code), { code });

test.each([
  ["code 1 (restartable) if a port is in use", new QuorateError("PORT_IN_USE", ""), 1],
  ["code 1 (restartable) if the data directory is locked", new QuorateError("STORAGE_LOCKED", ""), 1],
  ["code 1 (restartable) on a disk I/O error", new QuorateError("STORAGE_FAILED", "", {}, systemError("EIO")), 1],
  [
    "code 2 if it may not access the data directory",
    new QuorateError("STORAGE_FAILED", "", {}, systemError("EACCES")),
    2,
  ],
  [
    "code 2 on a wrapped read-only file system error",
    new QuorateError("STORAGE_FAILED", "", {}, new Error("", { cause: systemError("EROFS") })),
    2,
  ],
  ["code 2 on an invalid setting", new QuorateError("CONFIG_INVALID", ""), 2],
  ["code 1 (restartable) on an unexpected exception", new TypeError("undefined is not a function"), 1],
] as const)("the server exits with %s", (_, error, code) => {
  expect(exitCodeOf(error)).toBe(code);
});
