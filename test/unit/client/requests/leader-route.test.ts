// Tier: slow-unit
/**
 * Requests that go only to the leader, which replies for a quorum (protocol section 3, "Collected replies"), against
 * fake replicas in fake time. Whatever the leader does, the result is correct and its delay is bounded.
 */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Kv } from "../../../../client/kv/kv.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { COLLECTOR } from "../../../../protocol/ordering/request.ts";
import { encodeCommand } from "../../../../protocol/store/commands.ts";
import { searched, variants } from "../../../support/soak.ts";
import { behaviours, type Collected, type FakeClock, type FakeCluster, type FakeReplica } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf, type Fixture } from "../fixture.ts";
import { LARGE } from "../received.ts";

/** A client whose keys are known and whose latency is sampled, so its next request may go only to the leader. */
async function connectedToLeader(options: Parameters<typeof connected>[0] = {}): Promise<Fixture> {
  const fixture = await connected({
    ...options,
    prepare: (cluster) => {
      cluster.regency = 0;
      options.prepare?.(cluster);
    },
  });
  await sampled(fixture);
  return fixture;
}

async function sampled({ clock, cluster, kv }: Fixture): Promise<void> {
  for (let at = 0; at < 2; at++) await awaitResult(clock, kv.put("warm", `${at}`), 1_000);
  clearReceived(cluster);
}

function clearReceived(cluster: FakeCluster): void {
  for (const { received } of cluster.replicas) received.length = 0;
}

const isAlone = ({ envelope }: FakeReplica["received"][number]): boolean => envelope.replier === COLLECTOR;

/** The client distrusts a leader after at most this many consecutive faults. */
const FAULTS = 4;

/** The number of leader-only requests that each replica received. */
const alone = (cluster: FakeCluster): number[] =>
  cluster.replicas.map(({ received }) => received.filter(isAlone).length);

/** How many frames with requests each replica got. */
const frames = (cluster: FakeCluster): number[] => cluster.replicas.map(({ received }) => received.length);

/** Sends a write, which must be answered without delay, and returns where it went. */
async function next({ clock, cluster, kv }: Fixture): Promise<"leader" | "all"> {
  clearReceived(cluster);
  await awaitResult(clock, kv.put("next", "v"));
  const sent = frames(cluster);
  const toLeader = sent.reduce((sum, count) => sum + count) === 1 && alone(cluster).includes(1);
  if (!toLeader) expect(sent.every((count) => count === 1)).toBe(true);
  return toLeader ? "leader" : "all";
}

/** Each write was executed once, and nothing else was. */
function expectOnce(cluster: FakeCluster): void {
  expect(new Set(cluster.executed.map(({ digest }) => digest)).size).toBe(cluster.executed.length);
  expect(cluster.faults).toEqual([]);
}

async function writes({ clock, kv }: { clock: FakeClock; kv: Kv<string> }, count: number, ms = 0): Promise<void> {
  for (let at = 0; at < count; at++) await awaitResult(clock, kv.put(`k${at}`, "v"), ms);
}

