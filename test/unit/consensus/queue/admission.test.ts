import { describe, expect, it } from "vitest";
import {
  QUEUE_COST_MIN,
  QUEUE_COST_START,
  QUEUE_CROWDED_MAX,
  QUEUE_US_MAX,
  QUEUE_US_MIN,
  REQUEST_BYTES_MAX,
  REQUEST_COMMANDS_MAX,
} from "../../../../protocol/base/limits.ts";
import { hashName } from "../../../../protocol/ordering/request.ts";
import { Admission, lotOf, requestCost } from "../../../../server/consensus/queue/admission.ts";

/** Admission control after `instances` instances under backlog, each of which took `us` and served `cost`. */
function paced(cost: number, us: number, instances = 100, requests = 1_000): Admission {
  const admission = new Admission();
  for (let instance = 0; instance <= instances; instance++) {
    admission.decided({ cost, requests, backlog: true, nowUs: instance * us });
  }
  return admission;
}

const ALONE = { wanted: 1_000, lot: 0.5, cost: 0, count: 1, shed: 0, total: 0, clients: 1 };

describe("admission control for the request queue", () => {
  it("sizes the queue to what recent throughput serves in a bounded time", () => {
    expect(new Admission().capacity, "before any measurement").toBe(QUEUE_COST_START);
    expect(paced(1_000_000, 25_000).capacity).toBeCloseTo(40 * QUEUE_US_MIN, -3);
    expect(paced(10, 50_000).capacity, "the minimum").toBe(QUEUE_COST_MIN);
    expect(paced(40_000_000, 2_000_000).capacity, "distant replicas").toBeCloseTo(20 * QUEUE_US_MAX, -3);
    expect(paced(10_000_000, 200_000).capacity, "two instances' worth").toBeCloseTo(50 * 400_000, -5);
  });

  it("makes room for a few large requests, unless serving them would take too long", () => {
    expect(paced(1_000_000, 350_000, 100, 4).capacity).toBeCloseTo(8 * 250_000, -3);
    expect(paced(1_000_000, 800_000, 100, 4).capacity).toBeCloseTo(1_250_000, -3);
  });

  it("gives each client a share of many large requests, as long as serving them takes at most a second", () => {
    const admission = paced(1_000_000, 100_000, 100, 64);
    const large = 1_000_000 / 64;
    const most = (clients: number): number => {
      let count = 1;
      const standing = () => ({ ...ALONE, wanted: large, cost: count * large, count, clients });
      while (count < 100_000 && admission.admits({ ...standing(), total: 3_000_000 + count * large })) count++;
      return count;
    };
    expect(admission.capacity).toBeCloseTo(2_000_000, -3);
    expect([most(1), most(4), most(100)]).toEqual([256, 64, 2]);
    const slow = paced(1_000_000, 1_000_000, 100, 64);
    expect(slow.admits({ ...ALONE, wanted: large, cost: 62 * large, total: 62 * large })).toBe(true);
    expect(slow.admits({ ...ALONE, wanted: large, cost: 64 * large, total: 64 * large })).toBe(false);
  });

  it("does not measure throughput while there is no backlog", () => {
    const admission = new Admission();
    for (let instance = 0; instance < 100; instance++) {
      admission.decided({ cost: 1_000_000, requests: 1_000, backlog: false, nowUs: instance * 10_000_000 });
    }
    expect(admission.capacity).toBe(QUEUE_COST_START);
  });

  it("shrinks the queue when throughput drops, instead of keeping the peak value", () => {
    const admission = paced(1_000_000, 10_000, 20);
    const before = admission.capacity;
    for (let instance = 1; instance < 60; instance++) {
      admission.decided({ cost: 1_000_000, requests: 1_000, backlog: true, nowUs: 200_000 + instance * 100_000 });
    }
    expect(admission.capacity).toBeLessThan(before / 5);
  });

  it("corrects an overestimated throughput even if instances are very long", () => {
    const admission = paced(10_000_000, 10_000, 1);
    const before = admission.capacity;
    for (let instance = 1; instance < 60; instance++) {
      admission.decided({ cost: 100_000, requests: 1_000, backlog: true, nowUs: 10_000 + instance * 1_500_000 });
    }
    expect(admission.capacity).toBeLessThan(before / 100);
  });

  it("admits a thousand sessions of one client with one request each, and leaves room for other clients", () => {
    const admission = paced(1_000, 100_000, 100);
    const wanted = requestCost(230, 1);
    const pending = (lone: boolean) => {
      let count = 0;
      const total = () => count * wanted;
      while (count < 1_000_000 && admission.admits({ ...ALONE, wanted, lone, count, cost: total(), total: total() }))
        count++;
      return count;
    };
    expect(pending(false)).toBeLessThan(500);
    expect(pending(true)).toBeGreaterThan(1_000);
    // A smaller request would be accepted anyway, as less than a quarter of its client's share.
    const newcomer = { ...ALONE, wanted: admission.capacity / 2, count: 0, cost: 0, clients: 2 };
    expect(admission.admits({ ...newcomer, total: pending(true) * wanted })).toBe(true);
  });

  it("limits a client to its share under contention, and gives it the whole queue otherwise", () => {
    const admission = paced(1_000_000, 50_000);
    const { capacity } = admission;
    const full = { ...ALONE, total: capacity, clients: 10 };
    expect(admission.admits({ ...full, cost: capacity / 10 - 2_000 })).toBe(true);
    expect(admission.admits({ ...full, cost: capacity / 10 })).toBe(false);
    expect(admission.admits({ ...ALONE, cost: capacity - 1_000, total: capacity - 1_000 })).toBe(true);
    expect(admission.admits({ ...ALONE, cost: capacity, total: capacity })).toBe(false);
    expect(admission.admits({ ...full, cost: capacity / 2, total: capacity / 2 }), "unused capacity").toBe(true);
  });

  it("admits a request of any size from a client with nothing pending, unless the queue is far over capacity", () => {
    const admission = paced(1_000_000, 50_000);
    const { capacity } = admission;
    expect(admission.admits({ ...ALONE, count: 0, wanted: 2 * capacity, total: capacity, clients: 10 })).toBe(true);
    const crowded = { ...ALONE, count: 0, total: QUEUE_CROWDED_MAX * capacity };
    expect(admission.admits({ ...crowded, clients: crowded.total / crowded.wanted })).toBe(false);
    expect(admission.admits({ ...crowded, wanted: capacity, clients: 2 })).toBe(false);
    // One client's backlog from a faster time does not keep another client's small request out.
    expect(admission.admits({ ...crowded, clients: 2 })).toBe(true);
  });

  it("admits one request of the maximum cost even when throughput is low", () => {
    const slow = paced(10_000, 100_000);
    const wanted = requestCost(REQUEST_BYTES_MAX, REQUEST_COMMANDS_MAX);
    expect(wanted).toBeGreaterThan(QUEUE_CROWDED_MAX * slow.capacity);
    expect(slow.admits({ ...ALONE, count: 0, wanted, total: 0 })).toBe(true);
    expect(slow.admits({ ...ALONE, count: 0, wanted, total: wanted, clients: 2 }), "one at a time").toBe(false);
  });

  it("sheds more and more requests of a client that fills its fair share, and none below a quarter of that share", () => {
    const admission = paced(1_000_000, 50_000);
    const { capacity } = admission;
    let shed = 0;
    for (let instance = 0; instance < 20; instance++) {
      const next = admission.shedNext({ cost: capacity / 2, shed, total: capacity, clients: 2 });
      expect(next).toBeGreaterThan(shed);
      shed = next;
    }
    const half = { ...ALONE, cost: capacity / 4, total: capacity / 2, clients: 2, shed };
    expect(admission.admits({ ...half, lot: shed - 0.01 })).toBe(false);
    expect(admission.admits({ ...half, lot: shed + 0.01 })).toBe(true);
    expect(admission.admits({ ...half, lot: 0, cost: capacity / 10 })).toBe(true);
    expect(admission.shedNext({ cost: 0, shed, total: capacity, clients: 2 }), "shedding decreases again").toBeLessThan(
      shed,
    );
    expect(admission.shedNext({ cost: capacity / 2, shed, total: capacity / 2, clients: 10 })).toBeLessThan(shed);
  });

  it("does not overestimate throughput when decisions arrive in bursts", () => {
    const even = paced(1_000_000, 50_000);
    const bursts = new Admission();
    let nowUs = 0;
    for (let instance = 0; instance < 400; instance++) {
      nowUs += instance % 2 === 0 ? 99_900 : 100;
      bursts.decided({ cost: 1_000_000, requests: 1_000, backlog: true, nowUs });
    }
    expect(bursts.capacity).toBeLessThan(1.3 * even.capacity);
    expect(bursts.extra(2)).toBeLessThan(1.3 * even.extra(2));
  });

  it("lets a heavy client add its fair share of work to a batch, and at least an eighth of a usual batch", () => {
    const admission = paced(1_000_000, 50_000, 1_000);
    expect(admission.extra(2)).toBeCloseTo(500_000, -4);
    expect(admission.extra(20)).toBeCloseTo(125_000, -4);
  });

  it("computes a request's cost from a base cost, its commands and its bytes", () => {
    expect(requestCost(0, 1)).toBeGreaterThan(0);
    expect(requestCost(0, 2)).toBeGreaterThan(requestCost(0, 1));
    expect(requestCost(1_000, 1)).toBeGreaterThan(requestCost(0, 1));
  });

  it("picks requests to shed by pseudo-random numbers that are uniform, deterministic and independent between rounds", () => {
    const name = new Uint8Array(16);
    const lots: number[] = [];
    let below = 0;
    for (let sequence = 0; sequence < 10_000; sequence++) {
      new DataView(name.buffer).setUint32(12, sequence);
      lots.push(lotOf(hashName(name, 0, name.length), 5));
      if (lotOf(hashName(name, 0, name.length), 5) < 0.3 && lotOf(hashName(name, 0, name.length), 6) < 0.3) below++;
    }
    for (let tenth = 0; tenth < 10; tenth++) {
      const within = lots.filter((lot) => Math.floor(lot * 10) === tenth).length;
      expect(within).toBeGreaterThan(900);
      expect(within).toBeLessThan(1_100);
    }
    expect(below, "rounds are independent").toBeLessThan(1_200);
    expect(below).toBeGreaterThan(600);
    expect(lotOf(hashName(name, 0, name.length), 5)).toBe(lots.at(-1));
  });
});
