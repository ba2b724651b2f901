/** The rules of protocol section 3, "Clients, sessions, exactly once", tested through the executor. */
import { describe, expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { Reader } from "../../../protocol/base/layout.ts";
import {
  CLIENT_IDLE_MS_MAX,
  SESSION_AHEAD_MS_MAX,
  SESSION_WINDOW,
  SESSIONS_MAX,
} from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { numberName, SEQUENCE_SPACE } from "../../../server/service/state.ts";
import {
  ALICE,
  Bench,
  BOB,
  CAROL,
  command,
  dump,
  get,
  hexOf,
  put,
  request,
  resolutionOf,
  resolve,
  resultsOf,
} from "./fixtures.ts";

const NOW = 1_700_000_000_000;

function watermarkOf(reply: { result: Uint8Array | null }): number {
  return new Reader(reply.result ?? EMPTY).u53();
}

function reasonOf(reply: { status: string; result: Uint8Array | null }): string {
  return `${reply.status} ${Buffer.from(reply.result ?? EMPTY).toString()}`;
}

/**
 * Defines two tests: in the first `maybeRestart` does nothing, and in the second it reloads the table from the store.
 */
function testWithRestart(name: string, run: (bench: Bench, maybeRestart: () => void) => void, options = {}): void {
  test(name, () => run(new Bench(options), () => {}));
  test(`${name} (after a restart)`, () => {
    const bench = new Bench(options);
    run(bench, () => bench.restart());
  });
}

test("the fullest possible session loads, and a stored one with more than twice as many sequences is refused", () => {
  const bench = new Bench();
  for (let sequence = 1; sequence <= 3 * SESSION_WINDOW; sequence++) bench.one(resolve({ sequence }));
  bench.restart();
  const stored = [...bench.store].filter(([name]) => name.startsWith(SEQUENCE_SPACE));
  expect(stored).toHaveLength(2 * SESSION_WINDOW);
  const [name, value] = stored[0] ?? expect.unreachable();
  const forge = (sequence: number): unknown => bench.store.set(name.slice(0, -8) + numberName(sequence), value);
  for (let sequence = 1; sequence <= 4 * SESSION_WINDOW; sequence++) forge(sequence);
  bench.restart();
  forge(4 * SESSION_WINDOW + 1);
  expect(() => bench.restart()).toThrow("invalid entry");
});

describe("a client request with an already used sequence number", () => {
  testWithRestart("gets the cached reply if it is identical", (bench, maybeRestart) => {
    const first = bench.one(request());
    maybeRestart();
    const again = bench.one(request());
    expect(again).toMatchObject({ status: "OK", instance: first.instance, resultDigest: first.resultDigest });
    expect(hexOf(again.result)).toBe(hexOf(first.result));
    expect(bench.executor.revision).toBe(1);
  });

  testWithRestart("gets SEQUENCE_CONFLICT and is not executed if its content differs", (bench, maybeRestart) => {
    bench.one(request({ commands: [put("a")] }));
    maybeRestart();
    const conflict = bench.one(request({ commands: [put("b")] }));
    expect(conflict).toMatchObject({ status: "SEQUENCE_CONFLICT", result: EMPTY, instance: 2 });
    expect(conflict.resultDigest).toBe(nodeCrypto.sha256(EMPTY));
    expect(bench.executor.revision).toBe(1);
  });

  test("is executed once if it appears twice in one batch", () => {
    const bench = new Bench();
    const [first, again] = bench.batch([request(), request()]);
    expect([...(again?.result ?? [])]).toEqual([...(first?.result ?? [0])]);
    expect(bench.executor.revision).toBe(1);
  });

  test("is not a duplicate if the client or the session differs", () => {
    const bench = new Bench();
    const replies = bench.batch([
      request(),
      request({ client: BOB }),
      request({ session: 1001 }),
      request({ sequence: 2 }),
    ]);
    expect(replies.map((reply) => reply.status)).toEqual(["OK", "OK", "OK", "OK"]);
    expect(bench.executor.revision).toBe(4);
  });

  testWithRestart("gets only the status and digest if the result was too large to cache", (bench, maybeRestart) => {
    const noop = (replyBytes: number) => [command({ type: "noop", payload: EMPTY, replyBytes })];
    const large = bench.one(request({ sequence: 1, commands: noop(64 * 1024) }));
    const small = bench.one(request({ sequence: 2, commands: noop(60 * 1024) }));
    expect(large.result?.length).toBeGreaterThan(64 * 1024);
    maybeRestart();
    const again = bench.one(request({ sequence: 1, commands: noop(64 * 1024) }));
    expect(again).toMatchObject({ status: "OK", result: null, resultDigest: large.resultDigest, instance: 1 });
    expect(hexOf(bench.one(request({ sequence: 2, commands: noop(60 * 1024) })).result)).toBe(hexOf(small.result));
    expect(bench.one(request({ sequence: 1, commands: noop(3) })).status).toBe("SEQUENCE_CONFLICT");
  });

  testWithRestart(
    "gets no cached result if the client's reply cache overflowed, which evicts the oldest across sessions",
    (bench, maybeRestart) => {
      const reply = [command({ type: "noop", payload: EMPTY, replyBytes: 100 })];
      const bytes = bench.one(request({ sequence: 1, session: 2000, commands: reply })).result?.length ?? 0;
      expect(bytes).toBeLessThan(150);
      bench.one(request({ sequence: 7, session: 1000, commands: reply }));
      bench.one(request({ sequence: 5, session: 2000, commands: reply }));
      bench.one(request({ client: BOB, sequence: 1, session: 2000, commands: reply }));
      maybeRestart();
      bench.one(request({ sequence: 6, session: 1000, commands: reply }));
      const held = (session: number, sequence: number): boolean =>
        bench.executor.screening.lookup(request({ session, sequence, commands: reply }))?.result !== null;
      expect([held(2000, 1), held(1000, 7), held(2000, 5), held(1000, 6)]).toEqual([false, false, true, true]);
      // The limit is per client.
      expect(
        bench.executor.screening.lookup(request({ client: BOB, session: 2000, commands: reply }))?.result,
      ).not.toBeNull();
      // An acknowledged reply frees its bytes.
      bench.one(request({ session: 1000, sequence: 8, ackedBelow: 7, commands: reply }));
      expect([held(2000, 5), held(1000, 8)]).toEqual([true, true]);
    },
    { limits: { cachedRepliesBytesMax: 250 } },
  );
});

describe("a client session's window of sequence numbers", () => {
  testWithRestart(
    "answers ACKED to an already acknowledged sequence number without executing the request",
    (bench, maybeRestart) => {
      bench.one(request({ sequence: 5, ackedBelow: 4 }));
      maybeRestart();
      expect(bench.one(request({ sequence: 3 }))).toMatchObject({ status: "ACKED", result: EMPTY });
      expect(bench.one(request({ sequence: 4 })).status).toBe("OK");
      expect(bench.executor.revision).toBe(2);
    },
  );

  test("drops a request's cached reply once the client acknowledges it", () => {
    const bench = new Bench();
    bench.one(request({ sequence: 1 }));
    bench.one(request({ sequence: 2, ackedBelow: 2 }));
    expect(bench.one(request({ sequence: 1 })).status).toBe("ACKED");
  });

  testWithRestart(
    "answers WINDOW_FULL to a request beyond the window, and executes it once the window advances",
    (bench, maybeRestart) => {
      const beyond = request({ sequence: 1 + SESSION_WINDOW });
      expect(bench.one(beyond)).toMatchObject({ status: "WINDOW_FULL", result: EMPTY });
      expect(bench.one(request({ sequence: SESSION_WINDOW })).status).toBe("OK");
      maybeRestart();
      expect(bench.one(request({ sequence: 2, ackedBelow: 2 })).status).toBe("OK");
      expect(bench.one(beyond).status).toBe("OK");
    },
  );

  test("advances by the acknowledgements that a request carries before that request is checked", () => {
    const bench = new Bench();
    for (let sequence = 1; sequence <= SESSION_WINDOW; sequence++) bench.one(request({ sequence }));
    const next = SESSION_WINDOW + 1;
    expect(bench.one(request({ sequence: next, ackedBelow: 1 })).status).toBe("WINDOW_FULL");
    expect(bench.one(request({ sequence: next, ackedBelow: next })).status).toBe("OK");
    bench.write();
    expect([...bench.store.keys()].filter((key) => key.startsWith("q"))).toHaveLength(1);
  });

  test("does not move backwards when a request carries an older acknowledgement", () => {
    const bench = new Bench();
    bench.one(request({ sequence: 9, ackedBelow: 9 }));
    bench.one(request({ sequence: 10, ackedBelow: 2 }));
    expect(bench.one(request({ sequence: 8, ackedBelow: 1 })).status).toBe("ACKED");
  });

  test("can jump far ahead without iterating over the skipped sequences", () => {
    const bench = new Bench();
    bench.one(request({ sequence: 1 }));
    const far = Number.MAX_SAFE_INTEGER;
    expect(bench.one(request({ sequence: far, ackedBelow: far - 3 })).status).toBe("OK");
    expect(bench.one(request({ sequence: far - 4 })).status).toBe("ACKED");
  });
});

describe("a client request with a deadline", () => {
  testWithRestart(
    "is rejected when late without using up its sequence number, and accepted exactly on time",
    (bench, maybeRestart) => {
      const late = request({ sequence: 1, deadlineMs: 500 });
      expect(bench.one(late, 501)).toMatchObject({ status: "DEADLINE", result: EMPTY });
      maybeRestart();
      expect(bench.executor.screening.lookup(late)).toBeNull();
      expect(bench.one(request({ sequence: 1, deadlineMs: 600 }), 600).status).toBe("OK");
      expect(bench.executor.revision).toBe(1);
    },
  );

  test("gets its cached reply or WINDOW_FULL rather than DEADLINE when it is late", () => {
    const bench = new Bench();
    const early = request({ sequence: 1, deadlineMs: 500 });
    bench.one(early, 400);
    expect(bench.one(early, 600).status).toBe("OK");
    expect(bench.one(request({ sequence: 5000, deadlineMs: 1 }), 600).status).toBe("WINDOW_FULL");
  });
});

describe("the client session table", () => {
  testWithRestart(
    "evicts a client's least recently used session above the limit, and then answers SESSION_EXPIRED for it",
    (bench, maybeRestart) => {
      bench.one(request({ session: 30, sequence: 1 }));
      bench.one(request({ session: 10, sequence: 1 }));
      bench.one(request({ session: 30, sequence: 2 }));
      maybeRestart();
      bench.one(request({ session: 20, sequence: 1 }));
      const expired = bench.one(request({ session: 10, sequence: 2 }));
      expect([expired.status, watermarkOf(expired)]).toEqual(["SESSION_EXPIRED", 10]);
      expect(bench.one(request({ session: 30, sequence: 3 })).status).toBe("OK");
      // 20 is now the oldest; the evicted session's sequences are gone from the store.
      bench.one(request({ session: 40, sequence: 1 }));
      expect(watermarkOf(bench.one(request({ session: 20, sequence: 1 })))).toBe(20);
      bench.write();
      expect([...bench.store.keys()].filter((key) => key.startsWith("q"))).toHaveLength(4);
    },
    { limits: { sessionsMax: 2 } },
  );

  test("breaks an eviction tie by session number, and never evicts the session just opened", () => {
    const bench = new Bench({ limits: { sessionsMax: 2 } });
    bench.batch([request({ session: 30 }), request({ session: 20 }), request({ session: 10 })]);
    const statuses = [30, 20, 10].map((session) => bench.executor.screening.lookup(request({ session }))?.status);
    expect(statuses).toEqual(["OK", "SESSION_EXPIRED", "OK"]);
  });

  test("keeps serving a live session whose number is lower than that of an evicted one", () => {
    const bench = new Bench({ limits: { sessionsMax: 2 } });
    bench.one(request({ session: 30 }));
    bench.one(request({ session: 10 }));
    bench.one(request({ session: 40 }));
    expect(watermarkOf(bench.one(request({ session: 29 })))).toBe(30);
    expect(bench.one(request({ session: 10, sequence: 2 })).status).toBe("OK");
  });

  test("keeps at most 1,024 sessions per client by default", () => {
    const bench = new Bench();
    const open = (session: number) => request({ session, commands: [get("k")] });
    for (let session = 1; session <= SESSIONS_MAX; session++) bench.one(open(session));
    expect(bench.one(open(1)).status).toBe("OK");
    bench.one(open(SESSIONS_MAX + 1));
    expect(bench.executor.screening.lookup(open(1))?.status).toBe("SESSION_EXPIRED");
    expect(bench.executor.screening.lookup(open(2))?.status).toBe("OK");
  });

  test("rejects a time-based session number more than an hour in the future and stores nothing", () => {
    const bench = new Bench();
    const edge = (NOW + SESSION_AHEAD_MS_MAX) * 1000;
    expect(reasonOf(bench.one(request({ session: edge + 1 }), NOW))).toBe("REFUSED SESSION_AHEAD");
    expect(bench.executor.governed.clients).toBe(0);
    expect(bench.one(request({ session: edge }), NOW).status).toBe("OK");
    expect(bench.one(request({ session: edge + 1 }), NOW + 1).status).toBe("OK");
  });
});

describe("the table of known clients", () => {
  testWithRestart(
    "drops a client after 30 idle days, and refuses new sessions numbered up to its highest one",
    (bench, maybeRestart) => {
      bench.one(request({ session: 500 }), NOW);
      bench.one(request({ session: 700 }), NOW);
      bench.one(request({ client: BOB, session: 300 }), NOW + 5);
      maybeRestart();
      bench.batch([], NOW + CLIENT_IDLE_MS_MAX);
      expect(bench.executor.governed.clients).toBe(2);
      bench.batch([], NOW + CLIENT_IDLE_MS_MAX + 1);
      expect(bench.executor.governed.clients).toBe(1);
      maybeRestart();
      const replayed = bench.one(request({ session: 700 }));
      expect([replayed.status, watermarkOf(replayed)]).toEqual(["SESSION_EXPIRED", 700]);
      // New sessions must be above the floor. A live session below it continues.
      expect(watermarkOf(bench.one(request({ client: CAROL, session: 699 })))).toBe(700);
      expect(bench.one(request({ client: CAROL, session: 701 })).status).toBe("OK");
      expect(bench.one(request({ client: BOB, session: 300, sequence: 2 })).status).toBe("OK");
      expect(watermarkOf(bench.one(request({ client: BOB, session: 600 })))).toBe(700);
      bench.write();
      expect(dump(bench.store).filter((line) => line.includes(Buffer.from(ALICE, "latin1").toString("hex")))).toEqual(
        [],
      );
    },
  );

  test("counts even a duplicate request as activity that keeps a client from being dropped", () => {
    const bench = new Bench({ limits: { clientIdleMsMax: 10 } });
    bench.one(request(), 100);
    bench.one(request(), 110);
    bench.batch([], 120);
    expect(bench.executor.governed.clients).toBe(1);
    bench.batch([], 121);
    expect(bench.executor.governed.clients).toBe(0);
  });

  testWithRestart(
    "rejects a new client at maxClients until an idle one is dropped",
    (bench, maybeRestart) => {
      bench.one(request(), 100);
      bench.one(request({ client: BOB }), 105);
      maybeRestart();
      expect(reasonOf(bench.one(request({ client: CAROL, session: 2000 }), 110))).toBe("REFUSED CLIENTS_FULL");
      expect(bench.one(request({ session: 2000 }), 110).status).toBe("OK");
      expect(bench.one(request({ client: CAROL, session: 2000 }), 116).status).toBe("OK");
      expect(bench.executor.governed.clients).toBe(2);
    },
    { maxClients: 2, limits: { clientIdleMsMax: 10 } },
  );
});

describe("a RESOLVE request (query for a request's outcome)", () => {
  testWithRestart(
    "returns the reply of an executed request without consuming a sequence number",
    (bench, maybeRestart) => {
      const done = bench.one(request({ sequence: 1 }));
      maybeRestart();
      const resolution = resolutionOf(bench.one(resolve({ sequence: 1 }, { sequence: 2 })));
      expect(resolution).toMatchObject({ type: "replied", status: 0 });
      expect(resolution.type === "replied" ? hexOf(resolution.results) : null).toBe(hexOf(done.result));
      expect(bench.one(request({ sequence: 2 })).status).toBe("OK");
    },
  );

  testWithRestart("reports only 'executed' if the reply is no longer cached", (bench, maybeRestart) => {
    bench.one(request({ commands: [command({ type: "noop", payload: EMPTY, replyBytes: 70_000 })] }));
    maybeRestart();
    expect(resolutionOf(bench.one(resolve({ sequence: 1 })))).toEqual({ type: "executed" });
  });

  testWithRestart("permanently cancels a request that was not executed", (bench, maybeRestart) => {
    bench.one(request({ sequence: 2 }));
    expect(resolutionOf(bench.one(resolve({ sequence: 1 })))).toEqual({ type: "cancelled" });
    maybeRestart();
    const late = request({ sequence: 1 });
    expect(bench.executor.screening.lookup(late)).toMatchObject({ status: "CANCELLED", result: EMPTY });
    expect(bench.one(late)).toMatchObject({ status: "CANCELLED", result: EMPTY, instance: 2 });
    expect(resolutionOf(bench.one(resolve({ sequence: 1 })))).toEqual({ type: "cancelled" });
    expect(bench.one(request({ sequence: 1, commands: [put("other")] })).status).toBe("CANCELLED");
    expect(bench.executor.revision).toBe(1);
    bench.one(request({ sequence: 3, ackedBelow: 3 }));
    expect(bench.one(late).status).toBe("ACKED");
  });

  test("can cancel a request up to two sequence windows ahead, and reports 'unknown' beyond that", () => {
    const bench = new Bench();
    bench.one(request({ sequence: 1 }));
    expect(resolutionOf(bench.one(resolve({ sequence: 2 * SESSION_WINDOW })))).toEqual({ type: "cancelled" });
    expect(resolutionOf(bench.one(resolve({ sequence: 2 * SESSION_WINDOW + 1 })))).toEqual({ type: "unknown" });
    // Its own ackedBelow applies first, so a client that respects its window always gets an outcome.
    const acked = resolve({ sequence: 2 * SESSION_WINDOW + 1 }, { sequence: 5000, ackedBelow: 2 });
    expect(resolutionOf(bench.one(acked))).toEqual({ type: "cancelled" });
    expect(bench.one(request({ sequence: 1 })).status).toBe("ACKED");
  });

  test("reports 'unknown' for a request whose reply the client already acknowledged", () => {
    const bench = new Bench();
    bench.one(request({ sequence: 5, ackedBelow: 5 }));
    expect(resolutionOf(bench.one(resolve({ sequence: 4 })))).toEqual({ type: "unknown" });
  });

  test("reports 'unknown' for an expired session", () => {
    const bench = new Bench({ limits: { sessionsMax: 1 } });
    bench.one(request({ session: 10 }));
    bench.one(request({ session: 20 }));
    expect(resolutionOf(bench.one(resolve({ session: 10, sequence: 1 }, { session: 20 })))).toEqual({
      type: "unknown",
    });
    expect(resolutionOf(bench.one(resolve({ session: 9, sequence: 1 }, { session: 20 })))).toEqual({ type: "unknown" });
  });

  testWithRestart(
    "opens the request's session if it is new, so that the delayed request stays cancelled",
    (bench, maybeRestart) => {
      expect(resolutionOf(bench.one(resolve({ session: 50, sequence: 3 }, { session: 60 })))).toEqual({
        type: "cancelled",
      });
      maybeRestart();
      expect(bench.one(request({ session: 50, sequence: 3 })).status).toBe("CANCELLED");
      expect(bench.one(request({ session: 50, sequence: 4 })).status).toBe("OK");
      expect(bench.executor.revision).toBe(1);
    },
  );

  test("does not open the session that it is sent in", () => {
    const bench = new Bench({ limits: { sessionsMax: 1 } });
    bench.one(request({ session: 10 }));
    expect(resolutionOf(bench.one(resolve({ session: 10, sequence: 2 }, { session: 20 })))).toEqual({
      type: "cancelled",
    });
    expect(bench.one(request({ session: 10, sequence: 3 })).status).toBe("OK");
  });

  test("neither sees nor changes another client's session with the same number", () => {
    const bench = new Bench();
    bench.one(request({ client: BOB, session: 10 }));
    expect(resolutionOf(bench.one(resolve({ session: 10, sequence: 1 })))).toEqual({ type: "cancelled" });
    expect(bench.executor.screening.lookup(request({ client: BOB, session: 10 }))?.status).toBe("OK");
  });

  test("is refused if the target's session number is too far in the future or the client table is full", () => {
    const bench = new Bench({ maxClients: 1 });
    bench.one(request(), NOW);
    const ahead = (NOW + 2 * SESSION_AHEAD_MS_MAX) * 1000;
    expect(reasonOf(bench.one(resolve({ session: ahead, sequence: 1 })))).toBe("REFUSED SESSION_AHEAD");
    expect(reasonOf(bench.one(resolve({ sequence: 1 }, { client: BOB })))).toBe("REFUSED CLIENTS_FULL");
  });

  test("cancels nothing if it arrives after its own deadline", () => {
    const bench = new Bench();
    bench.one(request({ sequence: 2 }), 100);
    expect(bench.one(resolve({ sequence: 1 }, { deadlineMs: 99 })).status).toBe("DEADLINE");
    expect(bench.one(request({ sequence: 1 })).status).toBe("OK");
  });

  test.each([
    ["an empty body", EMPTY],
    ["a truncated body", new Uint8Array(15)],
    ["0 as session and sequence number", new Uint8Array(16)],
    ["session and sequence numbers out of range", new Uint8Array(16).fill(255)],
    ["trailing bytes", new Uint8Array(17).fill(1)],
  ])("is refused as malformed if it has %s", (_name, bytes) => {
    const bench = new Bench();
    expect(reasonOf(bench.one(request({ kind: "resolve", commands: [bytes] })))).toBe("REFUSED INVALID_ARGUMENT");
    expect(bench.executor.governed.clients).toBe(0);
  });
});

describe("looking up a request in the client session table before consensus", () => {
  test("returns nothing for requests that need consensus, and never changes the state", () => {
    const bench = new Bench();
    expect(bench.executor.screening.lookup(request())).toBeNull();
    expect(bench.executor.governed.clients).toBe(0);
    bench.one(request());
    bench.write();
    const before = dump(bench.store);
    expect(bench.executor.screening.lookup(request({ sequence: 9, ackedBelow: 9 }))).toBeNull();
    expect(bench.executor.screening.lookup(request({ sequence: 9_999 }))).toBeNull();
    expect(bench.executor.screening.lookup(request({ session: 5 }))).toBeNull();
    expect(bench.executor.screening.lookup(resolve({ sequence: 1 }))).toBeNull();
    expect(bench.executor.screening.lookup(request({ kind: "unordered" }))).toBeNull();
    expect(bench.executor.screening.lookup(request({ cluster: BOB }))).toBeNull();
    expect(bench.executor.screening.lookup(request())?.status).toBe("OK");
    bench.batch([]);
    bench.write();
    expect(dump(bench.store)).toEqual(before);
  });

  test("answers acknowledged, conflicting and expired requests immediately", () => {
    const bench = new Bench({ limits: { sessionsMax: 1 } });
    bench.one(request({ session: 10 }));
    bench.one(request({ session: 20, sequence: 3, ackedBelow: 2 }));
    expect(bench.executor.screening.lookup(request({ session: 20, sequence: 1 }))?.status).toBe("ACKED");
    expect(bench.executor.screening.lookup(request({ session: 20, sequence: 3, commands: [put("x")] }))?.status).toBe(
      "SEQUENCE_CONFLICT",
    );
    const expired = bench.executor.screening.lookup(request({ session: 10 }));
    expect(expired?.status).toBe("SESSION_EXPIRED");
    expect(watermarkOf(expired ?? { result: EMPTY })).toBe(10);
  });
});

test("the executor refuses a request for another cluster, or an unordered read inside a batch, and changes nothing", () => {
  const bench = new Bench();
  expect(reasonOf(bench.one(request({ cluster: BOB })))).toBe("REFUSED CLUSTER_MISMATCH");
  expect(reasonOf(bench.one(request({ kind: "unordered" })))).toBe("REFUSED INVALID_ARGUMENT");
  expect([bench.executor.governed.clients, bench.executor.revision]).toEqual([0, 0]);
});

test("a request with several commands is not a transaction: each command succeeds or fails separately", () => {
  const bench = new Bench();
  const commands = [put("a"), put("a", "x", 7), utf8("garbage"), put("b")];
  expect(resultsOf(bench.one(request({ commands }))).map((result) => result.type)).toEqual([
    "written",
    "conflict",
    "refused",
    "written",
  ]);
  expect(bench.executor.revision).toBe(2);
});