describe("a client that sends requests only to the leader, which relays the replies", () => {
  test("sends one frame for a write or a read through consensus, while quorum reads go to all replicas", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
    expect([frames(cluster), alone(cluster)]).toEqual([
      [1, 0, 0, 0],
      [1, 0, 0, 0],
    ]);
    expect((await awaitResult(clock, kv.get("a", { ordered: true })))?.value).toBe("1");
    expect(alone(cluster)).toEqual([2, 0, 0, 0]);
    await awaitResult(clock, kv.get("a"));
    expect(frames(cluster)).toEqual([3, 1, 1, 1]);
    expectOnce(cluster);
  });

  test("gets a large result without contacting the followers", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    await awaitResult(clock, kv.put("a", LARGE));
    expect((await awaitResult(clock, kv.get("a", { ordered: true })))?.value).toBe(LARGE);
    expect(frames(cluster)).toEqual([2, 0, 0, 0]);
  });

  test("gets DEADLINE for an expired write without a resend, and keeps trusting the leader", async () => {
    const fixture = await connectedToLeader();
    const { clock, cluster, kv } = fixture;
    cluster.paused = true;
    const late = kv.put("a", "1", { deadlineMs: clock.wallMs() + 10 });
    late.catch(() => undefined);
    await clock.advance(20);
    cluster.resume();
    expect(await errorOf(clock, late)).toMatchObject({ code: "DEADLINE" });
    expect(frames(cluster)).toEqual([1, 0, 0, 0]);
    expect(await next(fixture), "an honest leader stays trusted").toBe("leader");
  });

  test("sends to all replicas instead if the caller wants each replica's reply or all results in full", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    const command = Uint8Array.from(encodeCommand({ type: "get", key: utf8("a") }));
    await awaitResult(clock, kv.service.invokeOrdered(command));
    const heard: number[] = [];
    await awaitResult(
      clock,
      kv.service.invokeOrderedHashed(command, { onReply: ({ replica }) => heard.push(replica) }),
    );
    expect(frames(cluster)).toEqual([2, 2, 2, 2]);
    expect(heard.length).toBeGreaterThanOrEqual(3);
    await awaitResult(clock, kv.service.invokeOrderedHashed(command));
    expect(frames(cluster)).toEqual([3, 2, 2, 2]);
  });

  test("sends signed requests to all replicas instead", async () => {
    const fixture = await connectedToLeader({ signed: true });
    expect(await next(fixture)).toBe("all");
  });
});

describe("a client that checks the replies relayed by the leader", () => {
  type Fault = Partial<Pick<FakeReplica, "behaviour" | "collecting">>;
  const macs = (others: (honest: Collected["others"]) => Collected["others"]): Fault => ({
    collecting: (honest) => ({ own: honest.own, others: others(honest.others) }),
  });
  test.each<[string, Fault]>([
    [
      "forges the followers' MACs",
      macs((others) => others.map(({ replica }) => ({ replica, mac: new Uint8Array(16).fill(7) }))),
    ],
    ["omits a follower's MAC", macs((others) => others.slice(1))],
    ["includes one follower's MAC twice", macs((others) => [...others.slice(1), ...others.slice(1)])],
    [
      "passes off one replica's MAC as another's",
      macs((others) => others.map(({ replica }) => ({ ...others[0], replica }) as never)),
    ],
    ["claims that the result is no longer cached", { behaviour: behaviours.gone }],
    ["withholds the result", { behaviour: behaviours.withholding }],
    ["sends a result that does not match its digest", { behaviour: behaviours.wrongBody }],
    ["sends a false result", { behaviour: behaviours.wrongResult }],
  ])("resends to all replicas at once, and later bypasses the leader, if the leader %s", async (_, fault) => {
    const fixture = await connectedToLeader();
    const { clock, cluster, kv } = fixture;
    Object.assign(cluster.leader, fault);
    expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
    expect(alone(cluster)).toEqual([1, 0, 0, 0]);
    expect(frames(cluster)).toEqual([2, 1, 1, 1]);
    expect((await awaitResult(clock, kv.get("a", { ordered: true })))?.value).toBe("1");
    await writes({ clock, kv }, FAULTS);
    cluster.leader.behaviour = null;
    cluster.leader.collecting = null;
    expect(await next(fixture), "it is not asked alone again").toBe("all");
    expectOnce(cluster);
  });

  test("marks the leader as faulty and still completes the write if its own reply names another replica", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    cluster.leader.behaviour = (honest) => ({ ...honest, replica: 1 });
    expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
    expect(kv.replicas().map(({ faults }) => faults)).toEqual([1, 0, 0, 0]);
    expectOnce(cluster);
  });

  test("resends to all replicas if a follower's MAC is wrong", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    cluster.replica(1).behaviour = behaviours.wrongMac;
    expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
    expect(frames(cluster)).toEqual([2, 1, 1, 1]);
    expectOnce(cluster);
  });

  test("needs no resend if one follower is silent", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    cluster.replica(1).behaviour = behaviours.silent;
    await awaitResult(clock, kv.put("a", "1"));
    expect(frames(cluster)).toEqual([1, 0, 0, 0]);
  });
});

