// Tier: slow-unit
/** What a cluster's request queues promise under load (protocol section 8), in the virtual time of `queue-model.ts`. */
import { beforeAll, describe, expect, it } from "vitest";
import { variants } from "../../../support/soak.ts";
import { type Load, type ModelOptions, QueueModel } from "./queue-model.ts";

/** About 4,400 small requests a second at most. */
const MACHINE = { instanceUs: 10_000, usPerCost: 0.2 };
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const percentile = (sorted: readonly number[], share: number): number => sorted[Math.floor(sorted.length * share)] ?? 0;

function each(count: number, load: Load): Load[] {
  return Array.from({ length: count }, () => load);
}

function run(clients: Load[], options: Partial<ModelOptions> = {}) {
  return new QueueModel({ ...MACHINE, seconds: 4, clients, ...options }).run();
}

describe("the request queues of an overloaded cluster", () => {
  let saturated: ReturnType<typeof run>;
  let overload: Load[];
  let overloaded: ReturnType<typeof run>;
  beforeAll(() => {
    saturated = run(each(8, { type: "closed", underWay: 32, bytes: 100 }));
    overload = each(8, { type: "open", perSecond: (2 * sum(saturated.served)) / 8, bytes: 100 });
    overloaded = run(overload);
  });

  it("at twice the saturation load, goodput holds, latency stays bounded and few requests are forwarded", () => {
    const peak = sum(saturated.served);
    expect(sum(overloaded.served)).toBeGreaterThan(0.9 * peak);
    const p99 = percentile(overloaded.latenciesUs, 0.99);
    expect(p99).toBeLessThan(5 * percentile(saturated.latenciesUs, 0.99));
    expect(overloaded.pendingMax).toBeLessThan(2_000);
    // Replicas admit nearly the same requests. Of the others, only an account's oldest is forwarded.
    expect(overloaded.forwarded).toBeLessThan(0.02 * 4 * sum(overloaded.served));
  });

  it("at twice the saturation load, goodput holds even if the leader proposes only requests that others have", () => {
    const cautious = run(overload, { cautious: true });
    expect(sum(cautious.served)).toBeGreaterThan(0.9 * sum(overloaded.served));
    expect(cautious.forwarded).toBeLessThan(0.02 * 4 * sum(cautious.served));
    expect(cautious.passedOver).toBe(false);
    const withoutOne = run(overload, { cautious: true, dead: 3 });
    expect(sum(withoutOne.served), "with one replica down, all others must have each request").toBeGreaterThan(
      0.9 * sum(cautious.served),
    );
  });

  const floods: readonly (readonly [string, Load])[] = [
    ["small requests", { type: "open", perSecond: 8_000, bytes: 100 }],
    ["large requests", { type: "open", perSecond: 200, bytes: 256 * 1024 }],
    ["large results", { type: "open", perSecond: 200, bytes: 100, resultBytes: 1024 * 1024 }],
  ];
  for (const [name, flood] of floods) {
    for (const underWay of variants([8], [1])) {
      it(`ten clients with ${underWay} request(s) in flight each keep 80% of their throughput during a flood of ${name}`, () => {
        const polite = each(10, { type: "closed", underWay, bytes: 100 });
        const alone = run(polite).served;
        const beside = run([...polite, flood]).served;
        expect(sum(beside.slice(0, 10))).toBeGreaterThan(0.8 * sum(alone));
        polite.forEach((_, client) => {
          expect(beside[client]).toBeGreaterThan(0.7 * (alone[client] ?? 0));
        });
        expect(beside.at(-1), "the flooding client is not starved").toBeGreaterThan(1);
      });
    }
  }

  it("the leader is not blamed for skipping requests when other clients overtake a flooding client's backlog", () => {
    const polite = each(30, { type: "closed", underWay: 8, bytes: 100 });
    const { passedOver } = run([...polite, { type: "open", perSecond: 8_000, bytes: 100 }], {
      requestTimeoutMs: 200,
    });
    expect(passedOver).toBe(false);
  });

  it("the leader is not blamed for skipping requests when it throttles a client with large results", () => {
    for (const others of variants([1], [0, 5])) {
      const polite = each(others, { type: "closed", underWay: 1, bytes: 100 });
      const greedy: Load = { type: "closed", underWay: 64, bytes: 100, resultBytes: 1024 * 1024 };
      expect(run([...polite, greedy], { seconds: 20 }).passedOver).toBe(false);
    }
  });

  it("a hundred large requests of one client are all accepted", () => {
    const { pendingMax, served } = run([{ type: "closed", underWay: 100, bytes: 65_536 }], { seconds: 10 });
    expect(pendingMax).toBeGreaterThanOrEqual(100);
    expect(sum(served)).toBeGreaterThan(250);
  });

  it("requests that reach only the followers are forwarded and served", () => {
    const polite = each(4, { type: "closed", underWay: 1, bytes: 100 });
    const reaches = (client: number): readonly number[] => (client === 0 ? [1, 2, 3] : [0, 1, 2, 3]);
    const { served, forwarded } = run(polite, { reaches, requestTimeoutMs: 100 });
    expect(served[0]).toBeGreaterThan(3);
    expect(forwarded).toBeGreaterThan(3);
  });
});
