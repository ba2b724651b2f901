/** Which errors service managers may answer with another start (docs/operating/deploy.md). */
import { expect, test } from "vitest";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { exitCodeOf } from "../../../server/process/exit-code.ts";

const systemError = (code: string): Error => Object.assign(new Error(code), { code });

test.each([
  ["a port in use", new QuorateError("PORT_IN_USE", ""), 1],
  ["a directory in use", new QuorateError("STORAGE_LOCKED", ""), 1],
  ["a disk that does not answer", new QuorateError("STORAGE_FAILED", "", {}, systemError("EIO")), 1],
  ["a directory of another user", new QuorateError("STORAGE_FAILED", "", {}, systemError("EACCES")), 2],
  ["the same, wrapped", new QuorateError("STORAGE_FAILED", "", {}, new Error("", { cause: systemError("EROFS") })), 2],
  ["a wrong setting", new QuorateError("CONFIG_INVALID", ""), 2],
  ["a defect", new TypeError("undefined is not a function"), 1],
] as const)("%s", (_, error, code) => {
  expect(exitCodeOf(error)).toBe(code);
});
