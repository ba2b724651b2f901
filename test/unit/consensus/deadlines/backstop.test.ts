/** The backstop (protocol section 5, "The backstop"). */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Backstop, backstopUs, type Situation } from "../../../../server/consensus/deadlines/backstop.ts";

const SETTINGS = { requestTimeoutUs: 1_000_000, usPerByte: 6 };
const SMALL = { small: true, rank: 1, backlog: 1, bytes: 100, accounts: 1 };
const B_US = backstopUs(SETTINGS, SMALL);

function started(f = 1) {
  const backstop = new Backstop(SETTINGS, f);
  let nowUs = 0;
  const confirm = () => ({ request: {}, confirmedUs: nowUs, place: SMALL });
  const wait = (waiting: ReturnType<typeof confirm>[], us: number, situation: Partial<Situation> = {}): boolean => {
    nowUs += us;
    return backstop.hasExpired(waiting, { nowUs, acting: 0, allowanceUs: 0, decided: 0, provable: 0, ...situation });
  };
  const expectExpiry = (afterUs: number, situation: Partial<Situation> = {}, waiting = confirm()): void =>
    expect([afterUs - 1, 1].map((us) => wait([waiting], us, situation))).toEqual([false, true]);
  return { confirm, wait, expectExpiry };
}

describe("a request's backstop", () => {
  it("gives a leader one budget, whatever is decided and however often it returns", async () => {
    const step = fc.record({ us: fc.nat(Math.floor(B_US / 11)), acting: fc.nat(3), decided: fc.nat() });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 10 }), (steps) => {
        const { confirm, wait, expectExpiry } = started();
        const waiting = confirm();
        for (const { us, ...situation } of steps) expect(wait([waiting, confirm()], us, situation)).toBe(false);
        const usedUs = steps.reduce((sum, { us, acting }) => sum + (acting === 0 ? us : 0), 0);
        expectExpiry(B_US - usedUs, {}, waiting);
        expect([1, 0].map((acting) => wait([waiting], 0, { acting }))).toEqual([false, true]);
      }),
    );
  });

  it("allows for accounts that become urgent later, until no request waits", () => {
    const { confirm, wait, expectExpiry } = started();
    const [waiting, place] = [confirm(), { ...SMALL, accounts: 10 }];
    wait([waiting, { ...confirm(), place }], 0);
    expectExpiry(backstopUs(SETTINGS, place), {}, waiting);
    wait([], 0);
    expectExpiry(B_US);
  });

  it.each([1, 6, 1_000])(
    "allows for %i full batches, but only one for each request that may be ahead",
    (fullBatches) => {
      const { confirm, expectExpiry } = started();
      const place = { ...SMALL, accounts: 2, rank: 3, backlog: 100 };
      const waiting = { ...confirm(), place, fullBatches };
      expectExpiry(backstopUs(SETTINGS, place) + Math.min(6, fullBatches) * SETTINGS.requestTimeoutUs, {}, waiting);
    },
  );

  it("allows for two instances on slow disks and long links", () => {
    const { confirm, wait } = started();
    const waiting = [confirm()];
    expect([3 * B_US, B_US / 10].map((us) => wait(waiting, us, { allowanceUs: B_US }))).toEqual([false, true]);
  });

  it("doubles for new requests too with each leader that overruns it, although batches are decided", () => {
    const { expectExpiry } = started();
    for (let regency = 0; regency < 8; regency++)
      expectExpiry(2 ** regency * B_US, { acting: regency % 4, decided: regency });
  });

  it.each([1, 2])("does not grow for %i faulty leaders by their own overruns", (f) => {
    const { expectExpiry } = started(f);
    for (let regency = 0; regency < 8; regency++) expectExpiry(B_US, { acting: regency % f });
  });

  it("grows at most fourfold after an outage, and for a limited time", () => {
    const { confirm, wait, expectExpiry } = started();
    wait([confirm()], 1_000 * B_US);
    expectExpiry(4 * B_US, { acting: 1 });
    wait([], 28 * B_US);
    expectExpiry(B_US, { acting: 1 });
  });

  it("lets a lagging replica decide what was provable at the expiry, and no more", () => {
    const { confirm, wait } = started();
    const waiting = [confirm()];
    const hasExpired = (decided: number) => wait(waiting, B_US, { decided, provable: decided + 5 });
    expect([10, 14, 15].map(hasExpired)).toEqual([false, false, true]);
  });
});
