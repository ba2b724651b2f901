/** The eviction of clients from level 1 on (protocol section 3, "Client eviction"). */
import { describe, expect, test } from "vitest";
import { type Digest, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { SESSION_END } from "../../../protocol/ordering/request.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { ALICE, Bench, type BenchOptions, BOB, dump, request, resolutionOf, resolve } from "./fixtures.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const START_MS = 1_000 * HOUR_MS;

function benchAt(level: number, options: BenchOptions = {}): Bench {
  const store = new Map(level === 0 ? [] : [["mlevel", Uint8Array.of(0, 0, 0, level)]]);
  return new Bench({ maxClients: 3, store, ...options });
}

let strangers = 0;
function stranger(): Digest {
  return nodeCrypto.sha256(utf8(`stranger ${strangers++}`));
}

/** `count` new clients write once each, with session numbers `aheadMs` ahead of batch time. */
function flood(bench: Bench, count: number, { atMs, aheadMs = 0 }: { atMs: number; aheadMs?: number }): OrderedReply[] {
  const session = (atMs + aheadMs) * 1000;
  return bench.batch(
    Array.from({ length: count }, () => request({ client: stranger(), session })),
    atMs,
  );
}

const reasonOf = ({ status, result }: OrderedReply) =>
  `${status} ${status === "REFUSED" ? latin1(result ?? utf8("")) : ""}`;

describe("eviction from the client session table", () => {
  test("admits a new client when the table is full of one-time clients", () => {
    const bench = benchAt(1);
    flood(bench, 3, { atMs: START_MS });
    expect(bench.one(request({ session: START_MS * 1000 }), START_MS + 1).status).toBe("OK");
    expect(bench.executor.governed.clients).toBe(3);
  });

  test("does not happen at protocol level 0, where a full table refuses new clients", () => {
    const bench = benchAt(0);
    flood(bench, 3, { atMs: START_MS });
    expect(reasonOf(bench.one(request({ session: START_MS * 1000 }), START_MS + 1))).toBe("REFUSED CLIENTS_FULL");
  });

  test("keeps a recently active client and its cached replies", () => {
    const bench = benchAt(1);
    const session = START_MS * 1000;
    const first = bench.one(request({ session }), START_MS);
    for (let minute = 1; minute < 50; minute++) {
      flood(bench, 2, { atMs: START_MS + minute * MINUTE_MS });
      bench.one(request({ session, sequence: 1 + minute }), START_MS + minute * MINUTE_MS + 1);
    }
    expect(bench.one(request({ session })).instance).toBe(first.instance);
  });

  test("lets an evicted client continue its session without executing a request twice", () => {
    const bench = benchAt(1);
    const session = START_MS * 1000;
    bench.one(request({ session }), START_MS);
    bench.one(request({ session, sequence: 2 }));
    flood(bench, 3, { atMs: START_MS + 1 });
    bench.restart();
    const executed = bench.executor.revision;
    expect(bench.executor.screening.lookup(request({ session, sequence: 2 }))?.status).toBe("ACKED");
    expect(bench.one(request({ session, sequence: 2 })).status).toBe("ACKED");
    expect(resolutionOf(bench.one(resolve({ session, sequence: 2 }, { session })))).toEqual({ type: "unknown" });
    expect(bench.one(request({ session: session - 1 })).status).toBe("SESSION_EXPIRED");
    expect(bench.executor.revision).toBe(executed);
    expect(bench.one(request({ session, sequence: 3 })).status).toBe("OK");
  });

  test("does not re-execute a returning client's request when its return evicts another client", () => {
    const bench = benchAt(1, { maxClients: 1, limits: { formerClientsMax: 1 } });
    const session = START_MS * 1000;
    bench.one(request({ session }), START_MS);
    bench.one(request({ client: BOB, session: session + 1_000 }), START_MS + 1);
    const executed = bench.executor.revision;
    expect(bench.one(request({ session })).status).toBe("ACKED");
    expect(bench.executor.revision).toBe(executed);
  });

  test("answers SESSION_EXPIRED to a replay from an evicted client that is no longer remembered", () => {
    const bench = benchAt(1, { maxClients: 1, limits: { formerClientsMax: 1 } });
    const session = START_MS * 1000;
    bench.one(request({ session }), START_MS);
    for (let index = 1; index < 4; index++) flood(bench, 1, { atMs: START_MS + index });
    bench.restart();
    const executed = bench.executor.revision;
    expect(bench.one(request({ session })).status).toBe("SESSION_EXPIRED");
    expect(bench.executor.revision).toBe(executed);
  });

  test("does not expire new sessions after evicting clients whose clocks are an hour ahead", () => {
    const bench = benchAt(1, { limits: { formerClientsMax: 2 } });
    flood(bench, 3, { atMs: START_MS, aheadMs: HOUR_MS });
    for (let second = 1; second < 20; second++) {
      const atMs = START_MS + second * 1_000;
      expect(bench.one(request({ client: stranger(), session: atMs * 1000 }), atMs).status).toBe("OK");
    }
  });

  test("rejects a time-based session number more than 70 seconds in the future while the table is full", () => {
    const bench = benchAt(1);
    const ahead = (aheadMs: number) =>
      reasonOf(bench.one(request({ client: stranger(), session: (START_MS + aheadMs) * 1000 }), START_MS));
    expect([ahead(HOUR_MS), ahead(0), ahead(0), ahead(70_001), ahead(70_000)]).toEqual([
      "OK ",
      "OK ",
      "OK ",
      "REFUSED SESSION_AHEAD",
      "OK ",
    ]);
  });

  test("keeps the session of a client that writes hourly, however many other clients arrive", () => {
    const bench = benchAt(1, { limits: { formerClientsMax: 2, regularClientsMax: 1 } });
    const session = START_MS * 1000;
    const hourly = (hour: number, client = ALICE) =>
      bench.one(request({ client, session, sequence: 1 + hour }), START_MS + hour * HOUR_MS).status;
    // An hour of activity before the flood makes it a regular client.
    expect([hourly(0), hourly(1)]).toEqual(["OK", "OK"]);
    for (let hour = 1; hour < 30; hour++) {
      flood(bench, 10, { atMs: START_MS + hour * HOUR_MS + MINUTE_MS });
      expect(hourly(hour + 1)).toBe("OK");
    }
    // The only slot for a regular client is taken, so BOB has to open a new session.
    expect(hourly(31, BOB)).toBe("SESSION_EXPIRED");
  });

  test("gives the reserved slot of a long-lived client to another client once it has been idle for over a day", () => {
    const bench = benchAt(1, { limits: { formerClientsMax: 2, regularClientsMax: 1 } });
    const uses = (client: Digest, hour: number) => {
      const session = (START_MS + Math.floor(hour / 48) * 48 * HOUR_MS) * 1000;
      return bench.one(request({ client, session, sequence: 1 + hour }), START_MS + hour * HOUR_MS).status;
    };
    const others = (hour: number) => flood(bench, 10, { atMs: START_MS + hour * HOUR_MS + MINUTE_MS });
    expect([uses(ALICE, 0), uses(ALICE, 1)]).toEqual(["OK", "OK"]);
    others(1);
    expect([uses(BOB, 48), uses(BOB, 49)]).toEqual(["OK", "OK"]);
    others(49);
    expect(uses(BOB, 50)).toBe("OK");
    expect(bench.one(request({ session: START_MS * 1000, sequence: 9 })).status).toBe("SESSION_EXPIRED");
  });

  test("drops a client's oldest sessions above its limit of stored requests, and whole clients above the total limit", () => {
    const bench = benchAt(1, { maxClients: 2, limits: { clientRecordsMax: 6, recordsMax: 0 } });
    const session = START_MS * 1000;
    for (let index = 0; index < 12; index++) {
      bench.one(request({ session: session + Math.floor(index / 4), sequence: 1 + (index % 4) }), START_MS + index);
    }
    // Only one of the three sessions, with four sequences each, fits.
    expect(bench.one(request({ session, sequence: 9 })).status).toBe("SESSION_EXPIRED");
    expect(bench.one(request({ session: session + 2, sequence: 5 })).status).toBe("OK");
    for (let sequence = 1; sequence < 6; sequence++)
      bench.one(request({ client: BOB, session, sequence }), START_MS + 99);
    bench.batch([], START_MS + 100);
    expect(bench.executor.governed.clients).toBe(1);
    expect(bench.one(request({ session: session + 2, sequence: 6 })).status).toBe("OK");
  });

  test("evicts clients with many stored requests and keeps the cached reply of a client with few", () => {
    const bench = benchAt(1, { maxClients: 20, limits: { clientRecordsMax: 9, recordsMax: 9, lightRecordsMax: 4 } });
    const session = START_MS * 1000;
    const first = bench.one(request({ session }), START_MS);
    const heavy = Array.from({ length: 15 }, stranger);
    for (let sequence = 1; sequence < 9; sequence++) {
      bench.batch(
        heavy.map((client) => request({ client, session, sequence })),
        START_MS + sequence,
      );
      if (sequence === 4) bench.restart();
    }
    bench.batch([], START_MS + 10);
    expect(bench.executor.governed.clients).toBeLessThan(15);
    expect(bench.one(request({ session })).instance).toBe(first.instance);
  });

  test("rejects a time-based session number far in the future while the list of evicted clients is full", () => {
    const bench = benchAt(1, { limits: { formerClientsMax: 2, recordsMax: 0, lightRecordsMax: 1 } });
    // Each client exceeds the limit for light clients and is evicted, so the table itself never fills.
    for (let second = 0; second < 9; second++) {
      flood(bench, 2, { atMs: START_MS + second * 1_000 });
    }
    bench.batch([], START_MS + 10_000);
    expect(bench.executor.governed.clients).toBeLessThan(3);
    const client = stranger();
    const ahead = (aheadMs: number) =>
      reasonOf(bench.one(request({ client, session: (START_MS + 10_000 + aheadMs) * 1000 })));
    expect([ahead(HOUR_MS), ahead(70_000)]).toEqual(["REFUSED SESSION_AHEAD", "OK "]);
  });

  test("bounds the number of evicted clients that are remembered", () => {
    const bench = benchAt(1, { limits: { formerClientsMax: 5 } });
    for (let second = 0; second < 50; second++) flood(bench, 4, { atMs: START_MS + second * 1_000 });
    bench.write();
    const clients = dump(bench.store).filter((line) => line.startsWith("63") && line.indexOf("=") === 66);
    expect(clients).toHaveLength(3 + 5);
  });
});

describe("a client session", () => {
  const live = START_MS * 1000;
  const end = (client: Digest, session: number) =>
    resolve({ session, sequence: SESSION_END }, { client, session, sequence: 2, ackedBelow: 2 });

  /** Simulates programs that write once and close their session, with occasional replica restarts. */
  function runShortSessions(bench: Bench, count: number, clientOf: (at: number) => Digest): void {
    for (let at = 1; at <= count; at++) {
      const [client, session] = [clientOf(at), (START_MS + at) * 1000];
      expect(bench.one(request({ client, session }), START_MS + at).status).toBe("OK");
      bench.one(end(client, session));
      if (at % 7 === 0) bench.restart();
    }
  }

  const others = [stranger(), stranger()];
  test.each([
    ["sessions per client", { sessionsMax: 4 }, () => ALICE],
    ["stored requests per client", { clientRecordsMax: 6 }, () => ALICE],
    ["clients", {}, stranger],
    ["stored requests in total", { recordsMax: 6, lightRecordsMax: 1 }, (at: number) => others[at % 2] as Digest],
  ])(
    "once closed, is evicted before a live one from protocol level 6 on, when there are too many %s",
    (_, limits, clientOf) => {
      for (const level of [5, 6]) {
        const bench = benchAt(level, { limits });
        const first = bench.one(request({ session: live }), START_MS);
        runShortSessions(bench, 30, clientOf);
        const again = bench.one(request({ session: live }));
        expect([level, again.status === "OK" && again.instance === first.instance]).toEqual([level, level === 6]);
      }
    },
  );

  test("once closed, re-executes no replayed request and does not expire an older session that has not written yet", () => {
    const bench = benchAt(6);
    runShortSessions(bench, 3, () => ALICE);
    expect(bench.one(request({ session: live + 1000 })).status).toBe("ACKED");
    expect(bench.one(request({ session: live })).status).toBe("OK");
  });

  test("once closed, needs no consensus for a repeated close request", () => {
    const bench = benchAt(6);
    bench.one(request({ session: live }), START_MS);
    expect(bench.executor.screening.settled(end(ALICE, live))).toBe(false);
    bench.one(end(ALICE, live), START_MS);
    expect(bench.executor.screening.settled(end(ALICE, live))).toBe(true);
  });

  test("cannot be closed from another session, or at all below protocol level 6", () => {
    const bench = benchAt(6);
    const foreign = resolve({ session: live, sequence: SESSION_END }, { session: live + 1 });
    expect(reasonOf(bench.one(foreign, START_MS))).toBe("REFUSED INVALID_ARGUMENT");
    expect(reasonOf(benchAt(5).one(end(ALICE, live), START_MS))).toBe("REFUSED INVALID_ARGUMENT");
  });
});

describe.each([1, 6])("a request with the maximum sequence number, at protocol level %i", (level) => {
  const last = Number.MAX_SAFE_INTEGER;
  const lastRequest = request({ session: START_MS * 1000, sequence: last, ackedBelow: last });

  test("is not executed again after its client is evicted and the replica restarts", () => {
    const bench = benchAt(level);
    expect(bench.one(lastRequest, START_MS).status).toBe("OK");
    flood(bench, 3, { atMs: START_MS + 1 });
    bench.restart();
    expect(bench.one(lastRequest, START_MS + 2).status).toBe("ACKED");
    bench.restart();
    expect(bench.one(lastRequest, START_MS + 3).status).toBe("ACKED");
    expect(bench.one(request({ session: START_MS * 1000 + 1 }), START_MS + 4).status).toBe("OK");
  });
});
