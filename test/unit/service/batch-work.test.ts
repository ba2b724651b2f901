/** The bounds on the work of a batch (docs/internals/store.md, "Bounds of a batch"). */
import { describe, expect, test } from "vitest";
import { type Digest, EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { ACCOUNT_WORK_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { ExecutionContext, ServiceFactory } from "../../../server/service/contract.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { ALICE, Bench, type BenchOptions, BOB, command, put, request, resolve } from "./fixtures.ts";

const times = <T>(length: number, make: (n: number) => T): T[] => Array.from({ length }, (_, n) => make(n));
const clientOf = (n: number): Digest => nodeCrypto.sha256(utf8(`client ${n}`));
const statuses = (replies: readonly OrderedReply[]): string[] => replies.map(({ status }) => status);
const executed = (replies: readonly OrderedReply[]): number => replies.filter(({ status }) => status === "OK").length;

function benchAt(level: number, options: BenchOptions = {}): Bench {
  return new Bench({ store: new Map([["mlevel", Uint8Array.of(0, 0, 0, level)]]), ...options });
}

const LIST = command({ type: "range", from: EMPTY, to: null, limit: 0, reverse: false, keysOnly: false });
const PUTS = times(2_000, (n) => put(`${n}`, ""));

function storeAt(level: number): Bench {
  const bench = benchAt(level);
  bench.one(request({ client: BOB, session: 1, commands: PUTS }));
  return bench;
}

/** Each command reports `cost`, and reads the state `reads()` times. */
function serviceWith(cost: number, reads = () => 0): ServiceFactory {
  return (state) => ({
    load: () => {},
    query: () => null,
    executionCost: cost,
    execute() {
      for (let left = reads(); left > 0; left--) state.get("key");
      return EMPTY;
    },
  });
}

/** Each request alone exceeds the bound of an account. */
const costly = (): Bench => benchAt(SINCE.batchBounds, { service: serviceWith(ACCOUNT_WORK_MAX / 4) });

describe("an account's requests in one batch", () => {
  test.each([
    { what: "small reads of many tiny values", commands: [LIST], fit: 4 },
    { what: "many puts", commands: PUTS, fit: 6 },
    { what: "large results", commands: [command({ type: "noop", payload: EMPTY, replyBytes: 2 ** 21 })], fit: 6 },
  ])("are deferred from protocol level 12 on, also in many sessions: $what", ({ commands, fit }) => {
    const requests = times(10, (n) => request({ session: 1_000 + n, commands }));
    const counts = [SINCE.requestBounds, SINCE.batchBounds].map((level) => executed(storeAt(level).batch(requests)));
    expect(counts).toEqual([10, fit]);
  });

  test("leave no trace if they are deferred", () => {
    const [first, second] = [request(), request({ session: 2_000 })];
    const stores = [[first], [first, second]].map((requests) => {
      const bench = costly();
      bench.batch(requests);
      bench.write();
      return bench.store;
    });
    expect(stores[1]).toEqual(stores[0]);
  });

  test("run exactly once if they are ordered until none is deferred, with restarts in between", () => {
    const bench = storeAt(SINCE.batchBounds);
    const { revision } = bench.executor;
    const all = times(12, (n) => request({ sequence: n + 1, commands: [LIST, put("counted")] }));
    let batches = 0;
    for (; bench.batch(all).some(({ status }) => status === "BUSY") && batches < 12; batches++) bench.restart();
    expect([batches, bench.executor.revision - revision]).toEqual([2, 12]);
  });

  test("can be cancelled while they are deferred", () => {
    const bench = costly();
    const second = request({ sequence: 2 });
    expect(statuses(bench.batch([request(), second, resolve({ sequence: 2 })]))).toEqual(["OK", "BUSY", "OK"]);
    expect(bench.one(second).status).toBe("CANCELLED");
  });

  test("count if they are replayed", () => {
    const bench = storeAt(SINCE.batchBounds);
    const old = times(8, (n) => request({ sequence: n + 1, commands: PUTS }));
    for (const each of old) bench.one(each);
    expect(executed(bench.batch(old))).toBe(6);
  });

  test("make the batch full whenever one is deferred, even if a refused one has reached the bound", () => {
    const bench = benchAt(SINCE.batchBounds, { service: serviceWith(ACCOUNT_WORK_MAX / 4 - 1_000) });
    const requests = [request(), request({ sequence: 5_000, commands: PUTS }), request({ sequence: 2 })];
    expect(statuses(bench.batch(requests))).toEqual(["OK", "WINDOW_FULL", "BUSY"]);
    expect(bench.lastBatch.full?.has(ALICE)).toBe(true);
  });

  test("are deferred alike whatever a replica has read since the last batch", () => {
    const counts = [0, 5].map((reads) => {
      const bench = storeAt(SINCE.batchBounds);
      times(reads, () => bench.executor.query(request({ kind: "unordered", commands: [LIST] })));
      return executed(bench.batch(times(10, (n) => request({ sequence: n + 1, commands: [LIST] }))));
    });
    expect(counts).toEqual([4, 4]);
  });
});

describe("a service that adds a command to the store", () => {
  const OWN = Uint8Array.of(255);

  class Subclass extends KvService {
    override beginBatch(): void {}

    override execute(bytes: Uint8Array, context: ExecutionContext): Uint8Array {
      return bytes[0] === OWN[0] ? EMPTY : super.execute(bytes, context);
    }
  }

  const wrapper: ServiceFactory = (state) => {
    const store = new KvService(state);
    return {
      load: (key, value) => store.load(key, value),
      beginBatch: (batch) => store.beginBatch(batch),
      endBatch: () => store.endBatch(),
      query: (bytes) => store.query(bytes),
      execute: (bytes, context) => (bytes[0] === OWN[0] ? EMPTY : store.execute(bytes, context)),
      get executionCost() {
        return store.executionCost;
      },
    };
  };

  test.each<[string, ServiceFactory]>([
    ["a subclass", (state) => new Subclass(state)],
    ["a wrapper", wrapper],
  ])("defers nothing for the cost of an earlier read or batch: %s", (_, service) => {
    const counts = (["unordered", "ordered"] as const).map((kind) => {
      const bench = benchAt(SINCE.batchBounds, { service });
      bench.one(request({ client: BOB, session: 1, commands: PUTS }));
      const list = request({ kind, client: BOB, session: 2, commands: [LIST] });
      if (kind === "ordered") bench.one(list);
      else bench.executor.query(list);
      return executed(bench.batch(times(20, (n) => request({ sequence: n + 1, commands: [OWN] }))));
    });
    expect(counts).toEqual([20, 20]);
  });
});

describe("a batch of many accounts", () => {
  test("defers all further requests at its total bound, but no statement", () => {
    const requests: Request[] = [...times(8, (n) => request({ client: clientOf(n) })), request({ kind: "administer" })];
    expect(statuses(costly().batch(requests))).toEqual([...times(5, () => "OK"), ...times(3, () => "BUSY"), "OK"]);
  });

  test("defers no request because of one other account, whatever that costs", () => {
    const bench = benchAt(SINCE.batchBounds, { service: serviceWith(Number.POSITIVE_INFINITY) });
    const requests = [request(), request({ sequence: 2 }), request({ client: BOB })];
    expect(statuses(bench.batch(requests))).toEqual(["OK", "BUSY", "OK"]);
  });
});

test("a service's accesses to the state defer nothing, because it may cache, but tell the leader to propose less", () => {
  const requests = times(10, (n) => request({ sequence: n + 1 }));
  const outcomes = [0, 5_000].map((reads) => {
    const bench = benchAt(SINCE.batchBounds, { service: serviceWith(0, () => reads) });
    return [executed(bench.batch(requests)), bench.lastBatch.full?.has(ALICE) ?? false];
  });
  expect(outcomes).toEqual([
    [10, false],
    [10, true],
  ]);
});
