/**
 * Fetches the view links that were lost when the state was rebuilt from the journal (protocol section 7), from the
 * members of that state's view. Until they arrive, the replica does not participate in views older than the newest in
 * its journal.
 */
import { isRejection } from "../../protocol/base/errors.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Views } from "../membership/views.ts";
import { say } from "../network/links/say.ts";
import type { HostParts } from "./host-contract.ts";

const INTERVAL_US = 300_000;

/** True when the chain reaches the view `upTo`, false if interrupted first. */
export async function fetchLinks(options: {
  openLinks: HostParts["openLinks"];
  clock: HostParts["clock"];
  views: Views;
  view: View;
  upTo: number;
  interrupted: Promise<null>;
}): Promise<boolean> {
  const { openLinks, clock, views, view, upTo, interrupted } = options;
  const { promise: complete, resolve: arrived } = Promise.withResolvers<true>();
  const links = await openLinks(
    {
      onMessage: (from, message) => {
        if (!isRejection(message)) views.receive(from, message, view.id);
        if (views.chain.newest.id >= upTo) arrived(true);
      },
      onProgress: () => undefined,
      onConnected: () => undefined,
      onDisconnected: () => undefined,
    },
    { view, others: [] },
  );
  const ask = (): void => {
    say(links, links.connected(), { type: "FETCH_LINKS", view: views.chain.newest.id, regency: 0 });
    links.flush();
    cancel = clock.at(clock.nowUs() + INTERVAL_US, ask);
  };
  let cancel = clock.at(clock.nowUs() + INTERVAL_US, ask);
  try {
    return (await Promise.race([complete, interrupted])) ?? false;
  } finally {
    cancel();
    await links.close();
  }
}
