// Tier: slow-unit
/** What a service does around the store changes no deferral (docs/internals/store.md, "Bounds of a batch"). */
import { describe, expect, test } from "vitest";
import { EMPTY, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { ACCOUNT_WORK_MAX } from "../../../protocol/base/limits.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { decodeResults } from "../../../protocol/store/commands.ts";
import { decodeStoreResult, encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import type { ExecutionContext, Service, ServiceFactory } from "../../../server/service/contract.ts";
import { KvService, kvService } from "../../../server/service/kv-service.ts";
import { LEVEL_12, LEVEL_13 } from "../../support/levels.ts";
import { ALICE, Bench, BOB, dump, put, request } from "./fixtures.ts";

const times = <T>(length: number, make: (n: number) => T): T[] => Array.from({ length }, (_, n) => make(n));
const encoded = (command: StoreCommand): Uint8Array => Uint8Array.from(encodeStoreCommand(command));

const LIST = encoded({ type: "range", from: EMPTY, to: null, limit: 0, reverse: false, keysOnly: false });
const COUNT = encoded({ type: "count", from: EMPTY, to: null, revision: 0 });
/** Its comparison examines every key and is false, so it writes nothing. */
const FAILING = encoded({
  type: "txn",
  conditions: [{ from: EMPTY, to: null, target: 3, relation: 0, number: 0, bytes: utf8("v") }],
  success: [],
  failure: [LIST],
});
const RENEWAL = encoded({ type: "keepLeases", ids: times(5_000, () => utf8("no lease")) });
const OWN = Uint8Array.of(255);

type Call = (command: Uint8Array, context: ExecutionContext) => Uint8Array;
type Around = (store: { execute: Call; query: Service["query"]; revision: () => number }) => Call;

/** Keeps what `compute` returns until the next write. A restart empties the cache. */
function cached(revision: () => number, compute: Call): Call {
  const cache = new Map<string, Uint8Array>();
  return (command, context) => {
    const before = revision();
    const result = cache.get(`${before} ${latin1(command)}`) ?? compute(command, context);
    if (revision() === before) cache.set(`${before} ${latin1(command)}`, result.slice());
    return result.slice();
  };
}

function withOwnCommand(read: (store: Parameters<Around>[0], context: ExecutionContext) => Uint8Array | null): Around {
  return (store) => {
    const own = cached(store.revision, (_, context) => utf8(`${times(30, () => read(store, context)?.length)}`));
    return (command, context) => (command[0] === OWN[0] ? own : store.execute)(command, context);
  };
}

const subclass =
  (around: Around): ServiceFactory =>
  (state) =>
    new (class extends KvService {
      readonly #call = around({
        execute: (command, context) => super.execute(command, context),
        query: (command) => this.query(command),
        revision: () => this.revision,
      });

      override execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
        return this.#call(command, context);
      }
    })(state);

/** It forwards only what the manual names. */
const wrapper =
  (around: Around): ServiceFactory =>
  (state, level) => {
    const store = new KvService(state, level);
    const query = (command: Uint8Array) => store.query(command);
    return {
      load: (key, value) => store.load(key, value),
      loadNamed: (name, value) => store.loadNamed(name, value),
      beginBatch: (batch) => store.beginBatch(batch),
      endBatch: () => store.endBatch(),
      execute: around({ execute: (...call) => store.execute(...call), query, revision: () => store.revision }),
      query,
      get executionCost() {
        return store.executionCost;
      },
    };
  };

const emptyAt = (level: number, service: ServiceFactory): Bench =>
  new Bench({ store: new Map([["mlevel", Uint8Array.of(0, 0, 0, level)]]), service });

function filledAt(level: number, service: ServiceFactory): Bench {
  const bench = emptyAt(level, service);
  bench.one(request({ client: BOB, session: 1, commands: times(2_000, (n) => put(`${n}`)) }));
  return bench;
}

const repeated = (commands: Uint8Array[], length = 10): Request[] =>
  times(length, (n) => request({ sequence: n + 1, commands }));
const statuses = (bench: Bench, requests: Request[]): string[] => bench.batch(requests).map(({ status }) => status);

/** The statuses and entries of a replica with a warm cache, and of one that has restarted. */
function warmAndCold(level: number, service: ServiceFactory, commands: Uint8Array[]) {
  return [false, true].map((restarts) => {
    const bench = filledAt(level, service);
    bench.one(request({ client: BOB, session: 2, commands: commands.slice(0, 1) }));
    if (restarts) bench.restart();
    const answers = statuses(bench, [...repeated(commands), request({ sequence: 11 })]);
    bench.write();
    return { answers, entries: dump(bench.store) };
  });
}

