/**
 * The routes for changes of members, parties and names without a proposal. The signatures then cover a joining
 * replica's READY, which older clients need to verify the new view.
 */

import { explainRefusal } from "../../admin/administration.ts";
import { requireAdministrators } from "../../admin/members/statements.ts";
import { soleControl } from "../../admin/review/effects/seats.ts";
import { administratorNotes, type Plan, planOf, reconfigurationsIn } from "../../admin/review/plan.ts";
import { effectLines, type Finding, stepLines } from "../../admin/review/review.ts";
import { changeOf } from "../../admin/review/standard-steps.ts";
import { type MembershipChange, type ProposedChange, stepsOf } from "../../admin/steps.ts";
import { levelTooLow } from "../../client/base/results.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { reachedMembers, reachedView } from "../../protocol/membership/address-list.ts";
import { awaitsReady, type Change } from "../../protocol/membership/reconfiguration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { writeErr, writeOut } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import { levelsOf } from "../view/levels.ts";
import { writeStatementFile } from "../view/order-file.ts";
import { planText, viewText } from "../view/text.ts";
import { type Command, governed } from "./connection.ts";
import { readAbsence, runSequence, type Signed } from "./sequence.ts";
import { awaitReady, type Signing, withSigning } from "./signing.ts";
import { ownCommand, printResult, screenText, warningsText } from "./text.ts";
import { contextIfTold, NO_CONTEXT, readUsageWarnings, reviewOfSteps, warnOfVoiding } from "./warnings.ts";

const TWO_ROUNDS =
  "note: the new replica must fetch the state first, and this file only permits that. Once it is signed, run this command again.\n" +
  "note: at level 6 and above, --propose needs only one round of signatures\n";

/** Shows the review of a proposal. */
export async function applyReviewed(command: Command, change: ProposedChange): Promise<void> {
  const { io, options } = command;
  const keys = await administratorsOf(command, options.adminKey);
  const { steps, context } = await governed(command, keys, (governance) => {
    if (!options.dryRun) requireAdministrators(governance.view, keys);
    return governance.plan(change);
  });
  const review = reviewOfSteps(steps, context);
  const { warnings } = review;
  const json = { steps: review.steps, effects: review.effects, ...(warnings.length > 0 ? { warnings } : {}) };
  const text = screenText(command, review, {
    fields: [...effectLines(review), ...stepLines(review)],
    above: [],
    validity: false,
  });
  const asks = change.type !== "name" && (Boolean(io.stdin.isTTY) || steps[0]?.type !== "apply");
  const shown = { text, json: { applied: false, ...json }, review, steps, names: context.names, asks };
  const done = `the change was applied; see: ${ownCommand(command, "proposal log")}`;
  await withSigning(command, { partial: options.dryRun === true, keys }, (signing) =>
    runSequence(command, {
      contact: signing,
      review: () => ({ ...shown, protectsClient: true }),
      sign: () =>
        signSteps(signing, {
          steps: () => steps,
          highest: context.highest,
          async replan() {
            const [first] = reconfigurationsIn(steps);
            if (!first || first.expected === signing.connection.view.digest) return;
            const message = "another membership change was applied first; check kv view show, and try again";
            throw new QuorateError("REFUSED", message, { reason: "OTHER_VIEW" });
          },
          report: () => printResult(command, { json: { applied: true, ...json }, text: done }),
        }),
    }),
  );
}

/**
 * Shows the sizes before and after. The change is built again for each new view, because its defaults depend on the
 * view.
 */
