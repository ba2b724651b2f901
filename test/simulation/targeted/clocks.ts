/**
 * Clocks that jump by hours, and a leader that lies about the time (protocol section 4, "Agreed time" and "Clocks"):
 * every request is executed, whatever the clocks show, and agreed time stays where correct clocks and their limits
 * allow it.
 */
import { Stall, Violation } from "../contract.ts";
import { Stage } from "./stage.ts";

const HOUR_MS = 3_600_000;
const CLOCK_DRIFT_MS = 5_000;
const REQUESTS = 12;
const PUSHES = 150;
/** The request of a client may have to wait for what its results before it cost. */
const PASS_MS_MAX = 6_000;

function sizesOf(seed: number) {
  const [n, mode] = ([4, 7, 3] as const).map((size) => [size, size === 3 ? "cft" : "bft"] as const)[seed % 3] ?? [
    4,
    "bft",
  ];
  return { n, mode } as const;
}

function agreedMs(stage: Stage): number {
  return Math.max(...stage.correct.map((id) => stage.replica(id).core.state.lastDecided.timestampMs));
}

/** One request after the other, each executed everywhere before the next one. */
function serve(stage: Stage): void {
  for (let count = 0; count < REQUESTS; count++) {
    const { key } = stage.request();
    const served = (): boolean => stage.correct.every((id) => stage.replica(id).executedKeys.has(key));
    for (let passedMs = 0; !served(); passedMs += 60) {
      if (passedMs > PASS_MS_MAX) throw new Stall("a request waits though nothing is wrong but clocks");
      stage.pass(60);
    }
  }
}

/** All clocks are ahead for a while, by minutes or hours, and are set right. Sometimes all machines restart then. */
export function clocksSetBack(seed: number): void {
  const stage = new Stage({ seed, ...sizesOf(seed) });
  const { cluster, correct, random } = stage;
  const aheadMs = Math.round(random.next() * 10 * HOUR_MS);
  for (const id of correct) stage.replica(id).skewMs = aheadMs;
  serve(stage);
  for (const id of correct) stage.replica(id).skewMs = 0;
  if (random.chance(0.3)) {
    for (const id of correct) cluster.stopCleanly(id);
    for (const id of correct) cluster.restart(id);
  }
  const beforeMs = agreedMs(stage);
  serve(stage);
  if (agreedMs(stage) <= beforeMs)
    throw new Violation("time", "agreed time stands still while it is ahead of the clocks");
}

/** Clocks jump both ways: one, f, or all of them, each by itself. */
export function clocksJumpBothWays(seed: number): void {
  const stage = new Stage({ seed, ...sizesOf(seed) });
  const { correct, random, cluster } = stage;
  const jumping = random.pick([1, cluster.view.f, correct.length]);
  // So that no clock shows a time before 1970.
  for (const id of correct) stage.replica(id).skewMs = 100 * HOUR_MS;
  serve(stage);
  for (let jump = 0; jump < 3; jump++) {
    for (const id of correct.slice(0, jumping)) {
      stage.replica(id).skewMs = Math.round((100 + (random.next() * 2 - 1) * 10) * HOUR_MS);
    }
    serve(stage);
  }
}

/** The leader adds to the time in every batch, with the votes of all liars. */
export function leaderPushesTime(seed: number): void {
  const n = [4, 7][seed % 2] as number;
  const liars = Array.from({ length: Math.floor((n - 1) / 3) }, (_, at) => at);
  const stage = new Stage({ seed, n, liars });
  const { correct, cluster, random } = stage;
  const stepMs = random.pick([10, 500, 1_000, CLOCK_DRIFT_MS]);
  const aheadMs = random.pick([0, HOUR_MS]);
  for (const id of correct) stage.replica(id).skewMs = aheadMs;
  stage.pass(2_000);
  const decided = (): number => Math.max(...correct.map((id) => stage.decided(id)));
  const push = (): void => {
    const instance = decided() + 1;
    const batch = stage.batch(instance, Math.max(agreedMs(stage), stage.wallMs + aheadMs) + stepMs, []);
    const place = { view: cluster.view.id, regency: 0, instance };
    stage.lie(0, correct, { type: "PROPOSE", ...place, batch: batch.bytes, envelopes: [] });
    for (let round = 0; round < 2; round++) {
      stage.support(0, batch, correct);
      stage.deliver({ types: ["WRITE", "ACCEPT"] });
    }
    cluster.tick(2_000);
  };
  push();
  for (const id of correct) stage.replica(id).skewMs = 0;
  const limitMs = stage.wallMs + aheadMs + CLOCK_DRIFT_MS;
  const fromUs = cluster.nowUs;
  for (let count = 0; count < PUSHES; count++) push();
  const passedMs = (cluster.nowUs - fromUs) / 1_000;
  if (agreedMs(stage) > limitMs + passedMs)
    throw new Violation("time", "a leader pushed agreed time ahead of all clocks");
  stage.request();
  stage.live();
}
