import { describe, expect, it } from "vitest";
import { LeaderRecord } from "../../../../server/consensus/suspicion/leader-record.ts";

const T_MS = 1_000;
const MS = 1_000;
/** T/50: an instance may always take this long. */
const ALWAYS_US = 20 * MS;
/** T/2. */
const BUDGET_US = 500 * MS;

/** `others`: the pace at which members 1 to 3 have led before, if they have. */
function recordOf(options: { f?: number; rotation?: number; others?: number | null } = {}): LeaderRecord {
  const { f = 1, rotation = 1, others = 1 * MS } = options;
  const record = new LeaderRecord({ f, rotation, requestTimeoutMs: T_MS });
  if (others !== null) for (const other of [1, 2, 3]) lead(record, other, of(8, others));
  return record;
}

function lead(
  record: LeaderRecord,
  leader: number,
  times: readonly (number | null)[],
  content = { requests: 0, bytes: 0 },
): void {
  for (const tookUs of times) record.led({ leader, startedUs: 0, ...content }, tookUs);
}

const of = (count: number, tookUs: number): number[] => Array.from({ length: count }, () => tookUs);

describe("the delay budget after which a rotating leader is suspected as slow", () => {
  it("is not charged for instances that take up to 2% of the request timeout", () => {
    const record = recordOf();
    lead(record, 0, of(10_000, ALWAYS_US));
    expect(record.isSlow(0)).toBe(false);
  });

  it("is used up by a small, steady delay", () => {
    const record = recordOf();
    lead(record, 0, of(10, ALWAYS_US + BUDGET_US / 10));
    expect(record.isSlow(0)).toBe(false);
    lead(record, 0, [ALWAYS_US + 1]);
    expect(record.isSlow(0)).toBe(true);
  });

  it("is used up by one long delay, or by delaying every second instance", () => {
    const record = recordOf();
    lead(record, 0, [1_900 * MS]);
    expect(record.isSlow(0)).toBe(true);
    const sparing = recordOf();
    let instances = 0;
    while (!sparing.isSlow(0) && instances < 1_000) {
      lead(sparing, 0, [1 * MS, 100 * MS]);
      instances += 2;
    }
    expect(instances).toBeLessThanOrEqual(18);
  });

  it("is refilled by faster instances, but never above its initial size", () => {
    const record = recordOf();
    lead(record, 0, of(1_000, 0));
    lead(record, 0, [BUDGET_US + ALWAYS_US]);
    expect(record.isSlow(0)).toBe(false);
    lead(record, 0, of(25, 0));
    lead(record, 0, [BUDGET_US + ALWAYS_US]);
    expect(record.isSlow(0)).toBe(false);
    lead(record, 0, [ALWAYS_US + 1]);
    expect(record.isSlow(0)).toBe(true);
  });

  it("allows four times the other leaders' median latency if they are slow too", () => {
    const record = recordOf({ others: 30 * MS });
    lead(record, 0, of(1_000, 120 * MS));
    expect(record.isSlow(0)).toBe(false);
    lead(record, 0, of(10, 171 * MS));
    expect(record.isSlow(0)).toBe(true);
  });

  it("is not raised by a single other slow leader or by the leader's own history", () => {
    const record = recordOf();
    lead(record, 1, of(8, 30 * MS));
    lead(record, 0, of(40, 40 * MS));
    expect(record.isSlow(0)).toBe(true);
  });

  it("allows 10% of the request timeout per instance until another leader has led eight instances", () => {
    const record = recordOf({ others: null });
    for (const other of [1, 2, 3]) lead(record, other, of(7, 400 * MS));
    lead(record, 0, of(1_000, 100 * MS));
    expect(record.isSlow(0)).toBe(false);
    lead(record, 0, of(10, 151 * MS));
    expect(record.isSlow(0)).toBe(true);
  });

  it("allows extra time in proportion to the batch size", () => {
    const record = recordOf();
    lead(record, 0, of(100, 300 * MS), { requests: 500, bytes: 3_000_000 });
    expect(record.isSlow(0)).toBe(true);
    const fair = recordOf();
    lead(fair, 0, of(100, 300 * MS), { requests: 500, bytes: 4 * 1024 * 1024 });
    expect(fair.isSlow(0)).toBe(false);
  });

  it("is not charged for an instance whose requests were not pending on this replica", () => {
    const record = recordOf();
    lead(
      record,
      0,
      of(100, 1).map(() => null),
    );
    expect(record.isSlow(0)).toBe(false);
  });

  it("is tracked separately for each leader", () => {
    const record = recordOf();
    lead(record, 0, [BUDGET_US + ALWAYS_US + 1]);
    expect([0, 1].map((leader) => record.isSlow(leader))).toEqual([true, false]);
  });
});

