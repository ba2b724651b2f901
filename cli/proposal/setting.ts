/**
 * The route for a change of rights, a setting or the level without a proposal. With `--sign-only`, it works offline.
 */

import type { Administration } from "../../admin/administration.ts";
import { areAdministrators, nextNumber } from "../../admin/members/statements.ts";
import { signWith } from "../../admin/signers/signer.ts";
import { type ProposedChange, stepsOf } from "../../admin/steps.ts";
import { knownView } from "../../client/files/known-cluster.ts";
import { assert } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { signStatement } from "../../protocol/ordering/administration.ts";
import { administered, administratorsOf } from "../view/administrators.ts";
import { SIGN_ONLY_VALID_MS, writeStatementFile } from "../view/order-file.ts";
import type { Command } from "./connection.ts";
import { namesFirst } from "./direct.ts";
import { type Contact, readAbsence, runSequence, type Shown, type Signed } from "./sequence.ts";
import { withSigning } from "./signing.ts";
import { type Outcome, printResult, warningsText } from "./text.ts";
import { NO_CONTEXT, readUsageWarnings, warnOfVoiding } from "./warnings.ts";

export interface Setting {
  readonly change: () => ProposedChange | Promise<ProposedChange>;
  /** The output to print, or a function that signs the change itself, and returns the function that applies it. */
  readonly outcome: Outcome | ((administration: Administration) => Promise<() => Promise<Outcome>>);
  /** The level in force, if the steps depend on it. */
  readonly level?: number;
  /** The effects; a proposal has its own review instead. */
  readonly preview?: () => Promise<Outcome>;
  /** If it is set, the user must confirm it. */
  readonly question?: string | null;
}

export async function changeSetting(command: Command, setting: Setting): Promise<void> {
  const { io, cluster, options } = command;
  const { change, outcome, level = NO_CONTEXT.level, preview, question } = setting;
  const view = await knownView(cluster);
  const steps = stepsOf(nodeCrypto, await change(), { ...NO_CONTEXT, view, level }).sort(namesFirst);
  const review = async (contact: Contact | null): Promise<Shown> => {
    const { text = "", json = {} } = (await preview?.()) ?? {};
    if (!options.dryRun) await warnOfVoiding(command, () => steps);
    const usage = options.name === undefined ? [] : await readUsageWarnings(command, steps);
    const warnings = [...usage, ...(contact ? await readAbsence(command, contact, steps) : [])];
    const asks = Boolean(question || (usage.length > 0 && io.stdin.isTTY));
    const summary = question ?? "apply the change despite the warning above";
    return { text: text + warningsText(warnings), json, steps, warnings, summary, asks, protectsClient: true };
  };
  if (options.dryRun || options.signOnly !== undefined)
    return await runSequence(command, {
      contact: null,
      review: () => review(null),
      sign: () => signToFile(command, steps),
    });
  await administered(command, options.adminKey, (connection, identity) =>
    runSequence(command, {
      contact: { connection, identity },
      review: () => review({ connection, identity }),
      async sign() {
        if (typeof outcome === "function") {
          const apply = await outcome(connection);
          return { steps, deliver: async () => printResult(command, await apply()) };
        }
        const orders = await connection.prepare(steps);
        const deliver = async (): Promise<void> => {
          for (const order of orders) await order();
          await printResult(command, outcome);
        };
        return { steps, deliver };
      },
    }),
  );
}

/**
 * Connects only if the keys do not belong to administrators of the newest known view.
 * @throws QuorateError NOT_ADMINISTRATOR
 */
async function signToFile(command: Command, [step, second]: readonly Step[]): Promise<Signed> {
  const { adminKey, signOnly, validFor = SIGN_ONLY_VALID_MS } = command.options;
  assert(step && !second && signOnly !== undefined, "multi-step changes do not support --sign-only");
  const [keys, known] = [await administratorsOf(command, adminKey), await knownView(command.cluster)];
  const view = areAdministrators(known, keys)
    ? known
    : await withSigning(command, { partial: true, keys }, ({ connection }) => connection.view);
  const statement = { ...step, number: nextNumber(Date.now()), notAfterMs: Date.now() + validFor };
  const signed = await signWith(nodeCrypto, keys, (by) => signStatement(view.cluster, statement, by));
  return { deliver: () => writeStatementFile(command, signOnly, view, signed) };
}