describe("a client that sends requests only to the leader", () => {
  /** The leader ignores `FAULTS` consecutive requests. */
  async function keepsSilent({ clock, cluster, kv }: Fixture): Promise<void> {
    cluster.leader.behaviour = behaviours.silent;
    const written: Promise<unknown>[] = [];
    for (let at = 0; at < FAULTS; at++) {
      written.push(kv.put(`k${at}`, "v"));
      await clock.settle();
    }
    await awaitResult(clock, Promise.all(written), 400);
    cluster.leader.behaviour = null;
  }

  test("falls back to all replicas if the leader is silent, and bypasses it for 10 s, doubling each time", async () => {
    const fixture = await connectedToLeader();
    const { clock, cluster } = fixture;
    for (const distrustMs of [10_000, 20_000, 40_000]) {
      clearReceived(cluster);
      const startMs = clock.now;
      await keepsSilent(fixture);
      expect(alone(cluster)).toEqual([FAULTS, 0, 0, 0]);
      const foundMs = clock.now;
      expect(foundMs - startMs).toBeLessThanOrEqual(300);
      // Keep sending requests, or the idle connection would count as lost.
      while (clock.now < foundMs + distrustMs - 2_000) {
        expect(await next(fixture)).toBe("all");
        await clock.advance(2_000);
      }
      expect(await next(fixture)).toBe("all");
      await clock.advance(2_000);
      expect(await next(fixture), "a sample").toBe("all");
      expect(await next(fixture)).toBe("leader");
    }
    await clock.advance(500_000);
    await sampled(fixture);
    await keepsSilent(fixture);
    await clock.advance(10_000);
    await sampled(fixture);
    expect(await next(fixture), "after a long time without fault it begins with 10 s again").toBe("leader");
    expectOnce(cluster);
  });

  test.each(variants([140], [20, 190]))(
    "notices that the leader delays every reply by %i ms, and sends most requests to all replicas instead",
    async (delayMs) => {
      const { clock, cluster, kv } = await connectedToLeader();
      cluster.leader.behaviour = behaviours.delayed(delayMs);
      await writes({ clock, kv }, 200, 600);
      const [slow = 0] = alone(cluster);
      expect(slow).toBeGreaterThan(0);
      expect(slow).toBeLessThanOrEqual(40);
      expectOnce(cluster);
    },
  );

  test.each(variants([20], [1, 100]))(
    "keeps doing so if the leader drops a single one of 200 requests (number %i)",
    async (late) => {
      const { clock, cluster, kv } = await connectedToLeader();
      for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(1);
      let taken = 0;
      cluster.leader.behaviour = (honest, _, { received }) => {
        const last = received.at(-1);
        return last && isAlone(last) && ++taken === late ? null : { ...honest, delayMs: 1 };
      };
      await writes({ clock, kv }, 200, 600);
      expect(taken).toBeGreaterThan(180);
    },
  );

  test("limits the total delay from a leader that drops every tenth request", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    let taken = 0;
    cluster.leader.behaviour = (honest, _, { received }) => {
      const last = received.at(-1);
      return last && isAlone(last) && ++taken % 10 === 0 ? null : honest;
    };
    const startMs = clock.now;
    await writes({ clock, kv }, 1_000, 600);
    expect(clock.now - startMs).toBeLessThan(6_000);
  });

  test("keeps doing so if all replicas slow down equally", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    const slower = (delayMs: number) => {
      for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(delayMs);
    };
    slower(5);
    await writes({ clock, kv }, 200, 600);
    slower(50);
    clearReceived(cluster);
    await writes({ clock, kv }, 200, 600);
    const [few = 0] = alone(cluster);
    expect(few).toBeGreaterThan(150);
  });

  test("adapts its timeout to a slow cluster, and then sends each request only once", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(300);
    await writes({ clock, kv }, 60, 600);
    clearReceived(cluster);
    await writes({ clock, kv }, 40, 600);
    const [leader, ...others] = frames(cluster);
    expect(leader).toBe(40);
    for (const samples of others) expect(samples).toBeLessThan(6);
    expectOnce(cluster);
  });

  const delayAll = (cluster: FakeCluster, delayMs: number): void => {
    for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(delayMs);
  };

  test.each(variants([300], [800]))(
    "sends eight requests to all replicas when every replica slows down to %i ms, then uses only the leader again",
    async (delayMs) => {
      const { clock, cluster, kv } = await connectedToLeader();
      delayAll(cluster, delayMs);
      await writes({ clock, kv }, 9, delayMs + 100);
      expect(alone(cluster)[0], "only the first one, which was late").toBe(1);
      clearReceived(cluster);
      await writes({ clock, kv }, 30, delayMs + 100);
      expect(frames(cluster)).toEqual([30, 0, 0, 0]);
      expectOnce(cluster);
    },
  );

  test("switches to sending each request once to all replicas if the latency exceeds a second", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    delayAll(cluster, 1_200);
    await writes({ clock, kv }, 20, 1_300);
    clearReceived(cluster);
    await writes({ clock, kv }, 10, 1_300);
    expect(frames(cluster)).toEqual([10, 10, 10, 10]);
  });

  test("waits at most a second for a silent leader that has inflated the latency estimate", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    delayAll(cluster, 800);
    await writes({ clock, kv }, 20, 900);
    delayAll(cluster, 0);
    (cluster.replicas[0] as FakeReplica).behaviour = behaviours.silent;
    clearReceived(cluster);
    await awaitResult(clock, kv.put("a", "v"), 1_000);
    expect(alone(cluster)).toEqual([1, 0, 0, 0]);
  });

  test("resends a small request every second, despite backoff, once some replicas have answered but no quorum", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    for (const replica of cluster.replicas.slice(0, 2)) replica.behaviour = behaviours.silent;
    const put = kv.put("a", "v", { timeoutMs: 60_000 });
    await clock.advance(20_000);
    clearReceived(cluster);
    await clock.advance(10_000);
    expect(frames(cluster)[1]).toBeGreaterThanOrEqual(10);
    delayAll(cluster, 0);
    await awaitResult(clock, put, 1_000);
  });

  test("keeps doing so through repeated brief slowdowns of all replicas", async () => {
    const fixture = await connectedToLeader();
    const { clock, cluster, kv } = fixture;
    for (let round = 0; round < 2 * FAULTS; round++) {
      delayAll(cluster, 1_500);
      await writes({ clock, kv }, 3, 2_000);
      delayAll(cluster, 0);
      await writes({ clock, kv }, 1);
      expect(await next(fixture)).toBe("leader");
    }
  });

  test("falls back from a silent leader within 300 ms, even if the connection's first requests were slow", async () => {
    const { clock, cluster, kv } = await connected({ prepare: (made) => Object.assign(made, { regency: 0 }) });
    delayAll(cluster, 400);
    await writes({ clock, kv }, 2, 500);
    delayAll(cluster, 0);
    await writes({ clock, kv }, 30);
    cluster.leader.behaviour = behaviours.silent;
    await awaitResult(clock, kv.put("a", "1"), 300);
  });

  test.each(variants([50], [20, 150]))(
    "is delayed by at most a second in total if a leader that was fast starts delaying replies by %i ms",
    async (delayMs) => {
      const fixture = await connectedToLeader();
      const { clock, cluster, kv } = fixture;
      delayAll(cluster, 2);
      await writes({ clock, kv }, 300, 10);
      cluster.leader.behaviour = behaviours.delayed(delayMs);
      clearReceived(cluster);
      await writes({ clock, kv }, 200, 200);
      const [slow = 0] = alone(cluster);
      expect(slow * delayMs).toBeLessThanOrEqual(1_000);
    },
  );

  test("does so with a new leader although it bypassed the previous, slow one", async () => {
    const fixture = await connectedToLeader();
    const { clock, cluster, kv } = fixture;
    cluster.leader.behaviour = behaviours.delayed(140);
    await writes({ clock, kv }, 30, 600);
    cluster.lead(1);
    clearReceived(cluster);
    await writes({ clock, kv }, 60);
    expect(alone(cluster)[1]).toBeGreaterThan(55);
    expect(await next(fixture)).toBe("leader");
  });

  test("uses a small request, not a large one, for its periodic latency probe to all replicas", async () => {
    const fixture = await connectedToLeader();
    const { clock, cluster, kv } = fixture;
    await clock.advance(4_500);
    await awaitResult(clock, kv.put("large", "v".repeat(200_000)));
    expect(frames(cluster)).toEqual([1, 0, 0, 0]);
    expect(await next(fixture)).toBe("all");
  });

  test("sends one request in 256, and one every four seconds, to all replicas as a latency probe", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    await writes({ clock, kv }, 512);
    expect(frames(cluster)).toEqual([512, 2, 2, 2]);
    clearReceived(cluster);
    for (let at = 0; at < 32; at++) {
      await clock.advance(500);
      await awaitResult(clock, kv.put("k", "v"));
    }
    expect(frames(cluster)).toEqual([32, 4, 4, 4]);
  });
});

