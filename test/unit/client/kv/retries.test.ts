/** The pauses of `Kv.update` and `Kv.transact`, and what ends these calls. */
import { describe, expect, test, vi } from "vitest";
import type { CallOptions, Kv } from "../../../../client/index.ts";
import { PAUSE_MS_MAX } from "../../../../client/kv/optimistic-retry.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { behaviours, type FakeClock } from "../fake-replicas.ts";
import { awaitResult, errorOf } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

type Call = (kv: Kv, work: () => Promise<string>, options?: CallOptions) => Promise<unknown>;

const update: Call = (kv, work, options) => kv.update("k", work, options);
const transact: Call = (kv, work, options) =>
  kv.transact(async (tx) => {
    await tx.get(kv, "k");
    tx.put(kv, "k", await work());
  }, options);

const sleep = (clock: FakeClock, ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));

/** One attempt for each duration loses a conflict, and the next one commits. Every pause is the longest possible. */
async function contended(durationsMs: readonly number[], lastMs = 0) {
  const fixture = await connectedToService(() => LEVEL_NEWEST);
  const { kv, clock } = fixture;
  vi.spyOn(clock, "random").mockReturnValue(1);
  const pausesMs: number[] = [];
  let endedAt: number | null = null;
  const work = async (): Promise<string> => {
    if (endedAt !== null) pausesMs.push(clock.now - endedAt);
    const ms = durationsMs[pausesMs.length];
    await sleep(clock, ms ?? lastMs);
    if (ms !== undefined) await kv.put("k", "theirs");
    endedAt = clock.now;
    return "mine";
  };
  return { ...fixture, work, pausesMs };
}

describe.each(Object.entries({ update, transact }))("kv.%s", (_, call) => {
  test.each([
    ["doubles up to 64 attempts", [10, 10, 10, 10, 10, 10, 10], [20, 40, 80, 160, 320, 640, 640]],
    ["hardly grows after a stalled attempt", [10, 10, 3_000, 10], [20, 40, 160, 160]],
    ["is short after a stalled first attempt", [3_000, 10], [500, 40]],
    ["has a limit if all attempts are slow", [3_000, 3_000, 3_000, 3_000], [500, 2_000, 8_000, PAUSE_MS_MAX]],
  ])("the pause %s", async (_, durationsMs, expected) => {
    const { kv, clock, work, pausesMs } = await contended(durationsMs);
    await awaitResult(clock, call(kv, work), 60_000);
    expect(pausesMs).toEqual(expected);
  });

  test("the pause leaves time for an attempt as long as the last", async () => {
    const { kv, clock, work } = await contended([100, 100, 100, 100, 2_000], 2_000);
    await awaitResult(clock, call(kv, work, { timeoutMs: 8_000 }), 8_000);
    expect((await awaitResult(clock, kv.get("k")))?.value).toBe("mine");
  });

  test("tries again with the little time that a stalled attempt has left", async () => {
    const { kv, clock, work } = await contended([240], 5);
    await awaitResult(clock, call(kv, work, { timeoutMs: 300 }), 300);
    expect((await awaitResult(clock, kv.get("k")))?.value).toBe("mine");
  });

  test.each([1_000, 1_030, 1_060, 1_090])(
    "steady conflicts end a timeoutMs of %i between two writes",
    async (timeoutMs) => {
      const { kv, clock, work } = await contended(Array(100).fill(10));
      const send = kv.service.order.bind(kv.service);
      // A write with a timeout is the call's own. It takes 100 ms.
      vi.spyOn(kv.service, "order").mockImplementation(async (command, options) => {
        expect(options?.timeoutMs ?? 100).toBeGreaterThanOrEqual(100);
        if (options?.timeoutMs) await sleep(clock, 100);
        return send(command, options);
      });
      expect(await errorOf(clock, call(kv, work, { timeoutMs }), timeoutMs)).toMatchObject({
        code: "TIMEOUT",
        message: expect.stringMatching(
          / (\d)00 ms waiting for the cluster.*; other clients changed .+ during \1 attempts; nothing was written$/,
        ),
      });
    },
  );

  test.each(["ABORTED", "CLOSED"])("%s ends the pause, and leaves no timer", async (code) => {
    const { kv, clock, work } = await contended([200]);
    const stop = new AbortController();
    const ended = call(kv, work, { signal: stop.signal }).catch((error: unknown) => error);
    await clock.advance(210);
    if (code === "ABORTED") stop.abort();
    else void kv.close();
    expect(await awaitResult(clock, ended)).toMatchObject({ code });
    await awaitResult(clock, kv.close(), 1_000);
    expect(clock.timers).toBe(0);
  });
});

