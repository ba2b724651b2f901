/**
 * The only member of a view cannot recover from a lost journal, because no peer remembers its votes (protocol section
 * 4, "Lost journal"). It first waits for members of a later view, in case the cluster has grown and the view links were
 * lost too.
 */
import { QuorateError } from "../../protocol/base/errors.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import type { Storage } from "../../storage/base/contract.ts";
import type { Views } from "../membership/views.ts";
import type { HostParts } from "./host-contract.ts";
import type { Interruption } from "./interruption.ts";
import { fetchLinks } from "./link-search.ts";
import { forgottenIn } from "./unfinished-recovery.ts";

/** How long to wait for members of a later view: several times their maximum reconnect delay. */
const LATER_VIEW_US = 10_000_000;

const ALONE =
  "the only replica has lost its journal, and no other replica has its data; restore the data directory or, if the cluster now has more members, start them first; otherwise rescue what is left with kv snapshot salvage";

/**
 * @throws QuorateError STORAGE_UNFOUNDED if this replica has lost its journal and is the only member of the newest view
 */
export async function requireOtherMembers(options: {
  readonly parts: HostParts;
  readonly views: Views;
  readonly journal: Storage["journal"];
  readonly interruption: Interruption;
}): Promise<void> {
  const { parts, views, journal, interruption } = options;
  const { self, openLinks, clock, logger } = parts;
  for (let view = views.chain.newest; view.n === 1 && memberOf(view, self); view = views.chain.newest) {
    if (!(await forgottenIn(view, { journal, chain: views.chain, self }))) return;
    logger.warn({ view: view.id }, "the only member has lost its journal; waiting for members of a later view");
    const cancel = clock.at(clock.nowUs() + LATER_VIEW_US, () => interruption.now());
    const asked = { openLinks, clock, views, view, upTo: view.id + 1 };
    const later = await interruption.during((interrupted) => fetchLinks({ ...asked, interrupted })).finally(cancel);
    if (interruption.stopped) return;
    if (!later) throw new QuorateError("STORAGE_UNFOUNDED", ALONE, { replica: self });
  }
}
