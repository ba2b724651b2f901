/** The keys of a service, and the names of their entries. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { EMPTY, textOf, utf8 } from "../../../protocol/base/bytes.ts";
import type { ExecutionContext, ServiceFactory, ServiceState } from "../../../server/service/contract.ts";
import { KvService, kvService } from "../../../server/service/kv-service.ts";
import { ServiceSpace } from "../../../server/service/service-space.ts";
import { ReplicatedState } from "../../../server/service/state.ts";
import { LEVEL_12, LEVEL_13 } from "../../support/levels.ts";
import { Bench, get, request } from "./fixtures.ts";

const storeAt = (level: number) => new Map<string, Uint8Array>([["mlevel", Uint8Array.of(0, 0, 0, level)]]);

/** Stores the position of each key under it, and restarts. */
function stored(level: number, keys: readonly string[]) {
  const loaded = new Map<string, string | null>();
  const states: ServiceState[] = [];
  const service: ServiceFactory = (state) => {
    states.push(state);
    return {
      load: (key, value) => void loaded.set(key, textOf(value)),
      query: () => null,
      execute() {
        for (const [at, key] of keys.entries()) state.set(key, utf8(`${at}`));
        return EMPTY;
      },
    };
  };
  const bench = new Bench({ store: storeAt(level), service });
  bench.one(request());
  bench.restart();
  return { names: [...bench.store.keys()], loaded, state: states.at(-1) as ServiceState };
}

test("every string is a key of its own, has a latin1 name, and is loaded again", async () => {
  // Few characters with the same low bytes, among them half of a surrogate pair.
  const key = fc.string({ unit: fc.constantFrom("A", "\u0001", "\u0141", "\u4101", "\ud841", "\u00ff"), maxLength: 3 });
  await fc.assert(
    fc.property(fc.uniqueArray(key), (keys) => {
      const { names, loaded, state } = stored(LEVEL_13, keys);
      expect(names.join("")).not.toMatch(/[\u0100-\uffff]/);
      expect(loaded).toEqual(new Map(keys.map((each, at) => [each, `${at}`])));
      expect(keys.map((each) => textOf(state.get(each) ?? EMPTY))).toEqual(keys.map((_, at) => `${at}`));
    }),
  );
});

/** Reads one value from the disk, then from the cache, and then as a change that is not written yet. */
function readEveryWay(prepare: (state: ServiceState) => unknown = () => {}): Uint8Array[] {
  // Like LevelDB's: a part of a Buffer.
  const disk = new Map([["kread", Buffer.from("checksum and a value of some length").subarray(13)]]);
  const state = new ServiceSpace(new ReplicatedState(disk), () => LEVEL_13);
  prepare(state);
  state.set("other", new Uint8Array(20));
  state.set("written", utf8("a value of some length"));
  return ["read", "read", "written"].map((key) => state.get(key) as Uint8Array);
}

test("a service cannot tell by a value whether the replica had it in memory", () => {
  const shapes = readEveryWay().map((value) => [JSON.stringify(value), new Uint8Array(value.buffer)]);
  const value = utf8("a value of some length");
  expect(shapes).toEqual(Array(3).fill([JSON.stringify(value), value]));
});

/** All that a service could compute from bytes. */
const shapeOf = (bytes: Uint8Array) => [bytes.constructor, bytes.byteOffset, new Uint8Array(bytes.buffer).join()];

test("a service around the store cannot tell either", () => {
  const shapes = readEveryWay((state) => new KvService(state)).map(shapeOf);
  expect(shapes).toEqual(Array(3).fill(shapeOf(new Uint8Array(utf8("a value of some length")))));
});

test.for([0, LEVEL_13])("at level %i, a subclass of the store cannot tell where its bytes come from", (level) => {
  const seen = { result: new Set<string>(), version: new Set<string>(), change: new Set<string>() };
  const see = (source: keyof typeof seen, bytes?: Uint8Array | null) => bytes && seen[source].add(`${shapeOf(bytes)}`);
  class Reading extends KvService {
    override execute(command: Uint8Array, context: ExecutionContext): Uint8Array {
      const result = super.execute(command, context);
      for (const bytes of [this.query(get("key")), super.execute(get("key"), context)]) see("result", bytes);
      for (const [, version] of this.newestVersions()) see("version", version.value());
      return result;
    }
  }
  const service: ServiceFactory = (state, inForce) => {
    const store = new Reading(state, inForce);
    store.listen({ wants: () => true, changed: ({ version }) => void see("change", version?.value()) });
    return store;
  };
  const store = level === 0 ? new Map<string, Uint8Array>() : storeAt(level);
  const bench = new Bench({ store, service, newestBytesMax: 0 });
  bench.one(request());
  bench.write();
  for (const [name, value] of store) store.set(name, Buffer.from(value));
  bench.restart();
  for (const sequence of [2, 3]) bench.one(request({ sequence, commands: [get("key")] }));
  expect(Object.values(seen).map(({ size }) => size)).toEqual([1, 1, 1]);
});

test("the store by itself reads its values without a copy", () => {
  const states: ServiceState[] = [];
  const service: ServiceFactory = (state, level) => {
    states.push(state);
    return kvService(state, level);
  };
  const bench = new Bench({ service });
  bench.one(request());
  const [first, second] = [1, 2].map(() => states[0]?.get("key")?.buffer);
  expect(first !== undefined && first === second).toBe(true);
});

test("latin1 keys are loaded first, and each kind in order", () => {
  const { loaded } = stored(LEVEL_13, ["\u0201", "b", "a\u0141", "\u0102", "\u00ff"]);
  expect([...loaded.keys()]).toEqual(["b", "\u00ff", "a\u0141", "\u0102", "\u0201"]);
});

test("below level 13, a name has the low bytes of its key in memory too, as on the disk", () => {
  const { names, state } = stored(LEVEL_12, ["\u0141ukasz"]);
  expect(names).toContain("kAukasz");
  expect(textOf(state.get("\u0141ukasz") ?? EMPTY)).toBe("0");
});

test.each<[string, number, string, ServiceFactory?]>([
  ["below level 13", LEVEL_12, "w\u0001A"],
  ["with half a character", LEVEL_13, "w\u0001A\u0001"],
  ["whose key is latin1", LEVEL_13, "w\u0000A"],
  ["of the store, whose keys are bytes", LEVEL_13, "w\u0001A", kvService],
])("a state is damaged if it has a wide entry %s", (_, level, name, service) => {
  const any: ServiceFactory = () => ({ load: () => {}, query: () => null, execute: () => EMPTY });
  const start = () => new Bench({ store: storeAt(level).set(name, new Uint8Array(24)), service: service ?? any });
  expect(start).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
});
