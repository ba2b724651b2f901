// Tier: component
/**
 * Downgrade attacks: a man in the middle tries to make two ends that can encrypt use plaintext (protocol section 2,
 * "Encryption", rules 4 and 5). Real links, gateways and clients, with a proxy between them on loopback.
 */

import { connect, createServer, type Socket } from "node:net";
import { describe, expect, onTestFinished, test } from "vitest";
import WebSocket, { WebSocketServer } from "ws";
import { systemClock } from "../../../../client/base/clock.ts";
import { Connection } from "../../../../client/connections/connection.ts";
import { Credentials } from "../../../../client/connections/credentials.ts";
import { wsTransport } from "../../../../client/transports/transport-ws.ts";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import {
  decodeClientFrame,
  decodeGatewayFrame,
  encodeHello,
  encodeReply,
  encodeRequestFrame,
  encodeWelcome,
  type Hello,
} from "../../../../protocol/gateway/client-frames.ts";
import { decodeRequest } from "../../../../protocol/ordering/request.ts";
import { openGateway } from "../../../../server/network/gateway/gateway.ts";
import { OPEN_GATEWAY_EVENTS } from "../../../support/network-stubs.ts";
import { FakeClock, FakeCluster } from "../../../unit/client/fake-replicas.ts";
import { Recorder } from "../../../unit/network/links/links-contract.ts";
import { TcpHarness, until } from "./tcp-harness.ts";

/** A link's HELLO: length prefix and body. The nonce is at the end. */
const LINK_HELLO_BYTES = 4 + 78;
const NONCE_BYTES = 32;

/** Replaces the nonce of the stream's HELLO with one of the first release, which cannot encrypt. */
function downgrading(downgrades: boolean, pass: (chunk: Uint8Array) => void): (chunk: Uint8Array) => void {
  let held: Buffer | null = downgrades ? Buffer.alloc(0) : null;
  return (chunk) => {
    if (held === null) return pass(chunk);
    held = Buffer.concat([held, chunk]);
    if (held.length < LINK_HELLO_BYTES) return;
    const nonce = held.subarray(LINK_HELLO_BYTES - NONCE_BYTES, LINK_HELLO_BYTES);
    nonce.set(nodeCrypto.random(NONCE_BYTES));
    const all = held;
    held = null;
    pass(all);
  };
}

interface Changes {
  /** Whether to downgrade the HELLO of the replica that dials, and of the one that listens. */
  readonly dialler: boolean;
  readonly listener: boolean;
}

