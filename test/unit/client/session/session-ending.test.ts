/** What ends an ordered request (protocol section 3), against fake replicas in fake time. */
import { describe, expect, test } from "vitest";
import { UnknownOutcomeError } from "../../../../client/base/errors.ts";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { CLOSE_CODES, REVOKED_REASON } from "../../../../protocol/gateway/client-frames.ts";
import { EVERYBODY } from "../../../../protocol/ordering/request.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf } from "../fixture.ts";
import { countedFromOne, LARGE, ordered, requestsOf } from "../received.ts";

describe("a client request that goes through consensus", () => {
  test("needs a quorum of matching results: it succeeds with one silent replica of four, but not with two", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.replica(0).behaviour = behaviours.silent;
    await awaitResult(clock, kv.put("a", "1"));
    cluster.replica(1).behaviour = behaviours.silent;
    const error = await errorOf(clock, kv.put("a", "2", { timeoutMs: 2_000 }), 2_100);
    expect(error).toBeInstanceOf(UnknownOutcomeError);
    expect(error).toMatchObject({ code: "UNKNOWN_OUTCOME", outcome: "unknown" });
    // One replica alone may lie about the execution.
    for (const replica of cluster.replicas.slice(1)) replica.behaviour = behaviours.silent;
    cluster.replica(0).behaviour = null;
    expect(await errorOf(clock, kv.put("a", "3", { timeoutMs: 100 }), 200)).toMatchObject({ outcome: "unknown" });
  });

  test.for([
    { mode: "cft", n: 3, replies: 1, outcome: "unknown" },
    { mode: "cft", n: 3, replies: 2, outcome: "executed" },
    { mode: "bft", n: 4, replies: 2, outcome: "unknown" },
    { mode: "bft", n: 4, replies: 3, outcome: "executed" },
  ] as const)("times out or aborts as $outcome after $replies of $n replies without the result", async (row) => {
    const { mode, n, replies, outcome } = row;
    const { clock, cluster, kv } = await connected({ mode, n });
    for (const [at, replica] of cluster.replicas.entries())
      replica.behaviour = at < replies ? behaviours.withholding : behaviours.silent;
    const caller = new AbortController();
    const aborted = kv.put("a", "1", { signal: caller.signal });
    expect(await errorOf(clock, kv.put("b", "1", { timeoutMs: 2_000 }), 2_100)).toMatchObject({ outcome });
    caller.abort();
    expect(await errorOf(clock, aborted)).toMatchObject({ code: "ABORTED", outcome });
  });

  test("needs 4 matching results, not 2f+1, for n = 6 and f = 1", async () => {
    const { clock, cluster, kv } = await connected({ n: 6, f: 1 });
    cluster.replica(0).behaviour = behaviours.silent;
    cluster.replica(1).behaviour = behaviours.silent;
    await awaitResult(clock, kv.put("a", "1"));
    cluster.replica(2).behaviour = behaviours.silent;
    await errorOf(clock, kv.put("a", "2", { timeoutMs: 500 }), 600);
  });

  test("does not count a reply in another replica's name", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.replica(0).behaviour = behaviours.silent;
    cluster.replica(1).behaviour = (honest) => ({ ...honest, replica: 0 });
    await errorOf(clock, kv.put("a", "1", { timeoutMs: 1_000 }), 1_100);
    expect(kv.replicas()[1]?.faults).toBeGreaterThan(0);
  });

  test("does not count replies that name another view or another request", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.replica(0).behaviour = (honest) => ({ ...honest, view: 1 });
    cluster.replica(1).behaviour = (honest) => ({ ...honest, requestDigest: "\0".repeat(32) });
    await errorOf(clock, kv.put("a", "1", { timeoutMs: 500 }), 600);
  });

  test("fails at once if f+1 replicas reject the client, and later ones succeed once it is admitted again", async () => {
    const { clock, cluster, kv } = await connected();
    const turnAway = (ids: readonly number[], closeCode: number | null) => {
      for (const id of ids) {
        cluster.replica(id).closeCode = closeCode;
        cluster.disconnect(cluster.replica(id));
      }
    };
    turnAway([1, 2], CLOSE_CODES.NOT_A_CLIENT);
    const waiting = kv.put("a", "1", { timeoutMs: 60_000 });
    expect(await errorOf(clock, waiting, 1_000)).toMatchObject({ code: "REFUSED" });
    expect(await errorOf(clock, kv.get("a", { timeoutMs: 60_000 }))).toMatchObject({ code: "REFUSED" });
    turnAway([1, 2], null);
    await clock.advance(10_000);
    await awaitResult(clock, kv.put("a", "2"), 1_000);
    expect(cluster.executed).toHaveLength(1);
  });

  test("fails with NOT_PERMITTED for a revoked client, and succeeds right after a new grant", async () => {
    const { clock, cluster, kv } = await connected();
    const refuse = (revoking: readonly number[]): void => {
      for (const replica of cluster.replicas) {
        replica.closeCode = CLOSE_CODES.NOT_A_CLIENT;
        cluster.disconnect(replica, {
          code: replica.closeCode,
          reason: revoking.includes(replica.id) ? REVOKED_REASON : "",
        });
      }
    };
    refuse([0, 1, 2, 3]);
    for (const pauseMs of [10, 0, 20_000]) {
      await clock.advance(pauseMs);
      expect(await errorOf(clock, kv.put("a", "1"), 200)).toMatchObject({ code: "NOT_PERMITTED" });
    }
    for (const replica of cluster.replicas) replica.closeCode = null;
    await awaitResult(clock, kv.put("a", "2"), 200);
    // One replica alone may lie about the reason.
    refuse([0]);
    expect(await errorOf(clock, kv.get("a"), 200)).toMatchObject({ code: "REFUSED" });
  });

  test("counts repeated replies of one replica as one vote", async () => {
    const { clock, cluster, kv } = await connected();
    for (const id of [0, 1]) cluster.replica(id).behaviour = behaviours.silent;
    cluster.replica(2).behaviour = (honest) => [honest, honest, honest];
    await errorOf(clock, kv.put("a", "1", { timeoutMs: 500 }), 600);
  });

  test("fails as not executed if a quorum answers DEADLINE", async () => {
    const { clock, cluster, kv } = await connected();
    const error = await errorOf(clock, kv.put("a", "1", { deadlineMs: clock.wallMs() - 1 }));
    expect(error).toMatchObject({ code: "DEADLINE", detail: { outcome: "not-executed" } });
    expect(error).not.toBeInstanceOf(UnknownOutcomeError);
    expect(await awaitResult(clock, kv.get("a"))).toBeNull();
    expect(cluster.executed).toHaveLength(0);
  });

  test("fails if a quorum answers SEQUENCE_CONFLICT, and the client opens a new session", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.says("SEQUENCE_CONFLICT");
    expect(await errorOf(clock, kv.put("a", "1"))).toMatchObject({ code: "SEQUENCE_CONFLICT" });
    for (const replica of cluster.replicas) replica.behaviour = null;
    await awaitResult(clock, kv.put("a", "2"), 500);
    const sessions = cluster.replica(0).received.map(({ request }) => request.session);
    expect(sessions[1]).toBeGreaterThan(sessions[0] ?? 0);
  });

  test("fails with the reason if a quorum answers REFUSED for the same reason", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.says("REFUSED", utf8("CLIENTS_FULL"));
    const error = await errorOf(clock, kv.put("a", "1"));
    expect(error).toMatchObject({ code: "REFUSED", detail: { reason: "CLIENTS_FULL", outcome: "unknown" } });
  });

  test("carries only one command after a multi-command request was refused, so one command cannot block others", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.says("REFUSED", utf8("MEMORY_FULL"));
    const error = await errorOf(clock, Promise.all([kv.put("new", "1"), kv.delete("old")]));
    expect(error).toMatchObject({ code: "REFUSED", detail: { reason: "MEMORY_FULL" } });
    for (const replica of cluster.replicas) replica.behaviour = null;
    await awaitResult(clock, Promise.all([kv.put("new", "2"), kv.delete("old")]));
    expect(ordered(cluster).map(({ request }) => request.commands.length)).toEqual([2, 1, 1]);
  });

  test.each(["BUSY", "MUST_SIGN", "NEWER_VIEW", "NOT_READY", "REFUSED"] as const)(
    "succeeds although f replicas answer %s",
    async (status) => {
      const { clock, cluster, kv } = await connected();
      // Replica 0 answers first, so its reply arrives before the quorum's.
      cluster.replica(0).behaviour = behaviours.says(status, utf8("NO"));
      await awaitResult(clock, kv.put("a", "1"));
      await awaitResult(clock, Promise.all([kv.put("a", "2"), kv.put("b", "2")]));
      const types = cluster.replica(1).received.map(({ envelope }) => envelope.authenticator.type);
      expect(types).toEqual(["vector", "vector"]);
    },
  );

  test.each(["BUSY", "NEWER_VIEW", "NOT_READY"] as const)(
    "is retried, not failed, if all replicas answer %s",
    async (status) => {
      const { clock, cluster, kv } = await connected();
      for (const replica of cluster.replicas) replica.behaviour = behaviours.says(status);
      const put = kv.put("a", "1", { timeoutMs: 60_000 });
      await clock.advance(2_000);
      for (const replica of cluster.replicas) replica.behaviour = null;
      await awaitResult(clock, put, 10_000);
      expect(cluster.executed).toHaveLength(1);
    },
  );

  test.each([
    ["f+1", 2],
    ["all", 4],
  ])(
    "is delayed by a backoff of up to 5 s after BUSY from %s replicas, but not after BUSY from only f",
    async (_, busyReplicas) => {
      const { clock, cluster, kv } = await connected();
      const busy = (count: number) => {
        for (const replica of cluster.replicas) replica.behaviour = replica.id < count ? behaviours.says("BUSY") : null;
      };
      busy(1);
      await awaitResult(clock, kv.put("a", "1"));
      busy(busyReplicas);
      const first = kv.put("a", "2", { timeoutMs: 60_000 });
      for (let round = 0; round < 40; round++) await clock.advance(500);
      const before = requestsOf(cluster).length;
      const second = kv.put("b", "1", { timeoutMs: 60_000 });
      await clock.settle();
      expect(requestsOf(cluster)).toHaveLength(before);
      busy(0);
      await awaitResult(clock, Promise.all([first, second]), 5_100);
    },
  );

  test("is resent signed if f+1 replicas demand a signature (MUST_SIGN), and later requests are signed too", async () => {
    const { clock, cluster, kv } = await connected();
    const mustSign = behaviours.says("MUST_SIGN");
    const signed = new Set<string>();
    for (const replica of cluster.replicas) {
      replica.behaviour = (honest, request) => {
        const last = replica.received.findLast((arrival) => arrival.request.digest === request.digest);
        if (last?.envelope.authenticator.type === "signature") signed.add(request.key);
        return signed.has(request.key) ? honest : mustSign();
      };
    }
    await awaitResult(clock, kv.put("a", "1"), 1_000);
    await awaitResult(clock, kv.put("a", "2"));
    expect(cluster.faults).toEqual([]);
    const types = cluster.replica(0).received.map(({ envelope }) => envelope.authenticator.type);
    expect(types[0]).toBe("vector");
    expect(types.slice(1).every((type) => type === "signature")).toBe(true);
    expect(cluster.executed).toHaveLength(2);
  });

  test("stays unsigned if f+1 demands for a signature (MUST_SIGN) are spread over different retries", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.paused = true;
    const put = kv.put("a", "1", { timeoutMs: 60_000 });
    await clock.settle();
    const arrived = () => cluster.replica(2).received.length;
    cluster.advise(cluster.replica(0), "MUST_SIGN");
    await clock.settle();
    for (let waited = 0; arrived() < 2 && waited < 1_000; waited += 20) await clock.advance(20);
    cluster.advise(cluster.replica(1), "MUST_SIGN");
    await clock.settle();
    expect(arrived()).toBe(2);
    cluster.resume();
    await awaitResult(clock, put, 6_000);
    const types = cluster.replica(2).received.map(({ envelope }) => envelope.authenticator.type);
    expect(new Set(types)).toEqual(new Set(["vector"]));
  });

  test("is signed from the start with the option signed: true", async () => {
    const { clock, cluster, kv } = await connected({ signed: true });
    await awaitResult(clock, kv.put("a", "1"));
    expect(cluster.faults).toEqual([]);
    expect(cluster.replica(2).received[0]?.envelope.authenticator.type).toBe("signature");
  });
});

