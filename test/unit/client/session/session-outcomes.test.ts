// Tier: slow-unit
/** Giving up, unknown outcomes, RESOLVE, sessions (protocol section 3), against fake replicas in fake time. */
import { describe, expect, test } from "vitest";
import { QuorateError, type RequestId, UnknownOutcomeError } from "../../../../client/base/errors.ts";
import { SessionNumbers } from "../../../../client/requests/session-opening.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { behaviours, FakeClock, type FakeCluster } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf } from "../fixture.ts";
import { countedFromOne, ordered, requestsOf } from "../received.ts";

describe("timeouts and aborts in the SDK", () => {
  test("a read that no replica answers fails with TIMEOUT, not with an unknown outcome", async () => {
    const { clock, cluster, kv } = await connected({ timeoutMs: 700 });
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const error = await errorOf(clock, kv.get("a"), 800);
    expect(error).toBeInstanceOf(QuorateError);
    expect(error).not.toBeInstanceOf(UnknownOutcomeError);
    expect(error).toMatchObject({ code: "TIMEOUT" });
  });

  test("a write that is aborted before sending fails with ABORTED and the outcome not-sent", async () => {
    const { clock, cluster, kv } = await connected();
    expect(await errorOf(clock, kv.put("a", "1", { signal: AbortSignal.abort() }))).toMatchObject({ code: "ABORTED" });
    const controller = new AbortController();
    const put = kv.put("a", "1", { signal: controller.signal });
    controller.abort(new Error("enough"));
    const error = await errorOf(clock, put);
    expect(error).not.toBeInstanceOf(UnknownOutcomeError);
    expect(error).toMatchObject({ code: "ABORTED", detail: { outcome: "not-sent" }, cause: { message: "enough" } });
    await clock.advance(1_000);
    expect(cluster.replica(0).received).toHaveLength(0);
  });

  test("a write that is aborted after sending has an unknown outcome and is not resent", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const controller = new AbortController();
    const put = kv.put("a", "1", { signal: controller.signal });
    await clock.settle();
    controller.abort();
    const error = await errorOf(clock, put);
    expect(error).toBeInstanceOf(UnknownOutcomeError);
    const sequence = ordered(cluster)[0]?.request.sequence;
    expect(error).toMatchObject({ code: "ABORTED", outcome: "unknown", requestId: { sequence, index: 0 } });
    await clock.advance(10_000);
    expect(cluster.replica(0).received).toHaveLength(1);
  });

  test("aborting one write does not affect the others bundled in the same request", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const controller = new AbortController();
    const lost = kv.put("a", "1", { signal: controller.signal });
    const kept = kv.put("b", "1");
    await clock.settle();
    controller.abort();
    const error = await errorOf(clock, lost);
    if (!(error instanceof UnknownOutcomeError)) throw error;
    const outcome = kv.outcome(error.requestId);
    cluster.resume();
    expect((await awaitResult(clock, kept)).version).toBe(1n);
    expect(await awaitResult(clock, outcome)).toMatchObject({ type: "replied", result: { type: "written" } });
    expect(requestsOf(cluster).every(({ request }) => request.kind === "ordered")).toBe(true);
  });
});