/** A proxy to the target port. Returns its own port and all bytes that it has seen. */
async function betweenLinks(target: number, changes: Changes) {
  const seen: Uint8Array[] = [];
  const sockets: Socket[] = [];
  const server = createServer((inbound) => {
    const outbound = connect({ host: "127.0.0.1", port: target });
    sockets.push(inbound, outbound);
    for (const [from, to, downgrades] of [
      [inbound, outbound, changes.dialler],
      [outbound, inbound, changes.listener],
    ] as const) {
      const pass = downgrading(downgrades, (chunk) => to.write(chunk));
      from.on("data", (chunk: Buffer) => {
        seen.push(chunk);
        pass(chunk);
      });
      from.on("error", () => to.destroy());
      from.on("close", () => to.destroy());
    }
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const address = server.address();
  return { port: typeof address === "object" && address ? address.port : 0, seen };
}

describe("a man in the middle between two replicas", () => {
  test.each<[string, Changes]>([
    ["only forwards the traffic", { dialler: false, listener: false }],
    ["strips encryption support from the connecting replica's HELLO", { dialler: true, listener: false }],
    ["strips encryption support from the listening replica's HELLO", { dialler: false, listener: true }],
    ["strips encryption support from both HELLOs", { dialler: true, listener: true }],
  ])("sees no plaintext if it %s", async (_name, changes) => {
    const harness = new TcpHarness([0, 1]);
    onTestFinished(() => harness.stop());
    const [dialler, listener] = [new Recorder(), new Recorder()];
    const dialled = await harness.start(1, listener);
    const middle = await betweenLinks(harness.member(1).peerPort, changes);
    const members = harness.members.map((one) => (one.id === 1 ? { ...one, peerPort: middle.port } : one));
    const dials = await harness.start(0, dialler, { members });
    const attacked = changes.dialler || changes.listener;
    if (attacked) await until(() => dialler.faults.length + listener.faults.length >= 6, "several attempts");
    else await until(() => dials.connected().length + dialled.connected().length === 2, "linked");
    for (const links of [dials, dialled]) {
      links.send(links === dials ? 1 : 0, Buffer.from("secret"));
      links.flush();
    }
    if (!attacked) await until(() => dialler.messages.length + listener.messages.length === 2, "messages");
    expect([...dialler.events, ...listener.events]).toEqual(attacked ? [] : ["+1", "+0"]);
    expect(Buffer.concat(middle.seen).includes("secret")).toBe(false);
    const codes = new Set([...dialler.codes(), ...listener.codes()]);
    expect([...codes]).toEqual(attacked ? ["LINK_TOO_OLD"] : []);
  });
});

/** What the proxy does with a frame from the gateway or the client: forwards it, possibly changed, or drops it. */
interface Attack {
  fromGateway?(frame: Uint8Array): Uint8Array | null;
  /** `answer` sends a frame to the client. */
  fromClient?(frame: Uint8Array, answer: (frame: Uint8Array) => void): Uint8Array | null;
}

function changedHello(frame: Uint8Array, change: (hello: Hello) => Partial<Hello>): Uint8Array {
  const hello = decodeGatewayFrame(frame);
  return isRejection(hello) || hello.type !== "HELLO" ? frame : encodeHello({ ...hello, ...change(hello) });
}

const downgraded = (frame: Uint8Array): Uint8Array =>
  changedHello(frame, () => ({ nonce: nodeCrypto.random(NONCE_BYTES) }));

/** Answers like a gateway of the first release, without the keys of the replica. */
function impersonate(frame: Uint8Array, answer: (frame: Uint8Array) => void): null {
  const decoded = decodeClientFrame(frame);
  if (isRejection(decoded) || decoded.type === "AUTH") answer(encodeWelcome());
  else if (decoded.type === "REQUEST") {
    const { cluster, client, session, sequence, kind, digest } = decodeRequest(nodeCrypto, decoded.request);
    const fields = { replica: 0, view: 0, session, sequence, kind, requestDigest: digest, status: "OK" } as const;
    const result = { position: 0, resultDigest: nodeCrypto.sha256(EMPTY), body: "full", result: EMPTY } as const;
    const key = nodeCrypto.macKey(new Uint8Array(32));
    answer(encodeReply(nodeCrypto, key, { cluster, client }, { ...fields, ...result }));
  }
  return null;
}

async function betweenClient(target: number, attack: Attack) {
  const seen: Uint8Array[] = [];
  const server = new WebSocketServer({ port: 0, host: "127.0.0.1" });
  const sockets: WebSocket[] = [];
  server.on("connection", (client) => {
    const gateway = new WebSocket(`ws://127.0.0.1:${target}/`);
    sockets.push(client, gateway);
    const early: Uint8Array[] = [];
    gateway.on("message", (data: Buffer) => {
      seen.push(data);
      const passed = attack.fromGateway ? attack.fromGateway(Uint8Array.from(data)) : data;
      if (passed) client.send(passed);
    });
    gateway.on("open", () => {
      for (const frame of early.splice(0)) gateway.send(frame);
    });
    client.on("message", (data: Buffer) => {
      seen.push(data);
      const passed = attack.fromClient ? attack.fromClient(Uint8Array.from(data), (frame) => client.send(frame)) : data;
      if (passed && gateway.readyState === WebSocket.OPEN) gateway.send(passed);
      else if (passed) early.push(passed);
    });
    for (const [one, other] of [
      [client, gateway],
      [gateway, client],
    ] as const) {
      one.on("error", () => other.terminate());
      one.on("close", () => other.terminate());
    }
  });
  await new Promise((resolve) => server.once("listening", resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.terminate();
    server.close();
  });
  return { port: (server.address() as { port: number }).port, seen };
}

describe("a man in the middle on a client's first connection to a replica", () => {
  test.each<[string, Attack, boolean]>([
    ["only forwards the traffic", {}, true],
    ["strips encryption support from the replica's HELLO", { fromGateway: downgraded }, false],
    [
      "strips encryption support from the HELLO and impersonates the replica",
      { fromGateway: downgraded, fromClient: impersonate },
      false,
    ],
    ["impersonates the replica", { fromClient: impersonate }, false],
    [
      "changes the cluster id in the HELLO",
      { fromGateway: (frame) => changedHello(frame, () => ({ cluster: "c".repeat(32) as Hello["cluster"] })) },
      false,
    ],
    [
      "changes the replica id in the HELLO",
      { fromGateway: (frame) => changedHello(frame, ({ replica }) => ({ replica: replica + 1 })) },
      false,
    ],
  ])("sees no plaintext request if it %s", async (_name, attack, succeeds) => {
    const { cluster, replicas } = new FakeCluster({ clock: new FakeClock() });
    const [replica] = replicas;
    if (!replica) throw new Error("no replica");
    const requests: string[] = [];
    const gateway = await openGateway({
      crypto: nodeCrypto,
      cluster: cluster.id,
      view: 0,
      replica: 0,
      identity: replica.identity,
      listen: { host: "127.0.0.1", port: 0 },
      events: {
        ...OPEN_GATEWAY_EVENTS,
        admit: () => true,
        timeMs: () => Date.now(),
        onRequest: (_connection, _envelope, request) => requests.push(Buffer.from(request).toString()),
        onClosed: () => undefined,
        onFault: () => undefined,
      },
    });
    onTestFinished(() => gateway.close());
    const middle = await betweenClient(gateway.port, attack);
    let ready = false;
    let faults = 0;
    const send = (): boolean => connection.send(encodeRequestFrame(Buffer.from("e"), Buffer.from("secret")));
    const connection = new Connection({
      place: { position: 0, view: 0, credentials: new Credentials(nodeCrypto, cluster, newIdentity(nodeCrypto)) },
      member: { ...replica.member, clientPort: middle.port },
      cluster: cluster.id,
      crypto: nodeCrypto,
      transport: wsTransport,
      clock: systemClock(),
      events: {
        onReady: () => {
          ready = true;
        },
        onReply: () => undefined,
        onCollected: () => undefined,
        onRequestState: () => undefined,
        onProgress: () => undefined,
        onLeaderHint: () => undefined,
        onLinks: () => "invalid",
        onAddresses: () => undefined,
        onFault: () => {
          faults++;
        },
      },
    });
    onTestFinished(() => connection.close());
    connection.open(1);
    await until(() => ready || faults > 0, "the client connects, or gives up");
    // The client may send a request only when it is ready.
    expect([ready, send()]).toEqual([succeeds, succeeds]);
    if (succeeds) await until(() => requests.length > 0, "the request");
    expect(requests).toEqual(succeeds ? ["secret"] : []);
    expect(Buffer.concat(middle.seen).includes("secret")).toBe(false);
  });
});
