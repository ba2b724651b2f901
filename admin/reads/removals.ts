/** The removals that bar grants and names (protocol section 11, "Removing a party"). */

import type { CallOptions } from "../../client/base/kv-types.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { PROPOSAL_AHEAD_MS_MAX } from "../../protocol/governance/proposal.ts";
import { type Removal, removalIn, seatedParties } from "../../protocol/governance/record.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { AccessState } from "../review/access-state.ts";
import type { GovernanceReads } from "./reads.ts";

/**
 * Each party's last removal that can bar a statement of this age. That of a party without a seat in `state` bars
 * everything, however old it is.
 */
export async function readRemovals(
  reads: Pick<GovernanceReads, "log">,
  state: Pick<AccessState, "view" | "names" | "level"> & { readonly chain: ViewChain; readonly ageMs: number },
  wait: CallOptions,
): Promise<Map<string, Removal>> {
  const { chain, names, level } = state;
  const partiesIn = (view: View): string[] => seatedParties(view, (key) => names.get(hex(key)));
  const seated = partiesIn(state.view);
  const isGone = (party: string): boolean => level >= SINCE.departures && !seated.includes(party);
  const hasLeavers = chain.linksFrom(0).some((_, id) => partiesIn(chain.of(id) as View).some(isGone));
  const ageMs = hasLeavers ? Infinity : state.ageMs + PROPOSAL_AHEAD_MS_MAX;
  const { entries } = await reads.log({ ...wait, limit: Number.MAX_SAFE_INTEGER }, ageMs);
  const removals = entries.toReversed().flatMap((entry) => removalIn(entry) ?? []);
  return new Map(
    removals.map((each) => [each.party, isGone(each.party) ? { ...each, except: null, horizon: Infinity } : each]),
  );
}
