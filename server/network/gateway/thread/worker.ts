/** The entry point of the gateway's thread (server.ts). */
import { parentPort, receiveMessageOnPort, workerData } from "node:worker_threads";
import { useSmallPool } from "../../../../platform/buffer-pool.ts";
import { assert, assertNever, QuorateError } from "../../../../protocol/base/errors.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { GatewayServer } from "../carrier.ts";
import { openUwsGateway, type UwsServer } from "../gateway-uws.ts";
import { openWsGateway } from "../gateway-ws.ts";
import { uwsFor } from "../uws.ts";
import { Outbox } from "./outbox.ts";
import type { FromThread, ThreadData, ToThread } from "./records.ts";
import { Relay } from "./relay.ts";

assert(parentPort, "this file runs as a worker thread");
useSmallPool();
const port = parentPort;
const { listen, setting, socketsMax, implementation, limits, tls, loop, ended } = workerData as ThreadData;
const post = (message: FromThread, moved: ArrayBuffer[] = []): void => port.postMessage(message, moved);
const outbox = new Outbox(loop, (events) => post(events, [events.records]));
const relay = new Relay({ crypto: nodeCrypto, limits, outbox, takeOrders });
let pem = tls?.pem ?? null;
let server: GatewayServer | null = null;
let uwsServer: UwsServer | null = null;

// Node.js closes its own sockets when a thread exits, but it aborts the process if uWebSockets.js still has one.
process.on("exit", () => {
  uwsServer?.cut();
  Atomics.store(ended, 0, 1);
  Atomics.notify(ended, 0);
});

async function open(): Promise<GatewayServer> {
  const options = { sessions: relay, listen, setting, socketsMax };
  const uws = await uwsFor(implementation);
  if (!uws) return await openWsGateway({ ...options, tls: tls ? () => pem : undefined });
  uwsServer = await openUwsGateway(uws, options);
  return uwsServer;
}

function takeOrders(): void {
  for (let next = receiveMessageOnPort(port); next; next = receiveMessageOnPort(port)) obey(next.message as ToThread);
}

function obey(message: ToThread): void {
  switch (message.type) {
    case "orders":
      relay.obey(message.records);
      return;
    case "certificate":
      pem = message.pem;
      return;
    // The library may be in the middle of a read, so the server is closed in the next pass of the event loop.
    case "close":
      setImmediate(() => void server?.close().then(() => process.exit()));
      return;
    case "exit":
      setImmediate(() => process.exit());
      return;
    default:
      assertNever(message);
  }
}

try {
  server = await open();
  post({ type: "listening", port: server.port });
  port.on("message", obey);
} catch (error) {
  if (!(error instanceof QuorateError)) throw error;
  post({ type: "refused", code: error.code, message: error.message, detail: error.detail });
}
