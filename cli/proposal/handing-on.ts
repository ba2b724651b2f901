/** What the commands for clients and settings share before they make a change themselves. */

import { knownView } from "../../client/files/known-cluster.ts";
import type { ProposedChange } from "../../client/governance/steps.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { usageError } from "../terminal/exit.ts";
import { signedTo } from "../view/sign-only.ts";
import type { Invocation } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";
import { warnOfVoiding } from "./voiding.ts";

export const NAME_NEEDS_PROPOSAL =
  "--sign-only carries one change, and --name is a second one; use --propose, or kv name set afterwards";

/** True if the change went to the other administrators, with `--propose` or `--sign-only`. */
export async function handedOn(
  invocation: Invocation,
  options: ProposeOptions,
  wanted: () => ProposedChange | Promise<ProposedChange>,
): Promise<boolean> {
  if (options.propose) {
    const { proposed } = await import("./voting.ts");
    const change = await wanted();
    await proposed(invocation, options, () => change);
    return true;
  }
  const steps = async (): Promise<Step[]> => {
    const { stepsOf } = await import("../../client/governance/steps.ts");
    const view = await knownView(invocation.cluster);
    return stepsOf(nodeCrypto, await wanted(), {
      view,
      level: 0,
      names: new Map(),
      clients: { open: false, clients: [] },
    });
  };
  if (options.signOnly !== undefined) {
    const [step, second] = await steps();
    if (!step || second) throw usageError(NAME_NEEDS_PROPOSAL);
    await signedTo(options.signOnly, { ...options, ...invocation }, step);
    return true;
  }
  if (options.validFor !== undefined) throw usageError("--valid-for can be used only with --propose or --sign-only");
  await warnOfVoiding(invocation, options, steps);
  return false;
}
