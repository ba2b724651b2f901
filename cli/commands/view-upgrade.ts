/**
 * `kv view upgrade`: raises the cluster, one level at a time, by default to the newest level of this release. It first
 * checks that every member supports that level, because a level cannot be lowered.
 */

import { setTimeout as pause } from "node:timers/promises";
import { Command, Option } from "commander";
import type { Network } from "../../admin/members/network.ts";
import { knownAddresses } from "../../client/files/known-cluster.ts";
import { readPublicKey } from "../../platform/public-key-file.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { reachedView } from "../../protocol/membership/address-list.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { askerFor } from "../cluster/asker.ts";
import { followViews } from "../cluster/follow.ts";
import { networkOf } from "../cluster/session.ts";
import { DEFAULT_TIMEOUT_MS, helpTail } from "../input/globals.ts";
import { integerIn } from "../input/numbers.ts";
import { type Invocation, invocationOf } from "../proposal/connection.ts";
import { PROPOSED_JSON, type ProposeOptions, withoutOption, withPropose } from "../proposal/options.ts";
import { submitChange } from "../proposal/submit.ts";
import { usageError } from "../terminal/exit.ts";
import { type Io, writeOut } from "../terminal/io.ts";
import { ADMIN_KEY_OPTION, SIGN_ONLY_OPTION } from "../view/administrators.ts";
import { levelsOf, requireEverybody } from "../view/levels.ts";

const POLL_MS = 200;

interface UpgradeOptions extends ProposeOptions {
  readonly to?: number;
}

export function upgradeCommand(io: Io): Command {
  const command = new Command("upgrade")
    .description("raise the cluster level to enable the features of a new release")
    .option(...ADMIN_KEY_OPTION)
    .option(...SIGN_ONLY_OPTION)
    .addOption(
      new Option("--to <level>", `target level (default: ${LEVEL_NEWEST}; with --sign-only the next one)`).argParser(
        integerIn({ min: 1, max: LEVEL_NEWEST }),
      ),
    )
    .addOption(withoutOption())
    .option("--dry-run", "show what the change would do without applying it")
    .option("--yes", "do not ask for confirmation");
  return withPropose(command)
    .addHelpText(
      "after",
      helpTail({
        notes:
          "The level determines which commands all replicas can execute. First install the new release on every replica, then raise the\n" +
          "level. Until then, a replica can be rolled back to the earlier release; afterwards it cannot. A replica that does not support\n" +
          "the new level stops, and resumes when you start the new release on its data.\n" +
          "With quotas, level 8 can shorten the history; the command says how much before it asks.\n" +
          "With --propose, each approver checks the releases again. Below level 6, any executed change voids all earlier proposals.",
        json:
          '{"change":"raise the level","applied":true,"before":{"level":1},"after":{"level":2}}; with --dry-run "applied":false; "warnings":[…] if there are any; ' +
          PROPOSED_JSON,
        examples: ["kv view upgrade --dry-run", "kv view upgrade --without 3", "kv view upgrade --propose"],
      }),
    )
    .action(async (options: UpgradeOptions) => {
      const invocation = invocationOf(io, command);
      const { globals, format, cluster } = invocation;
      const identity = options.adminKey?.find((file) => !readPublicKey(file)) ?? globals.identity;
      const network = await networkOf(io, await askerFor({ identity }, cluster));
      await followViews(globals, io, cluster);
      const view = reachedView(await knownAddresses(cluster));
      const timeoutMs = globals.timeout ?? DEFAULT_TIMEOUT_MS;
      const levels = await levelsOf(network, view, timeoutMs);
      const before = levels.inForce ?? FOUNDING_LEVEL;
      const { signOnly } = options;
      const to = options.to ?? Math.min(LEVEL_NEWEST, signOnly === undefined ? LEVEL_NEWEST : before + 1);
      const json = {
        change: "raise the level",
        applied: false,
        before: { level: before },
        after: { level: Math.max(before, to) },
      };
      const say = (text: string): Promise<void> => writeOut(io, format === "json" ? `${JSON.stringify(json)}\n` : text);
      if (before >= to) return await say(`level ${before} is already active; nothing to do\n`);
      await submitChange(invocation, options, {
        kind: "setting",
        change: () => ({ type: "upgrade", to }),
        level: before,
        async preview() {
          requireEverybody(view, levels, { level: to, without: options.without ?? [] });
          const warnings = await readWarnings(invocation, options, { before, to });
          const plan =
            planText({ before, to }, options.without) + warnings.map((text) => `warning: ${text}\n`).join("");
          if (warnings.length > 0) Object.assign(json, { warnings });
          if (signOnly !== undefined && to > before + 1 && !options.dryRun)
            throw usageError("--sign-only raises one level at a time; use --propose");
          return { text: plan, json };
        },
        question: `raise the level from ${before} to ${to}, which cannot be undone`,
        async outcome(administration) {
          const steps = Array.from({ length: to - before }, (_, at) => encodeStep("upgrade", before + 1 + at));
          const orders = await administration.prepare(steps);
          return async () => {
            for (const [at, order] of orders.entries()) {
              const level = before + 1 + at;
              // A failed request may still have taken effect; check the members' reports.
              await order().catch(async (error: unknown) => {
                if (!(error instanceof QuorateError) || !(await reached(network, view, { level, timeoutMs })))
                  throw error;
              });
            }
            return { json: { ...json, applied: true }, text: `level ${to}` };
          };
        },
      });
    });
}

/** Level 8 brings the bounds on the history. They follow from quotas, which need level 7. */
async function readWarnings(
  invocation: Invocation,
  options: UpgradeOptions,
  { before, to }: { before: number; to: number },
): Promise<string[]> {
  if (before !== SINCE.rules || to < SINCE.partyBounds) return [];
  const { readUsageWarnings } = await import("../proposal/warnings.ts");
  return (await readUsageWarnings({ ...invocation, options }, [encodeStep("upgrade", to)])).map(({ text }) => text);
}

function planText({ before, to }: { before: number; to: number }, without: readonly ReplicaId[] = []): string {
  const down = without.map((id) => `note: replica ${id} must be restarted with this release\n`).join("");
  const notes = "note: afterwards no replica can go back to an earlier release, and kv snapshot needs this release\n";
  return `level ${before} -> ${to}\n${notes}${down}`;
}

async function reached(network: Network, view: View, wanted: { level: number; timeoutMs: number }): Promise<boolean> {
  const end = performance.now() + wanted.timeoutMs;
  for (;;) {
    if (((await levelsOf(network, view)).inForce ?? FOUNDING_LEVEL) >= wanted.level) return true;
    if (performance.now() >= end) return false;
    await pause(POLL_MS);
  }
}
