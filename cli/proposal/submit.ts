/**
 * Submits administrative changes. A command describes the change, and `submitChange` proposes it (`--propose`),
 * writes it to a file (`--sign-only`), or applies it. The parts are loaded on demand, so that `kv` starts quickly.
 */

import type { Administration } from "../../client/admin/administration.ts";
import { knownView } from "../../client/files/known-cluster.ts";
import type { MembershipChange, ProposedChange } from "../../client/governance/steps.ts";
import { assert, assertNever } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { ask } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { writeOut } from "../terminal/io.ts";
import { administered, orderSteps } from "../view/administrators.ts";
import type { Invocation } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";
import { warnOfUsage } from "./usage.ts";
import { NO_CONTEXT, warnOfVoiding } from "./voiding.ts";

const NAME_NEEDS_PROPOSAL =
  "--sign-only supports only one change, and --name is a second one; use --propose, or kv name set afterwards";

/** Printed after the change is applied. */
export interface Outcome {
  readonly json: object;
  readonly text: string;
}

/** A change of rights, a setting or the level. */
interface SettingSubmission {
  readonly kind: "setting";
  readonly change: () => ProposedChange | Promise<ProposedChange>;
  /** The output to print, or a function that applies the change itself and returns the output. */
  readonly outcome: Outcome | ((administration: Administration) => Promise<Outcome>);
  /** The level in force, if the steps depend on it. */
  readonly level?: number;
  /** Shows the effects; a proposal has its own review instead. */
  readonly preview?: () => Promise<void>;
  readonly question?: string | null;
}

/** A change to submit. Without a proposal, the user first sees the plan (`membership`) or every step (`reviewed`). */
export type Submission =
  | SettingSubmission
  | { readonly kind: "membership"; readonly change: (view: View) => MembershipChange }
  | { readonly kind: "reviewed"; readonly change: () => ProposedChange };

export async function submitChange(
  invocation: Invocation,
  options: ProposeOptions,
  submission: Submission,
): Promise<void> {
  if (options.propose) {
    const { propose } = await import("./voting.ts");
    return await propose(invocation, options, submission.change);
  }
  if (options.signOnly !== undefined && options.name !== undefined) throw usageError(NAME_NEEDS_PROPOSAL);
  switch (submission.kind) {
    case "setting":
      return await submitSetting(invocation, options, submission);
    case "membership": {
      await warnOfVoiding(invocation, options, (view) => stepsIn(view, submission.change(view)));
      const { withSigning } = await import("./signing.ts");
      const { changeMembership } = await import("./membership.ts");
      return await withSigning(invocation, options, (signing) => changeMembership(signing, submission.change));
    }
    case "reviewed": {
      const { reviewAndApply } = await import("./at-once.ts");
      return await reviewAndApply(invocation, options, submission.change());
    }
    default:
      return assertNever(submission);
  }
}

async function submitSetting(
  invocation: Invocation,
  options: ProposeOptions,
  submission: SettingSubmission,
): Promise<void> {
  const { io, format, cluster } = invocation;
  const { change, outcome, level, preview, question } = submission;
  const steps = async (): Promise<Step[]> => stepsIn(await knownView(cluster), await change(), level);
  const print = ({ json, text }: Outcome): Promise<void> =>
    writeOut(io, `${format === "json" ? JSON.stringify(json) : text}\n`);
  await preview?.();
  if (options.dryRun) return;
  await warnOfVoiding(invocation, options, steps);
  if (options.name !== undefined) await warnOfUsage(invocation, options, await steps());
  if (question && !options.yes) await ask(io, [question]);
  if (options.signOnly !== undefined) {
    const [step, second] = await steps();
    assert(step !== undefined && second === undefined, "multi-step changes do not support --sign-only");
    const { signToFile } = await import("./signing.ts");
    return await signToFile(invocation, options, options.signOnly, step);
  }
  if (typeof outcome === "function") return await print(await administered(invocation, options.adminKey, outcome));
  // Names come first, so that nothing changes if the level does not support them.
  const namesFirst = (a: Step, b: Step): number => Number(b.type === "name") - Number(a.type === "name");
  await orderSteps(invocation, options.adminKey, (await steps()).sort(namesFirst));
  await print(outcome);
}

async function stepsIn(view: View, change: ProposedChange, level = NO_CONTEXT.level): Promise<Step[]> {
  const { stepsOf } = await import("../../client/governance/steps.ts");
  return stepsOf(nodeCrypto, change, { ...NO_CONTEXT, view, level });
}