export async function changeMembership(command: Command, wanted: (view: View) => MembershipChange): Promise<void> {
  const { io, format, options } = command;
  const { signOnly, adminKey } = options;
  const stepsIn = (view: View, names: ReadonlyMap<string, string> = NO_CONTEXT.names): Step[] =>
    stepsOf(nodeCrypto, wanted(view), { ...NO_CONTEXT, view, names });
  await warnOfVoiding(command, stepsIn);
  await withSigning(command, { partial: signOnly !== undefined }, (signing) => {
    const { connection } = signing;
    const current = (): Change => changeOf(wanted(connection.view), connection.view);
    let plan: Plan;
    let warnings: Finding[];
    return runSequence(command, {
      contact: signing,
      async review() {
        plan = planOf(nodeCrypto, connection.view, current(), reachedMembers(connection.known));
        const steps = stepsIn(connection.view);
        // The administrators decide which parties exist, and so whose quota data counts towards.
        const movesData = current().type === "administrators" && signOnly === undefined;
        warnings = await readAbsence(command, signing, steps);
        if (movesData) warnings.push(...(await readUsageWarnings(command, steps)));
        const [before, after] = [
          { ...NO_CONTEXT, view: connection.view },
          { ...NO_CONTEXT, view: plan.next },
        ];
        const control = before.view.administratorThreshold > 1 ? soleControl(before, after) : [];
        const [text, json] = [
          planText({ ...plan, notes: [...administratorNotes(connection.view, plan.next), ...plan.notes] }) +
            warningsText([...warnings, ...control]),
          planJson(plan, false, warnings),
        ];
        return { text, json, warnings, summary: plan.text, asks: true };
      },
      async sign(reviewAgain) {
        const replan = async (): Promise<void> => {
          while (connection.view.id !== plan.view) await reviewAgain();
        };
        const change = current();
        const canInvite = (adminKey?.length ?? 1) >= connection.view.administratorThreshold;
        if (signOnly !== undefined && "member" in change && !canInvite && !(await isReady(signing, change, replan))) {
          writeErr(io, TWO_ROUNDS);
          const invitation = await connection.sign(encodeStep("invite", change.member));
          return { deliver: () => writeStatementFile(command, signOnly, connection.view, invitation) };
        }
        // A rotated key keeps its name.
        const names = signOnly === undefined && (options.name !== undefined || change.type === "rotateKey");
        const context = names ? await contextIfTold(command) : null;
        if (options.name !== undefined && (context?.level ?? (await readLevel(signing))) < SINCE.names)
          throw levelTooLow(SINCE.names);
        return await signSteps(signing, {
          steps: () => stepsIn(connection.view, context?.names).sort(namesFirst),
          highest: context?.highest,
          replan,
          report({ id, n, f, quorum }) {
            if (format === "table") return writeOut(io, viewText(connection.view, null));
            const text = `view ${id}: n=${n} f=${f} quorum=${quorum}`;
            return printResult(command, { json: planJson(plan, true, warnings), text });
          },
        });
      },
    });
  });
}

/** Nothing changes then if the cluster refuses a name. */
export const namesFirst = (a: Step, b: Step): number => Number(b.type === "name") - Number(a.type === "name");

interface DirectChange {
  readonly steps: () => readonly Step[];
  /** The highest number of a statement, if it was read. */
  readonly highest: number | undefined;
  /** Checks the change against the current view. @throws QuorateError REFUSED if it has become impossible */
  readonly replan: () => Promise<void>;
  readonly report: (view: View) => Promise<void>;
}

/**
 * Signs all steps before the first is sent, because a signer can be declined. Only the first change of the view can
 * need a READY.
 */
async function signSteps(signing: Signing, { steps, highest, replan, report }: DirectChange): Promise<Signed> {
  const { command, connection } = signing;
  const { signOnly } = command.options;
  const ordered = (): Step[] => steps().filter(({ type }) => type !== "invite");
  await replan();
  const [first] = reconfigurationsIn(ordered());
  const ready = first && (await awaitReady(signing, first.change, { replan, later: ordered().length }));
  await replan();
  const complete = (step: Step): Step =>
    ready && reconfigurationsIn([step]).some(({ change }) => awaitsReady(change)) ? connection.stepOf(ready) : step;
  const signed = await connection.signAll(ordered().map(complete), highest);
  return {
    steps: signed,
    async deliver(check) {
      let { view } = connection;
      const { id } = view;
      for (const [at, statement] of signed.entries()) {
        if (signOnly !== undefined) return await writeStatementFile(command, signOnly, view, statement);
        try {
          if (view.id > id) await check(await readAbsence(command, signing, signed.slice(at), { signed: true }));
          view = await connection.order(statement);
        } catch (error) {
          if (at > 0) writeErr(command.io, `kv: ${at} of ${signed.length} steps were applied\n`);
          throw explainRefusal(statement, error);
        }
      }
      await report(view);
    },
  };
}

async function readLevel({ network, connection }: Signing): Promise<number> {
  return (await levelsOf(network, reachedView(connection.known))).inForce ?? SINCE.names;
}

/** Whether the joining replica is ready now. Does not wait. */
async function isReady(signing: Signing, change: Change, replan: () => Promise<void>): Promise<boolean> {
  try {
    await awaitReady(signing, change, { replan, invitation: null, waitMs: 0 });
    return true;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "TIMEOUT") return false;
    throw error;
  }
}

function planJson({ text, view, before, after }: Plan, applied: boolean, warnings: readonly Finding[]): object {
  const sizes = { before: { view, ...before }, after: { view: view + 1, ...after } };
  return { change: text, applied, ...sizes, ...(warnings.length > 0 ? { warnings } : {}) };
}
