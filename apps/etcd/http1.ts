/**
 * The HTTP/1.1 server. As in etcd, a connection may be idle for any time, and any of its requests may open a WebSocket.
 */
import { createServer, type Server } from "node:http";
import { shouldUpgradeCallback } from "../../platform/websocket-upgrade.ts";
import type { JsonServer } from "./json.ts";

/** It does not listen, but serves the sockets that are emitted as its `connection`. */
export function http1Server(json: Pick<JsonServer, "request" | "upgrade">): Server {
  // A watch's request body may stay open.
  const options = { shouldUpgradeCallback, requestTimeout: 0, keepAliveTimeout: 0 };
  return createServer(options, json.request).on("upgrade", json.upgrade);
}
