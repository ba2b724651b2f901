/** Says beforehand if a change that gets no review puts a party above its quota, or shortens the history. */
import { OLDER_RELEASE } from "../../client/governance/equal-answers.ts";
import type { Finding } from "../../client/governance/finding.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { ask } from "../terminal/ask.ts";
import { writeErr } from "../terminal/io.ts";
import { type Invocation, reading } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";
import { warningsText } from "./text.ts";

export async function readUsageWarnings(
  invocation: Invocation,
  options: ProposeOptions,
  steps: readonly Step[],
): Promise<Finding[]> {
  try {
    return await reading(invocation, options, (governance) => governance.usageWarnings(steps));
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code === "ABORTED") throw error;
    // Releases without these reads have no quotas.
    if (error.detail.reason === OLDER_RELEASE) return [];
    const text = `if there are quotas, this may cut the history of all parties to 5 minutes; the usage could not be read: ${error.message}`;
    return [{ code: "USAGE_UNKNOWN", text }];
  }
}

/** Only a user at a terminal is asked, so that scripts keep working. @throws CommandExit (usage) unless the user consents */
export async function warnOfUsage(
  invocation: Invocation,
  options: ProposeOptions,
  steps: readonly Step[],
): Promise<void> {
  const { io } = invocation;
  const warnings = await readUsageWarnings(invocation, options, steps);
  writeErr(io, warningsText(warnings));
  if (warnings.length > 0 && io.stdin.isTTY && !options.yes) await ask(io, ["read the warning above"]);
}
