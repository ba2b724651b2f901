import { describe, expect, it } from "vitest";
import { LeaderAllowance } from "../../../../server/consensus/deadlines/leader-allowance.ts";
import { Arrivals } from "../../../../server/consensus/state/arrivals.ts";
import type { LedInstance } from "../../../../server/consensus/state/listener.ts";
import { LeaderRecord } from "../../../../server/consensus/suspicion/leader-record.ts";
import { Suspicion as Bare, type Waiting } from "../../../../server/consensus/suspicion/suspicion.ts";

const T_US = 1_000_000;
const START_US = 5_000_000;
const TIMES = { self: 3, requestTimeoutMs: T_US / 1000, statusIntervalMs: 250 };

/** Also passes the events to its allowance, as the core does. Leader changes take no time. */
class Suspicion extends Bare {
  readonly allowance: LeaderAllowance;

  constructor(times: typeof TIMES, record: LeaderRecord | null) {
    const allowance = new LeaderAllowance({ ...times, link: new Arrivals({ nowUs: 0 }, 1_000_000) });
    super(allowance, times, record);
    this.allowance = allowance;
  }

  override decided(nowUs: number, led: LedInstance | null): void {
    this.allowance.decided(nowUs, null);
    super.decided(nowUs, led);
  }

  override regencyInstalled(nowUs: number, failed: number | null): void {
    this.allowance.tick(nowUs, { roundTripUs: 0, wantsChange: false });
    this.allowance.regencyInstalled(nowUs);
    super.regencyInstalled(nowUs, failed);
  }
}

const IDLE: Omit<Waiting, "nowUs"> = {
  synced: true,
  acting: 0,
  leading: false,
  requestSinceUs: null,
  passedOver: false,
  backstopExpired: false,
  proposedSinceUs: null,
  unprovenSinceUs: null,
  behind: false,
  wantedSinceUs: null,
  abstaining: false,
  transfer: null,
  requestsFromUs: 0,
  lagsBehindQuorum: false,
};

/** Judged at `START_US`, and again this much later. */
function verdictAfter(
  ageUs: number,
  waiting: Partial<Waiting>,
  before?: (suspicion: Suspicion) => void,
): string | null {
  const suspicion = new Suspicion(TIMES, null);
  suspicion.regencyInstalled(START_US, null);
  before?.(suspicion);
  return suspicion.verdict({ ...IDLE, nowUs: START_US + ageUs, ...waiting });
}

