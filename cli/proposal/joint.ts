/** The options that turn a write command into a joint write. What proposes it is loaded only for `--propose`. */

import { Option } from "commander";
import type { JointChange } from "../../admin/route/joint-steps.ts";
import type { Command } from "../input/command.ts";
import { ADMIN_KEY_OPTION } from "../input/signing-options.ts";
import { usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";
import { forceOption, type ProposeOptions, VALUES_OPTION, withPropose } from "./options.ts";

export interface JointOptions extends ProposeOptions {
  readonly compare?: boolean;
}

export function withJointOptions(command: Command, { compares = true } = {}): Command {
  withPropose(command)
    .option(...VALUES_OPTION)
    .option(...ADMIN_KEY_OPTION);
  const noCompare = new Option("--no-compare", "apply the joint write even if its keys change before it is approved");
  return (compares ? command.addOption(noCompare) : command).addOption(forceOption());
}

/** Whether the command should propose a joint write instead of writing as a client. @throws CommandExit (usage) */
export function proposes(options: JointOptions & { readonly receipt?: string }): boolean {
  const { propose, receipt, adminKey, validFor, compare } = options;
  if (propose && receipt !== undefined)
    throw usageError("--receipt cannot be used with --propose; run kv receipt after the approval");
  if (propose || (adminKey === undefined && validFor === undefined && compare !== false)) return propose === true;
  throw usageError("--admin-key, --valid-for and --no-compare can be used only with --propose");
}

export async function submitJoint(io: Io, command: Command, change: JointChange): Promise<void> {
  const { invocationOf } = await import("./connection.ts");
  const { submitChange } = await import("./submit.ts");
  const options = command.opts<JointOptions>();
  const whole = change.type === "compact" ? change : { compare: options.compare, ...change };
  await submitChange(invocationOf(io, command), { change: whole, manner: io.stdin.isTTY ? "confirmed" : "shown" });
}
