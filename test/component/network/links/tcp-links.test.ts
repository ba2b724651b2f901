// Tier: component
import { connect, createServer, type Server, Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { GCM_MARK } from "../../../../protocol/crypto/frame-cipher.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { ReplicaId } from "../../../../protocol/ordering/view.ts";
import type { Links } from "../../../../server/network/base/contract.ts";
import { FrameSplitter, framed, packMessages } from "../../../../server/network/links/frames.ts";
import {
  Handshake,
  type HandshakeContext,
  type HandshakeStep,
  peerSecret,
} from "../../../../server/network/links/handshake.ts";
import { nonceOf, VOCABULARY } from "../../../../server/network/links/vocabulary.ts";
import { fakeTimers } from "../../../support/virtual-time.ts";
import { linksContract, Recorder } from "../../../unit/network/links/links-contract.ts";
import { CLUSTER, TcpHarness, until } from "./tcp-harness.ts";

linksContract("TCP", async (ids) => new TcpHarness(ids));

const VICTIM = 2;
const LIAR = 1;
const HONEST = 0;

describe("TCP links between replicas", () => {
  const nonce = () => nonceOf(nodeCrypto, VOCABULARY);
  let harness: TcpHarness;
  let victim: Links;
  let honest: Links;
  let seen: Recorder;
  const sockets: Socket[] = [];
  const servers: Server[] = [];

  beforeEach(async () => {
    harness = new TcpHarness([HONEST, LIAR, VICTIM]);
    seen = new Recorder();
    victim = await harness.start(VICTIM, seen, { limits: { unauthenticatedMax: 8 } });
    honest = await harness.start(HONEST, new Recorder());
    await until(() => victim.connected().includes(HONEST), "honest link");
  });

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const server of servers.splice(0)) server.close();
    await harness.stop();
  });

  /** Checks that the link to the honest replica was never interrupted and still delivers. */
  async function healthy(): Promise<void> {
    const before = seen.textsFrom(HONEST).length;
    honest.send(VICTIM, Buffer.from("still here"));
    honest.flush();
    await until(() => seen.textsFrom(HONEST).length > before, "honest message");
    expect(seen.events.filter((event) => event.endsWith(String(HONEST)))).toEqual([`+${HONEST}`]);
  }

  async function faultsAre(...codes: string[]): Promise<void> {
    await until(() => seen.faults.length >= codes.length, `faults ${codes.join()}; have ${seen.codes().join()}`);
    expect(seen.codes()).toEqual(codes);
  }

  async function raw(): Promise<{ socket: Socket; closed: () => boolean }> {
    const socket = connect({ host: "127.0.0.1", port: harness.member(VICTIM).peerPort });
    sockets.push(socket);
    let closed = false;
    socket.on("close", () => {
      closed = true;
    });
    socket.on("error", () => undefined);
    await new Promise((resolve) => socket.once("connect", resolve));
    socket.resume();
    return { socket, closed: () => closed };
  }

  interface Disguise {
    readonly from?: ReplicaId;
    readonly to?: ReplicaId;
    readonly identity?: Identity;
    readonly cluster?: Digest;
  }

  function contextOf(disguise: Disguise): HandshakeContext {
    const { from = LIAR, identity = harness.identity(LIAR), cluster = CLUSTER } = disguise;
    const member = harness.member(VICTIM);
    const secret = peerSecret(nodeCrypto, { cluster, identity, member });
    const { boxSecret, boxKey } = identity;
    const open = { secretOf: () => secret, refuses: () => false, nonce };
    return { crypto: nodeCrypto, cluster, self: from, boxSecret, boxKey, ...open };
  }

  /**
   * Dials the victim and runs the handshake as far as it gets. `alter` receives each handshake message, numbered from
   * 0, and returns what to send instead.
   */
  async function dialAs(disguise: Disguise, alter = (_index: number, message: Uint8Array) => [message]) {
    const { socket, closed } = await raw();
    const { handshake, bytes } = Handshake.dial(contextOf(disguise), disguise.to ?? VICTIM);
    const splitter = new FrameSplitter(128);
    const steps: HandshakeStep[] = [];
    let sent = 0;
    const send = (message: Uint8Array): void => {
      socket.write(Buffer.concat(alter(sent++, message)));
    };
    socket.on("data", (chunk: Buffer) => {
      splitter.push(chunk, (body) => {
        const step = handshake.receive(body);
        steps.push(step);
        if (step.type === "send") send(step.bytes);
        return null;
      });
    });
    send(bytes);
    return { socket, closed, steps };
  }

  /** An authenticated connection of the faulty member, with its frame cipher. */
  async function authenticated() {
    const { socket, closed, steps } = await dialAs({});
    await until(() => steps.at(-1)?.type === "done" && victim.connected().includes(LIAR), "liar linked");
    const done = steps.at(-1);
    if (done?.type !== "done") throw new Error(`handshake ended with ${done?.type}`);
    return { socket, closed, cipher: done.cipher };
  }

  test("accept a correct handshake and deliver the member's messages", async () => {
    const { socket, cipher } = await authenticated();
    for (const frame of packMessages(cipher, [Buffer.from("one"), Buffer.from("two")])) socket.write(frame);
    await until(() => seen.textsFrom(LIAR).length === 2, "messages");
    expect(seen.faults).toEqual([]);
    await healthy();
  });

  test.each<[string, () => Disguise, string]>([
    ["uses the wrong key", () => ({ identity: newIdentity(nodeCrypto) }), "LINK_MAC"],
    ["names another cluster", () => ({ cluster: latin1(new Uint8Array(32).fill(8)) as Digest }), "LINK_CLUSTER"],
    ["claims an unknown replica id", () => ({ from: 9 }), "LINK_IDENTITY"],
    ["claims the listener's own id", () => ({ from: VICTIM }), "LINK_IDENTITY"],
    ["is addressed to another replica", () => ({ to: HONEST }), "LINK_IDENTITY"],
    ["claims another member's id", () => ({ from: HONEST }), "LINK_MAC"],
  ])("reject and report a handshake that %s", async (_name, disguise, code) => {
    const { closed } = await dialAs(disguise());
    await until(closed, "closed");
    await faultsAre(code);
    expect(seen.faults[0]).toMatchObject({ from: null, remote: expect.stringMatching(/^127\.0\.0\.1:\d+$/) });
    expect(victim.connected()).toEqual([HONEST]);
    await healthy();
  });

  // HELLO, PROOF and a Noise message.
  const messages = [0, 1, 2];
  const ORDINALS = ["first", "second", "third"];
  const ALTERATIONS = {
    changed: "has a flipped bit",
    cut: "is truncated",
    repeated: "is sent twice",
    "left out": "is replaced by other data",
    "after garbage": "is preceded by garbage",
  };
  test.each(
    messages.flatMap((index) =>
      (["changed", "cut", "repeated", "left out", "after garbage"] as const).map(
        (how) => [ORDINALS[index], ALTERATIONS[how], index, how] as const,
      ),
    ),
  )("close without delivering data if the %s handshake message %s", async (_ordinal, _alteration, index, how) => {
    const changed = (message: Uint8Array): Uint8Array[] => {
      const body = message.subarray(4);
      switch (how) {
        case "changed":
          return [framed(body.map((byte, at) => byte ^ +(at === body.length - 1)))];
        case "cut":
          return [framed(body.subarray(0, -1))];
        case "repeated":
          return [message, message];
        case "left out":
          return [framed(Buffer.from("what should come later"))];
        case "after garbage":
          return [framed(nodeCrypto.random(body.length)), message];
      }
    };
    const alter = (at: number, message: Uint8Array) => (at === index ? changed(message) : [message]);
    const { closed } = await dialAs({}, alter);
    await until(closed, "closed");
    await until(() => seen.faults.length > 0, "a fault");
    expect(["LINK_HANDSHAKE", "LINK_TOO_OLD", "LINK_MAC", "LINK_LENGTH", "LINK_COUNTER"]).toContain(seen.codes()[0]);
    expect(seen.textsFrom(LIAR)).toEqual([]);
    expect(victim.connected()).toEqual([HONEST]);
    await healthy();
  });

  test.each([
    ["withdrawn", () => victim.dismiss(LIAR)],
    ["replaced by one with other keys", () => victim.admit(new TcpHarness([LIAR]).member(LIAR))],
  ])("reject a peer whose invitation is %s during its handshake", async (_, revoke) => {
    const { closed } = await dialAs({}, (index, message) => {
      if (index === messages.at(-1)) revoke();
      return [message];
    });
    await until(() => closed() || victim.connected().includes(LIAR), "the end of the handshake");
    expect(victim.connected()).toEqual([HONEST]);
    await faultsAre("LINK_IDENTITY");
    await healthy();
  });

  test("reject a connection from a member with a higher id, because only the lower id may dial", async () => {
    const four = new TcpHarness([3, 4]);
    const member = four.member(4);
    harness.members.push(member);
    harness.identities.set(4, four.identity(4));
    await victim.close();
    seen = new Recorder();
    victim = await harness.start(VICTIM, seen);
    await until(() => victim.connected().includes(HONEST), "honest again");
    const { closed } = await dialAs({ from: 4, identity: four.identity(4) });
    await until(closed, "closed");
    expect(seen.codes()).toEqual(["LINK_IDENTITY"]);
  });

  test("reject a handshake of another wire protocol version with LINK_VERSION", async () => {
    const { socket, closed } = await raw();
    const { bytes } = Handshake.dial(contextOf({}), VICTIM);
    const changed = Buffer.from(bytes);
    changed[8] = 99;
    socket.write(changed);
    await until(closed, "closed");
    await faultsAre("LINK_VERSION");
  });

  test("evict unauthenticated connections during a flood so that a member can still connect", async () => {
    const crowd = await Promise.all(Array.from({ length: 12 }, raw));
    await authenticated();
    expect(seen.codes()).toContain("LINK_FLOOD");
    await until(() => crowd.some((one) => one.closed()), "somebody to give way");
    await healthy();
  });

  test("reject a replayed handshake", async () => {
    const recorded: Buffer[] = [];
    const first = await raw();
    const { handshake, bytes } = Handshake.dial(contextOf({}), VICTIM);
    recorded.push(Buffer.from(bytes));
    const splitter = new FrameSplitter(128);
    first.socket.on("data", (chunk: Buffer) => {
      splitter.push(chunk, (body) => {
        const step = handshake.receive(body);
        if (step.type === "send") {
          recorded.push(Buffer.from(step.bytes));
          first.socket.write(step.bytes);
        }
        return null;
      });
    });
    first.socket.write(bytes);
    await until(() => victim.connected().includes(LIAR), "linked");
    first.socket.destroy();
    await until(() => !victim.connected().includes(LIAR), "gone");
    const second = await raw();
    second.socket.write(Buffer.concat(recorded));
    await until(second.closed, "closed");
    await faultsAre("LINK_MAC");
    expect(seen.count(`+${LIAR}`)).toBe(1);
  });

  const WRONG_FRAMES: [string, (frames: Uint8Array[]) => Uint8Array[], string][] = [
    ["a replayed frame", ([a = new Uint8Array()]) => [a, a], "LINK_COUNTER"],
    ["a frame that follows a gap", ([a = new Uint8Array(), , c = new Uint8Array()]) => [a, c], "LINK_COUNTER"],
    [
      "reordered frames",
      ([a = new Uint8Array(), b = new Uint8Array(), c = new Uint8Array()]) => [a, c, b],
      "LINK_COUNTER",
    ],
    [
      "a frame truncated by one byte",
      ([a = new Uint8Array(), b = new Uint8Array()]) => [a, framed(b.subarray(4, -1))],
      "LINK_MAC",
    ],
    [
      "a frame with a flipped bit",
      ([a = new Uint8Array(), b = new Uint8Array()]) => {
        b[b.length - 1] = (b[b.length - 1] as number) ^ 1;
        return [a, b];
      },
      "LINK_MAC",
    ],
    [
      "a frame length above the limit",
      ([a = new Uint8Array()]) => [a, Uint8Array.of(0x7f, 0xff, 0xff, 0xff)],
      "LINK_LENGTH",
    ],
    ["garbage after a frame", ([a = new Uint8Array()]) => [a, Buffer.alloc(64)], "LINK_LENGTH"],
  ];

  test.each(
    WRONG_FRAMES.flatMap(([name, change, code]) => [1, 2_000].map((bytes) => [name, bytes, change, code] as const)),
  )("drop and report an authenticated peer that sends %s (%i-byte messages)", async (_name, bytes, change, code) => {
    const { socket, closed, cipher } = await authenticated();
    const frames = ["a", "b", "c"].flatMap((text) => packMessages(cipher, [Buffer.alloc(bytes, text)]));
    expect(frames.map((frame) => frame[20])).toEqual(Array(3).fill(bytes > 1 ? GCM_MARK : 0));
    socket.write(Buffer.concat(change(frames)));
    await until(closed, "closed");
    await faultsAre(code);
    expect(seen.faults[0]).toMatchObject({ from: LIAR });
    expect(seen.textsFrom(LIAR)).toEqual(["a".repeat(bytes).slice(0, 64)]);
    expect(seen.events.at(-1)).toBe(`-${LIAR}`);
    await healthy();
  });

  test("deliver nothing from a frame truncated by a closed connection", async () => {
    const { socket, cipher } = await authenticated();
    const [frame = new Uint8Array()] = packMessages(cipher, [Buffer.from("cut")]);
    socket.end(frame.subarray(0, frame.length - 1));
    await until(() => seen.count(`-${LIAR}`) === 1, "gone");
    expect(seen.textsFrom(LIAR)).toEqual([]);
    expect(seen.faults).toEqual([]);
    await healthy();
  });

  test.each([
    ["an invalid message", "punished", "TRUNCATED"],
    ["a malformed frame", "faulty", "LINK_LENGTH"],
  ])("silently refuse a peer's reconnects for a while after dropping it for %s", async (_, how, code) => {
    await victim.close();
    seen = new Recorder();
    victim = await harness.start(VICTIM, seen, { limits: { backoffMsMin: 60_000, backoffMsMax: 60_000 } });
    await until(() => victim.connected().includes(HONEST), "honest again");
    const first = await authenticated();
    if (how === "punished") victim.punish(LIAR, code);
    else first.socket.write(Buffer.alloc(8));
    await until(first.closed, "dropped");
    const again = await dialAs({});
    await until(again.closed, "turned away");
    expect(again.steps).toEqual([]);
    expect(seen.codes()).toEqual([code]);
    await healthy();
  });

  test("refuse a member that has connected too often, keep its link, and do not count impostors", async () => {
    await victim.close();
    seen = new Recorder();
    victim = await harness.start(VICTIM, seen, { limits: { connectMsMin: 600_000, connectsAtOnceMax: 3 } });
    await until(() => victim.connected().includes(HONEST), "honest again");
    await until((await dialAs({ identity: newIdentity(nodeCrypto) })).closed, "impostor closed");
    for (let count = 1; count <= 3; count++) {
      await dialAs({});
      await until(() => seen.count(`+${LIAR}`) === count, "linked");
    }
    const again = await dialAs({});
    await until(() => again.closed() || seen.count(`+${LIAR}`) > 3, "an outcome");
    expect(again.steps).toEqual([]);
    expect(victim.connected()).toEqual([HONEST, LIAR]);
  });

  test("accept a member right after rejecting an impostor that used its id", async () => {
    const { closed } = await dialAs({ identity: newIdentity(nodeCrypto) });
    await until(closed, "closed");
    await authenticated();
    expect(victim.connected()).toEqual([HONEST, LIAR]);
  });

  test("replace a member's old connection with its new one", async () => {
    const { onReplaced } = Object.assign(seen, { onReplaced: vi.fn() });
    const first = await authenticated();
    const second = await dialAs({});
    await until(() => seen.count(`+${LIAR}`) === 2, "second linked");
    expect(onReplaced.mock.calls).toEqual([[LIAR, "127.0.0.1"]]);
    await until(first.closed, "first closed");
    expect(seen.events.slice(-2)).toEqual([`-${LIAR}`, `+${LIAR}`]);
    expect(second.closed()).toBe(false);
    expect(seen.faults).toEqual([]);
  });

  test("drop a connection that goes silent and keep an active one", async () => {
    await victim.close();
    seen = new Recorder();
    fakeTimers("Interval");
    victim = await harness.start(VICTIM, seen, { limits: { silenceMs: 200 } });
    await until(() => victim.connected().includes(HONEST), "honest again");
    const { closed } = await authenticated();
    await until(() => victim.connected().includes(LIAR), "the link");
    for (let beat = 1; beat <= 5; beat++) {
      honest.send(VICTIM, Buffer.from("beat"));
      honest.flush();
      await until(() => seen.messages.length === beat, "the beat");
      vi.advanceTimersByTime(50);
    }
    await until(closed, "dropped");
    expect(seen.faults).toMatchObject([{ from: LIAR, code: "LINK_TIMEOUT" }]);
    expect(seen.count(`-${HONEST}`)).toBe(0);
  });

  test("reject frames replayed by a proxy, and reconnect", async () => {
    const proxy = await startProxy(harness.member(VICTIM).peerPort);
    servers.push(proxy.server);
    const members = harness.members.map((one) => (one.id === VICTIM ? { ...one, peerPort: proxy.port } : one));
    const liarSeen = new Recorder();
    const liar = await harness.start(LIAR, liarSeen, { members });
    // Wait for the victim's side too, so that the last handshake message is not in the recording.
    await until(() => seen.count(`+${LIAR}`) === 1 && liar.connected().includes(VICTIM), "linked through the proxy");
    proxy.recording = [];
    liar.send(VICTIM, Buffer.from("pay once"));
    liar.flush();
    await until(() => seen.textsFrom(LIAR).length === 1, "message");
    const old = Buffer.concat(proxy.recording);
    proxy.inject(old);
    await until(() => seen.count(`+${LIAR}`) === 2, "linked again");
    expect(seen.textsFrom(LIAR)).toEqual(["pay once"]);
    expect(seen.codes()).toEqual(["LINK_COUNTER"]);
    proxy.inject(old); // The new connection expects this counter, but has another key.
    await until(() => seen.faults.length === 2, "second fault");
    expect(seen.codes()).toEqual(["LINK_COUNTER", "LINK_MAC"]);
    expect(seen.textsFrom(LIAR)).toEqual(["pay once"]);
    await until(() => seen.count(`+${LIAR}`) === 3, "linked a third time");
    await healthy();
  });

  test("hide messages from an eavesdropper", async () => {
    const proxy = await startProxy(harness.member(VICTIM).peerPort);
    servers.push(proxy.server);
    const members = harness.members.map((one) => (one.id === VICTIM ? { ...one, peerPort: proxy.port } : one));
    const sender = await harness.start(LIAR, new Recorder(), { members });
    await until(() => seen.count(`+${LIAR}`) === 1 && sender.connected().includes(VICTIM), "linked through the proxy");
    const large = Buffer.alloc(40_000, "large secret ");
    for (const message of [Buffer.from("small secret"), large, Buffer.from("last secret")])
      sender.send(VICTIM, message);
    sender.flush();
    await until(() => seen.textsFrom(LIAR).length === 3, "messages");
    expect(seen.textsFrom(LIAR)).toEqual(["small secret", large.toString("latin1", 0, 64), "last secret"]);
    expect(Buffer.concat(proxy.recording).includes("secret")).toBe(false);
  });

  test.each<[string, Buffer]>([
    ["an HTTP request", Buffer.from("GET / HTTP/1.1\r\n\r\n")],
    ["a TLS ClientHello", Buffer.from("16030100a5010000a1", "hex")],
    ["an undersized frame", Buffer.from([0, 0, 0, 1, 0])],
    ["an empty frame", Buffer.from([0, 0, 0, 0])],
    ["a HELLO-sized frame of zeros", Buffer.concat([Buffer.from([0, 0, 0, 78]), Buffer.alloc(78)])],
  ])("reject %s in place of the handshake", async (_name, bytes) => {
    const { socket, closed } = await raw();
    socket.write(bytes);
    await until(closed, "closed");
    await faultsAre("LINK_HANDSHAKE");
    await healthy();
  });

  test("close a silent or trickling connection at the handshake timeout", async () => {
    await victim.close();
    seen = new Recorder();
    victim = await harness.start(VICTIM, seen, { limits: { handshakeMs: 60_000 } });
    await until(() => victim.connected().includes(HONEST), "honest again");
    fakeTimers("Timeout");
    const silent = await raw();
    const dripping = await raw();
    await until(() => {
      dripping.socket.write(Uint8Array.of(0));
      vi.advanceTimersByTime(40_000);
      return silent.closed() && dripping.closed();
    }, "both cut");
    await faultsAre("LINK_TIMEOUT", "LINK_TIMEOUT");
    await healthy();
  });

  test("report an unreachable member once, with the reason", async () => {
    const port = harness.member(VICTIM).peerPort;
    await victim.close();
    const reports: unknown[] = [];
    const reporting = new Recorder();
    reporting.onUnreachable = (peer, last) => reports.push({ peer, ...last });
    await honest.close();
    fakeTimers("Interval");
    const dials = vi.spyOn(Socket.prototype, "connect");
    onTestFinished(() => dials.mockRestore());
    const members = [harness.member(LIAR), harness.member(VICTIM)];
    await harness.start(LIAR, reporting, { members, limits: { silenceMs: 40 } });
    await until(() => dials.mock.calls.length > 1, "a redial");
    vi.advanceTimersByTime(1_000);
    expect(reports).toEqual([{ peer: VICTIM, address: `127.0.0.1:${port}`, reason: "ECONNREFUSED" }]);
  });

  test("reject an impostor that listens at a member's address without that member's key", async () => {
    const impostor = new TcpHarness([HONEST, LIAR, VICTIM]);
    const impostorSeen = new Recorder();
    const members = [harness.member(HONEST), harness.member(LIAR), impostor.member(VICTIM)];
    const fake = await impostor.start(VICTIM, impostorSeen, { members });
    const dialler = new Recorder();
    const liar = await harness.start(LIAR, dialler, {
      members: harness.members.map((one) => (one.id === VICTIM ? { ...one, peerPort: fake.port } : one)),
    });
    try {
      await until(() => dialler.faults.length > 0 && impostorSeen.faults.length > 0, "both notice");
      expect(new Set(dialler.codes())).toEqual(new Set(["LINK_MAC"]));
      expect(new Set(impostorSeen.codes())).toEqual(new Set(["LINK_MAC"]));
      expect(liar.connected()).not.toContain(VICTIM);
      expect(dialler.events).not.toContain(`+${VICTIM}`);
      expect(impostorSeen.events).toEqual([]);
    } finally {
      await impostor.stop();
    }
  });

  test("accept only the latest keys of a joining replica that was invited more than once", async () => {
    const meeting = new TcpHarness([HONEST, LIAR, VICTIM]);
    const impostor = new TcpHarness([LIAR]).member(LIAR);
    const hostSeen = new Recorder();
    const host = await meeting.start(VICTIM, hostSeen, { members: [meeting.member(HONEST), meeting.member(VICTIM)] });
    try {
      host.admit(impostor);
      const guest = await meeting.start(LIAR, new Recorder());
      await until(() => hostSeen.codes().includes("LINK_MAC"), "its keys to be refused");
      expect(host.connected()).toEqual([]);
      host.admit(meeting.member(LIAR));
      await until(() => host.connected().includes(LIAR) && guest.connected().includes(VICTIM), "linked");
      host.admit({ ...meeting.member(LIAR) });
      expect(host.connected()).toEqual([LIAR]);
      host.admit(impostor);
      expect(host.connected()).toEqual([]);
      expect(hostSeen.events.filter((event) => event.endsWith(`${LIAR}`))).toEqual([`+${LIAR}`, `-${LIAR}`]);
    } finally {
      await meeting.stop();
    }
  });

  test("disconnect a joining replica whose invitation is withdrawn, and refuse its reconnects", async () => {
    const meeting = new TcpHarness([HONEST, LIAR, VICTIM]);
    const hostSeen = new Recorder();
    const host = await meeting.start(VICTIM, hostSeen, { members: [meeting.member(HONEST), meeting.member(VICTIM)] });
    try {
      host.admit(meeting.member(LIAR));
      await meeting.start(LIAR, new Recorder());
      await until(() => host.connected().includes(LIAR), "linked");
      const faults = hostSeen.codes().length;
      host.dismiss(LIAR);
      await until(() => hostSeen.codes().length > faults, "its next attempt to be refused");
      expect(host.connected()).toEqual([]);
    } finally {
      await meeting.stop();
    }
  });

  test("fail with PORT_IN_USE and suggest a fix if the peer port is taken", async () => {
    const again = harness.start(VICTIM, new Recorder());
    const message = expect.stringMatching(/change peerPort of replica \d+ with kv view set-address \(set-addresses if/);
    await expect(again).rejects.toMatchObject({ code: "PORT_IN_USE", message });
  });
});

/** Passes bytes both ways, recording and injecting towards the target. */
async function startProxy(target: number) {
  const proxy = {
    recording: [] as Buffer[],
    inject: (_bytes: Buffer): void => undefined,
    port: 0,
    server: createServer((inbound) => {
      const outbound = connect({ host: "127.0.0.1", port: target });
      inbound.on("data", (chunk: Buffer) => {
        proxy.recording.push(chunk);
        outbound.write(chunk);
      });
      outbound.pipe(inbound);
      for (const [one, other] of [
        [inbound, outbound],
        [outbound, inbound],
      ] as const) {
        one.on("error", () => other.destroy());
        one.on("close", () => other.destroy());
      }
      proxy.inject = (bytes) => outbound.write(bytes) as unknown as undefined;
    }),
  };
  await new Promise<void>((resolve) => proxy.server.listen(0, "127.0.0.1", resolve));
  const address = proxy.server.address();
  proxy.port = typeof address === "object" && address ? address.port : 0;
  return proxy;
}
