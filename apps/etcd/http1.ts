/**
 * The HTTP/1.1 server. As in etcd, a connection may be idle for any time, and any of its requests may open a WebSocket.
 */
import { createServer, type IncomingMessage, type Server } from "node:http";
import type { JsonServer } from "./json.ts";

/** Other upgrades, as from `curl --http2`, get a plain response. */
function shouldUpgradeCallback({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === "websocket";
}

/** It does not listen, but serves the sockets that are emitted as its `connection`. */
export function http1Server(json: Pick<JsonServer, "request" | "upgrade">): Server {
  // A watch's request body may stay open.
  const options = { shouldUpgradeCallback, requestTimeout: 0, keepAliveTimeout: 0 };
  return createServer(options, json.request).on("upgrade", json.upgrade);
}
