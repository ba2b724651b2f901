/** The key-value service at level 2, through an executor: older commands, the UPGRADE, HISTORY, and corruption. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { EMPTY, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { type AdministrationResult, decodeAdministrationResult } from "../../../../protocol/ordering/administration.ts";
import { DEFAULT_RETENTION, encodeRetention, type Retention } from "../../../../protocol/ordering/settings.ts";
import { type Command, encodeCommand } from "../../../../protocol/store/commands.ts";
import { decodeStoreResult, encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import type { Service } from "../../../../server/service/contract.ts";
import { KvService } from "../../../../server/service/kv-service.ts";
import { searched } from "../../../support/soak.ts";
import { Bench, command, dump, get, only, put, request, resultsOf } from "../fixtures.ts";
import { batchOf, NOW, statement, upgrade, VIEW } from "../upgrade-fixture.ts";

/** A cluster at level 1. */
function bench(limit: { cacheBytesMax?: number } = {}): Bench {
  const store = new Map([["mlevel", Uint8Array.of(0, 0, 0, 1)]]);
  const made = new Bench({ view: VIEW, levelNewest: 2, store, ...limit });
  made.batch([], NOW);
  return made;
}

function raise(at: Bench): void {
  const instance = at.executor.applied.instance + 1;
  at.executor.execute(batchOf(instance, [upgrade(2)], true), nodeCrypto.sha256(utf8("the upgrade")));
  expect(at.executor.level).toBe(2);
}

function order(at: Bench, body: Uint8Array, number = 10): AdministrationResult {
  const reply = only(at.batch([statement("history", body, { number: NOW * 1000 + number })]));
  return decodeAdministrationResult(reply.result ?? EMPTY);
}

const names = (at: Bench, space: string): string[] => [...at.store.keys()].filter((name) => name.startsWith(space));

const key = fc.constantFrom("a", "b", "bb").map(utf8);
const value = fc.integer({ min: 0, max: 300 }).map((length) => new Uint8Array(length).fill(length));
const condition = fc.option(fc.integer({ min: 0, max: 12 }), { freq: 2 });
const commands: fc.Arbitrary<Command> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ type: fc.constant("put" as const), key, value, ifRevision: condition }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("delete" as const), key, ifRevision: condition }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant("get" as const), key }) },
  {
    weight: 1,
    arbitrary: fc.record({ type: fc.constant("cas" as const), key, value, expect: fc.integer({ min: 0, max: 12 }) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      type: fc.constant("range" as const),
      from: fc.oneof(key, fc.constant(EMPTY)),
      to: fc.option(key),
      limit: fc.integer({ min: 0, max: 3 }),
      reverse: fc.boolean(),
      keysOnly: fc.boolean(),
    }),
  },
);
const batches = fc.array(
  fc.record({
    commands: fc.array(commands.map(encodeCommand), { minLength: 1, maxLength: 5 }),
    afterwards: fc.constantFrom("nothing", "nothing", "write", "restart"),
  }),
  { minLength: 1, maxLength: 20, size: "max" },
);

test("get, put, delete, cas and range give the same answers after an upgrade to protocol level 2, also after restarts", async () => {
  await fc.assert(
    fc.property(batches, fc.integer({ min: 0, max: 10 }), (all, raisedAfter) => {
      const old = bench();
      const raised = bench();
      for (const [index, { commands: given, afterwards }] of all.entries()) {
        if (index === raisedAfter) raise(raised);
        const sent = request({ sequence: index + 1, commands: given });
        const [before, after] = [old, raised].map((at) => only(at.batch([sent])));
        expect(after?.result && hex(after.result)).toBe(before?.result && hex(before.result));
        const read = request({ kind: "unordered", commands: given });
        const [known, answered] = [old, raised].map((at) => at.executor.query(read));
        expect(answered).toEqual(known);
        if (afterwards === "write") raised.write();
        if (afterwards === "restart") raised.restart();
      }
    }),
    { numRuns: searched(200) },
  );
});