describe("a client whose leader rejects requests sent only to it", () => {
  test("sends most requests to all replicas if the leader always answers BUSY", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    cluster.leader.refusesAlone = "BUSY";
    await writes({ clock, kv }, 200, 600);
    expect(alone(cluster)[0]).toBeLessThanOrEqual(40);
    expectOnce(cluster);
  });

  test.each(["BUSY", "MUST_SIGN", "NEWER_VIEW", "REFUSED", "NOT_READY"] as const)(
    "resends to all replicas at once if the leader answers %s",
    async (status) => {
      const { clock, cluster, kv } = await connectedToLeader();
      cluster.leader.refusesAlone = status;
      expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
      expect(frames(cluster)).toEqual([2, 1, 1, 1]);
      expectOnce(cluster);
    },
  );

  test("has a write executed only once if the leader answers BUSY but orders it anyway", async () => {
    const { clock, cluster, kv } = await connectedToLeader();
    cluster.leader.behaviour = behaviours.says("BUSY", EMPTY);
    expect(await awaitResult(clock, kv.put("a", "1"), 150)).toMatchObject({ version: 1n });
    expectOnce(cluster);
  });
});

describe("a client tracking the leader", () => {
  test("resends requests that only the leader got to the other replicas at once if the leader's connection drops", async () => {
    const fixture = await connectedToLeader();
    const { clock, cluster, kv } = fixture;
    cluster.paused = true;
    const written = kv.put("a", "1");
    await clock.settle();
    expect(frames(cluster)).toEqual([1, 0, 0, 0]);
    cluster.leader.down = true;
    cluster.disconnect(cluster.leader);
    await clock.settle();
    expect(frames(cluster)).toEqual([1, 1, 1, 1]);
    cluster.resume();
    expect(await awaitResult(clock, written)).toMatchObject({ version: 1n });
    expect(frames(cluster)).toEqual([1, 1, 1, 1]);
    cluster.leader.down = false;
    await clock.advance(2_000);
    await sampled(fixture);
    expect(await next(fixture), "it is back").toBe("leader");
    expectOnce(cluster);
  });

  test("resends pending requests to all replicas after a leader change, then uses the new leader", async () => {
    const fixture = await connectedToLeader();
    const { clock, cluster, kv } = fixture;
    cluster.paused = true;
    const written = kv.put("a", "1");
    await clock.settle();
    cluster.lead(1);
    await clock.settle();
    expect(frames(cluster)).toEqual([2, 1, 1, 1]);
    cluster.resume();
    expect(await awaitResult(clock, written)).toMatchObject({ version: 1n });
    expect(await next(fixture)).toBe("leader");
    expect(alone(cluster)).toEqual([0, 1, 0, 0]);
    expectOnce(cluster);
  });

  test("sends requests to all replicas while the leader says that it does not relay their replies", async () => {
    const fixture = await connectedToLeader();
    fixture.cluster.leader.hint = { collects: false };
    fixture.cluster.lead(0);
    expect(await next(fixture)).toBe("all");
  });

  test("sends only large requests to the leader alone if the leader advises getting replies from each replica", async () => {
    const fixture = await connectedToLeader();
    const { cluster, clock, kv } = fixture;
    cluster.leader.hint = { direct: true };
    cluster.lead(0);
    expect(await next(fixture)).toBe("all");
    clearReceived(cluster);
    await awaitResult(clock, kv.put("large", "v".repeat(70_000)));
    expect(alone(cluster)).toEqual([1, 0, 0, 0]);
  });

  test("sends every request to all replicas if too few of them announce who leads", async () => {
    const old = await connected();
    await sampled(old);
    expect(await next(old)).toBe("all");
    expect(old.kv.replicas().map(({ faults }) => faults)).toEqual([0, 0, 0, 0]);
    const mixed = await connectedToLeader({
      prepare: (cluster) => {
        for (const id of [2, 3]) cluster.replica(id).silentAboutLinks = true;
      },
    });
    expect(await next(mixed)).toBe("all");
  });

  test.each([
    { n: 4, liars: [3] },
    { n: 7, liars: [5, 6] },
  ])("ignores f of $n replicas that falsely claim to lead in a later term (regency)", async ({ n, liars }) => {
    const fixture = await connectedToLeader({ n });
    const { cluster } = fixture;
    for (const id of liars) cluster.replica(id).hint = { regency: n * 100 + id, collects: true };
    cluster.lead(0);
    expect(await next(fixture)).toBe("leader");
    expect(alone(cluster)[0]).toBe(1);
  });

  test("ignores a former leader that still claims to lead", async () => {
    const fixture = await connectedToLeader();
    const { cluster } = fixture;
    cluster.replica(0).hint = { regency: 0, collects: true };
    cluster.lead(1);
    expect(await next(fixture)).toBe("leader");
    expect(alone(cluster)).toEqual([0, 1, 0, 0]);
  });

  test("completes a pending write that only the leader got exactly once after a membership change", async () => {
    const fixture = await connectedToLeader({ n: 5, f: 1 });
    const { clock, cluster, kv } = fixture;
    cluster.paused = true;
    const written = kv.put("a", "1");
    await clock.settle();
    expect(alone(cluster)).toEqual([1, 0, 0, 0, 0]);
    cluster.forgetWaiting();
    cluster.reconfigure((view) => cluster.world.adding(view, 5));
    cluster.lead(0);
    cluster.resume();
    expect(await awaitResult(clock, written, 3_000)).toMatchObject({ version: 1n });
    expectOnce(cluster);
  });
});

