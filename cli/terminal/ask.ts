/** The prompt before an administrator signs. A summary or a review of the change is directly above it. */
import { createInterface } from "node:readline/promises";
import { usageError } from "./exit.ts";
import { type Io, writeReport } from "./io.ts";

export const APPROVE = "approve this? An approval cannot be withdrawn.";

/**
 * `otherwise` is the advice shown without a terminal.
 * @throws CommandExit (usage) unless a user at a terminal confirms
 */
export async function ask(
  io: Io,
  summary: readonly string[],
  { question = "make this change?", otherwise = "add --yes to make the change, or --dry-run to see it" } = {},
): Promise<void> {
  if (summary.length > 0) writeReport(io, "stderr", `summary: ${summary.join("\n")}\n`);
  if (!io.stdin.isTTY) throw usageError(`cannot ask for confirmation without a terminal; ${otherwise}`);
  const terminal = createInterface({ input: io.stdin, output: io.stderr });
  try {
    const answer = await terminal.question(`${question} [y/N] `);
    if (!/^y(es)?$/i.test(answer.trim())) throw usageError("nothing was changed");
  } finally {
    terminal.close();
  }
}
