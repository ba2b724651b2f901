// Tier: slow-unit
/**
 * A client cannot block others, whichever replicas can authenticate it (protocol section 4, "Vouching" and "Cautious
 * mode"). The request timeout is 1 s; a message, a disk write and a signature check take 2 ms each.
 */
import { describe, expect, it } from "vitest";
import type { Message } from "../../../../protocol/ordering/messages.ts";
import { type Lie, OddClients, type OddOptions, type OddResult } from "../../../simulation/odd-clients.ts";
import { sampled, searched, variants } from "../../../support/soak.ts";

const T_MS = 1_000;
/** How long a request may wait where a proposal was held, and its leader replaced. */
const ONE_CHANGE_MS = T_MS / 2 + 100;

function run(options: OddOptions): OddResult {
  return new OddClients(options).run();
}

/** `count` consecutive replica ids from `at`, modulo n. */
function around(at: number, count: number, n: number): number[] {
  return Array.from({ length: count }, (_, step) => (at + step) % n);
}

describe("a faulty client whose requests only some replicas can authenticate", () => {
  it.each(
    sampled<[number, number]>(2, [
      [4, 1],
      [4, 2],
      [4, 3],
      [7, 1],
      [7, 2],
      [7, 3],
      [7, 5],
    ]),
  )("causes at most one leader change among %i replicas if %i can authenticate each request", (n, checkers) => {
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

  it("causes no leader change if each request in a batch has f+1 verifiers, though no follower can verify all", () => {
    // Each of the three followers lacks another one of the requests that the leader puts into one batch.
    const checkable = (_at: number, odd: number): number[] => [0, 1, 2, 3].filter((id) => id !== (odd % 3) + 1);
    const { unanswered, slowestMs, regency } = run({ seconds: 6, everyMs: 500, burst: 3, targets: [0], checkable });
    expect([unanswered, regency]).toEqual([0, 0]);
    expect(slowestMs).toBeLessThan(100);
  });

  it("causes no leader change by sending replicas different payloads with the same sequence number", () => {
    for (const payloads of ["different", "leader-differs"] as const) {
      const { unanswered, slowestMs, regency } = run({ seconds: 4, everyMs: 500, payloads });
      expect([unanswered, regency]).toEqual([0, 0]);
      expect(slowestMs).toBeLessThan(100);
    }
  });

  it("causes no second leader change by then sending different payloads with one sequence number", () => {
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
  ])("causes at most two leader changes while %s is down", (_who, dead, mostMs) => {
    const { unanswered, slowestMs, regency } = run({ seconds: 10, everyMs: 500, dead });
    expect(unanswered).toBe(0);
    expect(slowestMs).toBeLessThan(mostMs);
    expect(regency).toBeLessThanOrEqual(2);
  });

  it("causes only one leader change if a member's old release cannot report which requests it has", () => {
    const { unanswered, slowestMs, regency } = run({ seconds: 8, everyMs: 500, firstRelease: [3] });
    expect([unanswered, regency]).toEqual([0, 1]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });

  it("causes only one leader change with rotating leaders", () => {
    const { unanswered, slowestMs, regency } = run({ seconds: 8, everyMs: 500, rotation: 4 });
    expect([unanswered, regency]).toEqual([0, 1]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });

  it("does not get a rotating leader penalized (put on probation) for proposing its requests", () => {
    const world = new OddClients({ seconds: 4, everyMs: 500, rotation: 40 });
    expect(world.run().suspicions).toContain("REQUEST_UNPROVEN");
    expect(world.correct.map(({ core }) => core.state.onProbation)).toEqual([[], [], [], []]);
  });

  it("is the only reason for ASK and HAVE messages: a cluster with correct clients sends none", () => {
    const { messages, slowestMs } = run({ seconds: 4, everyMs: 100_000, targets: [] });
    expect([messages.get("ASK"), messages.get("HAVE")]).toEqual([undefined, undefined]);
    expect(slowestMs).toBeLessThan(20);
  });
});

describe("cautious mode (proposing only requests that enough replicas have)", () => {
  it("ends after ten minutes, and restarts on new requests that only some replicas can authenticate", () => {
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

describe("a client that only some replicas can authenticate, plus Byzantine replicas", () => {
  it.each(
    sampled<[string, number, number[]]>(2, [
      ["the next leader proposes nothing", 4, [1]],
      ["the next two leaders propose nothing", 7, [1, 2]],
    ]),
  )("if %s, each faulty leader costs at most one more leader change", (_how, n, liars) => {
    const liar = ({ from, message, leader }: Lie): readonly Message[] =>
      from === leader && (message.type === "PROPOSE" || message.type === "SYNC") ? [] : [message];
    const { unanswered, slowestMs, regency } = run({ n, seconds: 14, everyMs: 500, liars, liar });
    expect(unanswered).toBe(0);
    expect(slowestMs).toBeLessThan(4 * liars.length * T_MS);
    expect(regency).toBeLessThanOrEqual(1 + liars.length);
  });

  it("only one leader change occurs although a replica never reports which requests it has", () => {
    const liar = ({ message }: Lie): readonly Message[] => (message.type === "HAVE" ? [] : [message]);
    const { unanswered, slowestMs, regency } = run({ seconds: 8, everyMs: 500, liars: [3], liar });
    expect([unanswered, regency]).toEqual([0, 1]);
    expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
  });

  it("a replica that floods others with ASKs for their pending requests gets a bounded number of answers", () => {
    const ask: Message = { type: "ASK", view: 0, regency: 0 };
    const liar = ({ message }: Lie): readonly Message[] => [message, ...Array.from({ length: 20 }, () => ask)];
    const { messages, sent } = run({ seconds: 4, everyMs: 100_000, targets: [], liars: [3], liar });
    // Each of the three correct replicas answers at most 40 times a second, and at the start and end of each proposal.
    expect(messages.get("HAVE")).toBeLessThan(3 * (4 * 40 + 2 * sent));
    expect(messages.get("HAVE")).toBeGreaterThan(3 * 4);
  });

  /** Tells only the leader that it has the faulty client's requests, and does not vote. */
  function vouchToTheLeader({ to, message, leader, odd }: Lie): readonly Message[] {
    if (message.type === "WRITE" || message.type === "ACCEPT" || message.type === "FORWARD") return [];
    if (message.type !== "HAVE") return [message];
    return to === leader ? [{ ...message, digests: [...message.digests, ...[...odd].slice(-100)] }] : [];
  }

  it.each(variants([2], [1, 3]))(
    "two of 7 falsely claiming to have its requests cause at most one leader change (%i can authenticate)",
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

describe("a flood of requests that too few replicas can authenticate", () => {
  it.each([
    ["followers", 300, [1, 2, 3]],
    ["the leader", 300, [0]],
  ])(
    "sent to %s at %i per second does not starve correct clients, which get no BUSY after 3 s",
    (_where, perSecond, targets) => {
      const { unanswered, busyLater, slowestMs } = run({
        seconds: searched(12, 7),
        quietAtLast: 0,
        everyMs: 10,
        burst: perSecond / 100,
        targets,
      });
      expect([unanswered, busyLater]).toEqual([0, 0]);
      expect(slowestMs).toBeLessThan(ONE_CHANGE_MS);
    },
  );
});