describe("a replica's leader failure detector", () => {
  const ROWS: readonly (readonly [string, Partial<Waiting>, number, string])[] = [
    [
      "a request that f+1 replicas have stays pending for two timeouts",
      { requestSinceUs: START_US },
      2 * T_US,
      "REQUEST_OVERDUE",
    ],
    ["a proposal stays undecided for two timeouts", { proposedSinceUs: START_US }, 2 * T_US, "PROPOSAL_OVERDUE"],
    [
      "a timer batch (as for lease expiry) is two timeouts late",
      { wantedSinceUs: START_US },
      2 * T_US,
      "BATCH_OVERDUE",
    ],
    ["a new leader has sent no SYNC after one timeout", { synced: false }, T_US, "NO_SYNC"],
    [
      "a request from an earlier term is still pending two timeouts into the new term",
      { requestSinceUs: 0 },
      2 * T_US,
      "REQUEST_OVERDUE",
    ],
    [
      "a proposal from an earlier term is still undecided two timeouts into the new term",
      { proposedSinceUs: 0 },
      2 * T_US,
      "PROPOSAL_OVERDUE",
    ],
    [
      "a request that arrived during the leader's term is two timeouts old",
      { requestSinceUs: START_US + 70_000 },
      2 * T_US + 70_000,
      "REQUEST_OVERDUE",
    ],
    [
      "a new leader's SYNC is one timeout late, even with an older request pending",
      { synced: false, requestSinceUs: 0 },
      T_US,
      "NO_SYNC",
    ],
    [
      "a request stays pending for two timeouts on the leader itself",
      { leading: true, requestSinceUs: 0 },
      2 * T_US,
      "REQUEST_OVERDUE",
    ],
  ];
  for (const [rule, waiting, dueUs, verdict] of ROWS) {
    it(`reports ${verdict} exactly when ${rule}`, () => {
      expect(verdictAfter(dueUs - 1, waiting)).toBeNull();
      expect(verdictAfter(dueUs, waiting)).toBe(verdict);
    });
  }

  it("never suspects the leader while nothing is pending", () => {
    expect(verdictAfter(1_000 * T_US, {})).toBeNull();
  });

  it("measures waiting times from the first check after startup, not from time zero", () => {
    const suspicion = new Suspicion(TIMES, null);
    const waiting = { ...IDLE, requestSinceUs: 0 };
    expect(suspicion.verdict({ ...waiting, nowUs: START_US })).toBeNull();
    expect(suspicion.verdict({ ...waiting, nowUs: START_US + 2 * T_US - 1 })).toBeNull();
    expect(suspicion.verdict({ ...waiting, nowUs: START_US + 2 * T_US })).toBe("REQUEST_OVERDUE");
  });

  it("restarts the decision deadline with each decision", () => {
    const waiting = { requestSinceUs: START_US };
    const decided = (suspicion: Suspicion): void => suspicion.decided(START_US + T_US, null);
    expect(verdictAfter(3 * T_US - 1, waiting, decided)).toBeNull();
    expect(verdictAfter(3 * T_US, waiting, decided)).toBe("REQUEST_OVERDUE");
  });

  it("suspects a leader that keeps skipping a request past its deadline, although it decides batches", () => {
    expect(verdictAfter(0, { passedOver: true })).toBe("INCLUSION_OVERDUE");
  });

  it("suspects another member at an expired backstop, even before its SYNC, but does not resign", () => {
    const verdicts = [{}, { synced: false }, { leading: true }].map((more) =>
      verdictAfter(0, { backstopExpired: true, ...more }),
    );
    expect(verdicts).toEqual(["BACKSTOP_OVERDUE", "BACKSTOP_OVERDUE", null]);
  });

  it("suspects the leader after two timeouts without a decision while the replica itself may not vote", () => {
    expect(verdictAfter(2 * T_US - 1, { abstaining: true })).toBeNull();
    expect(verdictAfter(2 * T_US, { abstaining: true })).toBe("BATCH_OVERDUE");
    const decided = (suspicion: Suspicion): void => suspicion.decided(START_US + 1, null);
    expect(verdictAfter(2 * T_US, { abstaining: true }, decided)).toBeNull();
  });

  it("doubles its timeout after a leader term without a decision, and shrinks it after a decision", () => {
    const suspicion = new Suspicion(TIMES, null);
    suspicion.regencyInstalled(START_US, null);
    suspicion.regencyInstalled(START_US, null);
    expect(suspicion.allowance.timeoutUs).toBe(2 * T_US);
    const waiting = { ...IDLE, requestSinceUs: START_US };
    suspicion.allowance.heard(0, START_US + 3 * T_US);
    expect(suspicion.verdict({ ...waiting, nowUs: START_US + 4 * T_US - 1 })).toBeNull();
    expect(suspicion.verdict({ ...waiting, nowUs: START_US + 4 * T_US })).toBe("REQUEST_OVERDUE");
    suspicion.decided(0, null);
    expect(suspicion.allowance.timeoutUs).toBe(T_US);
  });

  describe("with a silent leader and a backed-off timeout", () => {
    /** The leader was heard at `START_US` last, the regency is installed 4 T later. */
    function silentLeader(): Suspicion {
      const suspicion = new Suspicion(TIMES, null);
      suspicion.regencyInstalled(START_US, null);
      suspicion.allowance.heard(0, START_US);
      suspicion.regencyInstalled(START_US, null);
      suspicion.regencyInstalled(START_US + 4 * T_US, null);
      expect(suspicion.allowance.timeoutUs).toBe(4 * T_US);
      return suspicion;
    }

    const CASES: readonly (readonly [string, Partial<Waiting>, number, string])[] = [
      ["a pending request", { requestSinceUs: START_US }, 6 * T_US, "REQUEST_OVERDUE"],
      ["an undecided proposal", { proposedSinceUs: START_US }, 6 * T_US, "PROPOSAL_OVERDUE"],
      ["a new leader's missing SYNC", { synced: false }, 5 * T_US, "NO_SYNC"],
      ["an overdue empty batch", { abstaining: true }, 6 * T_US, "BATCH_OVERDUE"],
    ];
    it.each(CASES)("ignores the backoff when it suspects the leader over %s", (_, waiting, ageUs, verdict) => {
      const judged = (suspicion: Suspicion, atUs: number): string | null =>
        suspicion.verdict({ ...IDLE, ...waiting, nowUs: START_US + atUs });
      expect(judged(silentLeader(), ageUs - 1)).toBeNull();
      expect(judged(silentLeader(), ageUs)).toBe(verdict);
      const heard = silentLeader();
      heard.allowance.heard(0, START_US + ageUs);
      expect(judged(heard, ageUs)).toBeNull();
      const other = { ...waiting, acting: 1 };
      const notTheOther = silentLeader();
      notTheOther.allowance.heard(1, START_US + 4 * T_US);
      expect(notTheOther.verdict({ ...IDLE, ...other, nowUs: START_US + ageUs })).toBeNull();
    });
  });

  it("suspects a slow leader on followers only, and does not hold that slowness against the next leader", () => {
    const late = (suspicion: Suspicion): void => {
      for (let count = 0; count < 8; count++) suspicion.proposedAfter(T_US / 2);
    };
    expect(verdictAfter(0, {}, late)).toBe("SLOW_LEADER");
    expect(verdictAfter(0, { leading: true }, late)).toBeNull();
    const replaced = (suspicion: Suspicion): void => {
      late(suspicion);
      suspicion.regencyInstalled(START_US, null);
    };
    expect(verdictAfter(0, {}, replaced)).toBeNull();
  });
});

