/** Formats proposals, and the next steps for the user or the other parties. */

import { type Advice, votersText } from "../../admin/ballots/advice.ts";
import { isOpen } from "../../admin/ballots/progress.ts";
import type { ProposalInfo } from "../../admin/ballots/proposal-info.ts";
import { isAbridged } from "../../admin/review/effects/phrases.ts";
import { isStandard } from "../../admin/review/finding.ts";
import { type Finding, type Review, reviewLines } from "../../admin/review/review.ts";
import { SHORT_ID_DIGITS, withheldText } from "../../admin/review/rivals.ts";
import { changeLines, screenLines } from "../../admin/review/screen.ts";
import { programWord, sameCluster } from "../input/pasted.ts";
import { writeOut, writeVerbatim } from "../terminal/io.ts";
import { printableText, tableText, timeText } from "../terminal/text.ts";
import type { Invocation } from "./connection.ts";
import { HIDDEN_VALUES, hidesValues, jsonFor, reviewFor } from "./values.ts";

export const linesText = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join("");

export const warningsText = (warnings: readonly Finding[]): string =>
  linesText(warnings.map(({ text }) => `warning: ${text}`));

/**
 * What an approver sees before the prompt. The signed fields come first: with `--steps`, if the steps are not standard,
 * or if the screen omits more than the difference. With `--steps`, values are whole instead of a difference. `above`
 * are lines that belong to the screen. A command without `--steps` names another one in `showsFields`.
 */
export function screenText(
  command: Pick<Invocation, "io" | "values"> & { readonly options: Pick<Invocation["options"], "steps" | "dryRun"> },
  whole: Review,
  { fieldsOf = reviewLines, above = [`proposal ${whole.id}`], validity = true, showsFields = "--steps" } = {},
): string {
  const { steps, dryRun } = command.options;
  const to = dryRun ? "stdout" : "stderr";
  const review = reviewFor(command, to, whole);
  const head = [...above, ...(hidesValues(command, to, whole.steps) ? [HIDDEN_VALUES] : [])];
  const screen = screenLines(review, { validity, showsFields });
  if (!steps && isStandard(review)) {
    if (!screen.some(isAbridged)) return linesText([...head, ...screen]);
    const rest = screenLines(review, { validity, showsFields, changesAbove: true });
    if (!rest.some(isAbridged)) return linesText([...changeLines(review), "", ...head, ...rest]);
  }
  const shown = steps ? { ...review, steps: review.steps.map(({ difference: _, ...step }) => step) } : review;
  return linesText([...fieldsOf(shown), "", ...head, ...screen]);
}

/** Every signed field, for stdout. */
export function reviewText(invocation: Invocation, review: Review): string {
  const hidden = hidesValues(invocation, "stdout", review.steps) ? [HIDDEN_VALUES] : [];
  return linesText([...reviewLines(reviewFor(invocation, "stdout", review)), ...hidden]);
}

/** A command's result in both formats. */
export interface Outcome {
  readonly json: object;
  readonly text: string;
}

export function printResult(invocation: Invocation, { json, text }: Outcome): Promise<void> {
  return writeOut(invocation.io, `${invocation.format === "json" ? jsonFor(invocation, json) : text}\n`);
}

/** A command that this user can paste. */
export function ownCommand({ io, globals }: Invocation, words: string): string {
  return `${programWord("kv", io)} ${words}${sameCluster(globals)}`;
}

/** Returns the full id if another proposal has the same prefix. */
export function shortId(id: string, others: readonly string[] = []): string {
  const short = id.slice(0, SHORT_ID_DIGITS);
  return others.some((other) => other !== id && other.startsWith(short)) ? id : short;
}

/** For a proposal that gives a seat to new keys, which must be kept even if nobody wants it any more. */
export function withheldLines(info: ProposalInfo): string[] {
  const { notAfterMs, steps, keysToConfirm = [] } = info.review;
  const changesView = steps.some(({ type }, at) => type === "reconfigure" && info.steps[at]?.state === "waiting");
  if (!changesView || keysToConfirm.length === 0) return [];
  return [`warning: even if you abandon it, ${withheldText("it", { notAfterMs, named: "its new keys and replicas" })}`];
}

export function exportWarnings({ rejections, withdrawals }: Advice): string[] {
  const unseen = "kv sign cannot show this, so tell the signer; importing the file needs --force";
  return [
    ...(rejections.length > 0 ? [`kv: warning: it was rejected by ${votersText(rejections)}`] : []),
    ...(withdrawals.length > 0 ? [`kv: warning: it was withdrawn by ${votersText(withdrawals)}; ${unseen}`] : []),
  ];
}