describe("unknown write outcomes in the SDK", () => {
  test("the acknowledged sequence number never decreases, and stays at a timed-out write until its outcome is resolved", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    cluster.paused = true;
    const error = await errorOf(clock, kv.put("b", "1", { timeoutMs: 100 }), 200);
    if (!(error instanceof UnknownOutcomeError)) throw error;
    const third = kv.put("c", "1");
    await clock.settle();
    cluster.resume();
    await awaitResult(clock, third);
    const acked = () => ordered(cluster).map(({ request }) => countedFromOne(cluster, request.ackedBelow));
    expect(acked()).toEqual([1, 2, 2]);
    expect(await awaitResult(clock, kv.outcome(error.requestId))).toMatchObject({ type: "replied", status: "OK" });
    await awaitResult(clock, kv.put("d", "1"));
    expect(acked().at(-1)).toBeGreaterThan(3);
    expect(acked()).toEqual([...acked()].sort((a, b) => a - b));
  });

  test("kv.outcome() permanently cancels a write that never arrived", async () => {
    const { clock, cluster, kv } = await connected();
    const lost: string[] = [];
    for (const replica of cluster.replicas) {
      replica.behaviour = (honest, request) => (lost.includes(request.key) ? null : honest);
    }
    cluster.paused = true;
    const error = await errorOf(clock, kv.put("a", "1", { timeoutMs: 100 }), 200);
    if (!(error instanceof UnknownOutcomeError)) throw error;
    cluster.forgetWaiting();
    cluster.resume();
    expect(await awaitResult(clock, kv.outcome(error.requestId))).toEqual({ type: "cancelled" });
    expect(await awaitResult(clock, kv.get("a"))).toBeNull();
    expect(await awaitResult(clock, kv.outcome(error.requestId))).toEqual({ type: "cancelled" });
  });

  test("kv.outcome() answers from a quorum of late replies without sending a request", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const error = await errorOf(clock, kv.put("a", "1", { timeoutMs: 100 }), 200);
    if (!(error instanceof UnknownOutcomeError)) throw error;
    cluster.resume();
    await clock.settle();
    const before = cluster.replica(0).received.length;
    expect(await awaitResult(clock, kv.outcome(error.requestId))).toMatchObject({
      type: "replied",
      status: "OK",
      result: { type: "written", modRevision: 1 },
    });
    expect(cluster.replica(0).received).toHaveLength(before);
  });

  test("a write that a quorum refused but that was executed anyway returns its result", async () => {
    const { clock, cluster, kv } = await connected();
    // The leader has room on its disk: it takes the request, and all execute it.
    for (const id of [1, 2, 3]) {
      cluster.replica(id).behaviour = (honest, request) =>
        request.kind === "ordered" ? behaviours.says("REFUSED", utf8("STORAGE_FULL"))() : honest;
    }
    expect(await awaitResult(clock, kv.put("a", "1"))).toMatchObject({ revision: 1n });
  });

  test("a refused write is reported as not executed if the cluster confirms that", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const write = kv.put("a", "1");
    await clock.settle();
    cluster.replicas.forEach((replica) => void cluster.advise(replica, "REFUSED"));
    cluster.forgetWaiting();
    cluster.resume();
    expect(await errorOf(clock, write)).toMatchObject({ code: "REFUSED", detail: { outcome: "not-executed" } });
  });

  test("kv.outcome() cancels a refused write that was not executed", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const write = kv.put("a", "1");
    await clock.settle();
    for (const replica of cluster.replicas) cluster.advise(replica, "REFUSED");
    const { requestId } = ((await errorOf(clock, write, 1_100)) as QuorateError).detail as { requestId: RequestId };
    cluster.forgetWaiting();
    cluster.resume();
    expect(await awaitResult(clock, kv.outcome(requestId), 5_000)).toEqual({ type: "cancelled" });
  });

  test("kv.outcome() can be retried after the replicas refused it", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const error = await errorOf(clock, kv.put("a", "1", { timeoutMs: 100 }), 200);
    if (!(error instanceof UnknownOutcomeError)) throw error;
    cluster.forgetWaiting();
    cluster.resume();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.says("REFUSED", utf8("CLIENTS_FULL"));
    expect(await errorOf(clock, kv.outcome(error.requestId))).toMatchObject({ code: "REFUSED" });
    for (const replica of cluster.replicas) replica.behaviour = null;
    expect(await awaitResult(clock, kv.outcome(error.requestId))).toEqual({ type: "cancelled" });
  });

  test("kv.outcome() can time out or be aborted, and can then be retried", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const error = await errorOf(clock, kv.put("a", "1", { timeoutMs: 100 }), 200);
    if (!(error instanceof UnknownOutcomeError)) throw error;
    expect(await errorOf(clock, kv.outcome(error.requestId, { timeoutMs: 300 }), 400)).toMatchObject({
      code: "TIMEOUT",
    });
    const signal = AbortSignal.abort();
    expect(await errorOf(clock, kv.outcome(error.requestId, { signal }))).toMatchObject({ code: "ABORTED" });
    cluster.resume();
    expect(await awaitResult(clock, kv.outcome(error.requestId), 6_000)).toMatchObject({ type: "replied" });
  });

  test("the client resolves a timed-out write on its own before it blocks the session's window of sequence numbers", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    await errorOf(clock, kv.put("lost", "1", { timeoutMs: 100 }), 200);
    cluster.forgetWaiting();
    cluster.resume();
    for (let at = 0; at < 1_500; at++) await awaitResult(clock, kv.put("a", `${at}`));
    expect(new Set(cluster.replica(0).sessions).size).toBe(1);
    const resolves = requestsOf(cluster).filter(({ request }) => request.kind === "resolve");
    expect(resolves).toHaveLength(1);
    expect((await awaitResult(clock, kv.get("a")))?.value).toBe("1499");
  });

  // The replicas lie about the session only: the write is executed, which is why its outcome is "unknown" and not
  // "failed".
  test("after SESSION_EXPIRED, a write is unknown and a read is reissued in a new session whose number a liar cannot inflate", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", "1"));
    const [old] = cluster.replica(0).sessions;
    if (old === undefined) throw new Error("no session");
    for (const replica of cluster.replicas) {
      const watermark = replica.id === 0 ? old + 9e14 : old + 1e9 + replica.id;
      const expired = behaviours.expired(watermark);
      replica.behaviour = (honest, request) =>
        request.session === old && request.kind === "ordered" ? expired() : honest;
    }
    const [write, read] = [kv.put("a", "2"), kv.get("a", { ordered: true })];
    const error = await errorOf(clock, write, 500);
    expect(error).toBeInstanceOf(UnknownOutcomeError);
    expect(error).toMatchObject({ code: "UNKNOWN_OUTCOME", detail: { status: "SESSION_EXPIRED" } });
    expect((await awaitResult(clock, read, 500))?.value).toBe("2");
    const now = cluster.replica(0).sessions.at(-1) ?? 0;
    expect(now).toBeGreaterThan(old + 1e9);
    expect(now).toBeLessThan(old + 2e9);
  });

  describe("a write whose session expired", () => {
    /** The second write of a session waits at the replicas. `say` makes them report on it to the client. */
    async function ending(say: (cluster: FakeCluster, clock: FakeClock) => unknown) {
      const { clock, cluster, kv } = await connected();
      await awaitResult(clock, kv.put("a", "1"));
      cluster.paused = true;
      const write = kv.put("a", "2", { timeoutMs: 20_000 }).then(
        () => "sent again",
        (error) => (error instanceof UnknownOutcomeError ? "unknown" : error),
      );
      await clock.advance(300);
      await say(cluster, clock);
      cluster.forgetWaiting();
      cluster.resume();
      return awaitResult(clock, write, 2_000);
    }

    test.each([
      [
        "is sent again if all replicas report that they have not executed it",
        { reports: [1, 1, 1, 1], outcome: "sent again" },
      ],
      [
        "is sent again if f+1 replicas report that they have not executed it",
        { reports: [null, 1, 9, 0], outcome: "sent again" },
      ],
      [
        "stays unknown if all replicas report that they have executed it",
        { reports: [2, 2, 2, 2], outcome: "unknown" },
      ],
      [
        "stays unknown if only one replica reports that it has not executed it",
        { reports: [0, 2, 2, 2], outcome: "unknown" },
      ],
      [
        "stays unknown if no replica reports what it has executed",
        { reports: [null, null, null, null], outcome: "unknown" },
      ],
    ])("%s", async (_, { reports, outcome }) => {
      const say = (cluster: FakeCluster) => {
        for (const [id, upTo] of reports.entries()) {
          if (upTo === null) cluster.advise(cluster.replica(id), "SESSION_EXPIRED");
          else cluster.expire(cluster.replica(id), upTo && upTo - countedFromOne(cluster, 0));
        }
      };
      expect(await ending(say)).toBe(outcome);
    });

    test("stays unknown if it is the session's first and no reply has arrived, because replies may have been lost", async () => {
      const { clock, cluster, kv } = await connected();
      cluster.paused = true;
      const write = kv.put("a", "1", { timeoutMs: 20_000 });
      await clock.advance(300);
      for (const replica of cluster.replicas) cluster.advise(replica, "SESSION_EXPIRED");
      cluster.forgetWaiting();
      cluster.resume();
      await expect(awaitResult(clock, write, 2_000)).rejects.toBeInstanceOf(UnknownOutcomeError);
    });

    test("stays unknown if replicas deny executing it on connections opened after it was sent", async () => {
      const say = async (cluster: FakeCluster, clock: FakeClock) => {
        for (const id of [1, 2, 3]) cluster.disconnect(cluster.replica(id));
        await clock.advance(500);
        for (const replica of cluster.replicas) cluster.expire(replica, 0);
      };
      expect(await ending(say)).toBe("unknown");
    });
  });

  test("two processes with slow clocks choose different session numbers above the minimum that the replicas demand", async () => {
    const numbers = [new SessionNumbers(), new SessionNumbers()].map((each, index) => {
      const clock = new FakeClock();
      for (let draws = 0; draws < index; draws++) clock.random();
      return each.next(clock, 2e15);
    });
    expect(new Set(numbers).size).toBe(2);
    expect(Math.min(...numbers)).toBeGreaterThan(2e15);
  });

  test.each(["WINDOW_FULL", "ACKED"] as const)(
    "if the replicas reject a sequence number with %s, a sent write has an unknown outcome and a read is reissued",
    async (status) => {
      const { clock, cluster, kv } = await connected();
      await awaitResult(clock, kv.put("a", "1"));
      const hit = new Set<string>();
      let armed = true;
      for (const replica of cluster.replicas) {
        replica.behaviour = (honest, request) => {
          if (armed && request.kind === "ordered") hit.add(request.key);
          return hit.has(request.key) ? behaviours.says(status)() : honest;
        };
      }
      const error = await errorOf(clock, kv.put("b", "1"), 500);
      expect(error).toBeInstanceOf(UnknownOutcomeError);
      const read = kv.get("a", { ordered: true });
      await clock.settle();
      armed = false;
      expect((await awaitResult(clock, read, 6_000))?.value).toBe("1");
      await awaitResult(clock, kv.put("c", "1"), 1_000);
    },
  );
});
