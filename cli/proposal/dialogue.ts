/** Connects the route's callbacks to the terminal: the review, the prompt, and the progress of the steps. */

import { isRisk } from "../../admin/review/finding.ts";
import { findingLines } from "../../admin/review/review.ts";
import type { Draft } from "../../admin/route/draft.ts";
import { requireReleases } from "../../admin/route/finish.ts";
import type { ChangeSource, SignOptions } from "../../admin/route/route.ts";
import { ask } from "../terminal/ask.ts";
import { usageError } from "../terminal/exit.ts";
import { writeErr, writeOut, writeReport } from "../terminal/io.ts";
import { waitingLines } from "../terminal/progress.ts";
import { type Invocation, previewing } from "./connection.ts";
import { linesText, type Outcome, warningsText } from "./text.ts";
import { hidesValues, jsonFor } from "./values.ts";

export interface Words {
  /** What the user sees before the prompt. */
  readonly screen: (draft: Draft) => string;
  /** Whether the user must confirm; always by default. */
  readonly asks?: (draft: Draft) => boolean;
  readonly question?: string;
  /** The advice without a terminal. */
  readonly otherwise?: (draft: Draft) => string;
}

/** A refusal names its own reasons. */
export function findingsText({ options }: Invocation, { review }: Draft): string {
  return linesText(findingLines({ ...review, risks: options.force ? review.risks : [], refusals: [] }));
}

export async function withDialogue<T>(
  command: Invocation,
  { screen, asks = () => true, question, otherwise }: Words,
  run: (options: SignOptions) => Promise<T>,
): Promise<T> {
  const { io, options } = command;
  const { force, without, note, validFor: validMs, wait: waitMs } = options;
  const lines = waitingLines(io);
  let shown: Draft | undefined;
  return await run({
    ...{ force, without, note, validMs, waitMs },
    show(draft) {
      lines.erase();
      shown = draft;
      writeReport(io, "stderr", screen(draft));
    },
    async confirm() {
      if (!shown || options.yes || !asks(shown)) return;
      // A proposer knows the values, but an approver would answer without having seen them.
      if (io.stdin.isTTY && !options.propose && hidesValues(command, "stderr", shown.review.steps))
        throw usageError(
          "the review lacks its values, so nothing was approved; add --values, or do not redirect stderr",
        );
      await ask(io, [], { question, otherwise: otherwise?.(shown) });
    },
    onProgress: ({ text, detail }) => lines.say(text, detail),
    onFindings(findings) {
      const seen = [...(shown?.review.warnings ?? []), ...(shown?.review.risks ?? [])].map(({ text }) => text);
      lines.erase();
      writeErr(
        io,
        warningsText(findings.filter((finding) => !seen.includes(finding.text) && (force || !isRisk(finding)))),
      );
    },
  }).finally(lines.erase);
}

/** The review of `--dry-run`, which needs no administrator's key. */
export function previewDraft(command: Invocation, change: ChangeSource): Promise<Draft> {
  const { note, validFor: validMs, without } = command.options;
  return previewing(command, async ({ route }) => {
    const draft = await route.call({}, (wait) => route.build(change, { ...wait, note, validMs }));
    await requireReleases(route.parts, draft.review.raisesLevelTo, { without });
    return draft;
  });
}

export async function printDryRun(command: Invocation, { text, json }: Outcome): Promise<void> {
  if (command.format === "json") await writeOut(command.io, `${jsonFor(command, json)}\n`);
  else writeReport(command.io, "stdout", text);
}
