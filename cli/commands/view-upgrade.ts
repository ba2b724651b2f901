/**
 * `kv view upgrade`: raises the cluster, one level at a time, by default to the newest level of this release. It first
 * checks that every member supports that level, because a level cannot be lowered.
 */

import { Command } from "commander";
import type { Draft } from "../../admin/route/draft.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { helpTail } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { invocationOf, previewing } from "../proposal/connection.ts";
import { forceOption, PROPOSED_JSON, type ProposeOptions, withoutOption, withPropose } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { ADMIN_KEY_OPTION, SIGN_ONLY_OPTION } from "../view/administrators.ts";

interface UpgradeOptions extends ProposeOptions {
  readonly to?: number;
}

export function upgradeCommand(io: Io): Command {
  const command = new Command("upgrade")
    .description("raise the cluster level to enable the features of a new release")
    .option(...ADMIN_KEY_OPTION)
    .option(...SIGN_ONLY_OPTION)
    .option("--to <level>", `target level (default: ${LEVEL_NEWEST})`, integerIn({ min: 1, max: LEVEL_NEWEST }))
    .addOption(withoutOption())
    .addOption(forceOption())
    .option("--dry-run", "show what the change would do without applying it")
    .option("--yes", "do not ask for confirmation");
  return withPropose(command)
    .addHelpText(
      ...helpTail({
        notes:
          "The level determines which commands all replicas can execute. First install the new release on every replica, then raise the\n" +
          "level. Until then, a replica can be rolled back to the earlier release; afterwards it cannot. A replica that does not support\n" +
          "the new level stops, and resumes when you start the new release on its data.\n" +
          "If the upgrade would shorten the history, the command says how much, and needs --force.\n" +
          "With --propose, each approver checks the releases again.",
        json:
          '{"change":"raise the level","applied":true,"before":{"level":1},"after":{"level":2}}; with --dry-run "applied":false; "warnings":[…] if there are any; ' +
          PROPOSED_JSON,
        examples: ["kv view upgrade --dry-run", "kv view upgrade --without 3", "kv view upgrade --propose"],
      }),
    )
    .action(async (options: UpgradeOptions) => {
      const invocation = invocationOf(io, command);
      const { level: before } = await previewing({ ...invocation, options }, ({ route }) =>
        route.call({}, (wait) => route.parts.reads.standing([], wait)),
      );
      const { to = LEVEL_NEWEST } = options;
      const json = {
        change: "raise the level",
        applied: false,
        before: { level: before },
        after: { level: Math.max(before, to) },
      };
      const say = (text: string): Promise<void> =>
        writeOut(io, invocation.format === "json" ? `${JSON.stringify(json)}\n` : text);
      if (before >= to) return await say(`level ${before} is already active; nothing to do\n`);
      const jsonOf = ({ review: { risks, warnings } }: Draft, applied: boolean): object => {
        const texts = [...risks, ...warnings].map(({ text }) => text);
        return { ...json, applied, ...(texts.length > 0 && { warnings: texts }) };
      };
      const down = (options.without ?? []).map((id) => `note: replica ${id} must be restarted with this release\n`);
      await submitChange(invocation, options, {
        change: { type: "upgrade", to },
        manner: "confirmed",
        preview: (draft) => ({ text: `level ${before} -> ${to}\n${down.join("")}`, json: jsonOf(draft, false) }),
        outcome: (draft) => ({ text: `level ${to}`, json: jsonOf(draft, true) }),
      });
    });
}
