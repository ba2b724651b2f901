// Tier: simulation
import { describe, expect, it } from "vitest";
import { Flow } from "../bandwidth.ts";
import { Network, type Profile, RELIABLE, type Side, Stream } from "../network.ts";
import { Scheduler } from "../scheduler.ts";
import { Trace } from "../trace.ts";

const SECOND_US = 1_000_000;

function wires(options: { profile?: Partial<Profile>; lossy?: boolean } = {}) {
  const scheduler = new Scheduler({ seed: 7, startUs: 0 });
  const trace = new Trace(scheduler, null);
  const network = new Network({ scheduler, trace, endpoints: 3 });
  network.profile = { ...RELIABLE, ...options.profile };
  const seen: string[] = [];
  const end = (side: Side) => ({
    receive: (packet: number) => seen.push(`${side} got ${packet}`),
    closed: () => seen.push(`${side} closed`),
  });
  const stream = new Stream<number>(network, {
    ends: [0, 1],
    handlers: [end(0), end(1)],
    lossy: options.lossy ?? false,
    bytesOf: (packet) => packet,
  });
  const run = (us = SECOND_US) => scheduler.run({ untilUs: scheduler.nowUs + us });
  return { scheduler, trace, network, stream, seen, run };
}

const NUMBERS = Array.from({ length: 50 }, (_, number) => number);

describe("simulated network streams", () => {
  it("deliver every packet once and in order, however much delays vary", async () => {
    const { stream, seen, run } = wires({ profile: { meanUs: 20_000, lossChance: 0.5, reorderChance: 0.5 } });
    for (const number of NUMBERS) stream.send(0, number);
    await run();
    expect(seen).toEqual(NUMBERS.map((number) => `1 got ${number}`));
  });

  it("drop, duplicate and reorder packets if they are marked as lossy", async () => {
    const profile = { meanUs: 5_000, lossChance: 0.2, duplicateChance: 0.2, reorderChance: 0.3 };
    const { stream, seen, run, trace } = wires({ profile, lossy: true });
    for (const number of NUMBERS) stream.send(0, number);
    await run();
    const lost = trace.counts.get("fault: lost packet") ?? 0;
    const doubled = trace.counts.get("fault: duplicated packet") ?? 0;
    expect(lost).toBeGreaterThan(0);
    expect(doubled).toBeGreaterThan(0);
    expect(seen).toHaveLength(NUMBERS.length - lost + doubled);
    expect(seen).not.toEqual([...seen].sort((a, b) => Number(a.slice(6)) - Number(b.slice(6))));
  });

  it("buffer packets on a blocked path, and deliver them in order when it is unblocked", async () => {
    const { network, stream, seen, run } = wires();
    const release = network.block([[0, 1]], 10 * SECOND_US);
    stream.send(0, 1);
    stream.send(1, 2);
    await run();
    stream.send(0, 3);
    expect(seen).toEqual(["0 got 2"]);
    release();
    await run();
    expect(seen).toEqual(["0 got 2", "1 got 1", "1 got 3"]);
  });

  it("close at both ends when a path stays blocked past its timeout", async () => {
    const { network, stream, seen, run } = wires();
    network.block([[0, 1]], SECOND_US / 2);
    stream.send(0, 1);
    await run();
    expect([...seen].sort()).toEqual(["0 closed", "1 closed"]);
    expect(stream.whole).toBe(false);
  });

  it("lose all packets in flight when they break", async () => {
    const { stream, seen, run } = wires();
    stream.send(0, 1);
    stream.send(1, 2);
    stream.break();
    stream.send(0, 3);
    await run();
    expect([...seen].sort()).toEqual(["0 closed", "1 closed"]);
  });

  it("deliver packets in flight at a close only if the linger option is set", async () => {
    for (const linger of [true, false]) {
      const { stream, seen, run } = wires();
      stream.send(0, 1);
      stream.end(0, { linger });
      await run();
      expect(seen).toEqual(linger ? ["1 got 1", "1 closed"] : ["1 closed"]);
    }
  });

  it("delay packets on a clogged path, in one direction only", async () => {
    const { network, scheduler, stream, seen, run } = wires();
    network.clog(0, 1, 5 * SECOND_US);
    stream.send(0, 1);
    stream.send(1, 2);
    await run();
    expect(seen).toEqual(["0 got 2"]);
    await run(5 * SECOND_US);
    expect(seen).toEqual(["0 got 2", "1 got 1"]);
    expect(scheduler.nowUs).toBe(6 * SECOND_US);
  });

  it("deliver packets again once the network is healed", async () => {
    const { network, stream, seen, run } = wires({ profile: { breakChance: 1 } });
    network.block(
      [
        [0, 1],
        [1, 0],
      ],
      10 * SECOND_US,
    );
    network.heal();
    stream.send(0, 1);
    await run();
    expect(seen).toEqual(["1 got 1"]);
    expect(network.open(0, 1)).toBe(true);
  });
});

describe("a simulated bandwidth limit", () => {
  it("is shared fairly among flows, and the share that a slow receiver leaves unused goes to the others", async () => {
    const { network, scheduler, run } = wires();
    const { bandwidth } = network;
    bandwidth.limit(0, 40);
    bandwidth.limit(1, 8);
    const seconds: number[] = [];
    const send = (to: number, bytes: number): void =>
      bandwidth.send(new Flow(0, to), bytes, () => seconds.push(scheduler.nowUs / SECOND_US));
    send(2, 2e6);
    send(2, 6e6);
    send(1, 3e6);
    await run(5 * SECOND_US);
    expect(seconds).toEqual([1, 2, 3]);
  });

  it("queues a small packet behind a large one, in that direction only", async () => {
    const { network, stream, seen, run } = wires();
    network.bandwidth.limit(0, 8);
    stream.send(0, 1_900_000);
    stream.send(0, 1);
    stream.send(1, 2);
    await run();
    expect(seen).toEqual(["0 got 2"]);
    expect(stream.queuedBytes(0)).toBeGreaterThan(700_000);
    await run();
    expect(seen).toEqual(["0 got 2", "1 got 1900000", "1 got 1"]);
    expect(stream.queuedBytes(0)).toBe(0);
  });
});
