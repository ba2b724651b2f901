/** Round-trip times between two replicas whose clocks have nothing in common. */
import { expect, test } from "vitest";
import { RoundTrips } from "../../../server/health/round-trips.ts";

/** Replica 0's stamps overflow in the second second. */
function pair() {
  const time = { ms: 0 };
  const zero = new RoundTrips(() => 2 ** 32 / 1_000 - 1_300 + time.ms);
  const one = new RoundTrips(() => 77 + time.ms);
  const exchange = (oneWayMs: number): void => {
    for (const [from, sender, receiver] of [
      [0, zero, one],
      [1, one, zero],
    ] as const) {
      const timing = sender.timingFor(1 - from);
      time.ms += oneWayMs;
      receiver.received(from, timing);
      time.ms += 200;
    }
  };
  return { time, zero, one, exchange };
}

test("both ends measure the link without the time that a stamp was held, also when the stamps overflow", () => {
  const { zero, one, exchange } = pair();
  expect(zero.milliseconds(1)).toBeNull();
  exchange(20);
  for (let round = 0; round < 5; round++) {
    exchange(20);
    expect([zero.milliseconds(1), one.milliseconds(0)]).toEqual([40, 40]);
  }
});

test("one slow sample does not show, a slower link does, and a silent one has no figure", () => {
  const { time, zero, exchange } = pair();
  for (const oneWayMs of [1, 1, 1, 1, 300]) exchange(oneWayMs);
  expect(zero.milliseconds(1)).toBe(2);
  for (let round = 0; round < 10; round++) exchange(30);
  expect(zero.milliseconds(1)).toBe(60);
  time.ms += 5_001;
  expect(zero.milliseconds(1)).toBeNull();
});

test("a stamp is returned once, so a lost link leaves no old stamp for a restarted peer", () => {
  const { zero, exchange } = pair();
  exchange(1);
  expect(zero.timingFor(1).echoUs).not.toBe(0);
  expect(zero.timingFor(1)).toMatchObject({ echoUs: 0, heldUs: 0 });
});

test("a liar gets no figure below 0 or above 10 s, and changes no other link", () => {
  const { time, zero, exchange } = pair();
  exchange(5);
  const { stampUs } = zero.timingFor(2);
  time.ms += 3;
  zero.received(2, { stampUs: 1, echoUs: stampUs, heldUs: 3_001 });
  zero.received(2, { stampUs: 1, echoUs: stampUs - 10_000_000, heldUs: 0 });
  zero.received(2, { stampUs: 1, echoUs: stampUs + 4_000, heldUs: 0 });
  expect(zero.milliseconds(2)).toBeNull();
  for (let flood = 0; flood < 1_000; flood++) zero.received(2, { stampUs: 1, echoUs: stampUs, heldUs: 3_000 });
  expect([zero.milliseconds(1), zero.milliseconds(2)]).toEqual([10, 0]);
});
