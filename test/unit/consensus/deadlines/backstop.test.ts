/** The backstop, and the longest wait that follows from it (protocol section 5, "The backstop"). */
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { QUEUE_SMALL_ASSURED, REQUEST_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { Backstop, backstopUs } from "../../../../server/consensus/deadlines/backstop.ts";
import { TIMES_T } from "../../../../server/consensus/deadlines/timing.ts";

const SETTINGS = { requestTimeoutUs: 1_000_000, usPerByte: 6 };
const SMALL = { small: true, rank: 1, backlog: 1, bytes: 100, accounts: 1 };
const B_US = backstopUs(SETTINGS, SMALL);
const CURRENT = { decided: 0, provable: 0 };

function confirmedAt(confirmedUs: number) {
  return { request: {}, confirmedUs, place: SMALL };
}

function started(): Backstop {
  const backstop = new Backstop(SETTINGS, { f: 1, leader: 0 });
  backstop.hasExpired([], 0, CURRENT);
  return backstop;
}

function expectExpiryAt(backstop: Backstop, waiting: ReturnType<typeof confirmedAt>, atUs: number): void {
  expect([atUs - 1, atUs].map((nowUs) => backstop.hasExpired([waiting], nowUs, CURRENT))).toEqual([false, true]);
}

describe("a request's backstop", () => {
  it("expires at the time that was first computed, whatever the later inputs are", () => {
    const place = fc.record({
      small: fc.boolean(),
      rank: fc.nat(),
      backlog: fc.nat(),
      bytes: fc.nat(),
      accounts: fc.nat(),
    });
    const later = fc.record({
      atUs: fc.nat(Math.floor(B_US) - 1),
      confirmedUs: fc.nat(),
      place,
      decides: fc.boolean(),
      ahead: fc.nat(),
    });
    fc.assert(
      fc.property(fc.array(later), (inputs) => {
        const [backstop, waiting] = [started(), confirmedAt(0)];
        backstop.hasExpired([waiting], 0, CURRENT);
        for (const { atUs, decides, ahead, ...changed } of inputs.sort((a, b) => a.atUs - b.atUs)) {
          if (decides) backstop.decided();
          Object.assign(waiting, changed);
          backstop.hasExpired([{ ...changed, request: {} }], atUs, CURRENT);
          expect(backstop.hasExpired([waiting], atUs, { decided: 0, provable: ahead })).toBe(false);
        }
        expectExpiryAt(backstop, waiting, B_US);
      }),
    );
  });

  it("starts again in a new regency, and doubles only if it has expired", () => {
    const [backstop, waiting] = [started(), confirmedAt(0)];
    backstop.hasExpired([waiting], 0, CURRENT);
    backstop.regencyInstalled(5, 1);
    expectExpiryAt(backstop, waiting, 5 + B_US);
    backstop.regencyInstalled(2 * B_US, 2);
    expectExpiryAt(backstop, confirmedAt(0), 3 * B_US);
    expectExpiryAt(backstop, waiting, 4 * B_US);
  });

  it("gives a returning leader only the time that it had left, until it has expired under more than f leaders", () => {
    const [backstop, waiting] = [started(), confirmedAt(0)];
    backstop.hasExpired([waiting], 0, CURRENT);
    backstop.regencyInstalled(1_000, 1);
    backstop.hasExpired([waiting], 1_000, CURRENT);
    backstop.regencyInstalled(1_005, 0);
    expectExpiryAt(backstop, waiting, B_US + 5);
    for (const atUs of [B_US + 10, B_US + 20]) {
      backstop.regencyInstalled(atUs, 0);
      expectExpiryAt(backstop, waiting, atUs);
    }
    backstop.regencyInstalled(2 * B_US, 1);
    expectExpiryAt(backstop, waiting, 3 * B_US - 5);
    backstop.regencyInstalled(3 * B_US, 0);
    expectExpiryAt(backstop, waiting, 7 * B_US);
  });

  it("doubles for new requests too after more stalled regencies than one faulty member can cause", () => {
    const backstop = started();
    for (let regency = 1; regency <= 4; regency++) {
      expectExpiryAt(backstop, confirmedAt(0), regency * B_US);
      backstop.regencyInstalled(regency * B_US, regency % 4);
    }
    expectExpiryAt(backstop, confirmedAt(0), 6 * B_US);
    backstop.decided();
    expectExpiryAt(backstop, confirmedAt(0), 5 * B_US);
  });

  it("does not double after regencies in which no request waited", () => {
    const backstop = started();
    for (let regency = 1; regency <= 8; regency++) backstop.regencyInstalled(0, regency % 4);
    expectExpiryAt(backstop, confirmedAt(0), B_US);
  });

  it("lets a lagging replica decide what was provable at the expiry, and no more", () => {
    const [backstop, waiting] = [started(), confirmedAt(0)];
    const hasExpired = (decided: number) => backstop.hasExpired([waiting], B_US, { decided, provable: decided + 5 });
    expect([10, 14, 15].map(hasExpired)).toEqual([false, false, true]);
  });
});

it("the formula for the longest wait gives the bounds of the guarantees for ten accounts, an administrator and a member", () => {
  const M_S = (REQUEST_BYTES_MAX * SETTINGS.usPerByte) / 1e6;
  const seconds = (small: boolean, rank: number, bytes: number): number => {
    const [client, confirmation] = small ? [1, TIMES_T.forwardAll] : [37, TIMES_T.forwardAll + M_S];
    return client + confirmation + backstopUs(SETTINGS, { small, rank, backlog: rank, bytes, accounts: 12 }) / 1e6 + 5;
  };
  expect(seconds(true, QUEUE_SMALL_ASSURED, 1_399)).toBeLessThanOrEqual(30);
  expect(seconds(false, 1, 301_000)).toBeLessThanOrEqual(120);
});
