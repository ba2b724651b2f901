/** Members of the network's contracts that do nothing, for a test to spread and override. */
import type { BareLinks, GatewayEvents, LinkEvents } from "../../server/network/base/contract.ts";

const ignore = (): void => undefined;

export const IGNORED_LINK_EVENTS: LinkEvents = {
  onMessage: ignore,
  onProgress: ignore,
  onConnected: ignore,
  onDisconnected: ignore,
  onUnreachable: ignore,
  onAbsent: ignore,
  onReplaced: ignore,
  onListening: ignore,
  onFault: ignore,
};

export const NO_LINKS: BareLinks = {
  send: ignore,
  flush: ignore,
  punish: ignore,
  admit: ignore,
  dismiss: ignore,
  probe: ignore,
  connected: () => [],
  knows: () => false,
  queuedBytes: () => 0,
  close: async () => undefined,
};

/** A gateway that admits everybody. */
export const OPEN_GATEWAY_EVENTS: GatewayEvents = {
  admit: () => true,
  hasExpired: () => false,
  accountOf: (client) => client,
  administers: () => false,
  timeMs: () => Date.now(),
  links: () => [],
  addresses: () => null,
  collector: () => null,
  serves: () => true,
  sealed: async () => null,
  onRepeat: ignore,
  onUpload: ignore,
  onAuthenticated: ignore,
  onRequest: ignore,
  onClosed: ignore,
  onFault: ignore,
  onFull: ignore,
};

/** The state of a connection that has announced nothing. */
export class NewConnection {
  administers = false;
  ownsFrames = false;
  flooded = false;
  uploadedBytes = 0;
}