describe("while the function runs", () => {
  test("timeoutMs and signal end kv.transact, which then writes nothing", async () => {
    const { kv, clock, work } = await contended([], 1_000);
    expect(await errorOf(clock, transact(kv, work, { timeoutMs: 100 }), 100)).toMatchObject({
      code: "TIMEOUT",
      message: "timeoutMs of 100 ran out after 100 ms in the function; nothing was written",
    });
    const stop = new AbortController();
    clock.after(100, () => stop.abort("enough"));
    const error = await errorOf(clock, transact(kv, work, { signal: stop.signal }), 100);
    expect(error).toMatchObject({ code: "ABORTED", cause: "enough" });
    await clock.advance(2_000);
    expect(await awaitResult(clock, kv.get("k"))).toBeNull();
  });

  test("a function that kv.transact has abandoned cannot read any more", async () => {
    const { kv, clock } = await contended([]);
    const send = vi.spyOn(kv.service, "ask");
    let read: Promise<unknown> | undefined;
    const call = kv.transact(
      async (tx) => {
        await sleep(clock, 200);
        read = tx.get(kv, "k").catch((error) => error);
      },
      { timeoutMs: 100 },
    );
    expect(await errorOf(clock, call, 100)).toMatchObject({ code: "TIMEOUT" });
    await clock.advance(200);
    expect(send).not.toHaveBeenCalled();
    expect(await read).toMatchObject({ code: "TIMEOUT" });
  });

  test("kv.update outlasts its timeoutMs, and writes", async () => {
    const { kv, clock, work } = await contended([], 1_000);
    expect(await awaitResult(clock, update(kv, work, { timeoutMs: 100 }), 1_000)).toMatchObject({ value: "mine" });
  });

  test.each([
    [0, /^timed out: no quorum answered/],
    [900, /^timeoutMs of 1000 ran out after 900 ms in the function, 100 ms waiting for the cluster;/],
  ])("a read that times out after %i ms of work blames what took the time", async (workMs, message) => {
    const { kv, clock, cluster } = await contended([]);
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const call = kv.transact((tx) => sleep(clock, workMs).then(() => tx.get(kv, "k")), { timeoutMs: 1_000 });
    expect(await errorOf(clock, call, 1_000)).toMatchObject({
      code: "TIMEOUT",
      message: expect.stringMatching(message),
    });
  });

  test("no commit is sent if the lease for a TTL comes too late", async () => {
    const { kv, clock } = await contended([]);
    const send = kv.service.ask.bind(kv.service);
    // The event loop is blocked while the answer arrives.
    vi.spyOn(kv.service, "ask").mockImplementationOnce((...given) =>
      send(...given).finally(() => {
        clock.now += 400;
      }),
    );
    const call = kv.transact((tx) => tx.put(kv, "k", "1", { ttl: 60 }), { timeoutMs: 300 });
    expect(await errorOf(clock, call)).toMatchObject({ code: "TIMEOUT", detail: { outcome: "not-sent" } });
    expect(await awaitResult(clock, kv.get("k"))).toBeNull();
  });

  test("a commit that was sent keeps its unknown outcome", async () => {
    const { kv, clock, cluster } = await contended([]);
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const call = kv.transact((tx) => tx.put(kv, "k", "1"), { timeoutMs: 1_000 });
    expect(await errorOf(clock, call, 1_000)).toMatchObject({ code: "UNKNOWN_OUTCOME", outcome: "unknown" });
  });
});
