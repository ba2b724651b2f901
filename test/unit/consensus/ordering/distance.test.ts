/** What a leader measures, and when it waits for a closed loop (protocol section 4, "Distance"). */
import { describe, expect, test } from "vitest";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { ClosedLoop } from "../../../../server/consensus/policy/closed-loop.ts";
import { Distance } from "../../../../server/consensus/policy/distance.ts";

describe("a leader's estimate of network distance", () => {
  function leader(roundTripUs = 50_000) {
    const distance = new Distance(20_000);
    let nowUs = 0;
    const decide = (times: number, tookUs: number, { requests = 1, bytes = 100 } = {}) => {
      const batch = Array(requests).fill({ bytes: new Uint8Array(bytes) });
      for (let count = 0; count < times; count++) {
        nowUs += tookUs;
        distance.decided(batch, { tookUs, nowUs });
      }
      return { far: distance.far, wantsDirect: distance.wantsDirect(() => roundTripUs) };
    };
    return decide;
  }

  test("classifies the members as far or near from the first instance's latency", () => {
    expect(leader()(1, 75_000)).toMatchObject({ far: true, wantsDirect: true });
    expect(leader()(1, 3_000)).toMatchObject({ far: false, wantsDirect: false });
  });

  test("keeps replies going through the leader if consensus is slow although the members are near", () => {
    expect(leader(500)(100, 150_000, { requests: 80 })).toEqual({ far: true, wantsDirect: false });
    expect(leader(50_000)(100, 150_000, { requests: 80 })).toEqual({ far: true, wantsDirect: true });
  });

  test("ignores a pause or a short load spike, but follows a lasting rise in latency", () => {
    const decide = leader();
    decide(1, 3_000);
    expect(decide(1, 2_000_000).far).toBe(false);
    expect(decide(20, 60_000).far).toBe(false);
    expect(decide(100, 60_000).far).toBe(true);
    expect(decide(1, 3_000).far).toBe(false);
  });

  test("does not flap between far and near when the latency is close to the threshold", () => {
    const decide = leader();
    decide(1, 21_000);
    expect(decide(1, 19_000).far).toBe(true);
  });

  test.each([
    ["100 small requests", { requests: 100 }],
    ["20 large requests", { requests: 20, bytes: 64_000 }],
  ])("routes distant members' replies through the leader, not directly, while batches have %s", (_, load) => {
    const decide = leader();
    expect(decide(50, 75_000, load)).toMatchObject({ far: true, wantsDirect: false });
    expect(decide(20, 75_000).wantsDirect).toBe(true);
  });
});

describe("the leader's wait for closed-loop callers before it proposes a batch", () => {
  function having(populations: readonly number[], limits = {}) {
    const queue = { pending: 0, pendingBytes: 0, pendingCommands: 0 };
    const loop = new ClosedLoop(queue, { batchRequestsMax: 100, batchBytesMax: 100_000, ...limits });
    const request = { commands: [EMPTY], bytes: new Uint8Array(1_000) };
    for (const population of populations) loop.decided(Array(population).fill(request));
    return (pending: number, waitedUs = 0): number => {
      queue.pendingCommands = pending;
      return loop.waitUs({ waitedUs, instanceUs: 100 });
    };
  }
  const STEADY = [10, 10, 10, 10, 10];

  test("ends when all callers have sent again, or after the duration of one consensus round", () => {
    expect(having(STEADY)(9)).toBe(100);
    expect(having(STEADY)(10)).toBe(0);
  });

  test("gives late callers half a consensus round, which further requests do not extend", () => {
    const wait = having(STEADY);
    expect([wait(1, 90), wait(2, 130)]).toEqual([140, 140]);
  });

  test.each([
    ["request count", { batchRequestsMax: 9 }],
    ["byte", { batchBytesMax: 10_000 }],
  ])("is skipped if the batch's %s limit is too low for all callers", (_, limits) => {
    expect(having(STEADY, limits)(9)).toBe(0);
  });

  test.each([
    { back: 6, waits: 80 },
    { back: 5, waits: 4 },
  ])("precedes $waits of 80 batches if each wait brings back $back of 10 callers", ({ back, waits }) => {
    const queue = { pending: 0, pendingBytes: 0, pendingCommands: 0 };
    const loop = new ClosedLoop(queue, { batchRequestsMax: 100, batchBytesMax: 100_000 });
    let count = 0;
    for (let instance = -4; instance < 80; instance++) {
      queue.pendingCommands = 0;
      loop.decided([{ commands: Array(10).fill(EMPTY), bytes: EMPTY }]);
      queue.pendingCommands = back;
      if (loop.waitUs({ waitedUs: 0, instanceUs: 100 }) > 0) count++;
      loop.proposed();
    }
    expect(count).toBe(waits);
  });

  test("does not delay a request to an idle leader", () => {
    expect(having(STEADY)(1, 201)).toBe(0);
  });

  test("happens only if recent batches show a steady number of callers", () => {
    expect(having([10, 7, 10, 10, 3, 4, 10, 10])(9)).toBe(100);
    expect(having([10, 10, 10, 10])(9)).toBe(0);
    expect(having([...STEADY, 11])(9)).toBe(0);
    expect(having([...STEADY, 9, 9, 9])(5)).toBe(0);
  });
});