describe("a client that gets the full result from one replica and digests from the others", () => {
  test("reads a large result without a resend", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", LARGE));
    expect((await awaitResult(clock, kv.get("a")))?.value).toBe(LARGE);
    expect((await awaitResult(clock, kv.get("a", { ordered: true })))?.value).toBe(LARGE);
    expect(cluster.replica(0).received).toHaveLength(3);
  });

  test("drops a result that does not match its digest, and asks all replicas for it", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", LARGE));
    cluster.replica(0).behaviour = behaviours.wrongBody;
    for (let round = 0; round < 4; round++) {
      expect((await awaitResult(clock, kv.get("a", { ordered: true }), 300))?.value).toBe(LARGE);
    }
    expect(cluster.replica(1).received.some(({ envelope }) => envelope.replier === EVERYBODY)).toBe(true);
  });

  test("asks a replica that withholds a large result at most once, and then skips it for a while", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", LARGE));
    cluster.replica(1).behaviour = behaviours.withholding;
    for (let round = 0; round < 12; round++) {
      expect((await awaitResult(clock, kv.get("a", { ordered: true }), 300))?.value).toBe(LARGE);
    }
    const asked = ordered(cluster).filter(({ envelope }) => envelope.replier === 1);
    expect(asked.length).toBeLessThanOrEqual(1);
  });

  test("reissues a read whose result was evicted from the replicas' reply cache", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", LARGE));
    const first = new Set<string>();
    for (const replica of cluster.replicas) {
      replica.behaviour = (honest, request) => {
        if (first.size === 0) first.add(request.key);
        return first.has(request.key) ? { ...honest, body: "gone" } : honest;
      };
    }
    expect((await awaitResult(clock, kv.get("a", { ordered: true }), 1_000))?.value).toBe(LARGE);
    const sequences = ordered(cluster).map(({ request }) => countedFromOne(cluster, request.sequence));
    expect(sequences).toEqual([1, 2, 3]);
  });

  test("reports a write whose result was evicted from the reply cache as executed, with an unknown result", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas) replica.behaviour = behaviours.gone;
    const error = await errorOf(clock, kv.put("a", "1"));
    expect(error).toBeInstanceOf(UnknownOutcomeError);
    expect(error).toMatchObject({ code: "UNKNOWN_OUTCOME", outcome: "executed" });
    expect(cluster.executed).toHaveLength(1);
  });

  test("keeps waiting for the result if only f replicas report it as evicted from the reply cache", async () => {
    const { clock, cluster, kv } = await connected();
    await awaitResult(clock, kv.put("a", LARGE));
    for (const replica of cluster.replicas) {
      replica.behaviour = replica.id === 0 ? behaviours.gone : behaviours.withholding;
    }
    const read = kv.get("a", { ordered: true, timeoutMs: 20_000 });
    await clock.advance(3_000);
    expect(ordered(cluster).map(({ request }) => countedFromOne(cluster, request.sequence))).toEqual([1, 2]);
    for (const replica of cluster.replicas) if (replica.id > 0) replica.behaviour = null;
    expect((await awaitResult(clock, read, 6_000))?.value).toBe(LARGE);
  });

  test("returns a small result although one replica reports it as evicted from the reply cache", async () => {
    const { clock, cluster, kv } = await connected();
    cluster.replica(0).behaviour = behaviours.gone;
    expect((await awaitResult(clock, kv.put("a", "1"))).revision).toBe(1n);
  });
});
