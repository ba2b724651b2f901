/** The options that turn an administrative command into a proposal. */

import { InvalidArgumentError, Option } from "commander";
import { isName, NAME_RULE } from "../../protocol/governance/names.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { Command } from "../input/command.ts";
import { parseDurationMs, parseValidityMs } from "../input/durations.ts";
import { integerIn } from "../input/numbers.ts";
import { ADMIN_KEY_OPTION, SIGN_ONLY_OPTION } from "../input/signing-options.ts";
import { usageError } from "../terminal/exit.ts";
import type { OutputStream } from "../terminal/io.ts";

export interface ProposeOptions {
  readonly adminKey?: readonly string[];
  readonly propose?: true;
  readonly note?: string;
  readonly validFor?: number;
  readonly force?: true;
  readonly without?: readonly ReplicaId[];
  readonly wait?: number;
  readonly dryRun?: true;
  readonly yes?: true;
  readonly steps?: true;
  readonly values?: true;
  readonly signOnly?: string;
  /** No flag sets this; see `BallotOptions`. */
  readonly reuses?: boolean;
}

/** The JSON note in the help of every command that accepts --propose. */
export const PROPOSED_JSON = "with --propose, the same as kv proposal show";

export const STEPS_OPTION = ["--steps", "show every signed field before the review"] as const;

export const VALUES_OPTION = ["--values", "show values even if the output is not a terminal"] as const;

/** Whether a preview or review on `stream` has values. Pipes and files end up in logs, and values may be passwords. */
export function showsValues(
  options: { readonly values?: boolean | undefined },
  stream: Pick<OutputStream, "isTTY">,
): boolean {
  return options.values === true || stream.isTTY === true;
}

export function withPropose(command: Command): Command {
  const has = (flag: string): boolean => command.options.some(({ long }) => long === flag);
  const propose = new Option("--propose", "create a proposal for the other administrators to approve with kv proposal");
  command.addOption(propose.conflicts("signOnly")).option("--note <text>", "with --propose: a note for the approvers");
  if (!has("--valid-for")) {
    const text = "how long others can sign (default: with --propose 7d, with --sign-only 24h; at most 30d)";
    command.option("--valid-for <duration>", text, parseValidityMs);
  }
  if (!has("--yes")) command.option("--yes", "do not ask for confirmation");
  return command.option(...STEPS_OPTION).hook("preAction", () => {
    const { propose: proposes, note } = command.opts<ProposeOptions>();
    if (!proposes && note !== undefined) throw usageError("--note can be used only with --propose");
  });
}

/** A command that changes a client's rights or a setting. */
export function settingCommand(name: string): Command {
  return withPropose(new Command(name))
    .option(...ADMIN_KEY_OPTION)
    .option(...SIGN_ONLY_OPTION)
    .addOption(forceOption())
    .hook("preAction", (command) => {
      const { validFor, propose, signOnly } = command.opts<ProposeOptions>();
      if (validFor === undefined || propose || signOnly !== undefined) return;
      throw usageError("--valid-for can be used only with --propose or --sign-only");
    });
}

/** @throws InvalidArgumentError */
export function parseName(text: string): string {
  if (isName(text)) return text;
  throw new InvalidArgumentError(`It is not a valid name: ${NAME_RULE}.`);
}

export function nameOption(whose: string, usual?: string): Option {
  const text = `a name for ${whose}: PARTY or PARTY/LABEL${usual ? ` (default: ${usual})` : ""}`;
  return new Option("--name <name>", text).argParser(parseName);
}

export function forceOption(): Option {
  return new Option(
    "--force",
    "accept the risks that the review lists, such as a stop of the cluster or a party's second seat",
  );
}

export function withoutOption(): Option {
  const parse = integerIn({ min: 0, max: 65_535 });
  return new Option(
    "--without <id...>",
    "when raising the level: stopped replicas that will be restarted with the new release; at most f",
  ).argParser((id, earlier: readonly ReplicaId[] | undefined) => [...(earlier ?? []), parse(id)]);
}

export function withWait(command: Command): Command {
  return command.option(
    "--wait <duration>",
    "how long to wait until the replica is ready (default: 10m)",
    parseDurationMs,
  );
}
