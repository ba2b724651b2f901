/** The prompt before a change. */
import { expect, test } from "vitest";
import { ask } from "../../../../cli/terminal/ask.ts";
import { testIo } from "../streams.ts";

test.each(["\x03", "\x04", "", "n\n"])("the input %j at a prompt means no", async (stdin) => {
  const refused = { exitCode: 2, message: "nothing was changed" };
  await expect(ask(testIo({ stdin, terminal: true }), [])).rejects.toMatchObject(refused);
});

test("without a terminal, the advice names only --yes, which every command that asks has", async () => {
  await expect(ask(testIo(), [])).rejects.toThrow(/without a terminal; add --yes to make the change$/);
});

test("y at a prompt confirms, also if the input ends after it", async () => {
  await expect(ask(testIo({ stdin: "y\n", terminal: true }), [])).resolves.toBeUndefined();
});
