/** Names the open proposals that would make a prefix differ from the file: a revert in git withdraws none of them. */
import { isOpen } from "../../admin/ballots/progress.ts";
import { Survey } from "../../admin/ballots/survey.ts";
import { operationsIn, rangesIn } from "../../admin/review/present.ts";
import { type JointChange, jointStep } from "../../admin/route/joint-steps.ts";
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { overlaps, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { type Command, previewing } from "../proposal/connection.ts";
import { shortId } from "../proposal/text.ts";
import { writeErr } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";

/** `wanted` is null if the prefix equals the file. */
export async function warnOfRivals(command: Command, prefix: Uint8Array, wanted: JointChange | null): Promise<void> {
  const survey = await previewing(command, ({ route }) => route.call({}, (wait) => Survey.take(route.parts, wait)));
  const own = wanted && hex(jointStep(wanted).body);
  const isRival = (step: Step): boolean =>
    hex(step.body) !== own &&
    rangesIn(operationsIn(step)).some((range) => overlaps(range, rangeOfPrefix(latin1(prefix))));
  for (const tally of survey.tallies) {
    if (!tally.proposal.steps.some(isRival) || !isOpen(survey.stateOf(tally))) continue;
    const what = `another proposal for ${printable(prefix)} can still be approved`;
    const todo = `if it is outdated, ask the other parties to run: kv proposal reject ${shortId(hex(tally.id))}`;
    writeErr(command.io, `kv: warning: ${what}; ${todo}\n`);
  }
}
