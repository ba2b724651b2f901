/**
 * Requests that go to the leader alone, which answers for a quorum (protocol section 3, "Collected replies"), against fake replicas
 * in fake time. Whatever the leader does, the answer is right, and comes soon.
 */
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Kv } from "../../../../client/kv/kv.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { COLLECTOR } from "../../../../protocol/ordering/request.ts";
import { encodeCommand } from "../../../../protocol/store/commands.ts";
import { searched } from "../../../support/soak.ts";
import { behaviours, type Collected, type FakeClock, type FakeCluster, type FakeReplica } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf, type Fixture } from "../fixture.ts";
import { LARGE } from "../received.ts";

/** A client that has its keys known and its sample taken, so that its next request may go to the leader alone. */
async function led(options: Parameters<typeof connected>[0] = {}): Promise<Fixture> {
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
  forget(cluster);
}

function forget(cluster: FakeCluster): void {
  for (const { received } of cluster.replicas) received.length = 0;
}

const isAlone = ({ envelope }: FakeReplica["received"][number]): boolean => envelope.replier === COLLECTOR;

/** After so many faults in a row a leader is distrusted, if not before. */
const FAULTS = 4;

/** How many requests each replica got alone. */
const alone = (cluster: FakeCluster): number[] =>
  cluster.replicas.map(({ received }) => received.filter(isAlone).length);

/** How many frames with requests each replica got. */
const frames = (cluster: FakeCluster): number[] => cluster.replicas.map(({ received }) => received.length);

