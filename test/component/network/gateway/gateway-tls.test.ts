// Tier: component
/** The client port with a certificate: the gateway contract over TLS, and ws: and wss: on one port. */

import { mkdtempSync, rmSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import WebSocket from "ws";
import { type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { Pem } from "../../../../server/network/gateway/certificate.ts";
import { openGateway } from "../../../../server/network/gateway/gateway.ts";
import { OPEN_GATEWAY_EVENTS } from "../../../support/network-stubs.ts";
import { SOAK } from "../../../support/soak.ts";
import { madeCertificate } from "../certificates.ts";
import { until } from "../links/tcp-harness.ts";
import { gatewayContract } from "./gateway-contract.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-tls-"));
const [first, second] = [madeCertificate(folder, "first"), madeCertificate(folder, "second")];
rmSync(folder, { recursive: true });

gatewayContract("ws", { certificate: first });
if (SOAK) gatewayContract("ws", { certificate: first, threaded: true });

async function opened(pemOf: () => Pem | null, handshakeMs = 10_000): Promise<number> {
  const gateway = await openGateway({
    crypto: nodeCrypto,
    cluster: latin1(new Uint8Array(32)) as Digest,
    view: 0,
    replica: 0,
    identity: newIdentity(nodeCrypto),
    listen: { host: "127.0.0.1", port: 0 },
    events: {
      ...OPEN_GATEWAY_EVENTS,
      admit: () => true,
      onRequest: () => undefined,
      onClosed: () => undefined,
      onFault: () => undefined,
    },
    limits: { handshakeMs },
    tls: pemOf,
  });
  onTestFinished(() => gateway.close());
  return gateway.port;
}

/** Resolves with the length of HELLO, or with the error. */
function hello(url: string, ca = ""): Promise<number | string> {
  const socket = new WebSocket(url, { ca });
  onTestFinished(() => socket.terminate());
  return new Promise((resolve) => {
    socket.on("message", (data: Buffer) => resolve(data.length));
    socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
  });
}

test("the gateway accepts ws: and wss: on one port, and uses a replaced certificate for new connections", async () => {
  let pem = first;
  const port = await opened(() => pem);
  const [plain, secure] = [`ws://127.0.0.1:${port}/`, `wss://127.0.0.1:${port}/`];
  const length = await hello(plain);
  expect(length).toBeGreaterThan(32);
  expect(await hello(secure, first.cert)).toBe(length);
  expect(await hello(secure, second.cert)).toBe("DEPTH_ZERO_SELF_SIGNED_CERT");
  pem = second;
  expect(await hello(secure, second.cert)).toBe(length);
  expect(await hello(secure, first.cert)).toBe("DEPTH_ZERO_SELF_SIGNED_CERT");
});

test("the client gateway accepts ws: and refuses wss: if it has no usable certificate", async () => {
  const port = await opened(() => null);
  expect(await hello(`ws://127.0.0.1:${port}/`)).toBeGreaterThan(32);
  expect(typeof (await hello(`wss://127.0.0.1:${port}/`))).toBe("string");
});

test("the TLS gateway accepts a fragmented HTTP request, and closes silent or malformed TLS connections", async () => {
  const pem = first;
  const port = await opened(() => pem, 1_000);
  const dial = (): Socket & { answer: string; ended: boolean } => {
    const socket = Object.assign(connect(port, "127.0.0.1"), { answer: "", ended: false });
    onTestFinished(() => void socket.destroy());
    socket.setNoDelay(true).on("error", () => undefined);
    socket.on("data", (chunk) => {
      socket.answer += chunk.toString("latin1");
    });
    return socket.on("close", () => {
      socket.ended = true;
    });
  };
  const slow = dial();
  for (const part of ["G", "ET / HT", "TP/1.1\r\nHost: a\r\n\r\n"]) {
    await new Promise((resolve) => slow.write(part, () => setImmediate(resolve)));
  }
  await until(() => slow.answer.startsWith("HTTP/1.1 426"), "the answer to a slow request");
  const [silent, garbage] = [dial(), dial()];
  garbage.write(Buffer.from([22, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10]));
  await until(() => silent.ended && garbage.ended, "both connections to be closed");
});

test("the TLS gateway survives connection resets at any stage of the handshake", async () => {
  const pem = first;
  const port = await opened(() => pem);
  const beginnings = ["", "G", "GET / HTTP/1.1\r\n", "\x16", "\x16\x03\x01\x02\x00\x01"];
  for (const beginning of [...beginnings, ...beginnings]) {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    await new Promise((resolve) => socket.once("connect", resolve));
    if (beginning !== "") await new Promise((resolve) => socket.write(Buffer.from(beginning, "latin1"), resolve));
    socket.resetAndDestroy();
  }
  for (let round = 0; round < 10; round++) {
    const secure = connectTls({ port, host: "127.0.0.1", ca: first.cert }).on("error", () => undefined);
    if (round % 2 === 0) await new Promise((resolve) => secure.once("secureConnect", resolve));
    else for (let pass = 0; pass < round; pass++) await new Promise(setImmediate);
    secure.destroy();
  }
  expect(await hello(`wss://127.0.0.1:${port}/`, first.cert)).toBeGreaterThan(32);
});
