/** Which clients are banned for flooding, and which never are (server/network/gateway/flood-guard.ts). */

import { beforeEach, describe, expect, test } from "vitest";
import {
  clientIdOf,
  type Identity,
  newIdentity,
  publicKeysBytes,
  publicKeysFrom,
} from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { encodeSignal } from "../../../../protocol/gateway/capabilities.ts";
import { CLOSE_CODES, encodeAuth, encodeRequestFrame } from "../../../../protocol/gateway/client-frames.ts";
import { encodeParts, encodeUpload, PART_BYTES } from "../../../../protocol/gateway/large-requests.ts";
import { type ClientSession, STRANGER_FRAMES_MAX } from "../../../../server/network/gateway/client-session.ts";
import { ClientSessions, GATEWAY_LIMITS } from "../../../../server/network/gateway/client-sessions.ts";
import { FloodGuard } from "../../../../server/network/gateway/flood-guard.ts";
import { OPEN_GATEWAY_EVENTS } from "../../../support/network-stubs.ts";

const STEP_MS = 10;

interface Sender {
  readonly name: string;
  /** Frames per 10 ms, their size, and how many of them the replica accepts. */
  readonly frames: number;
  readonly bytes: number;
  readonly room: number;
}

const POLITE: Sender[] = Array.from({ length: 10 }, (_, at) => ({
  name: `polite ${at}`,
  frames: 1,
  bytes: 100,
  room: 1,
}));
const SMALL: Sender = { name: "flood", frames: 150, bytes: 100, room: 20 };
const LARGE: Sender = { name: "flood", frames: 2, bytes: 256 * 1024, room: 0 };

describe("the client gateway's flood protection", () => {
  let guard: FloodGuard;
  let nowMs: number;
  let cut: { client: string; atMs: number }[];

  beforeEach(() => {
    nowMs = 1_000;
    cut = [];
    guard = new FloodGuard((client) => cut.push({ client, atMs: nowMs }));
  });

  /** A banned client sends nothing. */
  function run(senders: readonly Sender[], forMs: number): void {
    for (const endMs = nowMs + forMs; nowMs < endMs; nowMs += STEP_MS) {
      for (const { name, frames, bytes, room } of senders) {
        for (let at = 0; at < frames && !guard.barred(name, nowMs); at++) {
          guard.recordRequest(name, bytes, nowMs);
          if (at >= room) guard.turnedAway(name, bytes);
        }
      }
    }
  }

  test.each([
    ["many small requests", SMALL],
    ["a few large requests", LARGE],
  ])("bans a client after a second if it keeps sending %s despite rejections", (_, flood) => {
    run([...POLITE, flood], 950);
    expect(cut).toEqual([]);
    run([...POLITE, flood], 350);
    expect(cut.map(({ client }) => client)).toEqual(["flood"]);
    expect(guard.barred("flood", nowMs)).toBe(true);
    expect(guard.barred("polite 0", nowMs)).toBe(false);
  });

  test("bans a flooding client for 10 s, doubling with each repeat up to a minute", () => {
    run([...POLITE, SMALL], 400_000);
    const away = cut.slice(1).map(({ atMs }, at) => atMs - (cut[at]?.atMs ?? 0));
    const floods = away.map((ms, at) => ms - Math.min(60_000, 10_000 * 2 ** at));
    for (const ms of floods) {
      expect(ms).toBeGreaterThanOrEqual(1_000);
      expect(ms).toBeLessThanOrEqual(1_300);
    }
    expect(away.length).toBeGreaterThanOrEqual(6);
  });

  test("resets the ban duration after a client has behaved for three minutes", () => {
    run([...POLITE, SMALL], 13_000);
    expect(cut).toHaveLength(2);
    run(POLITE, 180_000);
    run([...POLITE, SMALL], 1_400);
    expect(cut).toHaveLength(3);
    expect(guard.barred("flood", nowMs + 10_100)).toBe(false);
  });

  test("bans a flooding client even if all other clients have just gone silent", () => {
    run(POLITE, 500);
    run([LARGE], 1_300);
    expect(cut.map(({ client }) => client)).toEqual(["flood"]);
  });

  test("does not ban a flooding client once all others have been silent for two seconds", () => {
    run(POLITE, 500);
    run([], 2_000);
    run([LARGE], 10_000);
    expect(cut).toEqual([]);
  });

  test("never bans a flooding client that is the only client", () => {
    run([SMALL], 60_000);
    expect(cut).toEqual([]);
  });

  test("bans no client if all of them send twice what the replica accepts", () => {
    const greedy = Array.from({ length: 8 }, (_, at) => ({ name: `greedy ${at}`, frames: 20, bytes: 100, room: 10 }));
    run(greedy, 60_000);
    expect(cut).toEqual([]);
  });

  test("bans no client if the replica rejects all requests of many clients that send at the same rate", () => {
    const starved = Array.from({ length: 8 }, (_, at) => ({ name: `starved ${at}`, frames: 40, bytes: 100, room: 0 }));
    run(starved, 60_000);
    expect(cut).toEqual([]);
  });

  test("does not ban a client that pauses after each large rejected burst", () => {
    const burst: Sender = { name: "burst", frames: 5_000, bytes: 1_000, room: 100 };
    for (let round = 0; round < 20; round++) {
      run([...POLITE, burst], STEP_MS);
      run(POLITE, 990);
    }
    expect(cut).toEqual([]);
  });

  test("does not ban a client whose rate of rejected requests stays below the threshold", () => {
    run([...POLITE, { ...SMALL, frames: 18, room: 0 }], 60_000);
    expect(cut).toEqual([]);
  });
});

