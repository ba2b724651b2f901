// Tier: component
/** Presenting view links to a replica whose view is outdated (protocol section 7), and invalid presentations. */
import { type AddressInfo, connect, createServer, Socket } from "node:net";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { type Digest, latin1 } from "../../../../protocol/base/bytes.ts";
import { Writer } from "../../../../protocol/base/layout.ts";
import { LINK_BYTES_MAX, LINKS_PER_ANSWER_MAX, WIRE_VERSION } from "../../../../protocol/base/limits.ts";
import type { ChainPort, PeerAddress } from "../../../../server/network/links/presentation.ts";
import { freeBasePort } from "../../../support/ports.ts";
import { fakeTimers } from "../../../support/virtual-time.ts";
import { Recorder } from "../../../unit/network/links/links-contract.ts";
import { CLUSTER, TcpHarness, until } from "./tcp-harness.ts";

/** A replica that missed view changes: it knows only itself and a member that has since been removed. */
const OUTDATED = 1;
const GONE = 3;
/** Current members. Of each pair, the lower id dials. */
const LOWER = 0;
const HIGHER = 2;
/** Long enough that a prompt peer does not time out on a busy machine. */
const HANDSHAKE_MS = 1_500;
const MAGIC = 0x5142_5631;

/** A view chain whose links are strings: "link 0" leads out of view 0. It accepts links that extend it. */
class Chain implements ChainPort {
  readonly offered: string[][] = [];
  /** The members' former addresses. */
  readonly former = new Map<number, PeerAddress[]>();
  #newest: number;
  readonly #bytes: number;

  constructor(newest: number, bytes = 0) {
    this.#newest = newest;
    this.#bytes = bytes;
  }

  newest(): number {
    return this.#newest;
  }

  grow(links: number): void {
    this.#newest += links;
  }