describe("the leader failure detector under leader rotation", () => {
  const PATIENT = { requestSinceUs: START_US };
  const LED: LedInstance = { leader: 0, startedUs: null, requests: 1, bytes: 100 };

  function withRotation(rotation = 10): Suspicion {
    const record = new LeaderRecord({ f: 1, rotation, requestTimeoutMs: T_US / 1000 });
    const suspicion = new Suspicion(TIMES, record);
    suspicion.regencyInstalled(START_US, null);
    return suspicion;
  }

  function judge(suspicion: Suspicion, ageUs: number, waiting: Partial<Waiting>): string | null {
    return suspicion.verdict({ ...IDLE, nowUs: START_US + ageUs, ...waiting });
  }

  it("times a request from the last rotation, but a missing SYNC from the last leader change", () => {
    const suspicion = withRotation();
    suspicion.handedOver(START_US + T_US);
    expect(judge(suspicion, 3 * T_US - 1, PATIENT)).toBeNull();
    expect(judge(suspicion, 3 * T_US, PATIENT)).toBe("REQUEST_OVERDUE");
    expect(judge(suspicion, T_US, { synced: false })).toBe("NO_SYNC");
  });

  it("gives a recently failed leader 1/16 of the usual time for requests and proposals, and 1/4 for its SYNC", () => {
    const suspicion = withRotation();
    suspicion.decided(START_US, null);
    suspicion.regencyInstalled(START_US, 2);
    expect(suspicion.onProbation).toEqual([2]);
    for (const [acting, patienceUs, syncUs] of [
      [2, T_US / 8, T_US / 4],
      [1, 2 * T_US, T_US],
    ] as const) {
      expect(judge(suspicion, patienceUs - 1, { ...PATIENT, acting })).toBeNull();
      expect(judge(suspicion, patienceUs, { ...PATIENT, acting })).toBe("REQUEST_OVERDUE");
      expect(judge(suspicion, patienceUs, { proposedSinceUs: START_US, acting })).toBe("PROPOSAL_OVERDUE");
      expect(judge(suspicion, syncUs - 1, { synced: false, acting })).toBeNull();
      expect(judge(suspicion, syncUs, { synced: false, acting })).toBe("NO_SYNC");
    }
  });

  it("suspects a recently failed leader while its slow batch is still arriving, and no other", () => {
    const suspicion = withRotation();
    suspicion.decided(START_US, null);
    suspicion.regencyInstalled(START_US, 2);
    const transfer = { fromUs: START_US, untilUs: START_US + 10 * T_US };
    expect([2, 1].map((acting) => judge(suspicion, T_US, { acting, transfer }))).toEqual(["SLOW_LEADER", null]);
  });

  it("also backs off a recently failed leader's shorter timeout, so a slow network does not exclude it forever", () => {
    const suspicion = withRotation();
    suspicion.regencyInstalled(START_US, 2);
    expect(suspicion.allowance.timeoutUs).toBe(2 * T_US);
    suspicion.regencyInstalled(START_US, 2);
    expect(suspicion.allowance.timeoutUs).toBe(4 * T_US);
    expect(judge(suspicion, T_US / 2 - 1, { ...PATIENT, acting: 2 })).toBeNull();
    expect(judge(suspicion, T_US / 2, { ...PATIENT, acting: 2 })).toBe("REQUEST_OVERDUE");
  });

  it("times an instance from when the leader took over, and suspects a leader whose delays add up too far", () => {
    const suspicion = withRotation();
    suspicion.handedOver(START_US + T_US);
    suspicion.decided(START_US + T_US + 1_000, { ...LED, startedUs: START_US });
    expect(judge(suspicion, T_US + 1_000, {})).toBeNull();
    suspicion.decided(START_US + 2 * T_US, { ...LED, startedUs: START_US + T_US + 1_000 });
    expect(judge(suspicion, 2 * T_US, {})).toBe("SLOW_LEADER");
    expect(judge(suspicion, 2 * T_US, { acting: 1 })).toBeNull();
    expect(judge(suspicion, 2 * T_US, { leading: true })).toBeNull();
  });
});

it("a leader gets extra time for a large proposal only while its messages keep arriving", () => {
  const transfer = { fromUs: START_US, untilUs: START_US + 8 * T_US };
  const verdict = (ageUs: number, heardUs: number): string | null =>
    verdictAfter(ageUs, { proposedSinceUs: START_US, transfer }, (suspicion) =>
      suspicion.allowance.heard(0, START_US + heardUs),
    );
  expect(verdict(2 * T_US, 0)).toBe("PROPOSAL_OVERDUE");
  expect(verdict(9 * T_US, 9 * T_US)).toBeNull();
  expect(verdict(10 * T_US, 10 * T_US)).toBe("PROPOSAL_OVERDUE");
});
