/** Puts what others have said about a proposal into its review, so that it precedes every question. */
import { shownName } from "../../protocol/governance/names.ts";
import { type Finding, REJECTED, WITHDRAWN } from "../review/finding.ts";
import type { Review } from "../review/review.ts";
import type { ProposalInfo, Voter } from "./proposal-info.ts";

export type Advice = Pick<ProposalInfo, "rejections" | "withdrawals">;

export function votersText(voters: readonly Voter[]): string {
  return voters.map(({ name, key }) => shownName(name, key)).join(", ");
}

export function withdrawalFindings({ withdrawals }: Advice): Finding[] {
  return withdrawals.length === 0 ? [] : [{ code: WITHDRAWN, text: `it was withdrawn by ${votersText(withdrawals)}` }];
}

export function withAdvice(review: Review, advice: Advice): Review {
  const { rejections } = advice;
  const rejected =
    rejections.length === 0 ? [] : [{ code: REJECTED, text: `it was rejected by ${votersText(rejections)}` }];
  return {
    ...review,
    warnings: [...rejected, ...review.warnings],
    risks: [...withdrawalFindings(advice), ...review.risks],
  };
}
