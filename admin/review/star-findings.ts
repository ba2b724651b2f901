/** Finds the prefixes that end with a star in the grants and rules of standard steps. */

import { starWarning } from "../../client/base/text.ts";
import { splitGrant } from "../../protocol/governance/party-access.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { STATEMENTS } from "../../protocol/governance/statements.ts";
import type { Finding } from "./finding.ts";
import { operationsIn } from "./present.ts";
import { ruleSetBy } from "./rule-warnings.ts";

export function starFindings(steps: readonly Step[]): Finding[] {
  const text = starWarning(steps.flatMap(prefixesIn));
  return text === null ? [] : [{ code: "LITERAL_STAR", text }];
}

function prefixesIn(step: Step): string[] {
  if (step.type !== "grant") return operationsIn(step).flatMap((operation) => ruleSetBy(operation)?.prefix ?? []);
  const { read, write } = STATEMENTS.grant.decode(splitGrant(step.body).grant);
  return [...read, ...write];
}