  from(viewId: number): Uint8Array[] {
    const count = Math.max(0, this.#newest - viewId);
    return Array.from({ length: count }, (_, index) => Buffer.from(`link ${viewId + index}`.padEnd(this.#bytes)));
  }

  formerly(replica: number): readonly PeerAddress[] {
    return this.former.get(replica) ?? [];
  }

  take(links: readonly Uint8Array[]): boolean {
    const texts = links.map((link) => Buffer.from(link).toString().trim());
    this.offered.push(texts);
    const leads = texts.length > 0 && texts.every((text, index) => text === `link ${this.#newest + index}`);
    if (leads) this.#newest += texts.length;
    return leads;
  }
}

let harness: TcpHarness;
let seen: Recorder;
let chain: Chain;
const sockets: Socket[] = [];

beforeEach(async () => {
  harness = new TcpHarness([LOWER, OUTDATED, HIGHER, GONE]);
  seen = new Recorder();
  chain = new Chain(1);
  const members = [harness.member(OUTDATED), harness.member(GONE)];
  await harness.start(OUTDATED, seen, { members, chain, limits: { handshakeMs: HANDSHAKE_MS } });
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await harness.stop();
});

const presented = (options: { version?: number; cluster?: Digest; newest?: number } = {}): Uint8Array => {
  const { version = WIRE_VERSION, cluster = CLUSTER, newest = 5 } = options;
  return new Writer().u32(MAGIC).u8(version).rawLatin1(cluster).u32(newest).finish();
};

const linksBody = (links: readonly Uint8Array[]): Uint8Array => {
  const writer = new Writer().u32(links.length);
  for (const link of links) writer.bytes(link);
  return writer.finish();
};

/** An unauthenticated connection to the outdated replica. */
async function stranger() {
  const socket = connect({ host: "127.0.0.1", port: harness.member(OUTDATED).peerPort });
  sockets.push(socket);
  const received: Buffer[] = [];
  let closed = false;
  socket.on("data", (chunk: Buffer) => received.push(chunk));
  socket.on("error", () => undefined);
  socket.on("close", () => {
    closed = true;
  });
  await new Promise((resolve) => socket.once("connect", resolve));
  const say = (body: Uint8Array): boolean => socket.write(new Writer(4 + body.length).bytes(body).finish());
  return { say, received: () => Buffer.concat(received), closed: () => closed };
}

test.each([
  ["lower", LOWER],
  ["higher", HIGHER],
])(
  "a replica with an outdated view receives the missed membership changes from a new member with a %s id",
  async (_name, id) => {
    const members = [harness.member(LOWER), harness.member(OUTDATED), harness.member(HIGHER)];
    await harness.start(id, new Recorder(), { members, chain: new Chain(4), limits: { silenceMs: 200 } });
    await until(() => chain.newest() === 4, "links to be followed");
    expect(chain.offered).toEqual([["link 1", "link 2", "link 3"]]);
  },
);

test("a replica with an outdated view receives the missed membership changes even at its former address", async () => {
  const { host, peerPort } = harness.member(OUTDATED);
  const nobody = await freeBasePort();
  const members = [{ ...harness.member(OUTDATED), peerPort: nobody }, harness.member(HIGHER)];
  const theirs = new Chain(4);
  theirs.former.set(OUTDATED, [
    { host, peerPort: await freeBasePort() },
    { host, peerPort },
  ]);
  await harness.start(HIGHER, new Recorder(), { members, chain: theirs, limits: { silenceMs: 100 } });
  await until(() => chain.newest() === 4, "links to be followed");
});

test("a replica with an outdated view receives large proofs of membership changes in several batches", async () => {
  const members = [harness.member(OUTDATED), harness.member(HIGHER)];
  const long = new Chain(9, LINK_BYTES_MAX);
  await harness.start(HIGHER, new Recorder(), { members, chain: long, limits: { silenceMs: 200 } });
  await until(() => chain.newest() === 9, "links to be followed");
  expect(chain.offered.map((links) => links.length)).toEqual([4, 4]);
});

function dialsWithin(ms: number): number {
  const dials = vi.spyOn(Socket.prototype, "connect");
  onTestFinished(() => dials.mockRestore());
  vi.advanceTimersByTime(ms);
  return dials.mock.calls.length;
}

test("a replica dials a disconnected peer to announce its view only once the membership has changed", async () => {
  const members = [harness.member(OUTDATED), harness.member(HIGHER)];
  fakeTimers("Interval");
  const theirs = new Chain(0);
  await harness.start(HIGHER, new Recorder(), { members, chain: theirs, limits: { silenceMs: 100 } });
  expect(dialsWithin(200)).toBe(0);
  theirs.grow(2);
  expect(dialsWithin(200)).toBe(1);
});

test("a replica opens no extra connection to announce a newer view to a peer that is already connected", async () => {
  const members = [harness.member(OUTDATED), harness.member(GONE)];
  const theirs = { chain: new Chain(0), seen: new Recorder() };
  const limits = { silenceMs: 100 };
  fakeTimers("Interval");
  await harness.start(GONE, theirs.seen, { members, chain: theirs.chain, limits });
  await until(() => seen.count(`+${GONE}`) + theirs.seen.count(`+${OUTDATED}`) === 2, "a link");
  theirs.chain.grow(7);
  expect(dialsWithin(75)).toBe(0);
});

test("a replica disconnects a peer that announces a view that it already has, without reporting a fault", async () => {
  const { say, closed, received } = await stranger();
  say(presented({ newest: 1 }));
  await until(closed, "closed");
  expect(received().length).toBe(0);
  expect(seen.codes()).toEqual([]);
});

test("a replica that is told of a newer view replies with its own, and accepts proofs of the later views", async () => {
  const { say, closed, received } = await stranger();
  say(presented());
  await until(() => received().length === 8, "what it knows");
  expect(received().readUInt32BE(4)).toBe(1);
  say(linksBody([Buffer.from("link 1")]));
  await until(closed, "closed");
  expect(chain.newest()).toBe(2);
  expect(seen.codes()).toEqual([]);
});

const junk = Buffer.from("junk");

test.each<[string, readonly Uint8Array[], string]>([
  ["does not follow from the known view", [presented(), linksBody([junk])], "LINK_CHAIN"],
  ["contains no membership change", [presented(), linksBody([])], "LINK_CHAIN"],
  ["has trailing bytes", [presented(), Buffer.concat([linksBody([junk]), junk])], "LINK_HANDSHAKE"],
  [
    "contains too many membership changes",
    [presented(), linksBody(Array(LINKS_PER_ANSWER_MAX + 1).fill(junk))],
    "LINK_HANDSHAKE",
  ],
  ["exceeds the size limit", [presented(), new Uint8Array(5 * LINK_BYTES_MAX)], "LINK_HANDSHAKE"],
  ["names another cluster", [presented({ cluster: latin1(new Uint8Array(32)) as Digest })], "LINK_CLUSTER"],
  ["uses another wire protocol version", [presented({ version: WIRE_VERSION + 1 })], "LINK_VERSION"],
  ["has a truncated header", [presented().subarray(0, 20)], "LINK_HANDSHAKE"],
  ["stalls after its header", [presented()], "LINK_TIMEOUT"],
])("a replica disconnects and reports a peer whose proof of a newer view %s", async (_name, bodies, code) => {
  const { say, closed, received } = await stranger();
  const [first, ...rest] = bodies as [Uint8Array, ...Uint8Array[]];
  say(first);
  if (rest.length > 0) await until(() => received().length === 8, "what it knows");
  for (const body of rest) say(body);
  await until(closed, "closed");
  expect(seen.codes()).toEqual([code]);
  expect(chain.newest()).toBe(1);
});

test("a peer's proof of a newer view is rejected after an invalid first handshake message", async () => {
  const { say, closed } = await stranger();
  say(new Uint8Array(3));
  say(presented());
  await until(closed, "closed");
  expect(seen.codes()).toEqual(["LINK_HANDSHAKE"]);
  expect(chain.offered).toEqual([]);
});

test("a replica sends its membership change proofs once per connection, even when flooded with requests", async () => {
  let asked = 0;
  const chain = new Chain(5);
  const counting = {
    newest: () => 5,
    take: () => false,
    formerly: () => [],
    from: (viewId: number) => {
      asked++;
      return chain.from(viewId);
    },
  };
  const closed: boolean[] = [];
  const flood = Buffer.concat(Array(5_000).fill(Buffer.from([0, 0, 0, 4, 0, 0, 0, 1])));
  const server = createServer((socket) => {
    socket.on("error", () => undefined).on("close", () => closed.push(true));
    socket.once("data", () => socket.write(flood));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    const { port } = server.address() as AddressInfo;
    const member = { ...harness.member(OUTDATED), peerPort: port };
    const limits = { silenceMs: 100, handshakeMs: 5_000 };
    await harness.start(HIGHER, new Recorder(), { members: [member, harness.member(HIGHER)], chain: counting, limits });
    await until(() => closed.length >= 2, "two presentations to end");
    expect(asked).toBeLessThanOrEqual(closed.length + 1);
  } finally {
    server.close();
  }
});