export function stateLines(info: ProposalInfo): string[] {
  const { id, state, reason, approvals, rejections, withdrawals, client, needed, steps } = info;
  const begun = state !== "done" && steps.some((step) => step.state === "done");
  const stepLines = steps.map((step, index) => {
    return `step ${index + 1} is ${step.state}${step.reason === null ? "" : `: ${printableText(step.reason)}`}`;
  });
  return [
    `proposal ${id} is ${state}${reason === null ? "" : `: ${printableText(reason)}`}`,
    // A finished change can alter the threshold or remove an approver, which would make a count misleading.
    !isOpen({ state })
      ? `approvals of present administrators: ${votersText(approvals) || "none"}`
      : `${approvals.length} of ${needed} approvals${approvals.length > 0 ? `: ${votersText(approvals)}` : ""}`,
    ...(rejections.length > 0 ? [`rejected by: ${votersText(rejections)}`] : []),
    ...(client ? [`proposed by the client ${votersText([client])}`] : []),
    ...(withdrawals.length > 0 ? [`withdrawn by: ${votersText(withdrawals)}`] : []),
    ...(begun ? stepLines : []),
  ];
}

export function nextLines(invocation: Invocation, info: ProposalInfo): string[] {
  const { state, approvals, needed, review } = info;
  const id = shortId(info.id);
  if (state === "done") return [`the change was applied; see: ${ownCommand(invocation, "proposal log")}`];
  if (state === "superseded") return ["check whether the change is in effect; if it is not, propose it again"];
  if (!isOpen(info))
    return [
      `it can no longer be finished${review.warnings.length > 0 ? ", but some steps stay executable" : ""}; if the change is still wanted, propose it again`,
    ];
  if (info.withdrawals.length > 0)
    return ["it is withdrawn, so approving or finishing it needs --force", ...withheldLines(info)];
  const missing = needed - approvals.length;
  if (missing <= 0)
    return [`to submit its steps, any party can run: ${ownCommand(invocation, `proposal finish ${id}`)}`];
  if (review.refusals.length > 0)
    return [`to warn the others, run: ${ownCommand(invocation, `proposal reject ${id}`)}`, ...withheldLines(info)];
  const who = missing === 1 ? "1 more administrator must run" : `${missing} more administrators must run`;
  const force = review.risks.length > 0 ? " --force" : "";
  return [
    `by ${timeText(review.notAfterMs)}, ${who}: kv proposal approve ${id}${force}`,
    `with an offline key: kv proposal export ${id} FILE, then kv sign FILE${force}, then kv proposal import FILE${force}`,
    ...withheldLines(info),
  ];
}

export async function printState(invocation: Invocation, info: ProposalInfo): Promise<void> {
  const { io, format } = invocation;
  if (format === "json") return await writeOut(io, `${jsonFor(invocation, info)}\n`);
  // Nothing was proposed, so there is no id to show.
  if (info.state === "done" && info.reason !== null) return await writeOut(io, `${info.reason}\n`);
  await writeOut(io, linesText(stateLines(info)));
  await writeVerbatim(io, linesText(nextLines(invocation, info)));
}

/** `all` has every known proposal, to keep the short ids unique. */
export function listText(invocation: Invocation, shown: readonly ProposalInfo[], all: readonly ProposalInfo[]): string {
  if (shown.length === 0)
    return `no proposals are pending; for executed changes, see: ${ownCommand(invocation, "proposal log")}\n`;
  const ids = all.map(({ id }) => id);
  const rows = shown.map(({ id, state, approvals, rejections, withdrawals, needed, review }) => [
    shortId(id, ids),
    isOpen({ state }) && withdrawals.length > 0
      ? "withdrawn"
      : state === "pending" && review.refusals.length > 0
        ? "invalid"
        : state,
    review.title,
    timeText(review.notAfterMs).replace(/:\d\d\.\d+Z$/, "Z"),
    `${!isOpen({ state }) ? "" : `${approvals.length} of ${needed}${approvals.length > 0 ? ": " : ""}`}${votersText(approvals)}${rejections.length > 0 ? `; rejected by ${votersText(rejections)}` : ""}`,
  ]);
  const table = tableText(["ID", "STATE", "CHANGE", "VALID UNTIL", "APPROVALS"], rows);
  const isWanted = shown.some(
    (info) => isOpen(info) && info.withdrawals.length === 0 && info.approvals.length < info.needed,
  );
  const approving = isWanted ? `; to approve: ${ownCommand(invocation, "proposal approve ID")}` : "";
  return `${table}to see every step: ${ownCommand(invocation, "proposal show ID")}${approving}\n`;
}
