/** What a core needs from its driver, for a test that has neither a service nor real links. */
import type { ContextOptions } from "../../server/consensus/state/context.ts";
import type { LinkFacts } from "../../server/consensus/state/contract.ts";

export const UNMEASURED_LINKS: LinkFacts = {
  knows: () => true,
  queuedBytes: () => 0,
  traffic: () => ({ windowBytes: null }),
  roundTripMs: () => null,
};

export const IDLE_DRIVER = {
  cautiousUntilUs: Number.NEGATIVE_INFINITY,
  wakeMs: () => null,
  wantsFirstBatch: false,
  executedMs: () => 0,
  foundingUpgrade: () => null,
  links: () => null,
} satisfies Partial<ContextOptions>;
