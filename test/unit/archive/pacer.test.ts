import { expect, it } from "vitest";
import { Pacer, QUARTER_DUTY } from "../../../server/archive/pacer.ts";

/** The share of the time that a scan gets, if each pause ends `lateUs` late. */
async function measureShare(busy: boolean, lateUs: number) {
  let us = 0;
  const at = (dueUs: number, then: () => void) => {
    us = dueUs + lateUs;
    then();
    return () => {};
  };
  const clock = { nowUs: () => us, at, defer: (then: () => void) => at(us, then) };
  const pacer = new Pacer({ clock, busy: () => busy, duty: QUARTER_DUTY });
  for (let entry = 0; entry < 100_000; entry++) {
    us += 4;
    if (pacer.endsSlice(10)) await pacer.rest();
  }
  return 400_000 / us;
}

it("does not pause while no request waits", async () => {
  expect(await measureShare(false, 0)).toBe(1);
});

it("leaves three quarters of the time to waiting requests", async () => {
  expect(await measureShare(true, 0)).toBeCloseTo(0.25, 2);
});

it("lengthens its slices when the event loop is saturated", async () => {
  expect(await measureShare(true, 10_000)).toBeGreaterThan(0.15);
});
