/** The removals that bar grants and names (protocol section 11, "Removing a party"). */

import { hex } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { horizonAt, leavers, type Removal, removalIn } from "../../protocol/governance/record.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { LogEntry } from "./reads.ts";

/** `entries` begin with the newest. A party's departure counts as a removal without an exempt client. */
export function removalsIn(
  entries: readonly LogEntry[],
  { chain, names, level }: { chain: ViewChain; names: ReadonlyMap<string, string>; level: number },
): Removal[] {
  const all = entries.flatMap((entry) => removalIn(entry) ?? []);
  const newestOf = (party: string): Removal | undefined => all.find((each) => each.party === party);
  if (level < SINCE.departures) return all.filter((each) => each === newestOf(each.party));
  const departures = entries.flatMap(({ view, timestampMs }) => {
    const [before, after] = view === null ? [] : [chain.of(view - 1), chain.of(view)];
    const parties = before && after ? leavers(before, after, (key) => names.get(hex(key))) : [];
    return parties.filter(newestOf).map((party) => ({ party, except: null, horizon: horizonAt(timestampMs) }));
  });
  return [...all, ...departures];
}
