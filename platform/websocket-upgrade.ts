/** Decides which HTTP requests may become WebSockets. */
import type { IncomingMessage } from "node:http";

/**
 * Other upgrades, as from `curl --http2`, get a plain response. So does a request with a body: Node.js would wrap its
 * socket in a stream with a queue and errors of its own, which the servers do not watch.
 */
export function shouldUpgradeCallback({ headers }: IncomingMessage): boolean {
  const hasBody = headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) !== 0;
  return !hasBody && headers.upgrade?.toLowerCase() === "websocket";
}
