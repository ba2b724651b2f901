/**
 * No client stops others, whatever it proves to whom (protocol section 4, "Vouching" and "Cautious mode"). T is 1 s, and a
 * message, a write and a check take 2 ms each.
 */
import { describe, expect, it } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { type Lie, OddClients, type OddOptions, type OddResult } from "../../../simulation/odd-clients.ts";

const T_MS = 1_000;
/** How long a request may wait where a proposal was held, and its leader replaced. */
const ONE_CHANGE_MS = T_MS / 2 + 100;

function run(options: OddOptions): OddResult {
  return new OddClients(options).run();
}

/** So many replicas from this one on, of n. */
function around(at: number, count: number, n: number): number[] {
  return Array.from({ length: count }, (_, step) => (at + step) % n);
}

describe("a client that proves itself to some replicas only", () => {
  it.each([
    [4, 1],
    [4, 2],
    [4, 3],
    [7, 1],
    [7, 2],
    [7, 3],
    [7, 5],
  ])("n = %i, %i can check each request: one change of leader at most, and nobody waits longer", (n, checkers) => {
    const { unanswered, unproven, slowestMs, regency } = run({
      n,
      seconds: 8,
      everyMs: 500,
      checkable: (at) => around(at, checkers, n),
    });
    expect([unanswered, unproven]).toEqual([0, 0]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
    expect(regency).toBeLessThanOrEqual(1);
  });

  it("a batch of which nobody can check everything, but W everything in turn, changes no leader", () => {
    // Each of the three followers lacks another one of the requests that the leader puts into one batch.
    const checkable = (_at: number, odd: number): number[] => [0, 1, 2, 3].filter((id) => id !== (odd % 3) + 1);
    const { unanswered, slowestMs, regency } = run({ seconds: 6, everyMs: 500, burst: 3, targets: [0], checkable });
    expect([unanswered, regency]).toEqual([0, 0]);
    expect(slowestMs).toBeLessThan(100);
  });

  it("another payload of the same sequence at each replica, or at the leader alone, changes no leader", () => {
    for (const payloads of ["different", "leader-differs"] as const) {
      const { unanswered, slowestMs, regency } = run({ seconds: 4, everyMs: 500, payloads });
      expect([unanswered, regency]).toEqual([0, 0]);
      expect(slowestMs).toBeLessThan(100);
    }
  });

  it("the same while replicas are cautious: no second change of leader", () => {
    for (const payloads of ["different", "leader-differs"] as const) {
      const options = { seconds: 12, everyMs: 500, payloads, cautiousFirst: true };
      const { unanswered, slowestMs, regency, suspicions } = run(options);
      expect([unanswered, regency]).toEqual([0, 1]);
      expect(suspicions).not.toContain("REQUEST_OVERDUE");
      expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
    }
  });

  it.each([
    ["a follower", [3], 2 * T_MS],
    ["the next leader", [1], 2 * T_MS],
  ])("%s is dead meanwhile: the others stay cautious", (_who, dead, mostMs) => {
    const { unanswered, slowestMs, regency } = run({ seconds: 10, everyMs: 500, dead });
    expect(unanswered).toBe(0);
    expect(slowestMs).toBeLessThan(mostMs);
    expect(regency).toBeLessThanOrEqual(2);
  });

  it("one member of the first release, which knows neither ASK nor HAVE, changes nothing", () => {
    const { unanswered, slowestMs, regency } = run({ seconds: 8, everyMs: 500, firstRelease: [3] });
    expect([unanswered, regency]).toEqual([0, 1]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });

  it("where leaders take turns, too, though each of them has such requests", () => {
    const { unanswered, slowestMs, regency } = run({ seconds: 8, everyMs: 500, rotation: 4 });
    expect([unanswered, regency]).toEqual([0, 1]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });

  it("a leader that clients deceived is not on probation", () => {
    const world = new OddClients({ seconds: 4, everyMs: 500, rotation: 40 });
    expect(world.run().suspicions).toContain("REQUEST_UNPROVEN");
    expect(world.correct.map(({ core }) => core.state.onProbation)).toEqual([[], [], [], []]);
  });

  it("without such clients no ASK and no HAVE is sent", () => {
    const { messages, slowestMs } = run({ seconds: 4, everyMs: 100_000, targets: [] });
    expect([messages.get("ASK"), messages.get("HAVE")]).toEqual([undefined, undefined]);
    expect(slowestMs).toBeLessThan(20);
  });
});

describe("caution", () => {
  it("ends after ten minutes, and begins again when such clients come back", () => {
    const world = new OddClients({ seconds: 5, everyMs: 500 });
    expect(world.run().regency).toBe(1);
    expect(world.correct.map(({ core }) => core.queue.cautious)).toEqual([true, true, true, true]);
    world.pause(601);
    expect(world.correct.map(({ core }) => core.queue.cautious)).toEqual([false, false, false, false]);
    const { unanswered, slowestMs, regency } = world.run();
    expect([unanswered, regency]).toEqual([0, 2]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });
});

describe("with liars beside them", () => {
  it.each([
    ["leads next and proposes nothing", 4, [1]],
    ["leads next, and so does the one after it", 7, [1, 2]],
  ])("a liar %s: a change more for each", (_how, n, liars) => {
    const liar = ({ from, message, leader }: Lie): readonly Message[] =>
      from === leader && (message.type === "PROPOSE" || message.type === "SYNC") ? [] : [message];
    const { unanswered, slowestMs, regency } = run({ n, seconds: 14, everyMs: 500, liars, liar });
    expect(unanswered).toBe(0);
    expect(slowestMs).toBeLessThan(4 * liars.length * T_MS);
    expect(regency).toBeLessThanOrEqual(1 + liars.length);
  });

  it("one that never answers an ASK does not keep the others from being cautious", () => {
    const liar = ({ message }: Lie): readonly Message[] => (message.type === "HAVE" ? [] : [message]);
    const { unanswered, slowestMs, regency } = run({ seconds: 8, everyMs: 500, liars: [3], liar });
    expect([unanswered, regency]).toEqual([0, 1]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });

  it("one that asks all the time gets a bounded number of answers", () => {
    const ask: Message = { type: "ASK", view: 0, regency: 0 };
    const liar = ({ message }: Lie): readonly Message[] => [message, ...Array.from({ length: 20 }, () => ask)];
    const { messages, sent } = run({ seconds: 4, everyMs: 100_000, targets: [], liars: [3], liar });
    // From each of three: one for each of 40 pauses a second, and for each proposal, which begins and ends.
    expect(messages.get("HAVE")).toBeLessThan(3 * (4 * 40 + 2 * sent));
    expect(messages.get("HAVE")).toBeGreaterThan(3 * 4);
  });

  /** Two of seven say to the leader alone that they have what only it can check, and do not vote for it. */
  function vouchToTheLeader({ to, message, leader, odd }: Lie): readonly Message[] {
    if (message.type === "WRITE" || message.type === "ACCEPT" || message.type === "FORWARD") return [];
    if (message.type !== "HAVE") return [message];
    return to === leader ? [{ ...message, digests: [...message.digests, ...[...odd].slice(-100)] }] : [];
  }

  it.each([1, 2, 3])(
    "two that vouch to the leader for what %i can check, and do not vote, gain nothing",
    (checkers) => {
      const checkable = (at: number): number[] => around(at, checkers, 7);
      const { unanswered, slowestMs, regency } = run({
        n: 7,
        seconds: 10,
        everyMs: 500,
        liars: [5, 6],
        liar: vouchToTheLeader,
        checkable,
      });
      expect(unanswered).toBe(0);
      expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
      expect(regency).toBeLessThanOrEqual(1);
    },
  );
});

describe("requests that are parked", () => {
  it.each([
    ["followers", 300, [1, 2, 3]],
    ["the leader", 300, [0]],
  ])("at %s, %i a second: honest clients are served, and hear no BUSY after 3 s", (_where, perSecond, targets) => {
    const { unanswered, busyLater, slowestMs } = run({
      seconds: 12,
      quietAtLast: 0,
      everyMs: 10,
      burst: perSecond / 100,
      targets,
    });
    expect([unanswered, busyLater]).toEqual([0, 0]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });
});
