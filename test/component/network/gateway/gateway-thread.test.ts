// Tier: component
/**
 * Behaviour specific to the gateway on a worker thread (server/network/gateway/thread/).
 * gateway-thread-contract.test.ts runs the common gateway contract against it.
 */

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Worker } from "node:worker_threads";
import { describe, expect, onTestFinished, test } from "vitest";
import WebSocket from "ws";
import { wsTransport } from "../../../../client/transports/transport-ws.ts";
import { type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { FrameCipher, payloadOf } from "../../../../protocol/crypto/frame-cipher.ts";
import { clientIdOf, newIdentity, publicKeysBytes, sharedMacKey } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import {
  authStatement,
  decodeGatewayFrame,
  encodeAuth,
  encodeRequestFrame,
} from "../../../../protocol/gateway/client-frames.ts";
import type { ClientConnection } from "../../../../server/network/base/contract.ts";
import type { Carrier } from "../../../../server/network/gateway/carrier.ts";
import { GATEWAY_LIMITS } from "../../../../server/network/gateway/client-sessions.ts";
import { type GatewayOptions, openGateway } from "../../../../server/network/gateway/gateway.ts";
import { Outbox, WAITING_RECORDS_MAX } from "../../../../server/network/gateway/thread/outbox.ts";
import {
  EVENT,
  type Events,
  eachRecord,
  LOOP,
  ORDER,
  Records,
  sharedNumber,
} from "../../../../server/network/gateway/thread/records.ts";
import { Relay } from "../../../../server/network/gateway/thread/relay.ts";
import { OPEN_GATEWAY_EVENTS } from "../../../support/network-stubs.ts";
import { madeCertificate } from "../certificates.ts";
import { until } from "../links/tcp-harness.ts";

const nextPass = () => new Promise((resolve) => setImmediate(resolve));

function recordsOf(buffer: ArrayBuffer) {
  const records: [number, number, string][] = [];
  eachRecord(buffer, (kind, connection, bytes) => records.push([kind, connection, latin1(bytes)]));
  return records;
}

/** A relay with one connection, over a fake WebSocket library that records its calls. */
function relayed({ room = Number.POSITIVE_INFINITY } = {}) {
  const loop = sharedNumber();
  const posted: Events[] = [];
  const library = { writes: [] as Uint8Array[][], ends: [] as number[], queuedBytes: 0, ordersTaken: 0 };
  let together: Uint8Array[] | null = null;
  let sent = 0;
  const carrier: Carrier = {
    remote: "there",
    get queuedBytes() {
      return library.queuedBytes;
    },
    send(frame) {
      if (++sent > room) return false;
      if (together) together.push(frame);
      else library.writes.push([frame]);
      return true;
    },
    together(send) {
      together = [];
      send();
      library.writes.push(together);
      together = null;
    },
    end: (code) => void library.ends.push(code),
  };
  const outbox = new Outbox(loop, (events) => posted.push(events));
  const takeOrders = () => void library.ordersTaken++;
  const relay = new Relay({ crypto: nodeCrypto, limits: GATEWAY_LIMITS, outbox, takeOrders });
  const receiver = relay.open(carrier);
  onTestFinished(() => relay.close());
  const order = (...orders: [number, Uint8Array?][]) => {
    const records = new Records();
    for (const [kind, bytes] of orders) records.add(kind, 1, bytes);
    relay.obey(records.take());
  };
  const ready = () => {
    Atomics.store(loop, 0, LOOP.ready);
    Atomics.notify(loop, 0);
  };
  const events = () => posted.flatMap(({ records }) => recordsOf(records));
  return { posted, library, receiver, order, ready, events };
}

describe("the client gateway's worker thread", () => {
  test("posts the next batch of events only after the main thread has handled the previous one", async () => {
    const { posted, receiver, ready } = relayed();
    await nextPass();
    for (const text of ["a", "b"]) {
      const bytes = Buffer.from(text);
      receiver.received(bytes, true);
      bytes.fill(0);
      await nextPass();
    }
    expect(posted.map(({ records }) => recordsOf(records))).toEqual([[[EVENT.opened, 1, "there"]]]);
    ready();
    await until(() => posted.length === 2, "the second message");
    expect(recordsOf((posted[1] as Events).records)).toEqual([
      [EVENT.binary, 1, "a"],
      [EVENT.binary, 1, "b"],
    ]);
  });

  test("checks for commands from the main thread during a long burst of incoming frames", () => {
    const { posted, receiver, library } = relayed();
    for (let count = 1; count < WAITING_RECORDS_MAX; count++) receiver.received(new Uint8Array(0), true);
    expect([posted.length, library.ordersTaken]).toEqual([1, 1]);
  });

  test("encrypts frames once it has the keys, and delivers nothing after a tampered frame", async () => {
    const { library, receiver, order, events } = relayed();
    const [send, receive] = [nodeCrypto.random(32), nodeCrypto.random(32)];
    const client = FrameCipher.encrypting(nodeCrypto, { send: receive, receive: send }, "unknown");
    const [welcome, one, two] = ["welcome", "one", "two"].map((text) => Buffer.from(text)) as [Buffer, Buffer, Buffer];
    order([ORDER.send, welcome], [ORDER.encrypt, Buffer.concat([send, receive])], [ORDER.send, one], [ORDER.send, two]);
    const [first = [], second = []] = library.writes;
    expect(first.map(latin1)).toEqual(["welcome"]);
    expect(second.map((frame) => latin1(payloadOf(client.open(frame)) ?? new Uint8Array()))).toEqual(["one", "two"]);
    for (const frame of [client.seal(one), two, client.seal(two)]) receiver.received(frame, true);
    await nextPass();
    expect(events().slice(1)).toEqual([
      [EVENT.decrypted, 1, "one"],
      [EVENT.forged, 1, ""],
    ]);
  });

  test("counts outgoing bytes as queued until the WebSocket library has flushed them", async () => {
    const { posted, library, order } = relayed();
    await nextPass();
    const unread = posted[0]?.counters[0] as Int32Array;
    Atomics.add(unread, 0, 100);
    library.queuedBytes = 30;
    order([ORDER.send, new Uint8Array(100)]);
    expect(unread[0]).toBe(30);
    library.queuedBytes = 0;
    await until(() => unread[0] === 0, "no unread bytes");
  });

  test("closes a connection whose send buffer is full instead of dropping a frame", async () => {
    const { library, order, events } = relayed({ room: 1 });
    order(...[1, 2, 3].map((length): [number, Uint8Array] => [ORDER.send, new Uint8Array(length)]));
    await nextPass();
    expect([library.writes.flat().length, library.ends.length]).toEqual([1, 1]);
    expect(events().at(-1)).toEqual([EVENT.gone, 1, "TOO_SLOW"]);
  });
});

describe("a client gateway on a worker thread", () => {
  const cluster = latin1(new Uint8Array(32)) as Digest;
  const replica = newIdentity(nodeCrypto);

  function authFor(greeting: Uint8Array): Uint8Array {
    const hello = decodeGatewayFrame(greeting);
    if (isRejection(hello) || hello.type !== "HELLO") throw new Error("the first frame is no HELLO");
    const mine = newIdentity(nodeCrypto);
    const key = sharedMacKey(nodeCrypto, { cluster, mine, theirs: replica, purpose: "connect" });
    const statement = authStatement({ ...hello, client: clientIdOf(nodeCrypto, mine), session: 1 });
    return encodeAuth({
      keys: publicKeysBytes(mine),
      session: 1,
      mac: nodeCrypto.mac(key, statement),
      signature: null,
    });
  }

  async function opened(
    more: Partial<GatewayOptions> = {},
    onRequest: (connection: ClientConnection, request: Uint8Array) => void = () => undefined,
  ) {
    const failures: Error[] = [];
    const gateway = await openGateway({
      identity: replica,
      crypto: nodeCrypto,
      cluster,
      view: 0,
      replica: 0,
      listen: { host: "127.0.0.1", port: 0 },
      events: {
        ...OPEN_GATEWAY_EVENTS,
        admit: () => true,
        onRequest: (connection, _envelope, request) => onRequest(connection, request),
        onClosed: () => undefined,
        onFault: () => undefined,
      },
      thread: { failed: (error) => failures.push(error) },
      ...more,
    });
    onTestFinished(() => gateway.close());
    return { gateway, failures };
  }

  async function dial(url: string, ca = "") {
    const socket = new WebSocket(url, { ca });
    onTestFinished(() => socket.terminate());
    const [greeting] = (await once(socket, "message")) as [Buffer];
    return { socket, greeting };
  }

  test("delivers a bounded number of requests per event loop iteration, and loses none", async () => {
    const total = 10 * WAITING_RECORDS_MAX;
    const heard: number[] = [];
    let [inPass, most] = [0, 0];
    let connection: ClientConnection | undefined;
    const { gateway } = await opened({}, (from, request) => {
      connection = from;
      if (inPass++ === 0)
        setImmediate(() => {
          inPass = 0;
        });
      most = Math.max(most, inPass);
      heard.push(Number(latin1(request)));
      from.send(Uint8Array.from(request));
    });
    const frames: Uint8Array[] = [];
    const member = { ...replica, id: 0, host: "127.0.0.1", clientPort: gateway.port, peerPort: 1, adminPort: 1 };
    const channel = wsTransport.open(member, { onFrame: (frame) => frames.push(frame), onClosed: () => undefined });
    onTestFinished(() => channel.close());
    await until(() => frames.length === 1, "HELLO");
    channel.send(authFor(frames[0] as Uint8Array));
    await until(() => frames.length === 2, "WELCOME");
    const numbers = Array.from({ length: total }, (_, index) => index);
    for (const number of numbers) channel.send(encodeRequestFrame(Buffer.from("e"), Buffer.from(String(number))));
    await until(() => frames.length === 2 + total && connection?.queuedBytes === 0, "all answers");
    const answers = frames.slice(2).map((frame) => Number(latin1(frame)));
    expect([heard, answers]).toEqual([numbers, numbers]);
    expect(most).toBeLessThanOrEqual(WAITING_RECORDS_MAX);
  });

  test("uses a replaced TLS certificate for new connections", async () => {
    const folder = mkdtempSync(join(tmpdir(), "quorate-tls-"));
    const [first, second] = [madeCertificate(folder, "first"), madeCertificate(folder, "second")];
    rmSync(folder, { recursive: true });
    let pem = first;
    const { gateway } = await opened({ tls: () => pem });
    const trusts = (ca: string) =>
      dial(`wss://127.0.0.1:${gateway.port}/`, ca).then(
        () => true,
        () => false,
      );
    expect([await trusts(first.cert), await trusts(second.cert)]).toEqual([true, false]);
    pem = second;
    await expect.poll(() => trusts(second.cert), { timeout: 60_000 }).toBe(true);
    expect(await trusts(first.cert)).toBe(false);
  });

  test("reports a failure if its thread exits, and removes its process exit listener on close", async () => {
    const listeners = process.listenerCount("exit");
    const started = once(process, "worker");
    const { gateway, failures } = await opened({ implementation: "ws" });
    const [worker] = (await started) as [Worker];
    await worker.terminate();
    expect(failures.map(({ message }) => message)).toEqual([expect.stringContaining("the gateway's thread exited")]);
    await gateway.close();
    expect(process.listenerCount("exit")).toBe(listeners);
  });
});
