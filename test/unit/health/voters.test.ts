/** Which replicas count as voting for /readyz. */
import { expect, test, vi } from "vitest";
import { decodeMessage } from "../../../protocol/ordering/messages.ts";
import type { Alarm } from "../../../protocol/status.ts";
import type { HostView } from "../../../server/health/host-view.ts";
import { Voters } from "../../../server/health/voters.ts";
import type { Links } from "../../../server/network/base/contract.ts";

const GENESIS = 7;

function watched() {
  const sent: [number, unknown][] = [];
  const links = {
    connected: () => [1, 2],
    send: (peer: number, payload: Uint8Array) => sent.push([peer, decodeMessage(payload)]),
    flush: vi.fn(),
  } as unknown as Links;
  const state = {
    heard: true,
    forgotten: false,
    synchronized: true,
    pendingRequests: 0,
    wantedRegency: 0,
    lastDecided: { instance: 5 },
  };
  const replica = {
    core: { current: true, state },
    readiness: { draining: false },
    space: { diskFull: false, diskStalled: false },
    place: () => ({ view: 0, regency: 0 }),
  };
  const host = {
    stage: { type: "replica", replica, links },
    views: { chain: { newest: { weakQuorum: 2 } } },
  } as unknown as HostView;
  const contact = { alarm: null as Alarm | null };
  const voters = new Voters({ requestTimeoutMs: 1_000, cluster: { genesis: "\0\0\0\x07" } }, contact);
  let nowMs = 0;
  const pass = (seconds: number): string | null => {
    for (let tick = 0; tick < 2 * seconds; tick++, nowMs += 500) voters.check(host, nowMs);
    return voters.hindrance(host.stage);
  };
  const hear = (from: number, votes: boolean, genesis = GENESIS): void =>
    voters.receive(from, { type: "HEALTH", view: 2 ** 32 - 1, regency: 2 ** 32 - 1, votes, genesis });
  const voting = (): number[] => [1, 2, 4].filter((peer) => voters.votes(peer, links));
  return { voters, contact, links, state, replica, sent, pass, hear, voting };
}

test("a replica is ready once it has told its peers that it votes, and tells them when its disk is full", () => {
  const { state, replica, sent, pass } = watched();
  expect(pass(0)).not.toBeNull();
  expect(pass(0.5)).toBeNull();
  const health = { votes: true, genesis: GENESIS };
  expect(sent).toMatchObject([
    [1, health],
    [1, { type: "TIMING" }],
    [2, health],
    [2, { type: "TIMING" }],
  ]);
  replica.space.diskFull = true;
  expect(pass(0.5)).toContain("disk full");
  expect(sent.findLast(([, message]) => "votes" in (message as object))).toMatchObject([2, { votes: false }]);
  state.forgotten = true;
  expect(pass(0)).toContain("lost its journal");
});

test("the readiness check counts a peer as voting while it keeps reporting so, and is connected", () => {
  const { voters, pass, hear, voting } = watched();
  expect(voting()).toEqual([]);
  hear(1, true);
  hear(2, false);
  hear(4, true);
  expect(voting()).toEqual([1]);
  pass(4);
  voters.heard(1);
  pass(4);
  expect(voting()).toEqual([1]);
  pass(2);
  expect(voting()).toEqual([]);
});

test("a replica echoes a peer's latency probe (TIMING) immediately, and the echo of its own probe yields a round-trip time", () => {
  const { voters, sent, pass } = watched();
  pass(0.5);
  const [, { nonce }] = sent[1] as [number, { nonce: number }];
  const most = { type: "TIMING", view: 2 ** 32 - 1, regency: 2 ** 32 - 1, nonce: 2 ** 53 - 1 } as const;
  sent.length = 0;
  for (const from of [1, 1]) voters.receive(from, { ...most, echo: false });
  voters.receive(1, { ...most, nonce, echo: true });
  expect(sent).toEqual([[1, { ...most, echo: true }]]);
  expect([1, 2].map((peer) => voters.roundTrips.milliseconds(peer))).toEqual([expect.any(Number), null]);
});

test("a replica stays ready during a short leader change or while a request waits, but not if successive leaders decide nothing", () => {
  const { state, pass } = watched();
  state.synchronized = false;
  expect(pass(5)).toBeNull();
  expect(pass(6)).toContain("no leader");
  state.synchronized = true;
  expect(pass(1)).toBeNull();
  state.pendingRequests = 1;
  expect(pass(60)).toBeNull();
  state.wantedRegency++;
  expect(pass(1)).toContain("no leader");
  state.lastDecided.instance++;
  expect(pass(1)).toBeNull();
});

test("peers with a different cluster file do not count as voting, and f+1 of them raise CLUSTER_MISMATCH", () => {
  const { voters, pass, hear, voting } = watched();
  hear(1, true, 2 ** 32 - 1);
  pass(1);
  expect([voting(), voters.alarm]).toEqual([[], null]);
  hear(2, true, 8);
  pass(1);
  expect(voters.alarm?.code).toBe("CLUSTER_MISMATCH");
  pass(10);
  expect(voters.alarm).toBeNull();
});

test("a replica flushes its peer links at once for a changed HEALTH message or a latency probe, but not for an unchanged HEALTH", () => {
  const { voters, links, replica, pass } = watched();
  const probe = vi.spyOn(voters.roundTrips, "probe").mockReturnValue(null);
  pass(3);
  expect(links.flush).toHaveBeenCalledTimes(1);
  probe.mockReturnValueOnce(1);
  pass(3);
  expect(links.flush).toHaveBeenCalledTimes(2);
  replica.space.diskFull = true;
  pass(0.5);
  expect(links.flush).toHaveBeenCalledTimes(3);
});

test("a replica whose disk hangs does not count as voting, and tells its peers", () => {
  const { replica, sent, pass } = watched();
  replica.space.diskStalled = true;
  expect(pass(0.5)).toBe("its disk is not responding");
  expect(sent.findLast(([, message]) => "votes" in (message as object))).toMatchObject([2, { votes: false }]);
});

test("a replica that is cut off does not count as voting, and tells its peers", () => {
  const { contact, sent, pass } = watched();
  contact.alarm = { code: "CUT_OFF", detail: "", sinceMs: 0 };
  expect(pass(0.5)).toBe("it is cut off from other members");
  expect(sent.findLast(([, message]) => "votes" in (message as object))).toMatchObject([2, { votes: false }]);
});