/** Where the next write goes. Nothing may delay its answer. */
async function next({ clock, cluster, kv }: Fixture): Promise<"leader" | "all"> {
  forget(cluster);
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

describe("a request that goes to the leader alone", () => {
  test("is one frame, to one replica, answered by one frame; ordered reads too, unordered ones go to all", async () => {
    const { clock, cluster, kv } = await led();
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

  test("has its large result from the leader alone", async () => {
    const { clock, cluster, kv } = await led();
    await awaitResult(clock, kv.put("a", LARGE));
    expect((await awaitResult(clock, kv.get("a", { ordered: true })))?.value).toBe(LARGE);
    expect(frames(cluster)).toEqual([2, 0, 0, 0]);
  });

  test("without a result, each replica answers for itself", async () => {
    const fixture = await led();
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

  test("is not one that wants each replica's reply, or all of them in full", async () => {
    const { clock, cluster, kv } = await led();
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

  test("signed requests go to all", async () => {
    const fixture = await led({ signed: true });
    expect(await next(fixture)).toBe("all");
  });
});

describe("a leader that does not prove its answer costs one resend, without any time", () => {
  type Fault = Partial<Pick<FakeReplica, "behaviour" | "collecting">>;
  const macs = (others: (honest: Collected["others"]) => Collected["others"]): Fault => ({
    collecting: (honest) => ({ own: honest.own, others: others(honest.others) }),
  });
  test.each<[string, Fault]>([
    ["forges MACs", macs((others) => others.map(({ replica }) => ({ replica, mac: new Uint8Array(16).fill(7) })))],
    ["leaves MACs out", macs((others) => others.slice(1))],
    ["names one replica twice", macs((others) => [...others.slice(1), ...others.slice(1)])],
    [
      "gives one replica's MAC for another",
      macs((others) => others.map(({ replica }) => ({ ...others[0], replica }) as never)),
    ],
    ["says that the result is gone", { behaviour: behaviours.gone }],
    ["keeps the bytes", { behaviour: behaviours.withholding }],
    ["sends other bytes", { behaviour: behaviours.wrongBody }],
    ["sends another result", { behaviour: behaviours.wrongResult }],
  ])("%s", async (_, fault) => {
    const fixture = await led();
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

  test("a wrong MAC of its own ends the connection, and all replicas get the request", async () => {
    const { clock, cluster, kv } = await led();
    cluster.plain = true;
    cluster.leader.behaviour = behaviours.wrongMac;
    expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
    expect(kv.replicas().map(({ faults }) => faults)).toEqual([1, 0, 0, 0]);
    expectOnce(cluster);
  });

  test("a follower with a wrong MAC costs a resend as well, and is not believed", async () => {
    const { clock, cluster, kv } = await led();
    cluster.replica(1).behaviour = behaviours.wrongMac;
    expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
    expect(frames(cluster)).toEqual([2, 1, 1, 1]);
    expectOnce(cluster);
  });

  test("a silent follower costs nothing, others make the quorum", async () => {
    const { clock, cluster, kv } = await led();
    cluster.replica(1).behaviour = behaviours.silent;
    await awaitResult(clock, kv.put("a", "1"));
    expect(frames(cluster)).toEqual([1, 0, 0, 0]);
  });
});

describe("a leader that is late", () => {
  /** The leader does not answer some requests that it gets one after the other. */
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

  test("silent: all replicas get the request after the usual time, and it is distrusted for 10 s, then twice as long", async () => {
    const fixture = await led();
    const { clock, cluster } = fixture;
    for (const distrustMs of [10_000, 20_000, 40_000]) {
      forget(cluster);
      const startMs = clock.now;
      await keepsSilent(fixture);
      expect(alone(cluster)).toEqual([FAULTS, 0, 0, 0]);
      const foundMs = clock.now;
      expect(foundMs - startMs).toBeLessThanOrEqual(300);
      // With some requests on the way, or the silent connection would count as lost.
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

  test.each([20, 140, 190])(
    "by %i ms, always in time or nearly so: found out by comparison with the samples",
    async (delayMs) => {
      const { clock, cluster, kv } = await led();
      cluster.leader.behaviour = behaviours.delayed(delayMs);
      await writes({ clock, kv }, 200, 600);
      const [slow = 0] = alone(cluster);
      expect(slow).toBeGreaterThan(0);
      expect(slow).toBeLessThanOrEqual(40);
      expectOnce(cluster);
    },
  );

  test.each([1, 20, 100])("once, at its request %i: that is no fault yet", async (late) => {
    const { clock, cluster, kv } = await led();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(1);
    let taken = 0;
    cluster.leader.behaviour = (honest, _, { received }) => {
      const last = received.at(-1);
      return last && isAlone(last) && ++taken === late ? null : { ...honest, delayMs: 1 };
    };
    await writes({ clock, kv }, 200, 600);
    expect(taken).toBeGreaterThan(180);
  });

  test("now and then, by the whole time-out: found out as well", async () => {
    const { clock, cluster, kv } = await led();
    let taken = 0;
    cluster.leader.behaviour = (honest, _, { received }) => {
      const last = received.at(-1);
      return last && isAlone(last) && ++taken % 10 === 0 ? null : honest;
    };
    const startMs = clock.now;
    await writes({ clock, kv }, 1_000, 600);
    expect(clock.now - startMs).toBeLessThan(6_000);
  });

  test("no later than others is no fault: everybody takes longer than before", async () => {
    const { clock, cluster, kv } = await led();
    const slower = (delayMs: number) => {
      for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(delayMs);
    };
    slower(5);
    await writes({ clock, kv }, 200, 600);
    slower(50);
    forget(cluster);
    await writes({ clock, kv }, 200, 600);
    const [few = 0] = alone(cluster);
    expect(few).toBeGreaterThan(150);
  });

  test("because the whole cluster is slow: the client learns it, and then sends each request once", async () => {
    const { clock, cluster, kv } = await led();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(300);
    await writes({ clock, kv }, 60, 600);
    forget(cluster);
    await writes({ clock, kv }, 40, 600);
    const [leader, ...others] = frames(cluster);
    expect(leader).toBe(40);
    for (const samples of others) expect(samples).toBeLessThan(6);
    expectOnce(cluster);
  });

  const allTake = (cluster: FakeCluster, delayMs: number): void => {
    for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(delayMs);
  };

  test.each([300, 800])(
    "all take %i ms: all replicas see eight requests, then the leader is asked alone again",
    async (delayMs) => {
      const { clock, cluster, kv } = await led();
      allTake(cluster, delayMs);
      await writes({ clock, kv }, 9, delayMs + 100);
      expect(alone(cluster)[0], "only the first one, which was late").toBe(1);
      forget(cluster);
      await writes({ clock, kv }, 30, delayMs + 100);
      expect(frames(cluster)).toEqual([30, 0, 0, 0]);
      expectOnce(cluster);
    },
  );

  test("all take longer than a small request may wait for the leader: each goes to all replicas, once", async () => {
    const { clock, cluster, kv } = await led();
    allTake(cluster, 1_200);
    await writes({ clock, kv }, 20, 1_300);
    forget(cluster);
    await writes({ clock, kv }, 10, 1_300);
    expect(frames(cluster)).toEqual([10, 10, 10, 10]);
  });

  test("a leader that has inflated the usual latency still keeps a small request for less than a second", async () => {
    const { clock, cluster, kv } = await led();
    allTake(cluster, 800);
    await writes({ clock, kv }, 20, 900);
    allTake(cluster, 0);
    (cluster.replicas[0] as FakeReplica).behaviour = behaviours.silent;
    forget(cluster);
    await awaitResult(clock, kv.put("a", "v"), 1_000);
    expect(alone(cluster)).toEqual([1, 0, 0, 0]);
  });

  test("once a replica has executed a small request, it is repeated every second, whatever the backoff", async () => {
    const { clock, cluster, kv } = await led();
    for (const replica of cluster.replicas.slice(0, 2)) replica.behaviour = behaviours.silent;
    const put = kv.put("a", "v", { timeoutMs: 60_000 });
    await clock.advance(20_000);
    forget(cluster);
    await clock.advance(10_000);
    expect(frames(cluster)[1]).toBeGreaterThanOrEqual(10);
    allTake(cluster, 0);
    await awaitResult(clock, put, 1_000);
  });

  test("all are slow for a moment, again and again: the leader stays trusted", async () => {
    const fixture = await led();
    const { clock, cluster, kv } = fixture;
    for (let round = 0; round < 2 * FAULTS; round++) {
      allTake(cluster, 1_500);
      await writes({ clock, kv }, 3, 2_000);
      allTake(cluster, 0);
      await writes({ clock, kv }, 1);
      expect(await next(fixture)).toBe("leader");
    }
  });

  test("a slow start does not make the client wait longer for a silent leader later", async () => {
    const { clock, cluster, kv } = await connected({ prepare: (made) => Object.assign(made, { regency: 0 }) });
    allTake(cluster, 400);
    await writes({ clock, kv }, 2, 500);
    allTake(cluster, 0);
    await writes({ clock, kv }, 30);
    cluster.leader.behaviour = behaviours.silent;
    await awaitResult(clock, kv.put("a", "1"), 300);
  });

  test.each([20, 50, 150])("by %i ms after a long good time: found out within a second", async (delayMs) => {
    const fixture = await led();
    const { clock, cluster, kv } = fixture;
    allTake(cluster, 2);
    await writes({ clock, kv }, 300, 10);
    cluster.leader.behaviour = behaviours.delayed(delayMs);
    forget(cluster);
    await writes({ clock, kv }, 200, 200);
    const [slow = 0] = alone(cluster);
    expect(slow * delayMs).toBeLessThanOrEqual(1_000);
  });

  test("the slowness of one leader is not held against the next", async () => {
    const fixture = await led();
    const { clock, cluster, kv } = fixture;
    cluster.leader.behaviour = behaviours.delayed(140);
    await writes({ clock, kv }, 30, 600);
    cluster.lead(1);
    forget(cluster);
    await writes({ clock, kv }, 60);
    expect(alone(cluster)[1]).toBeGreaterThan(55);
    expect(await next(fixture)).toBe("leader");
  });

  test("a large request is a sample less often: 10 ms later for each KiB", async () => {
    const fixture = await led();
    const { clock, cluster, kv } = fixture;
    await clock.advance(4_500);
    await awaitResult(clock, kv.put("large", "v".repeat(200_000)));
    expect(frames(cluster)).toEqual([1, 0, 0, 0]);
    expect(await next(fixture)).toBe("all");
  });

  test("samples go to all: one request in 256, and one in four seconds", async () => {
    const { clock, cluster, kv } = await led();
    await writes({ clock, kv }, 512);
    expect(frames(cluster)).toEqual([512, 2, 2, 2]);
    forget(cluster);
    for (let at = 0; at < 32; at++) {
      await clock.advance(500);
      await awaitResult(clock, kv.put("k", "v"));
    }
    expect(frames(cluster)).toEqual([32, 4, 4, 4]);
  });
});

describe("a leader that does not take a request", () => {
  test("always BUSY: it is asked alone no more", async () => {
    const { clock, cluster, kv } = await led();
    cluster.leader.refusesAlone = "BUSY";
    await writes({ clock, kv }, 200, 600);
    expect(alone(cluster)[0]).toBeLessThanOrEqual(40);
    expectOnce(cluster);
  });

  test.each(["BUSY", "MUST_SIGN", "NEWER_VIEW", "REFUSED", "NOT_READY"] as const)(
    "%s alone: all are asked at once",
    async (status) => {
      const { clock, cluster, kv } = await led();
      cluster.leader.refusesAlone = status;
      expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ version: 1n });
      expect(frames(cluster)).toEqual([2, 1, 1, 1]);
      expectOnce(cluster);
    },
  );

  test("BUSY for a write that it has ordered: the write is executed once", async () => {
    const { clock, cluster, kv } = await led();
    cluster.leader.behaviour = behaviours.says("BUSY", EMPTY);
    expect(await awaitResult(clock, kv.put("a", "1"), 150)).toMatchObject({ version: 1n });
    expectOnce(cluster);
  });
});

describe("who leads", () => {
  test("the connection to the leader is lost: the others get at once what it had alone", async () => {
    const fixture = await led();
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

  test("another leader: all get at once what the last one had alone, and the next request goes to the new one", async () => {
    const fixture = await led();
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

  test("a leader that does not collect now gets nothing alone", async () => {
    const fixture = await led();
    fixture.cluster.leader.hint = { collects: false };
    fixture.cluster.lead(0);
    expect(await next(fixture)).toBe("all");
  });

  test("a leader that advises against collecting gets only large requests alone", async () => {
    const fixture = await led();
    const { cluster, clock, kv } = fixture;
    cluster.leader.hint = { direct: true };
    cluster.lead(0);
    expect(await next(fixture)).toBe("all");
    forget(cluster);
    await awaitResult(clock, kv.put("large", "v".repeat(70_000)));
    expect(alone(cluster)).toEqual([1, 0, 0, 0]);
  });

  test("gateways that tell nothing, or too few that do: all get every request", async () => {
    const old = await connected();
    await sampled(old);
    expect(await next(old)).toBe("all");
    expect(old.kv.replicas().map(({ faults }) => faults)).toEqual([0, 0, 0, 0]);
    const mixed = await led({
      prepare: (cluster) => {
        for (const id of [2, 3]) cluster.replica(id).silentAboutLinks = true;
      },
    });
    expect(await next(mixed)).toBe("all");
  });

  test.each([
    { n: 4, liars: [3] },
    { n: 7, liars: [5, 6] },
  ])("f liars of $n that claim to lead a later regency are not believed", async ({ n, liars }) => {
    const fixture = await led({ n });
    const { cluster } = fixture;
    for (const id of liars) cluster.replica(id).hint = { regency: n * 100 + id, collects: true };
    cluster.lead(0);
    expect(await next(fixture)).toBe("leader");
    expect(alone(cluster)[0]).toBe(1);
  });

  test("a former leader that claims to lead still is not believed", async () => {
    const fixture = await led();
    const { cluster } = fixture;
    cluster.replica(0).hint = { regency: 0, collects: true };
    cluster.lead(1);
    expect(await next(fixture)).toBe("leader");
    expect(alone(cluster)).toEqual([0, 1, 0, 0]);
  });

  test("another view: what the leader had alone is sent to the new members, and they have a leader too", async () => {
    const fixture = await led({ n: 5, f: 1 });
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

test("whatever happens to the leader, each write is answered once, and executed once", async () => {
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
  const property = fc.asyncProperty(steps, async (script) => {
    const { clock, cluster, kv } = await led({ timeoutMs: 60_000 });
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
