/** Round-trip times, measured with probes that the peer echoes immediately. */
import { expect, test } from "vitest";
import { RoundTrips } from "../../../server/health/round-trips.ts";

function measured() {
  const time = { ms: 0 };
  const trips = new RoundTrips(() => time.ms);
  /** Polls twice a second, and returns how many probes were sent. `null`: the peer does not answer. */
  const pass = (seconds: number, roundTripMs: number | null, peer = 1): number => {
    let probes = 0;
    for (const untilMs = time.ms + 1_000 * seconds; time.ms < untilMs; time.ms += 500 - (roundTripMs ?? 0)) {
      const nonce = trips.probe(peer);
      time.ms += roundTripMs ?? 0;
      if (nonce !== null) probes++;
      if (nonce !== null && roundTripMs !== null) trips.echoed(peer, nonce);
    }
    return probes;
  };
  return { time, trips, pass };
}

test("a new link's round-trip time is probed twice a second at first, then every four seconds", () => {
  const { trips, pass } = measured();
  expect([trips.milliseconds(1), trips.leastMs(1)]).toEqual([null, null]);
  expect(pass(2.5, 40)).toBe(5);
  expect([trips.milliseconds(1), trips.leastMs(1)]).toEqual([40, 40]);
  expect(pass(40, 40)).toBe(10);
});

test("the round-trip time ignores one outlier but tracks a slower link; its minimum follows within a minute", () => {
  const { trips, pass } = measured();
  pass(2, 2);
  pass(0.5, 300);
  expect(trips.milliseconds(1)).toBe(2);
  pass(12, 60);
  expect([trips.milliseconds(1), trips.leastMs(1)]).toEqual([60, 2]);
  pass(52, 60);
  expect(trips.leastMs(1)).toBe(60);
});

test("a silent or disconnected link has no round-trip time", () => {
  const { trips, pass } = measured();
  pass(3, 5, 2);
  pass(3, 5);
  pass(15, null);
  expect([trips.leastMs(1), trips.leastMs(2)]).toEqual([null, 5]);
  trips.keepOnly([1]);
  expect(trips.leastMs(2)).toBeNull();
});

test("a peer cannot fake a shorter round trip with guessed or replayed echoes", () => {
  const { time, trips } = measured();
  const [own, others] = [trips.probe(2) as number, trips.probe(1) as number];
  time.ms += 1;
  for (const guess of [0, own + 1, others]) trips.echoed(2, guess);
  expect(trips.leastMs(2)).toBeNull();
  time.ms += 79;
  trips.echoed(2, own);
  trips.probe(2);
  time.ms += 1;
  trips.echoed(2, own);
  expect([trips.leastMs(2), trips.leastMs(1)]).toEqual([80, null]);
});

test("a flood of round-trip probes gets at most ten echoes a second", () => {
  const { time, trips } = measured();
  let echoes = 0;
  for (; time.ms < 1_000; time.ms++) if (trips.mayEcho(2)) echoes++;
  expect(echoes).toBe(10);
});
