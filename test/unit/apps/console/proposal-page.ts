/** Renders the console's page of a pending proposal without a browser. */
import { vi } from "vitest";
import type { ProposalInfo } from "../../../../admin/ballots/proposal-info.ts";
import type { Review } from "../../../../admin/review/review.ts";

/** Imported by a variable, because the page is type-checked separately, with the DOM's types. */
const PAGE = "../../../../apps/console/page/governance/proposals.ts";
const { proposalPage } = await import(PAGE);

function createElement(tag: string, marks: boolean): object {
  const children: unknown[] = [];
  return {
    getAttribute: () => null,
    setAttribute: () => undefined,
    append: (...more: unknown[]) => children.push(...more),
    toString() {
      if (tag === "mark" && marks) return `<${children.join("")}>`;
      return (tag === "details" ? children.slice(0, 1) : children).join(tag === "code" ? "" : "\n");
    },
  };
}

/** The text that is visible without a click, apart from the proposal's id. `marks` puts marked text in <>. */
export function renderProposal(review: Review, standing: Partial<ProposalInfo> = {}, { marks = false } = {}): string {
  const info = { id: "", state: "pending", reason: null, approvals: [], rejections: [], needed: 3, steps: [], review };
  vi.stubGlobal("document", { createElement: (tag: string) => createElement(tag, marks) });
  try {
    return proposalPage(
      { ...info, withdrawals: [], client: null, ...standing },
      [],
      standing.state ? (_: string, words: string) => words : () => null,
    ).join("\n");
  } finally {
    vi.unstubAllGlobals();
  }
}
