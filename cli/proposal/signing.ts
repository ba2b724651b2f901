/** Changes whose signatures are not posted as ballots: those that are applied at once, and files of `--sign-only`. */

import { Survey } from "../../admin/ballots/survey.ts";
import { areAdministrators } from "../../admin/members/statements.ts";
import { effectLines, type Review, stepLines, validityText } from "../../admin/review/review.ts";
import {
  consent,
  countSigners,
  type Draft,
  isRoutine,
  proposalIn,
  routineDraft,
  signSteps,
} from "../../admin/route/draft.ts";
import type { Applied, ChangeSource, Route } from "../../admin/route/route.ts";
import { knownChain } from "../../client/files/known-cluster.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { SignedStatement } from "../../protocol/ordering/administration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { writeVerbatim } from "../terminal/io.ts";
import { administratorsOf } from "../view/administrators.ts";
import { SIGN_ONLY_VALID_MS, signatureProgressText, writeOrderFile } from "../view/order-file.ts";
import { clusterTimeMs, governed, type Invocation } from "./connection.ts";
import { findingsText, previewDraft, printDryRun, type Words, withDialogue } from "./dialogue.ts";
import { type Outcome, ownCommand, printResult, screenText } from "./text.ts";

/** What differs between the commands. Only `change` applies to a proposal. */
export interface Submission {
  readonly change: ChangeSource;
  /** See `ApplyOptions`. */
  readonly rereads?: boolean;
  /** Whether the user sees the review and confirms it. A `quiet` change shows only its findings. */
  readonly manner: "quiet" | "shown" | "confirmed";
  /** What is printed above the review, and the JSON of `--dry-run`. */
  readonly preview?: (draft: Draft) => Outcome;
  /** By default, it lists the steps. */
  readonly outcome?: (applied: Applied, route: Route) => Outcome | Promise<Outcome>;
}

function reviewText(command: Invocation, { review }: Draft, validity: boolean): string {
  const fieldsOf = (shown: Review): string[] => [
    ...effectLines(shown),
    ...(validity ? [validityText(shown)] : []),
    ...stepLines(shown),
  ];
  return screenText(command, review, { fieldsOf, above: [], validity });
}

function stepsJson({ review: { steps, effects, warnings, risks } }: Draft, applied: boolean): object {
  return { applied, steps, effects, ...(risks.length + warnings.length > 0 && { warnings: [...risks, ...warnings] }) };
}

export async function signChange(command: Invocation, submission: Submission): Promise<void> {
  const { change, rereads, manner, preview, outcome } = submission;
  const { adminKey, dryRun, signOnly, validFor: validMs = SIGN_ONLY_VALID_MS } = command.options;
  const fullScreen = (draft: Draft): string => (preview?.(draft).text ?? "") + reviewText(command, draft, false);
  const words: Words = {
    screen: manner === "quiet" ? (draft) => findingsText(command, draft) : fullScreen,
    asks: () => manner === "confirmed",
  };
  if (dryRun) {
    const draft = await previewDraft(command, change);
    return await printDryRun(command, {
      text: fullScreen(draft),
      json: preview?.(draft).json ?? stepsJson(draft, false),
    });
  }
  const keys = await administratorsOf(command, adminKey);
  const chain = await knownChain(command.cluster);
  if (
    signOnly !== undefined &&
    typeof change !== "function" &&
    isRoutine(change) &&
    areAdministrators(chain.newest, keys)
  ) {
    // So an offline key can begin a change. The next signer sees the online review.
    const nowMs = await clusterTimeMs(command);
    const draft = routineDraft(nodeCrypto, change, { chain, nowMs, highest: 0 }, { validMs });
    await withDialogue(command, words, (options) => consent(draft, options));
    return await writeSteps(command, signOnly, draft.view, await signSteps(nodeCrypto, draft, { keys }));
  }
  await governed(command, { keys, signs: true }, ({ route }) =>
    withDialogue(command, words, (given) =>
      route.call(given, async (options) => {
        if (signOnly !== undefined) {
          const draft = await route.build(change, { ...options, validMs }, { brief: true });
          return await writeSteps(command, signOnly, draft.view, await route.sign(draft, options));
        }
        const draft = await route.apply(change, { ...options, rereads });
        const text = `the change was applied; see: ${ownCommand(command, "proposal log")}`;
        await printResult(command, (await outcome?.(draft, route)) ?? { json: stepsJson(draft, true), text });
      }),
    ),
  );
}

/** `kv sign` for a file of `--sign-only`. The last signature applies the change. */
export async function signStepsFile(
  command: Invocation,
  path: string,
  earlier: readonly SignedStatement[],
): Promise<void> {
  const proposal = proposalIn(earlier, path);
  const keys = await administratorsOf(command, command.options.adminKey);
  const screen = (draft: Draft): string => reviewText(command, draft, true);
  await governed(command, { keys, signs: true }, ({ route }) =>
    withDialogue(command, { screen }, (given) =>
      route.call(given, async (options) => {
        const draft = await route.review(await Survey.take(route.parts, options), proposal, options);
        const { number, notAfterMs, steps, effects, warnings, risks } = draft.review;
        const json = { done: false, number, notAfterMs, change: steps[0], steps, effects, warnings, risks };
        if (command.options.dryRun) return await printDryRun(command, { text: screen(draft), json });
        const isDone = draft.states.every(({ state }) => state === "done");
        const signed = isDone ? earlier : await route.sign(draft, options, earlier);
        if (!isDone && countSigners(signed) < draft.view.administratorThreshold)
          return await writeSteps(command, path, draft.view, signed);
        writeOrderFile(command.io, path, draft.view.cluster, { type: "statement", signed });
        await route.send(draft, signed, options);
        await printResult(command, { json: { done: true }, text: "done" });
      }),
    ),
  );
}

function writeSteps(
  { io, globals }: Invocation,
  path: string,
  view: View,
  signed: readonly SignedStatement[],
): Promise<void> {
  writeOrderFile(io, path, view.cluster, { type: "statement", signed });
  return writeVerbatim(io, signatureProgressText(path, view, { have: countSigners(signed), io, globals }));
}
