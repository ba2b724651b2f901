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

it.each([30_000, 1_000_000])(
  "a rotating leader is suspected for sending batches of %d bytes slowly only if other leaders sent them much faster",
  (bytes) => {
    const isSlowAfter = (othersUsPerByte: number | null): boolean => {
      const record = recordOf();
      const send = (leader: number, transferUs: number, tookUs: number | null): void =>
        record.led({ leader, startedUs: 0, requests: 1, bytes, transferUs }, tookUs);
      if (othersUsPerByte !== null) send(1, bytes * othersUsPerByte, null);
      for (let count = 0; count < 10; count++) send(0, 5 * bytes, 5 * bytes);
      return record.isSlow(0);
    };
    expect([null, 2, 0.1].map(isSlowAfter)).toEqual([false, false, true]);
  },
);
