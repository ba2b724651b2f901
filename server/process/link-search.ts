/**
 * Fetches missing view links (protocol section 7). They are missing when the state was rebuilt from the journal, because the view
 * links were lost with the old state. The members of the rebuilt state's view still have them. Until they arrive, this replica takes no
 * part in a view that is older than the newest view in its journal.
 */
import { keepable } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import { decodeMessage } from "../../protocol/ordering/messages.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Views } from "../membership/views.ts";
import { say } from "../network/links/say.ts";
import type { HostParts } from "./host-contract.ts";

/** How often this replica asks for missing view links. */
const INTERVAL_US = 300_000;

/** Resolves with true when the chain of views reaches the view `upTo`, and with false when it is interrupted before. */
export async function fetchLinks(options: {
  openLinks: HostParts["openLinks"];
  clock: HostParts["clock"];
  views: Views;
  /** The members of this view are asked for view links. */
  view: View;
  upTo: number;
  interrupted: Promise<null>;
}): Promise<boolean> {
  const { openLinks, clock, views, view, upTo, interrupted } = options;
  let arrived: (complete: true) => void = () => undefined;
  const complete = new Promise<true>((resolve) => {
    arrived = resolve;
  });
  const links = await openLinks(
    {
      onMessage: (from, payload) => {
        const message = decodeMessage(keepable(payload));
        if (!isRejection(message)) views.receive(from, message, view.id);
        if (views.chain.newest.id >= upTo) arrived(true);
      },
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
