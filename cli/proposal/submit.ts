/**
 * Chooses the route of an administrative change: a proposal (`--propose`), a file (`--sign-only`), or straight to the
 * cluster. The routes are loaded on demand, so that `kv` starts quickly.
 */

import type { MembershipChange, ProposedChange } from "../../admin/steps.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { usageError } from "../terminal/exit.ts";
import type { Invocation } from "./connection.ts";
import type { ProposeOptions } from "./options.ts";
import type { Setting } from "./setting.ts";

const NAME_NEEDS_PROPOSAL =
  "--sign-only supports only one change, and --name is a second one; use --propose, or kv name set afterwards";

/** Without a proposal, the user first sees the plan (`membership`) or every step (`reviewed`). */
export type Submission =
  | ({ readonly kind: "setting" } & Setting)
  | { readonly kind: "membership"; readonly change: (view: View) => MembershipChange }
  | { readonly kind: "reviewed"; readonly change: () => ProposedChange };

export async function submitChange(
  invocation: Invocation,
  options: ProposeOptions,
  submission: Submission,
): Promise<void> {
  const command = { ...invocation, options };
  if (options.propose) return await (await import("./voting.ts")).propose(command, submission.change);
  if (options.signOnly !== undefined && options.name !== undefined) throw usageError(NAME_NEEDS_PROPOSAL);
  if (submission.kind === "setting") return await (await import("./setting.ts")).changeSetting(command, submission);
  const { changeMembership, applyReviewed } = await import("./direct.ts");
  if (submission.kind === "membership") return await changeMembership(command, submission.change);
  await applyReviewed(command, submission.change());
}