describe("probation (shorter timeouts) for rotating leaders that failed", () => {
  it("applies to the last f leaders that failed", () => {
    const record = recordOf({ f: 2 });
    expect(record.onProbation).toEqual([]);
    for (const leader of [3, 5, 3, 1]) record.failed(leader);
    expect(record.onProbation).toEqual([1, 3]);
    expect([1, 3, 5].map((leader) => record.isOnProbation(leader))).toEqual([true, true, false]);
  });

  it("applies to no leader if f = 0", () => {
    const record = recordOf({ f: 0 });
    record.failed(0);
    expect(record.onProbation).toEqual([]);
  });

  it("cuts the total delay that a leader may cause to an eighth, and clears its earlier delays", () => {
    const record = recordOf();
    lead(record, 0, [BUDGET_US]);
    record.failed(0);
    lead(record, 1, [0]);
    lead(record, 0, [ALWAYS_US + BUDGET_US / 8]);
    expect(record.isSlow(0)).toBe(false);
    lead(record, 0, [ALWAYS_US + 1]);
    expect(record.isSlow(0)).toBe(true);
  });

  it.each([
    [1, 100],
    [250, 250],
  ])(
    "with rotation every %s instance(s), ends after leading %s instances, and restarts on another failure",
    (rotation, instances) => {
      const record = recordOf({ rotation });
      record.failed(2);
      lead(record, 2, of(instances - 1, 0));
      record.failed(2);
      lead(record, 2, of(instances - 1, 0));
      expect(record.onProbation).toEqual([2]);
      lead(record, 1, of(instances, 0));
      expect(record.onProbation).toEqual([2]);
      lead(record, 2, [null]);
      expect(record.onProbation).toEqual([]);
    },
  );
});

describe("a rotating leader that sends its batches slowly", () => {
  const LARGE = 1_000_000;

  /** `tookUs` is null, as for a request that only the leader has. */
  function send(record: LeaderRecord, leader: number, { bytes = LARGE, usPerByte = 5, nowUs = 0 } = {}): void {
    record.led({ leader, startedUs: null, requests: 1, bytes, transferUs: bytes * usPerByte }, null, nowUs);
  }

  it.each([
    ["no other leader was measured", null, true],
    ["another leader was about as slow", { usPerByte: 2 }, false],
    ["another leader was much faster", { usPerByte: 0.1 }, true],
    ["another leader was as slow only with small batches", { bytes: 70_000 }, true],
    ["another leader was as slow ten minutes ago", { nowUs: -600_000 * MS }, true],
  ])("if %s (%o), is suspected: %s", (_, other, slow) => {
    const record = recordOf();
    if (other) send(record, 1, other);
    send(record, 0);
    expect(record.isSlow(0)).toBe(slow);
  });

  it("is suspected although the wait for its batch seems to begin after the decision", () => {
    const record = recordOf();
    record.led({ leader: 0, startedUs: 0, requests: 1, bytes: LARGE, transferUs: 5 * LARGE }, -1_000 * MS);
    expect(record.isSlow(0)).toBe(true);
  });

  it("is excused by f other slow leaders, but not by fewer, and whatever fast ones show", () => {
    const record = recordOf({ f: 2 });
    for (const fast of [5, 6]) send(record, fast, { usPerByte: 0.01 });
    const slow = [0, 1, 2, 3].map((leader) => {
      send(record, leader);
      return record.isSlow(leader);
    });
    expect(slow).toEqual([true, true, false, false]);
  });

  it("excuses the next leader at once if all links have become slow", () => {
    const record = recordOf();
    for (const leader of [0, 1, 2, 3]) for (const _ of of(8, 0)) send(record, leader, { usPerByte: 0.01 });
    send(record, 0);
    record.failed(0);
    send(record, 1);
    expect(record.isSlow(1)).toBe(false);
  });

  it("suspends probation for a while, but only if other leaders were as slow", () => {
    const record = recordOf();
    record.failed(3);
    send(record, 0);
    expect(record.isOnProbation(3)).toBe(true);
    send(record, 1);
    expect(record.isOnProbation(3)).toBe(false);
    send(record, 1, { bytes: 100, nowUs: 20_000 * MS });
    expect(record.isOnProbation(3)).toBe(true);
  });

  it("is suspected in its next turn before the batch has arrived, unless others were as slow", () => {
    const record = recordOf();
    expect(record.sendsTooLong(0, 200 * MS)).toBe(false);
    record.failed(0);
    expect(record.sendsTooLong(0, 200 * MS)).toBe(true);
    send(record, 1);
    expect(record.sendsTooLong(0, 200 * MS)).toBe(false);
  });
});

it("the first instance after a leader change, which may wait for the SYNC's batch, is not charged to a rotating leader", () => {
  const record = recordOf();
  record.failed(3);
  lead(record, 0, [8_000 * MS]);
  expect(record.isSlow(0)).toBe(false);
  lead(record, 0, [8_000 * MS]);
  expect(record.isSlow(0)).toBe(true);
});
