/**
 * The suite that every client gateway implementation must pass (server/network/base/contract.ts, client-session.ts).
 */

import { once } from "node:events";
import { connect as dialTcp, type Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import WebSocket from "ws";
import type { Transport } from "../../../../client/base/ports.ts";
import { encrypting } from "../../../../client/transports/encryption.ts";
import { type Digest, latin1, sameBytes } from "../../../../protocol/base/bytes.ts";
import { isRejection } from "../../../../protocol/base/errors.ts";
import { ENVELOPE_BYTES_MAX, LINKS_PER_ANSWER_MAX, REQUEST_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { GCM_MARK } from "../../../../protocol/crypto/frame-cipher.ts";
import {
  clientIdOf,
  type Identity,
  newIdentity,
  publicKeysBytes,
  sharedMacKey,
} from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { type CollectorHint, encodeFetchLinks, encodeSignal } from "../../../../protocol/gateway/capabilities.ts";
import {
  type Auth,
  authStatement,
  CLOSE_CODES,
  decodeGatewayFrame,
  encodeAuth,
  encodeRequestFrame,
  type Hello,
} from "../../../../protocol/gateway/client-frames.ts";
import { encodeParts, PART_BYTES } from "../../../../protocol/gateway/large-requests.ts";
import type { ClientConnection, Gateway, GatewayEvents } from "../../../../server/network/base/contract.ts";
import { PLAIN_REASON } from "../../../../server/network/gateway/client-session.ts";
import type { GatewayLimits } from "../../../../server/network/gateway/client-sessions.ts";
import { openGateway } from "../../../../server/network/gateway/gateway.ts";
import { FRAGMENTS_MAX } from "../../../../server/network/gateway/gateway-ws.ts";
import { OPEN_GATEWAY_EVENTS } from "../../../support/network-stubs.ts";
import { freeBasePort } from "../../../support/ports.ts";
import { fakeTimers } from "../../../support/virtual-time.ts";
import type { MadeCertificate } from "../certificates.ts";
import { until } from "../links/tcp-harness.ts";

const CLUSTER = latin1(new Uint8Array(32).fill(9)) as Digest;
const REPLICA = 3;
const VIEW = 5;

/** Records what the gateway reports. With `echo`, it replies to each request with the same bytes. */
class Server implements GatewayEvents {
  readonly requests: { connection: ClientConnection; envelope: string; request: string }[] = [];
  readonly closed: ClientConnection[] = [];
  readonly faults: { code: string; remote: string }[] = [];
  refused: Digest | null = null;
  administrator: Uint8Array | null = null;
  echo = false;
  chain: readonly Uint8Array[] = [];
  hint: CollectorHint = { view: VIEW, regency: 0, collects: false, direct: false, full: false };
  rejected = 0;
  readonly hasExpired = OPEN_GATEWAY_EVENTS.hasExpired;
  readonly accountOf = OPEN_GATEWAY_EVENTS.accountOf;
  readonly addresses = OPEN_GATEWAY_EVENTS.addresses;
  readonly serves = OPEN_GATEWAY_EVENTS.serves;
  readonly sealed = OPEN_GATEWAY_EVENTS.sealed;
  readonly onRepeat = OPEN_GATEWAY_EVENTS.onRepeat;
  readonly onUpload = OPEN_GATEWAY_EVENTS.onUpload;
  readonly onAuthenticated = OPEN_GATEWAY_EVENTS.onAuthenticated;

  onFull(): void {
    this.rejected++;
  }

  timeMs(): number {
    return 1_790_000_000_000;
  }

  admit(client: Digest): boolean {
    return client !== this.refused;
  }

  administers(signKey: Uint8Array): boolean {
    return this.administrator !== null && sameBytes(signKey, this.administrator);
  }

  onRequest(connection: ClientConnection, envelope: Uint8Array, request: Uint8Array): void {
    this.requests.push({ connection, envelope: latin1(envelope), request: latin1(request) });
    if (this.echo) connection.send(Uint8Array.from(request));
  }

  links(fromView: number): readonly Uint8Array[] {
    return this.chain.slice(fromView);
  }

  collector(): CollectorHint {
    return this.hint;
  }

  onClosed(connection: ClientConnection): void {
    this.closed.push(connection);
  }

  onFault(fault: { code: string; remote: string }): void {
    this.faults.push(fault);
  }

  codes(): string[] {
    return this.faults.map((fault) => fault.code);
  }
}

/** A client that sends hand-made frames. */
class Client {
  readonly socket: WebSocket;
  readonly frames: Buffer[] = [];
  /** The raw bytes received, as an eavesdropper sees them. */
  readonly seen: Buffer[] = [];
  /** Sends bytes as they are, also when the connection is encrypted. */
  readonly sendRaw: (bytes: Uint8Array) => void;
  closeCode: number | null = null;
  closeReason = "";

  /** Pass the replica's keys as `replica` to make this client encrypt. */
  constructor(port: number, path = "/", replica: Identity | null = null, ca: string | null = null) {
    const url = `${ca === null ? "ws" : "wss"}://127.0.0.1:${port}${path}`;
    this.socket = new WebSocket(url, { perMessageDeflate: true, ...(ca === null ? {} : { ca }) });
    this.sendRaw = this.socket.send.bind(this.socket);
    this.socket.on("message", (data: Buffer) => this.seen.push(Buffer.from(data)));
    if (replica) this.#encrypt(replica);
    else this.socket.on("message", (data: Buffer) => this.frames.push(Buffer.from(data)));
    this.socket.on("close", (code, reason) => {
      this.closeCode = code;
      this.closeReason = reason.toString();
    });
    this.socket.on("error", () => undefined);
  }

  /** Puts the SDK's encryption between the socket and the test. */
  #encrypt({ signKey, boxKey }: Identity): void {
    const member = { id: REPLICA, signKey, boxKey, host: "127.0.0.1", clientPort: 1, peerPort: 1, adminPort: 1 };
    const transport: Transport = {
      open: (_member, { onFrame }) => {
        this.socket.on("message", (data: Buffer) => onFrame(Uint8Array.from(data)));
        return { send: (bytes) => this.sendRaw(bytes), queuedBytes: 0, close: () => undefined };
      },
    };
    const events = { onFrame: (frame: Uint8Array) => this.frames.push(Buffer.from(frame)), onClosed: () => undefined };
    const channel = encrypting(transport, nodeCrypto).open(member, events);
    this.socket.send = (data: Uint8Array | string) =>
      typeof data === "string" ? this.sendRaw(data as unknown as Uint8Array) : channel.send(data);
  }

  async hello(): Promise<Hello> {
    await until(() => this.frames.length > 0, "HELLO");
    const hello = decodeGatewayFrame(this.frames[0] as Buffer);
    if (isRejection(hello) || hello.type !== "HELLO") throw new Error("no HELLO");
    return hello;
  }

  async welcome(): Promise<void> {
    await until(() => this.frames.length > 1, "WELCOME");
    expect(decodeGatewayFrame(this.frames[1] as Buffer)).toEqual({ type: "WELCOME" });
  }

  async closed(): Promise<number> {
    await until(() => this.closeCode !== null, "closed");
    return this.closeCode as number;
  }
}

function authFor(
  identity: Identity,
  replica: Identity,
  hello: Hello,
  session: number,
  change: Partial<Auth> = {},
): Uint8Array {
  const key = sharedMacKey(nodeCrypto, { cluster: CLUSTER, mine: identity, theirs: replica, purpose: "connect" });
  const client = clientIdOf(nodeCrypto, identity);
  const statement = authStatement({ ...hello, cluster: CLUSTER, replica: REPLICA, client, session });
  return encodeAuth({
    keys: publicKeysBytes(identity),
    session,
    mac: nodeCrypto.mac(key, statement),
    signature: null,
    ...change,
  });
}

function together(connection: ClientConnection, send: () => void): void {
  if (connection.together) connection.together(send);
  else send();
}

/**
 * `certificate`: the gateway's
 * TLS certificate; clients then connect with TLS. `threaded`: the sockets run on a worker thread.
 */
export function gatewayContract(
  implementation: "uws" | "ws",
  { certificate = null, threaded = false }: { threaded?: boolean; certificate?: MadeCertificate | null } = {},
): void {
  const setup = [
    implementation === "uws" ? "uWebSockets.js" : "ws library",
    ...(certificate ? ["TLS"] : []),
    ...(threaded ? ["worker thread"] : []),
  ];
  const ca = certificate?.cert ?? null;
  const overTls = certificate ? { tls: () => certificate } : {};
  const failures: Error[] = [];
  const onThread = threaded ? { thread: { failed: (error: Error) => failures.push(error) } } : {};
  /** Room for 4 MiB. Without TLS the kernel takes the first bytes at once; with TLS all are queued until encrypted. */
  const fourFrames = (certificate ? 5 : 4) * 1024 * 1024;
  describe(`the client gateway (${setup.join(", ")})`, () => {
    const replica = newIdentity(nodeCrypto);
    const alice = newIdentity(nodeCrypto);
    const aliceId = clientIdOf(nodeCrypto, alice);
    const gateways: Gateway[] = [];
    const clients: Client[] = [];
    let server: Server;
    let gateway: Gateway;

    const openWith = async (
      limits: Partial<GatewayLimits> = {},
      { port = 0, socketsMax = 1_000 } = {},
    ): Promise<Gateway> => {
      server = new Server();
      const listen = { host: "127.0.0.1", port };
      const ids = { cluster: CLUSTER, view: VIEW, replica: REPLICA };
      const options = {
        crypto: nodeCrypto,
        ...ids,
        identity: replica,
        listen,
        events: server,
        implementation,
        limits,
        socketsMax,
        ...overTls,
        ...onThread,
      };
      gateway = await openGateway(options);
      gateways.push(gateway);
      return gateway;
    };
    const open = (path?: string): Client => {
      const client = new Client(gateway.port, path, replica, ca);
      clients.push(client);
      return client;
    };
    const login = async (session: number, identity = alice, path?: string): Promise<Client> => {
      const client = open(path);
      client.socket.send(authFor(identity, replica, await client.hello(), session));
      await client.welcome();
      return client;
    };
    /** Retries, because the gateway notices a closed socket later than the client that closed it. */
    const loginWhenThereIsRoom = async (session: number): Promise<void> => {
      const isGreeted = async (): Promise<boolean> => {
        const client = open();
        await until(() => client.frames.length > 0 || client.closeCode !== null, "HELLO or the end");
        return client.frames.length > 0;
      };
      await expect.poll(isGreeted).toBe(true);
      const client = clients.at(-1) as Client;
      client.socket.send(authFor(alice, replica, await client.hello(), session));
      await client.welcome();
    };
    const request = (text: string, envelope = "e"): Uint8Array =>
      encodeRequestFrame(Buffer.from(envelope), Buffer.from(text));

    beforeEach(async () => {
      await openWith();
    });
    afterEach(async () => {
      for (const client of clients.splice(0)) client.socket.terminate();
      for (const one of gateways.splice(0)) await one.close();
      expect(failures.splice(0)).toEqual([]);
    });

    test("greets each connection with a HELLO that has the cluster, replica, view and a fresh nonce", async () => {
      const [one, two] = [await open().hello(), await open().hello()];
      expect(one).toMatchObject({ cluster: CLUSTER, replica: REPLICA, view: VIEW });
      expect(Buffer.from(one.nonce).equals(two.nonce)).toBe(false);
      expect(gateway.connections).toBe(2);
    });

    test("serves the current protocol to a client whose URL path asks for a future version", async () => {
      server.echo = true;
      const [today, later] = [await open().hello(), await open("/frames/5,6?of=later").hello()];
      expect({ ...later, nonce: null }).toEqual({ ...today, nonce: null });
      const client = await login(7, alice, "/frames/5,6");
      client.socket.send(request("r"));
      await until(() => client.frames.length === 3, "reply");
      expect(String(client.frames[2])).toBe("r");
    });

    test("hides payloads from an eavesdropper", async () => {
      server.echo = true;
      const client = await login(7);
      client.socket.send(request("secret"));
      await until(() => client.frames.length === 3, "reply");
      expect(Buffer.concat(client.seen).includes("secret")).toBe(false);
    });

    const wrongFrames: [string, (frames: Uint8Array[]) => Uint8Array[]][] = [
      ["a replayed frame", ([a = new Uint8Array()]) => [a, a]],
      ["a frame that follows a gap", ([a = new Uint8Array(), , c = new Uint8Array()]) => [a, c]],
      ["a truncated frame", ([a = new Uint8Array(), b = new Uint8Array()]) => [a, b.subarray(0, -1)]],
      [
        "a modified frame",
        ([a = new Uint8Array(), b = new Uint8Array()]) => [a, b.map((byte, at) => byte ^ +(at === 30))],
      ],
      ["an out-of-order frame", ([a = new Uint8Array(), b, c]) => [a, c, b].flatMap((x) => x ?? [])],
      ["a plaintext frame", ([a = new Uint8Array()]) => [a, request("b")]],
    ];
    test.each(wrongFrames.flatMap(([name, change]) => [1, 2_000].map((bytes) => [name, bytes, change] as const)))(
      "discards %s and closes the connection (%i-byte requests)",
      async (_name, bytes, change) => {
        const client = await login(7);
        // With its first answer, the gateway shows that it can open frames with AES-GCM.
        client.socket.send(encodeFetchLinks(0));
        await until(() => client.frames.length === 3, "answer");
        const sealed: Uint8Array[] = [];
        const { sendRaw } = client;
        Object.assign(client, { sendRaw: (bytes: Uint8Array) => sealed.push(bytes) });
        for (const text of ["a", "b", "c"]) client.socket.send(request(text.repeat(bytes)));
        expect(sealed.map((frame) => frame[16])).toEqual(Array(3).fill(bytes > 1 ? GCM_MARK : 0));
        for (const frame of change(sealed)) sendRaw(frame);
        expect(await client.closed()).toBe(CLOSE_CODES.BAD_FRAME);
        expect(server.codes()).toEqual(["FRAME_MAC"]);
        expect(server.requests.map((one) => one.request)).toEqual(["a".repeat(bytes)]);
      },
    );

    test("rejects a handshake that is replayed, truncated or meant for another replica", async () => {
      const recorded: Uint8Array[] = [];
      const first = open();
      const { sendRaw } = first;
      const record = (bytes: Uint8Array) => {
        recorded.push(bytes);
        sendRaw(bytes);
      };
      Object.assign(first, { sendRaw: record });
      first.socket.send(authFor(alice, replica, await first.hello(), 7));
      await first.welcome();
      const [handshake = new Uint8Array()] = recorded;
      for (const bytes of [handshake, handshake.subarray(0, 20), handshake.subarray(0, 1)]) {
        const other = open();
        await other.hello();
        other.sendRaw(bytes);
        expect(await other.closed()).toBe(CLOSE_CODES.UNAUTHENTICATED);
      }
      const misled = new Client(gateway.port, "/", newIdentity(nodeCrypto), ca);
      clients.push(misled);
      misled.socket.send(authFor(alice, replica, await misled.hello(), 8));
      expect(await misled.closed()).toBe(CLOSE_CODES.UNAUTHENTICATED);
      expect(server.codes()).toEqual(Array(4).fill("FRAME_MAC"));
      expect(gateway.connections).toBe(1);
    });

    test("rejects a handshake that is repeated or mixed with plaintext frames", async () => {
      const handshakeOf = async (client: Client, session: number): Promise<Uint8Array> => {
        const sent: Uint8Array[] = [];
        const { sendRaw } = client;
        Object.assign(client, { sendRaw: (bytes: Uint8Array) => sent.push(bytes) });
        client.socket.send(authFor(alice, replica, await client.hello(), session));
        Object.assign(client, { sendRaw });
        return sent[0] as Uint8Array;
      };
      const sequences: ((handshake: Uint8Array, auth: Uint8Array) => Uint8Array[])[] = [
        (handshake) => [handshake, handshake],
        (handshake, auth) => [handshake, auth],
        (handshake) => [handshake, request("not encrypted")],
        (handshake) => [request("too early"), handshake],
      ];
      for (const [index, sequence] of sequences.entries()) {
        const client = open();
        const handshake = await handshakeOf(client, 1 + index);
        const auth = authFor(alice, replica, await client.hello(), 1 + index);
        for (const bytes of sequence(handshake, auth)) client.sendRaw(bytes);
        expect([CLOSE_CODES.BAD_FRAME, CLOSE_CODES.UNAUTHENTICATED]).toContain(await client.closed());
      }
      expect(server.requests).toEqual([]);
      expect(gateway.connections).toBe(0);
    });

    test("refuses a client that does not encrypt, and tells it why", async () => {
      const client = open();
      client.sendRaw(authFor(alice, replica, await client.hello(), 1));
      client.sendRaw(request("not encrypted"));
      expect([await client.closed(), client.closeReason]).toEqual([CLOSE_CODES.NOT_A_CLIENT, PLAIN_REASON]);
      expect([server.codes(), server.requests, client.frames.length]).toEqual([["PLAIN"], [], 1]);
    });

    test("never negotiates WebSocket compression", async () => {
      const client = await login(1);
      expect(client.socket.extensions).toBe("");
    });

    test("delivers an authenticated client's requests and MACs in order, and sends the replies back", async () => {
      server.echo = true;
      const client = await login(7);
      for (let index = 0; index < 200; index++) client.socket.send(request(`r${index}`, `e${index}`));
      await until(() => client.frames.length === 202, "200 replies");
      expect(server.requests.map((one) => one.request)).toEqual(Array.from({ length: 200 }, (_, index) => `r${index}`));
      expect(server.requests.map((one) => one.envelope)).toEqual(
        Array.from({ length: 200 }, (_, index) => `e${index}`),
      );
      expect(client.frames.slice(2).map(String)).toEqual(Array.from({ length: 200 }, (_, index) => `r${index}`));
      const [first] = server.requests;
      expect(first?.connection).toMatchObject({ client: aliceId, session: 7 });
      expect(gateway.connectionOf(aliceId, 7)).toBe(first?.connection);
      expect(server.faults).toEqual([]);
    });

    test("transfers a 2 MiB request and its reply intact", async () => {
      server.echo = true;
      const client = await login(7);
      const large = Buffer.alloc(2 * 1024 * 1024, 120);
      client.socket.send(encodeRequestFrame(Buffer.alloc(2048), large));
      await until(() => client.frames.length === 3, "reply");
      expect((client.frames[2] as Buffer).equals(large)).toBe(true);
    });

    test("looks up connections by client and session, and forgets closed ones", async () => {
      const bob = newIdentity(nodeCrypto);
      const bobId = clientIdOf(nodeCrypto, bob);
      const one = await login(1);
      await login(2);
      await login(1, bob);
      const ids = [gateway.connectionOf(aliceId, 1), gateway.connectionOf(aliceId, 2), gateway.connectionOf(bobId, 1)];
      expect(new Set(ids.map((connection) => connection?.id)).size).toBe(3);
      expect(gateway.connectionOf(bobId, 2)).toBeUndefined();
      one.socket.close();
      await until(() => server.closed.length === 1, "closed");
      expect(server.closed).toEqual([ids[0]]);
      expect(gateway.connectionOf(aliceId, 1)).toBeUndefined();
      expect(gateway.connectionOf(aliceId, 2)).toBe(ids[1]);
      expect(ids[0]?.send(Buffer.from("late"))).toBe(false);
      expect(gateway.connections).toBe(2);
    });

    test("closes a session's older connection with SUPERSEDED when the session reconnects", async () => {
      const older = await login(1);
      const before = gateway.connectionOf(aliceId, 1);
      const newer = await login(1);
      expect(await older.closed()).toBe(CLOSE_CODES.SUPERSEDED);
      const after = gateway.connectionOf(aliceId, 1);
      expect(after).toBeDefined();
      expect(after?.id).not.toBe(before?.id);
      expect(server.closed).toEqual([before]);
      after?.send(Buffer.from("here"));
      await until(() => newer.frames.length === 3, "frame");
      expect(server.faults).toEqual([]);
    });

    test.each<[string, (hello: Hello) => Uint8Array, number, string]>([
      [
        "an AUTH whose MAC uses the wrong key",
        (hello) => authFor(alice, newIdentity(nodeCrypto), hello, 1),
        4401,
        "UNAUTHENTICATED",
      ],
      [
        "an AUTH whose MAC covers the wrong nonce",
        (hello) => authFor(alice, replica, { ...hello, nonce: new Uint8Array(32) }, 1),
        4401,
        "UNAUTHENTICATED",
      ],
      [
        "an AUTH that claims another client's public keys",
        (hello) => authFor(newIdentity(nodeCrypto), replica, hello, 1, { keys: publicKeysBytes(alice) }),
        4401,
        "UNAUTHENTICATED",
      ],
      [
        "an AUTH with a valid MAC but a weak (small-order) signing key",
        (hello) => authFor({ ...alice, signKey: new Uint8Array(32) }, replica, hello, 1),
        4401,
        "UNAUTHENTICATED",
      ],
      [
        "an AUTH whose MAC is for another session",
        (hello) => authFor(alice, replica, hello, 1, { session: 2 }),
        4401,
        "UNAUTHENTICATED",
      ],
      [
        "an AUTH with weak (small-order) public keys",
        (hello) => authFor(alice, replica, hello, 1, { keys: new Uint8Array(64) }),
        4401,
        "UNAUTHENTICATED",
      ],
      [
        "an AUTH with the invalid session number 0",
        (hello) => authFor(alice, replica, hello, 0),
        4400,
        "UNEXPECTED_AUTH",
      ],
      ["a request before authentication", () => request("x"), 4401, "UNAUTHENTICATED"],
      ["a frame of an unknown type", () => Uint8Array.of(99), 4400, "FRAME_TYPE"],
      ["an empty frame", () => new Uint8Array(0), 4400, "TRUNCATED"],
      ["a truncated AUTH", (hello) => authFor(alice, replica, hello, 1).subarray(0, 50), 4400, "TRUNCATED"],
    ])("disconnects and reports a client that sends %s", async (_name, frame, code, fault) => {
      const other = await login(77);
      const client = open();
      client.socket.send(frame(await client.hello()));
      expect(await client.closed()).toBe(code);
      expect(server.faults).toEqual([{ code: fault, remote: "127.0.0.1" }]);
      expect(client.frames.length).toBe(1);
      expect(server.requests).toEqual([]);
      expect(server.closed).toEqual([]);
      expect(gateway.connections).toBe(1);
      other.socket.send(request("still served"));
      await until(() => server.requests.length === 1, "other client");
    });

    test("serves proofs of membership changes in pages, before and after authentication", async () => {
      server.chain = Array.from({ length: LINKS_PER_ANSWER_MAX + 3 }, (_, view) => Uint8Array.of(view));
      const links = (frame: Buffer | undefined) => {
        const decoded = decodeGatewayFrame(frame as Buffer);
        if (isRejection(decoded) || decoded.type !== "LINKS") throw new Error("no LINKS");
        return [decoded.fromView, ...decoded.links.map(([view]) => view)];
      };
      const stranger = open();
      await stranger.hello();
      stranger.socket.send(encodeFetchLinks(2));
      await until(() => stranger.frames.length === 2, "LINKS");
      expect(links(stranger.frames[1])).toEqual([
        2,
        ...Array.from({ length: LINKS_PER_ANSWER_MAX }, (_, at) => 2 + at),
      ]);
      const client = await login(1);
      client.socket.send(encodeFetchLinks(LINKS_PER_ANSWER_MAX));
      client.socket.send(encodeFetchLinks(4_000_000_000));
      await until(() => client.frames.length === 4, "LINKS");
      const [some, none] = client.frames.slice(2);
      expect(links(some)).toEqual([LINKS_PER_ANSWER_MAX, ...[0, 1, 2].map((at) => LINKS_PER_ANSWER_MAX + at)]);
      expect(links(none)).toEqual([4_000_000_000]);
      expect(server.faults).toEqual([]);
    });

    test("tells only clients that ask which leader aggregates replies, and again when that changes", async () => {
      const hints = ({ frames }: Client) =>
        frames.slice(2).map((frame) => {
          const leader = decodeGatewayFrame(frame);
          if (isRejection(leader) || leader.type !== "LEADER") throw new Error("no LEADER");
          return leader.hint;
        });
      const [asks, asksNot] = [await login(1), await login(2)];
      asks.socket.send(encodeSignal("ASK_LEADER"));
      await until(() => asks.frames.length === 3, "the first hint");
      const before = server.hint;
      server.hint = { ...before, regency: 1, collects: true };
      gateway.collectorChanged();
      await until(() => asks.frames.length === 4, "the second hint");
      expect(hints(asks)).toEqual([before, server.hint]);
      asksNot.socket.send(encodeSignal("ASK_LEADER"));
      await until(() => asksNot.frames.length > 2, "a hint");
      expect(hints(asksNot), "nothing before it asked").toEqual([server.hint]);
    });

    test("does not answer a client's CAN_ signals, and has every capability", async () => {
      const client = await login(1);
      for (const name of ["CAN_LARGE_ANSWERS", "CAN_LARGE_VALUES", "ASK_CAPABILITIES"] as const)
        client.socket.send(encodeSignal(name));
      await until(() => client.frames.length > 2, "an answer");
      expect(client.frames[2]?.toString("hex")).toBe("04ffffffef010000000107");
    });

    test("rate-limits only the connection that floods it with requests for membership change proofs", async () => {
      server.chain = [Uint8Array.of(1)];
      const greedy = await login(1);
      const other = await login(2);
      for (let index = 0; index < 500; index++) greedy.socket.send(encodeFetchLinks(0));
      greedy.socket.send(request("the last"));
      await until(() => server.requests.length === 1, "request");
      expect(server.codes().filter((code) => code === "LINKS_RATE").length).toBeGreaterThan(450);
      await until(() => greedy.frames.length > 2, "LINKS");
      expect(greedy.frames.length).toBeLessThan(50);
      other.socket.send(encodeFetchLinks(0));
      await until(() => other.frames.length === 3, "LINKS");
      expect(gateway.connections).toBe(2);
    });

    test("accepts the largest request in WebSocket fragments of 4 KiB", async () => {
      const client = await login(1);
      const send = (data: Uint8Array, fin: boolean): void =>
        WebSocket.prototype.send.call(client.socket, data, { fin });
      const sendRaw = (bytes: Uint8Array): void => {
        for (let at = 0; at < bytes.length; at += 4_096) send(bytes.subarray(at, at + 4_096), false);
        send(new Uint8Array(), true);
      };
      Object.assign(client, { sendRaw }).socket.send(
        request("a".repeat(REQUEST_BYTES_MAX), "e".repeat(ENVELOPE_BYTES_MAX)),
      );
      await until(() => server.requests.length + server.faults.length > 0, "the request");
      expect([server.codes(), server.requests[0]?.request.length]).toEqual([[], REQUEST_BYTES_MAX]);
    });

    test("reassembles a fragmented request, and disconnects on too many or nested fragments", async () => {
      const [good, endless, nested] = [await login(1), await login(2), await login(3)];
      const texts = ["a".repeat(40_000), "b".repeat(2 * PART_BYTES - request("").length)];
      for (const part of texts.flatMap((text) => encodeParts(request(text)))) good.socket.send(part);
      await until(() => server.requests.length === 2, "requests");
      expect(server.requests.map((one) => one.request)).toEqual(texts);
      for (const part of encodeParts(new Uint8Array(129 * PART_BYTES)).slice(0, -1)) endless.socket.send(part);
      for (const part of encodeParts(request("c")).flatMap(encodeParts)) nested.socket.send(part);
      await Promise.all([endless.closed(), nested.closed()]);
      expect(server.codes()).toEqual(["FRAME_PARTS", "FRAME_PARTS"]);
    });

    test("closes an authenticated connection on a second AUTH, a text message or a malformed request", async () => {
      const again = await login(1);
      again.socket.send(authFor(alice, replica, await again.hello(), 1));
      expect(await again.closed()).toBe(CLOSE_CODES.BAD_FRAME);
      const texter = await login(2);
      texter.socket.send("hello");
      expect(await texter.closed()).toBe(CLOSE_CODES.BAD_FRAME);
      const cutter = await login(3);
      cutter.socket.send(Uint8Array.of(18, 0, 0, 0, 9, 1));
      expect(await cutter.closed()).toBe(CLOSE_CODES.BAD_FRAME);
      expect(server.codes()).toEqual(["UNEXPECTED_AUTH", "TEXT_FRAME", "TRUNCATED"]);
      expect(server.closed.length).toBe(3);
    });

    test("admits an administrator who has no client rights only if it signs the handshake nonce", async () => {
      const admin = newIdentity(nodeCrypto);
      server.administrator = admin.signKey;
      // Anyone can pair their own box key with an administrator's public signing key.
      const thief = { ...newIdentity(nodeCrypto), signKey: admin.signKey };
      for (const [who, signer, code] of [
        [thief, null, CLOSE_CODES.NOT_A_CLIENT],
        [thief, thief, CLOSE_CODES.UNAUTHENTICATED],
        [admin, null, CLOSE_CODES.NOT_A_CLIENT],
        [admin, admin, null],
      ] as const) {
        const client = clientIdOf(nodeCrypto, who);
        server.refused = client;
        const socket = open();
        const hello = await socket.hello();
        const statement = authStatement({ ...hello, cluster: CLUSTER, replica: REPLICA, client, session: 1 });
        const signature = signer && nodeCrypto.signer(signer.signSeed)(statement);
        socket.socket.send(authFor(who, replica, hello, 1, { signature }));
        if (code !== null) expect(await socket.closed()).toBe(code);
        else await until(() => gateway.connectionOf(client, 1) !== undefined, "the administrator is in");
      }
    });

    test("disconnects an unauthorized client with NOT_A_CLIENT", async () => {
      server.refused = aliceId;
      const client = open();
      client.socket.send(authFor(alice, replica, await client.hello(), 1));
      expect(await client.closed()).toBe(CLOSE_CODES.NOT_A_CLIENT);
      expect(server.codes()).toEqual(["NOT_A_CLIENT"]);
      expect(gateway.connectionOf(aliceId, 1)).toBeUndefined();
    });

    test("closes the connection on a message above the size limit", async () => {
      const client = await login(1);
      client.socket.send(Buffer.alloc(2 * 1024 * 1024 + 3 * 1024));
      await client.closed();
      await until(() => server.closed.length === 1, "closed");
      expect(server.codes()).toEqual(["FRAME_TOO_LARGE"]);
      expect(server.requests).toEqual([]);
    });

    test("accepts a WebSocket upgrade request with 12 KB of cookies", async () => {
      await openWith({});
      const url = `${ca === null ? "ws" : "wss"}://127.0.0.1:${gateway.port}`;
      const socket = new WebSocket(url, {
        headers: { Cookie: `a=${"x".repeat(12_000)}` },
        ...(ca === null ? {} : { ca }),
      });
      const opened = new Promise((resolve, reject) => socket.once("open", () => resolve(true)).once("error", reject));
      expect(await opened).toBe(true);
      socket.terminate();
    });

    if (implementation === "ws") {
      /** Sends the first fragment of a message, unencrypted. */
      const begin = (client: Client, bytes = 512 * 1024): void =>
        WebSocket.prototype.send.call(client.socket, Buffer.alloc(bytes), { fin: false });
      const firstFault = async (): Promise<string | undefined> => {
        await until(() => server.faults.length > 0, "a fault");
        return server.codes()[0];
      };

      test("bounds the unfinished messages of strangers apart from those of clients", async () => {
        await openWith({ handshakeMs: 600_000 });
        await login(1);
        for (let count = 0; count < 17; count++) {
          const stranger = new Client(gateway.port, "/", null, ca);
          clients.push(stranger);
          await stranger.hello();
          begin(stranger);
        }
        expect(await firstFault()).toBe("TOO_SLOW");
        expect(server.closed).toEqual([]);
      });

      test("cuts an unfinished message of clients that hold too much, but counts no finished one", async () => {
        await openWith({ queuesBytesMax: 1024 * 1024 });
        const busy = await login(1);
        for (let count = 0; count < 8; count++) busy.socket.send(request("x".repeat(500_000)));
        await until(() => server.requests.length === 8, "the requests");
        for (const session of [2, 3]) {
          const client = await login(session);
          (client.socket as unknown as { _socket: Socket })._socket.write(
            Buffer.concat([Buffer.from("82ff00000000001000000000", "hex"), Buffer.alloc(600_000)]),
          );
        }
        expect(await firstFault()).toBe("TOO_SLOW");
        await until(() => server.closed.length === 1, "closed");
        expect(gateway.connectionOf(aliceId, 1)).toBeDefined();
      });

      test("cuts the account with the most unfinished bytes, not the oldest or largest message", async () => {
        await openWith({ queuesBytesMax: 1024 * 1024 });
        const other = await login(1, newIdentity(nodeCrypto));
        begin(other, 400_000);
        other.socket.ping();
        await once(other.socket, "pong");
        for (const session of [1, 2, 3]) begin(await login(session), 250_000);
        await until(() => server.closed.length > 0, "closed");
        expect(server.closed.map(({ client }) => client)).toEqual([aliceId]);
      });

      test.each<[string, (socket: WebSocket) => void, string]>([
        ["pongs", (socket) => socket.pong(), "FLOOD"],
        ["pings", (socket) => socket.ping(), "FLOOD"],
        ["fragments", (socket) => socket.send("", { fin: false, binary: true }), "WEBSOCKET_PROTOCOL"],
      ])("cuts a connection that floods it with %s", async (_, send, fault) => {
        const stranger = new Client(gateway.port, "/", null, ca);
        clients.push(stranger);
        await stranger.hello();
        for (let count = 0; count <= FRAGMENTS_MAX; count++) send(stranger.socket);
        expect(await firstFault()).toBe(fault);
      });

      test("does not upgrade a request with a body, whose socket Node.js would wrap", async () => {
        const url = `${ca === null ? "ws" : "wss"}://127.0.0.1:${gateway.port}`;
        const socket = new WebSocket(url, { headers: { "Content-Length": "1" }, ...(ca === null ? {} : { ca }) });
        await expect(once(socket, "open")).rejects.toThrow("426");
      });
    }

    // uWebSockets.js has a fixed timeout for HTTP requests (limits.md).
    if (implementation === "ws" && ca === null) {
      test.each([
        ["nothing", ""],
        ["an incomplete HTTP request", "GET / HTTP/1.1\r\n"],
      ])("drops a connection that has sent %s by the handshake timeout", async (_, text) => {
        await openWith({ handshakeMs: 100 });
        const socket = dialTcp(gateway.port, "127.0.0.1").resume();
        socket.write(text);
        // By default, Node.js would first check after 30 s.
        await once(socket, "close", { signal: AbortSignal.timeout(25_000) });
        expect(socket.bytesRead, "the answer 408").toBeGreaterThan(0);
      });
    }

    test("closes a connection that does not authenticate in time, and keeps authenticated ones", async () => {
      fakeTimers("Interval", "performance");
      await openWith({ handshakeMs: 2_000 });
      const good = await login(1);
      const silent = open();
      await silent.hello();
      vi.advanceTimersByTime(2_500);
      expect(await silent.closed()).toBe(CLOSE_CODES.UNAUTHENTICATED);
      expect(server.codes()).toEqual(["HANDSHAKE_TIMEOUT"]);
      good.socket.send(request("x"));
      await until(() => server.requests.length === 1, "request");
    });

    test("when full, evicts an unauthenticated connection, or refuses the new one if there is none", async () => {
      await openWith({ connectionsMax: 2 });
      await login(1);
      const stranger = open();
      await stranger.hello();
      const second = await login(2);
      expect(await stranger.closed()).toBe(CLOSE_CODES.TOO_MANY_CONNECTIONS);
      const late = open();
      expect(await late.closed()).toBe(CLOSE_CODES.TOO_MANY_CONNECTIONS);
      expect(gateway.connections).toBe(2);
      second.socket.close();
      await until(() => gateway.connections === 1, "room");
      await login(3);
    });

    test("limits unauthenticated connections separately and evicts one to admit another", async () => {
      await openWith({ strangersMax: 2 });
      await login(1);
      const strangers = [open(), open()];
      await Promise.all(strangers.map((stranger) => stranger.hello()));
      const late = open();
      await late.hello();
      const closed = await Promise.race(strangers.map((stranger) => stranger.closed()));
      expect(closed).toBe(CLOSE_CODES.TOO_MANY_CONNECTIONS);
      expect(gateway.connections).toBe(3);
      expect(gateway.connectionOf(aliceId, 1)).toBeDefined();
    });

    test("limits connections per client, but lets an existing session reconnect at the limit", async () => {
      await openWith({ connectionsPerClientMax: 2 });
      await login(1);
      await login(2);
      const third = open();
      third.socket.send(authFor(alice, replica, await third.hello(), 3));
      expect(await third.closed()).toBe(CLOSE_CODES.TOO_MANY_CONNECTIONS);
      await login(2);
      const bob = newIdentity(nodeCrypto);
      const other = open();
      other.socket.send(authFor(bob, replica, await other.hello(), 1));
      await other.welcome();
    });

    test.each([
      ["connections", { connectionsMax: 20 }, {}],
      ["sockets", {}, { socketsMax: 20 }],
    ])("at its limit of %s, admits a client by evicting one of the client with the most", async (_, limits, budget) => {
      await openWith({ strangersMax: 2, ...limits }, budget);
      const mine: Client[] = [];
      for (let session = 1; session <= 18; session++) mine.push(await login(session));
      const bob = newIdentity(nodeCrypto);
      const other = open();
      other.socket.send(authFor(bob, replica, await other.hello(), 1));
      await other.welcome();
      expect(await (mine[17] as Client).closed()).toBe(CLOSE_CODES.TOO_MANY_CONNECTIONS);
      expect(gateway.connections).toBe(18);
      const more = open();
      more.socket.send(authFor(alice, replica, await more.hello(), 19));
      expect(await more.closed(), "not for itself").toBe(CLOSE_CODES.TOO_MANY_CONNECTIONS);
    });

    test("disconnects the slowest-reading client when all send queues together exceed their limit", async () => {
      await openWith({ queueBytesMax: 64 * 1024 * 1024, queuesBytesMax: 24 * 1024 * 1024 });
      const [slowest, slow] = [await login(1), await login(2)];
      for (const client of [slowest, slow]) client.socket.pause();
      const frame = Buffer.alloc(512 * 1024);
      for (let sent = 0; sent < 40; sent++) gateway.connectionOf(aliceId, 1)?.send(frame);
      expect(server.codes()).toEqual([]);
      expect(gateway.queuedBytes).toBeGreaterThan(0);
      for (let sent = 0; sent < 30; sent++) gateway.connectionOf(aliceId, 2)?.send(frame);
      expect(server.codes()).toEqual(["TOO_SLOW"]);
      expect(gateway.connectionOf(aliceId, 1)).toBeUndefined();
      expect(gateway.connectionOf(aliceId, 2)).toBeDefined();
      expect(gateway.queuedBytes).toBeLessThanOrEqual(24 * 1024 * 1024);
    });

    test("discards a large send queue when it closes the connection", async () => {
      await openWith({ queueBytesMax: 32 * 1024 * 1024 });
      const [slow, other] = [await login(1), await login(2)];
      slow.socket.pause();
      const connection = gateway.connectionOf(aliceId, 1) as ClientConnection;
      const frame = Buffer.alloc(512 * 1024);
      let sent = 0;
      together(connection, () => {
        while (connection.send(frame) && sent < 1_000) sent++;
      });
      // A gateway on a thread has closed the first connection once it has sent this.
      gateway.connectionOf(aliceId, 2)?.send(Buffer.from("later"));
      await until(() => other.frames.length === 3, "frame");
      slow.socket.resume();
      expect(await slow.closed(), "no close frame").toBe(1006);
      expect(slow.frames.length).toBeLessThan(sent / 2);
      expect(server.codes()).toEqual(["TOO_SLOW"]);
    });

    test("disconnects a client that stops reading with TOO_SLOW, without affecting others", async () => {
      await openWith({ queueBytesMax: fourFrames });
      const slow = await login(1);
      const good = await login(2);
      slow.socket.pause();
      const connection = gateway.connectionOf(aliceId, 1);
      const frame = Buffer.alloc(256 * 1024);
      let sent = 0;
      while (connection?.send(frame) && sent < 1_000) sent++;
      expect(sent).toBeGreaterThanOrEqual(16);
      expect(sent).toBeLessThan(1_000);
      expect(connection?.send(frame)).toBe(false);
      expect(server.codes()).toEqual(["TOO_SLOW"]);
      expect(server.closed).toEqual([connection]);
      expect(gateway.connectionOf(aliceId, 1)).toBeUndefined();
      slow.socket.resume();
      expect(await slow.closed()).toBe(CLOSE_CODES.TOO_SLOW);
      expect(slow.frames.length).toBe(2 + sent);
      expect(gateway.connectionOf(aliceId, 2)?.send(frame)).toBe(true);
      await until(() => good.frames.length === 3, "frame");
    });

    test("sends a batch of frames to a client in order, and before any later frame", async () => {
      const client = await login(1);
      const connection = gateway.connectionOf(aliceId, 1) as ClientConnection;
      const frames = Array.from({ length: 200 }, (_, index) => Buffer.alloc(index % 50 === 49 ? 40_000 : 200, index));
      together(connection, () => {
        for (const frame of frames) expect(connection.send(frame)).toBe(true);
      });
      connection.send(Buffer.from("later"));
      await until(() => client.frames.length === 2 + frames.length + 1, "frames");
      expect(
        client.frames.slice(2, -1).every((frame, index) => Buffer.compare(frame, frames[index] as Buffer) === 0),
      ).toBe(true);
      expect(Buffer.from(client.frames.at(-1) as Uint8Array).toString()).toBe("later");
    });

    test("drops a client that stops reading batched frames with TOO_SLOW, and sends it nothing more", async () => {
      await openWith({ queueBytesMax: fourFrames });
      const slow = await login(1);
      slow.socket.pause();
      const connection = gateway.connectionOf(aliceId, 1) as ClientConnection;
      const small = Buffer.alloc(1_000);
      let rounds = 0;
      let queuedMost = 0;
      while (gateway.connectionOf(aliceId, 1) && rounds++ < 10_000) {
        together(connection, () => {
          for (let sent = 0; sent < 8; sent++) connection.send(small);
        });
        queuedMost = Math.max(queuedMost, gateway.queuedBytes);
      }
      expect(queuedMost, "counted among what all have not read").toBeGreaterThan(1024 * 1024);
      expect(rounds).toBeLessThan(10_000);
      expect(server.codes()).toEqual(["TOO_SLOW"]);
      let ran = false;
      connection.together?.(() => {
        ran = true;
      });
      expect(ran).toBe(false);
      slow.socket.resume();
      expect(await slow.closed()).toBe(CLOSE_CODES.TOO_SLOW);
    });

    test("sends only the earlier frames of a batch if the connection is closed in the middle of it", async () => {
      const client = await login(1);
      const connection = gateway.connectionOf(aliceId, 1) as ClientConnection;
      together(connection, () => {
        connection.send(Buffer.from("first"));
        connection.close(CLOSE_CODES.BAD_FRAME, "BAD_FRAME");
        expect(connection.send(Buffer.from("second"))).toBe(false);
      });
      expect(await client.closed()).toBe(CLOSE_CODES.BAD_FRAME);
      expect(client.frames.length).toBe(3);
    });

    test("keeps a client that repeatedly fills its send queue but drains it each time", async () => {
      await openWith({ queueBytesMax: fourFrames });
      const client = await login(1);
      const connection = gateway.connectionOf(aliceId, 1);
      const frame = Buffer.alloc(1024 * 1024);
      // A thread counts the WELCOME as read a moment after the client has it.
      await until(() => connection?.queuedBytes === 0, "an empty queue");
      for (let round = 1; round <= 3; round++) {
        for (let index = 0; index < 4; index++) expect(connection?.send(frame)).toBe(true);
        await until(() => client.frames.length === 2 + 4 * round && connection?.queuedBytes === 0, "all read");
      }
      expect(server.faults).toEqual([]);
    });

    test("on shutdown, closes all connections with GOING_AWAY, refuses new ones and frees the port", async () => {
      const port = await freeBasePort();
      await openWith({}, { port });
      const [one, two] = [await login(1), await login(2)];
      const stranger = open();
      await stranger.hello();
      await Promise.all([gateway.close(), gateway.close()]);
      for (const client of [one, two, stranger]) expect(await client.closed()).toBe(CLOSE_CODES.GOING_AWAY);
      expect(server.closed.length).toBe(2);
      expect(gateway.connections).toBe(0);
      const late = new Client(port);
      expect(await late.closed()).toBe(1006);
      await openWith({}, { port });
      await login(1);
    });

    test("delivers no further requests from a connection that the request handler has closed", async () => {
      const client = await login(1);
      const take = server.onRequest.bind(server);
      server.onRequest = (connection, envelope, bytes) => {
        take(connection, envelope, bytes);
        connection.close(CLOSE_CODES.BAD_FRAME, "BAD_FRAME");
        connection.close(CLOSE_CODES.BAD_FRAME, "BAD_FRAME");
        expect(connection.send(Buffer.from("x"))).toBe(false);
      };
      for (let index = 0; index < 20; index++) client.socket.send(request(`r${index}`));
      expect(await client.closed()).toBe(CLOSE_CODES.BAD_FRAME);
      expect(server.requests.length).toBe(1);
      expect(server.closed.length).toBe(1);
    });

    test("answers plain HTTP with 426 Upgrade Required", async () => {
      const response = await fetch(`http://127.0.0.1:${gateway.port}/`);
      expect(response.status).toBe(426);
      await response.text();
    });

    test("drops a connection that sends non-HTTP bytes and keeps serving other clients", async () => {
      const client = await login(1);
      const socket = dialTcp({ host: "127.0.0.1", port: gateway.port });
      socket.on("error", () => undefined);
      const ended = new Promise((resolve) => socket.once("close", resolve));
      socket.resume();
      socket.write(Buffer.alloc(64 * 1024, 1));
      await ended;
      client.socket.send(request("x"));
      await until(() => server.requests.length === 1, "request");
    });

    test("refuses sockets beyond its limit until others close, and keeps serving existing clients", async () => {
      await openWith({}, { socketsMax: 4 });
      const client = await login(1);
      const closed = new Set<Socket>();
      const silent = Array.from({ length: 10 }, () => dialTcp({ host: "127.0.0.1", port: gateway.port }));
      for (const socket of silent) socket.on("error", () => undefined).on("close", () => closed.add(socket));
      for (const socket of silent) socket.resume();
      try {
        await until(() => closed.size === 7, "the others to be closed");
        await expect.poll(() => server.rejected).toBe(7);
        client.socket.send(request("x"));
        await until(() => server.requests.length === 1, "request");
        for (const socket of silent) socket.destroy();
        await until(() => closed.size === 10, "all gone");
        for (const session of [2, 3, 4]) await loginWhenThereIsRoom(session);
        for (const { socket } of clients) socket.close();
        await until(() => gateway.connections === 0, "clients gone");
        for (const session of [5, 6, 7, 8]) await loginWhenThereIsRoom(session);
      } finally {
        for (const socket of silent) socket.destroy();
      }
    });

    test("fails with PORT_IN_USE if another gateway listens on the port", async () => {
      const port = await freeBasePort();
      await openWith({}, { port });
      const error = await openWith({}, { port }).catch((caught: unknown) => caught);
      expect(error).toMatchObject({ code: "PORT_IN_USE", message: expect.stringMatching(/clientPort of replica 3/) });
      expect((error as Error).message).toContain(String(port));
    });

    test("fails with CONFIG_INVALID if the listen address is not local", async () => {
      const listen = { host: "192.0.2.1", port: 0 };
      const ids = { cluster: CLUSTER, view: VIEW, replica: REPLICA };
      const options = { crypto: nodeCrypto, ...ids, identity: replica, listen, events: new Server(), implementation };
      await expect(openGateway({ ...options, ...onThread })).rejects.toMatchObject({
        code: "CONFIG_INVALID",
        message: expect.stringContaining("192.0.2.1"),
      });
    });
  });
}
