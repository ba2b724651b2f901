/** The removals that bar grants and names (protocol section 11, "Removing a party"). */

import type { CallOptions } from "../../client/base/kv-types.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { PROPOSAL_AHEAD_MS_MAX } from "../../protocol/governance/proposal.ts";
import { removalIn, seatedParties } from "../../protocol/governance/record.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { AccessState, KnownRemoval } from "../review/access-state.ts";
import type { GovernanceReads } from "./reads.ts";

interface Question extends Pick<AccessState, "view" | "names" | "level"> {
  readonly chain: ViewChain;
  /** How long ago the oldest statement was made. */
  readonly ageMs: number;
  /** The parties that the statements grant rights to. */
  readonly granted: readonly string[];
}

/** Each party's last removal that can bar these statements. */
export async function readRemovals(
  reads: Pick<GovernanceReads, "log">,
  { chain, view, names, level, ageMs, granted }: Question,
  wait: CallOptions,
): Promise<Map<string, KnownRemoval>> {
  const partiesIn = (each: View): string[] => seatedParties(each, (key) => names.get(hex(key)));
  const seated = partiesIn(view);
  const isGone = (party: string): boolean => level >= SINCE.departures && !seated.includes(party);
  const gone = granted.filter(isGone);
  const hasLeft = (_: unknown, id: number): boolean =>
    partiesIn(chain.of(id) as View).some((party) => gone.includes(party));
  const ageMsMax = gone.length > 0 && chain.linksFrom(0).some(hasLeft) ? Infinity : ageMs + PROPOSAL_AHEAD_MS_MAX;
  const { entries } = await reads.log({ ...wait, limit: Number.MAX_SAFE_INTEGER }, ageMsMax);
  const removals = entries.toReversed().flatMap((entry) => removalIn(entry) ?? []);
  return new Map(removals.map((each) => [each.party, { ...each, isGone: isGone(each.party) }]));
}
