/**
 * What a recovery from a lost journal means in a later view than the one in which it began (protocol section 4, "Lost
 * journal").
 */
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { memberOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Journal } from "../../storage/base/contract.ts";
import { type Forgotten, forgottenFrom } from "../consensus/agreement/restart.ts";

/**
 * Returns what the replica has still forgotten in `view`, where recovery normally starts over. But a view with f = 0
 * may need every member to decide, so there a member whose lost votes end in an earlier view has recovered.
 */
export async function forgottenIn(
  view: View,
  { journal, chain, self }: { readonly journal: Journal; readonly chain: ViewChain; readonly self: ReplicaId },
): Promise<Forgotten | null> {
  const { forgotten } = await journal.summarize();
  if (forgotten === null) return null;
  const bounding = chain.at(forgotten.until ?? 1);
  const endsEarlier =
    bounding.id < view.id && forgottenFrom(chain.firstInstanceOf(bounding.id), forgotten)?.until !== null;
  // As non-members, releases up to 0.5.0 journaled a bound after one answer too few.
  const isTrusted = bounding.f === 0 || bounding.mode === "cft" || memberOf(bounding, self) !== undefined;
  if (view.f > 0 || !memberOf(view, self) || !endsEarlier || !isTrusted)
    return forgottenFrom(chain.firstInstanceOf(view.id), forgotten);
  // The journal names the view, so that a replica which loses its view links cannot vote in an earlier one.
  await journal.append([{ type: "regency", view: view.id, regency: 0 }, { type: "remembered" }]);
  return null;
}