describe("the client gateway", () => {
  const [alice, bob] = [newIdentity(nodeCrypto), newIdentity(nodeCrypto)];
  const added = Array.from({ length: 20 }, () => newIdentity(nodeCrypto));
  const addedIds = added.map((identity) => clientIdOf(nodeCrypto, identity));
  let nowMs: number;
  let sessions: ClientSessions;
  let requests: string[];
  let keysAgreed: number;
  let closed: { session: number; code: number }[];
  /** Runs the sessions' periodic check. */
  let watch: () => void;

  beforeEach(() => {
    nowMs = 1_000;
    requests = [];
    keysAgreed = 0;
    closed = [];
    sessions = new ClientSessions({
      crypto: nodeCrypto,
      cluster: nodeCrypto.sha256(new Uint8Array(1)),
      replica: 0,
      identity: newIdentity(nodeCrypto),
      view: 0,
      authenticate({ keys }) {
        keysAgreed++;
        return { client: clientIdOf(nodeCrypto, publicKeysFrom(keys)) };
      },
      events: {
        ...OPEN_GATEWAY_EVENTS,
        onRequest(connection, _envelope, request) {
          requests.push(connection.client);
          if (connection.account === clientIdOf(nodeCrypto, alice)) connection.turnedAway(request.length);
        },
        accountOf: (client) => (addedIds.includes(client) ? clientIdOf(nodeCrypto, alice) : client),
        onClosed: () => {},
        onFault: () => {},
      },
      limits: { ...GATEWAY_LIMITS, connectionsPerClientMax: 21 },
      time: {
        nowMs: () => nowMs,
        every(_, run) {
          watch = run;
          return () => {};
        },
      },
    });
  });

  function login(identity: Identity, session: number): ClientSession {
    const end = (code: number): void => void closed.push({ session, code });
    const connection = sessions.open({ remote: "test", queuedBytes: 0, together: null, send: () => true, end });
    connection.decrypted(authOf(identity, session));
    return connection;
  }

  function authOf(identity: Identity, session: number): Uint8Array {
    const mac = nodeCrypto.sha256(new Uint8Array(0));
    return encodeAuth({ keys: publicKeysBytes(identity), session, mac, signature: null });
  }

  test.each([
    ["but not their well-behaved parent", false],
    ["and their parent if it floods too", true],
  ])("bans as one group the flooding clients that one parent client added, %s", (_, floods) => {
    const frame = encodeRequestFrame(new Uint8Array(64), new Uint8Array(64 * 1024));
    const [polite, parent] = [login(bob, 1), login(alice, 1)];
    const flood = added.map((identity) => login(identity, 1));
    for (; closed.length === 0 && nowMs < 10_000; nowMs += 50) {
      polite.decrypted(encodeRequestFrame(new Uint8Array(64), new Uint8Array(100)));
      for (const connection of [...flood, ...Array(floods ? 10 : 0).fill(parent)]) connection.decrypted(frame);
    }
    expect(flood.every((connection) => connection.closed)).toBe(true);
    expect([polite.closed, parent.closed]).toEqual([false, floods]);
    expect([login(added[0] as Identity, 2).held, login(alice, 2).held]).toEqual([true, floods]);
  });

  const PARTS = encodeParts(new Uint8Array(64 * PART_BYTES)).slice(0, -1);

  test.each([
    ["refused requests of 1 MiB", [encodeRequestFrame(new Uint8Array(64), new Uint8Array(1024 * 1024))], 64],
    ["short refused requests", [encodeRequestFrame(new Uint8Array(64), new Uint8Array(4))], 16_384],
    ["abandoned uploads of 1 MiB", [...PARTS, encodeUpload({ sequence: 1, frameBytes: 0 })], 64],
    ["control frames", [encodeSignal("CAN_LARGE_VALUES")], 16_384],
  ])("closes an account's connections that bring too many %s, before any time has passed", (_, frames, most) => {
    const roundsOf = (connection: ClientSession, limit = 2 * most): number => {
      let rounds = 0;
      for (; !connection.closed && rounds < limit; rounds++) for (const each of frames) connection.decrypted(each);
      return rounds;
    };
    const [first, second, third] = added.map((identity) => login(identity, 1)) as ClientSession[];
    expect(roundsOf(first as ClientSession) / most).toBeCloseTo(1, 1);
    expect(roundsOf(second as ClientSession)).toBe(1);
    expect(closed.map(({ code }) => code)).toEqual([CLOSE_CODES.FLOOD, CLOSE_CODES.FLOOD]);
    expect(roundsOf(login(alice, 1), 10), "the parent is spared").toBe(10);
    nowMs += 200;
    expect(roundsOf(third as ClientSession, 10), "the bucket fills again").toBe(10);
  });

  test("closes a connection that sends many frames without authenticating", () => {
    const stranger = sessions.open({ remote: "test", queuedBytes: 0, together: null, send: () => true, end: () => {} });
    for (let left = STRANGER_FRAMES_MAX; left > 0; left--) stranger.decrypted(encodeSignal("PING"));
    expect(stranger.closed).toBe(false);
    stranger.decrypted(encodeSignal("PING"));
    expect(stranger.closed).toBe(true);
  });

  test("closes a connection of the account with the most unread bytes, although another's has more", () => {
    const unread = (identity: Identity, session: number, bytes: number): ClientSession => {
      const carrier = { remote: "test", queuedBytes: 0, together: null, send: () => true, end: () => {} };
      const connection = sessions.open(carrier);
      connection.decrypted(authOf(identity, session));
      carrier.queuedBytes = bytes;
      connection.send(new Uint8Array(1));
      return connection;
    };
    const bytes = Math.floor(GATEWAY_LIMITS.queuesBytesMax / added.length);
    const slow = added.map((identity) => unread(identity, 1, bytes));
    expect(unread(bob, 1, bytes + 1).closed).toBe(false);
    expect(slow.filter((connection) => connection.closed)).toHaveLength(1);
  });

  test("closes connections of the account with the most bytes in unfinished uploads, once these exceed the limit", () => {
    const [part] = encodeParts(new Uint8Array(2 * PART_BYTES)) as [Uint8Array];
    Object.assign(sessions.limits, { queuesBytesMax: 10 * PART_BYTES });
    const upload = (identity: Identity, session: number, parts: number): ClientSession => {
      const connection = login(identity, session);
      for (let left = parts; left > 0; left--) connection.decrypted(part);
      return connection;
    };
    const polite = upload(bob, 1, 3);
    const stalled = Array.from({ length: 10 }, (_, at) => upload(alice, 1 + at, 2));
    expect([polite.closed, stalled.filter((connection) => !connection.closed).length]).toEqual([false, 3]);
  });

  test("admits no more connections than the heap has room for, and shares them among the accounts", () => {
    Object.assign(sessions.events, { connectionsInHeap: () => 3 });
    const own = [1, 2, 3, 4].map((session) => login(alice, session));
    expect(login(bob, 1).closed).toBe(false);
    expect(own.map((connection) => connection.closed)).toEqual([false, false, true, true]);
  });

  test("applies one connection limit to all clients that a parent client added, but still admits the parent", () => {
    const [first, second] = added as [Identity, Identity];
    const open = [...added.map((identity) => login(identity, 1)), login(first, 2)];
    expect([login(second, 2).closed, login(bob, 1).closed, login(alice, 1).closed]).toEqual([true, false, false]);
    expect(open.filter((connection) => connection.closed)).toEqual([open.at(-1)]);
    open[0]?.gone(null);
    expect(login(second, 2).closed).toBe(false);
  });

  test("closes all connections of a flooding client, and performs no key exchange with it until its ban ends", () => {
    const frame = encodeRequestFrame(new Uint8Array(64), new Uint8Array(256 * 1024));
    const polite = login(bob, 1);
    const flood = [login(alice, 1), login(alice, 2)];
    while (closed.length === 0 && nowMs < 10_000) {
      polite.decrypted(encodeRequestFrame(new Uint8Array(64), new Uint8Array(100)));
      for (let at = 0; at < 4; at++) flood[at % 2]?.decrypted(frame);
      nowMs += 50;
    }
    expect(closed).toEqual([1, 2].map((session) => ({ session, code: CLOSE_CODES.FLOOD })));
    expect(polite.closed).toBe(false);
    const before = { requests: requests.length, keysAgreed };
    flood[0]?.decrypted(frame);
    const knock = login(alice, 3);
    nowMs += GATEWAY_LIMITS.handshakeMs - 1;
    watch();
    expect(knock.closed, "it would be back at once").toBe(false);
    nowMs++;
    watch();
    expect(knock.closed, "not before its time").toBe(true);
    expect({ requests: requests.length, keysAgreed }).toEqual(before);
    expect(closed.at(-1)).toEqual({ session: 3, code: CLOSE_CODES.FLOOD });
    const talkative = login(alice, 5);
    talkative.decrypted(authOf(alice, 5));
    expect(talkative.closed, "says who it is once more").toBe(true);
    nowMs += 10_000;
    const again = login(alice, 4);
    again.decrypted(frame);
    expect(again.closed).toBe(false);
    expect(requests).toHaveLength(before.requests + 1);
  });
});
