/**
 * Proposes a deploy, and deals with the earlier proposals that would make the prefix differ from the file: it withdraws
 * the key's own, and names the others.
 */

import { isOpen } from "../../admin/ballots/progress.ts";
import { Survey } from "../../admin/ballots/survey.ts";
import type { Tally } from "../../admin/ballots/tally.ts";
import { rangeOf } from "../../admin/review/after-steps.ts";
import { operationsIn } from "../../admin/review/present.ts";
import { type JointChange, jointStep } from "../../admin/route/joint-steps.ts";
import type { Route } from "../../admin/route/route.ts";
import { isWithdrawable, postWithdrawal, proposingKey } from "../../admin/route/withdrawal.ts";
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { staysUnder } from "../../protocol/governance/proposers.ts";
import { overlaps, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { governed, type Invocation } from "../proposal/connection.ts";
import { shortId } from "../proposal/text.ts";
import { proposeOn, proposingKeys } from "../proposal/voting.ts";
import { writeErr } from "../terminal/io.ts";
import { printable } from "../terminal/text.ts";

interface Deploy {
  readonly prefix: Uint8Array;
  /** Null if the prefix equals the file. */
  readonly wanted: JointChange | null;
}

/** `wanted` is null if the prefix equals the file. */
export async function proposeDeploy(
  command: Invocation,
  prefix: Uint8Array,
  wanted: JointChange | null,
): Promise<void> {
  const reusing = { ...command, options: { ...command.options, reuses: true } };
  await governed(command, { keys: await proposingKeys(command) }, async ({ route }) => {
    const survey = await route.call({}, (wait) => Survey.take(route.parts, wait));
    const earlier = survey.tallies.filter((tally) => isWithdrawable(route, survey, tally));
    // One that also changes other keys is not replaced by this deploy.
    const keyOf = (tally: Tally) =>
      survey.level >= SINCE.proposers && staysUnder([prefix], tally.proposal) ? proposingKey(route, tally) : undefined;
    const unwithdrawn = earlier.filter(({ withdrawals }) => withdrawals.length === 0);
    const others = unwithdrawn.filter((tally) => !keyOf(tally) && isOpen(survey.stateOf(tally)));
    warnOfRivals(command, others, { prefix, wanted });
    // This comes first, so that nothing is withdrawn if it is declined or refused.
    const proposed = wanted && (await proposeOn(reusing, route, wanted));
    for (const tally of earlier) {
      const key = keyOf(tally);
      if (!key || hex(tally.id) === proposed?.id || hasWithdrawn(route, tally)) continue;
      await route.call({}, (wait) => postWithdrawal(route, tally, key, wait));
      writeErr(command.io, `kv: withdrew your earlier proposal ${shortId(hex(tally.id))}\n`);
    }
  });
}

/** Another key's withdrawal is not enough, because it ends with that key's rights. */
function hasWithdrawn({ voters }: Route, { withdrawals }: Tally): boolean {
  return withdrawals.some(({ administrator }) => voters.some(({ signKey }) => hex(signKey) === hex(administrator)));
}

function warnOfRivals({ io }: Invocation, open: readonly Tally[], { prefix, wanted }: Deploy): void {
  const own = wanted && hex(jointStep(wanted).body);
  const isRival = (step: Step): boolean =>
    hex(step.body) !== own &&
    operationsIn(step).some((operation) => overlaps(rangeOf(operation), rangeOfPrefix(latin1(prefix))));
  for (const { id } of open.filter(({ proposal }) => proposal.steps.some(isRival))) {
    const what = `another proposal for ${printable(prefix)} can still be approved`;
    const todo = `if it is outdated, ask the other parties to run: kv proposal reject ${shortId(hex(id))}`;
    writeErr(io, `kv: warning: ${what}; ${todo}\n`);
  }
}
