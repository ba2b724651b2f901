/**
 * The HTTP/1.1 server. As in etcd, a connection may be idle for any time, and any of its requests may open a WebSocket.
 */
import { createServer, IncomingMessage, type Server } from "node:http";
import type { JsonServer } from "./json.ts";

/**
 * Hides other upgrades, as from `curl --http2`, so that they get a plain response. Node.js 20 has no
 * `shouldUpgradeCallback`, and decides by this property.
 */
class Request extends IncomingMessage {
  /** Only declared, because the base class sets it before fields are initialized. */
  declare asksForUpgrade: boolean | null;

  get upgrade(): boolean {
    if (!this.asksForUpgrade) return false;
    return this.method === "CONNECT" || this.headers.upgrade?.toLowerCase() === "websocket";
  }

  set upgrade(value: boolean | null) {
    this.asksForUpgrade = value;
  }
}

/** It does not listen, but serves the sockets that are emitted as its `connection`. */
export function http1Server(json: Pick<JsonServer, "request" | "upgrade">): Server<typeof Request> {
  // A watch's request body may stay open.
  const options = { IncomingMessage: Request, requestTimeout: 0, keepAliveTimeout: 0 };
  return createServer(options, json.request).on("upgrade", json.upgrade);
}
