/**
 * The product's flow control at one end of a simulated connection. It sits below the machine, so that attackers and
 * checkers see whole messages, and twins have one each.
 */

import type { LinkEvents } from "../../server/network/base/contract.ts";
import { PacedLinks } from "../../server/network/links/paced-links.ts";
import { IGNORED_LINK_EVENTS, NO_LINKS } from "../support/network-stubs.ts";
import type { Scheduler } from "./scheduler.ts";

/** The only peer of the returned links. */
export const OTHER_END = 0;

interface End extends Pick<LinkEvents, "onMessage" | "onProgress"> {
  transmit(frame: readonly Uint8Array[]): void;
  close(): void;
}

export function pacedEnd(scheduler: Scheduler, end: End): PacedLinks {
  const frame: Uint8Array[] = [];
  const at = (us: number, callback: () => void): (() => void) => {
    const timer = scheduler.at(us, callback);
    return () => timer.cancel();
  };
  const links = new PacedLinks(
    { ...IGNORED_LINK_EVENTS, ...end },
    { nowUs: () => scheduler.nowUs, defer: (callback) => scheduler.after(0, callback), at },
  ).over({
    ...NO_LINKS,
    send: (_, payload) => frame.push(payload),
    flush: () => frame.length > 0 && end.transmit(frame.splice(0)),
    punish: end.close,
    connected: () => [OTHER_END],
    knows: () => true,
  });
  links.events.onConnected(OTHER_END);
  return links;
}
