import { expect, test } from "vitest";
import { SessionNumbers } from "../../../../client/requests/session-opening.ts";
import { FakeClock } from "../fake-replicas.ts";

const MINUTE_US = 60_000_000;

test("the SDK's clock-based session numbers keep increasing if the clock is set back by 16 minutes", () => {
  const clock = new FakeClock();
  const numbers = new SessionNumbers();
  const first = numbers.next(clock, 0, 16 * 60_000);
  expect(numbers.next(clock)).toBe(first + 1);
});

test("after replicas reject a clock-based session number as too far ahead, the SDK's next one follows its clock again", () => {
  const clock = new FakeClock();
  const numbers = new SessionNumbers();
  numbers.next(clock, 0, 16 * 60_000);
  numbers.refusedAsAhead();
  expect(Math.abs(numbers.next(clock) - clock.wallMs() * 1_000)).toBeLessThan(MINUTE_US);
});