describe.each([
  ["a subclass", subclass],
  ["a wrapper", wrapper],
])("%s of the store", (_, serviceOf) => {
  const byQuery = withOwnCommand(({ query }) => query(LIST));
  const byExecute = withOwnCommand(({ execute }, context) => execute(LIST, context));
  const everything: Around = ({ revision, execute }) => cached(revision, execute);

  test.each<[string, Around, Uint8Array[]]>([
    ["its own command, which calls query", byQuery, [OWN]],
    ["its own command, which calls execute", byExecute, [OWN, LIST]],
    ["a client's reads", everything, [LIST]],
    ["a client's reads, beyond the limit of a request", everything, times(12, () => LIST)],
    ["a client's transactions that write nothing", everything, [FAILING]],
    ["a client's renewals of leases that have ended", everything, [RENEWAL]],
  ])("has the same state after a restart if it caches %s", (_, around, commands) => {
    const [warm, cold] = warmAndCold(LEVEL_13, serviceOf(around), commands);
    expect(cold).toEqual(warm);
  });

  test("defers the same requests as the store alone, and the same as at level 12", () => {
    const passing = serviceOf(({ execute }) => execute);
    const benches = [filledAt(LEVEL_13, passing), filledAt(LEVEL_13, kvService), filledAt(LEVEL_12, kvService)];
    const executed = benches.map((bench) => statuses(bench, repeated([LIST])).lastIndexOf("OK") + 1);
    expect(executed).toEqual([4, 4, 4]);
  });

  test.each<[string, Uint8Array]>([
    ["passes on", COUNT],
    ["translates", encoded({ type: "count", from: utf8("x"), to: null, revision: 0 })],
  ])("keeps the limit of a batch for the commands that it %s", (_, sent) => {
    const counting = serviceOf(
      ({ execute }) =>
        (command, context) =>
          execute(latin1(command) === latin1(sent) ? COUNT : command, context),
    );
    const { result } = filledAt(LEVEL_13, counting).one(request({ commands: times(300, () => sent) }));
    const results = decodeResults(result as Uint8Array).map(decodeStoreResult);
    expect(results.findIndex(({ type }) => type === "refused")).toBe(250);
    expect(results.at(-1)).toMatchObject({ code: "BUSY" });
  });

  test("writes once what the store has counted first", () => {
    const passing = serviceOf(({ execute }) => execute);
    const bench = emptyAt(LEVEL_13, passing);
    const write = encoded({ type: "txn", conditions: [], success: [put("a")], failure: [] });
    bench.one(request({ commands: [write] }));
    const { result } = bench.one(request({ sequence: 2, commands: [LIST] }));
    expect(decodeResults(result as Uint8Array).map(decodeStoreResult)).toMatchObject([{ revision: 1 }]);
  });
});

test("a wrapper has the same state after a restart if it caches the reads of a store that has no level", () => {
  const around = wrapper(({ revision, execute }) => cached(revision, execute));
  const [warm, cold] = warmAndCold(
    LEVEL_13,
    (state) => around(state),
    times(3, () => LIST),
  );
  expect(cold).toEqual(warm);
});

test("a wrapper that gives the store a state of its own keeps the limit of a batch", () => {
  const around = wrapper(({ execute }) => execute);
  const hiding: ServiceFactory = (state, level) =>
    around({ named: state.named, get: (key) => state.get(key), set: () => {}, delete: () => {} }, level);
  const { result } = filledAt(LEVEL_13, hiding).one(request({ commands: times(300, () => COUNT) }));
  expect(
    decodeResults(result as Uint8Array)
      .map(decodeStoreResult)
      .at(-1),
  ).toMatchObject({ code: "BUSY" });
});

test("a stored log of level 12 still defers by the reads of a subclass", () => {
  const [warm, cold] = warmAndCold(LEVEL_12, subclass(withOwnCommand(({ query }) => query(LIST))), [OWN]);
  expect([warm?.answers.includes("BUSY"), cold?.answers.includes("BUSY")]).toEqual([false, true]);
});

test("a cost that a service reports defers nothing, but tells the leader to propose less", () => {
  const outcomes = [0, ACCOUNT_WORK_MAX, Number.POSITIVE_INFINITY, Number.NaN].map((executionCost) => {
    const bench = emptyAt(LEVEL_13, () => ({ load: () => {}, query: () => null, execute: () => EMPTY, executionCost }));
    return [statuses(bench, repeated([OWN])).includes("BUSY"), bench.lastBatch.full?.has(ALICE) ?? false];
  });
  expect(outcomes).toEqual([
    [false, false],
    [false, true],
    [false, true],
    [false, false],
  ]);
});