test("a client's writes are each answered once and executed once under any sequence of leader faults", async () => {
  const trouble = fc.constantFrom<(cluster: FakeCluster) => void>(
    (cluster) => cluster.lead((cluster.regency ?? 0) + 1),
    (cluster) => cluster.disconnect(cluster.leader),
    (cluster) => void Object.assign(cluster.leader, { behaviour: behaviours.silent }),
    (cluster) => void Object.assign(cluster.leader, { behaviour: behaviours.delayed(190) }),
    (cluster) => void Object.assign(cluster.leader, { behaviour: behaviours.gone }),
    (cluster) => void Object.assign(cluster.leader, { behaviour: behaviours.wrongResult }),
    (cluster) => void Object.assign(cluster.leader, { refusesAlone: "BUSY" }),
    (cluster) => void Object.assign(cluster.leader, { refusesAlone: "NOT_READY" }),
    (cluster) => void Object.assign(cluster, { paused: true }),
    (cluster) => cluster.resume(),
    () => undefined,
  );
  const steps = fc.array(fc.tuple(trouble, fc.nat({ max: 400 })), { minLength: 1, maxLength: 12 });
  const property = fc.property(steps, async (script) => {
    const { clock, cluster, kv } = await connectedToLeader({ timeoutMs: 60_000 });
    const before = cluster.executed.length;
    const answers: bigint[][] = [];
    for (const [at, [happens, ms]] of script.entries()) {
      const mine: bigint[] = [];
      answers.push(mine);
      void kv.put(`k${at}`, "v").then(({ revision }) => mine.push(revision));
      await clock.settle();
      // One replica at a time is at fault.
      for (const replica of cluster.replicas) Object.assign(replica, { behaviour: null, refusesAlone: null });
      happens(cluster);
      await clock.advance(ms);
    }
    cluster.resume();
    await clock.advance(30_000);
    expect(answers.map(({ length }) => length)).toEqual(script.map(() => 1));
    expect(new Set(answers.flat()).size).toBe(script.length);
    // Writes that wait for the end of a pause travel in one request.
    const commands = cluster.executed.slice(before).flatMap((request) => request.commands);
    expect(commands).toHaveLength(script.length);
    expectOnce(cluster);
    await awaitResult(clock, kv.close());
  });
  await fc.assert(property, { numRuns: searched(100) });
});