describe("the upgrade to protocol level 2 (revision history)", () => {
  test("leaves existing entries unchanged, and stores later changes as separate entries", () => {
    const at = bench();
    at.one(request({ sequence: 1, commands: [put("a", "1"), put("b", "1"), put("b", "2")] }));
    at.write();
    const before = dump(at.store).filter((line) => line.startsWith("6b"));
    raise(at);
    at.restart();
    at.one(request({ sequence: 2, commands: [put("a", "2"), put("c", "1")] }));
    at.write();
    expect(dump(at.store).filter((line) => line.startsWith("6b"))).toEqual(before);
    expect(dump(at.store).filter((line) => line.startsWith("6c"))).toEqual([
      // Revision 4: the key "a", created three revisions earlier, in its second version. Revision 5: "c".
      "6c0000000000000004=000161030232",
      "6c0000000000000005=000163000131",
    ]);
    expect([names(at, "t").length, names(at, "v").length]).toEqual([1, 1]);
  });

  test("is required for history entries: level 1 writes none and rejects them as corrupt", () => {
    const at = bench();
    at.one(request());
    at.write();
    expect(["l", "o", "t", "v"].flatMap((space) => names(at, space))).toEqual([]);
    const name = `l${"\0".repeat(7)}\u0009`;
    expect(() => at.executor.loader.load(name, EMPTY)).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
  });

  test("makes a custom service without history support fail with STORAGE_DAMAGED on a stored history entry", () => {
    const service: Service = { load: () => undefined, execute: () => EMPTY, query: () => null };
    const store = new Map([["mlevel", Uint8Array.of(0, 0, 0, 2)]]).set("v", EMPTY);
    const open = (): Bench => new Bench({ levelNewest: 2, store, service: () => service });
    expect(open).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
  });
});

describe("the administrator command HISTORY", () => {
  const stateOf = (service: KvService | undefined) => {
    const answer = service?.query(encodeStoreCommand({ type: "history" }));
    return answer && decodeStoreResult(answer);
  };
  const retention: Retention = { seconds: 60, changes: 2, bytes: 1000 };

  test("sets the history retention limits, which survive a restart", () => {
    let service: KvService | undefined;
    const store = new Map([["mlevel", Uint8Array.of(0, 0, 0, 2)]]);
    const make = (...given: ConstructorParameters<typeof KvService>): KvService => {
      service = new KvService(...given);
      return service;
    };
    const at = new Bench({ view: VIEW, levelNewest: 2, store, service: make });
    at.batch([], NOW);
    expect(stateOf(service)).toEqual({ type: "history", revision: 0, oldest: 0, ...DEFAULT_RETENTION });
    expect(order(at, encodeRetention(retention))).toEqual({ type: "executed" });
    for (let sequence = 1; sequence <= 5; sequence++) at.one(request({ sequence }));
    expect(stateOf(service)).toEqual({ type: "history", revision: 5, oldest: 3, ...retention });
    at.restart();
    expect(stateOf(service)).toEqual({ type: "history", revision: 5, oldest: 3, ...retention });
    // Revision 3 is the oldest that can be read; 1 and 2 are gone from the state.
    expect(names(at, "l").length).toBe(3);
  });

  test("is rejected as unknown below protocol level 2, and as invalid with a malformed or out-of-range body", () => {
    const at = bench();
    const message = "the bytes are no statement";
    expect(order(at, encodeRetention(retention))).toEqual({ type: "refused", code: "INVALID_ARGUMENT", message });
    raise(at);
    expect(order(at, EMPTY)).toMatchObject({ type: "refused", code: "INVALID_ARGUMENT" });
    const tooMany = encodeRetention({ ...retention, changes: 100_000_001 });
    expect(order(at, tooMany, 11)).toMatchObject({ type: "refused", code: "INVALID_ARGUMENT" });
    expect(order(at, encodeRetention(retention), 12)).toEqual({ type: "executed" });
  });
});

describe("the key-value store with revision history", () => {
  function written(): Bench {
    const at = bench();
    at.one(request({ sequence: 1, commands: [put("a", "old"), put("b", "old")] }));
    raise(at);
    at.one(
      request({
        sequence: 2,
        commands: [put("a", "new"), command({ type: "delete", key: utf8("b"), ifRevision: null })],
      }),
    );
    at.restart();
    return at;
  }

  test.each([
    ["an overwritten key's old value", "ka"],
    ["a deleted key's old value", "kb"],
    ["a change", "l"],
    ["the age of a revision", "t"],
    ["the history's summary", "v"],
  ])("reports STORAGE_DAMAGED if the stored entry for %s is missing", (_, start) => {
    const at = written();
    const [name = ""] = names(at, start);
    expect(at.store.delete(name)).toBe(true);
    const next = (): void => {
      at.restart();
      at.batch([]);
    };
    expect(next).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
  });

  test("reports STORAGE_DAMAGED if a deleted entry reappears on disk", () => {
    const at = written();
    const [former = ""] = names(at, "v");
    const value = at.store.get(former) as Uint8Array;
    at.one(request({ sequence: 3 }));
    at.write();
    at.store.set(former, value);
    expect(() => at.restart()).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
  });

  test("reports STORAGE_DAMAGED if a value is missing from the disk when it is read", () => {
    const at = written();
    // A start without room for values leaves them on the disk.
    const cold = bench({ cacheBytesMax: 0 });
    cold.restore(at.store, at.executor.applied);
    for (const name of names(cold, "l")) cold.store.delete(name);
    const read = (): unknown => resultsOf(cold.one(request({ sequence: 3, commands: [get("a")] })));
    expect(read).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
  });
});
