/** The level in force (protocol section 9). */
import { describe, expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { LEVEL_ENTRY } from "../../../protocol/base/levels.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeAdministrationResult } from "../../../protocol/ordering/administration.ts";
import type { Batch } from "../../../protocol/ordering/batch.ts";
import type { OrderedReply } from "../../../server/service/screening.ts";
import { Bench, type BenchOptions, only, request, type StoredMap } from "./fixtures.ts";
import { batchOf, NOW, statement, upgrade, VIEW } from "./upgrade-fixture.ts";

function bench(options: BenchOptions = {}): Bench {
  const made = new Bench({ view: VIEW, levelNewest: 3, ...options });
  if (made.executor.applied.instance === 0) made.batch([], NOW);
  return made;
}

const execute = ({ executor }: Bench, batch: Batch): OrderedReply[] =>
  executor.execute(batch, nodeCrypto.sha256(utf8(`history ${batch.instance}`))).replies;

function raise(at: Bench, level: number, number = NOW * 1000 + level): string {
  const instance = at.executor.applied.instance + 1;
  const [reply] = execute(at, batchOf(instance, [upgrade(level, { number })], true));
  const result = decodeAdministrationResult(reply?.result ?? EMPTY);
  return result.type === "refused" ? `${result.code}: ${result.message}` : result.type;
}

const levelEntry = (level: number): StoredMap => new Map([[LEVEL_ENTRY, new Writer(4).u32(level).finish()]]);

describe("the stored protocol level", () => {
  test("is absent at level 0, and is written by an UPGRADE so that it survives a restart", () => {
    const at = bench();
    at.write();
    expect([at.executor.level, at.store.has(LEVEL_ENTRY)]).toEqual([0, false]);
    expect(raise(at, 1)).toBe("executed");
    at.restart();
    expect([at.executor.level, [...(at.store.get(LEVEL_ENTRY) ?? [])]]).toEqual([1, [0, 0, 0, 1]]);
    expect(raise(at, 2)).toBe("executed");
    expect(at.executor.level).toBe(2);
  });

  test("fails the load with LEVEL_UNKNOWN, before any other entry is parsed, if this release does not support it", () => {
    const store = levelEntry(4).set("a name that is not known here", EMPTY);
    expect(() => bench({ store })).toThrow(
      expect.objectContaining({ code: "LEVEL_UNKNOWN", detail: { level: 4, newest: 3 } }),
    );
  });

  test("fails the load with STORAGE_DAMAGED if its entry is invalid", () => {
    expect(() => bench({ store: levelEntry(0) })).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
    const store: StoredMap = new Map([[LEVEL_ENTRY, EMPTY]]);
    expect(() => bench({ store })).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
  });
});

describe("an UPGRADE of the protocol level", () => {
  test("takes effect at the next consensus instance, not in its own", () => {
    const seen: number[] = [];
    const at = bench({
      service: (_state, level) => ({
        load: () => undefined,
        beginBatch: () => void seen.push(level()),
        execute: () => EMPTY,
        endBatch: () => void seen.push(level()),
        query: () => null,
      }),
    });
    seen.length = 0;
    raise(at, 1);
    expect(seen).toEqual([0, 0]);
    at.batch([request()]);
    expect(seen).toEqual([0, 0, 1, 1]);
  });

  test("is refused if it skips a level", () => {
    const at = bench();
    expect(raise(at, 2)).toBe("REFUSED: level 0 is in force, and an UPGRADE raises it by one");
    expect(raise(at, 3)).toMatch("REFUSED");
    // Numbers rise with the level here, so the earlier statement is overtaken.
    expect(raise(at, 1)).toBe("overtaken");
    expect(at.executor.level).toBe(0);
  });

  test("is refused if it repeats or lowers the level", () => {
    const at = bench();
    for (const level of [1, 2]) expect(raise(at, level)).toBe("executed");
    for (const [index, level] of [2, 1].entries()) {
      // A higher statement number, so that it is not overtaken.
      expect(raise(at, level, NOW * 1000 + 10 + index)).toBe(
        "REFUSED: level 2 is in force, and an UPGRADE raises it by one",
      );
    }
    at.batch([]);
    expect(at.executor.level).toBe(2);
  });

  test("throws LEVEL_UNKNOWN and leaves the batch unapplied if this release does not support the level", () => {
    const at = bench({ levelNewest: 1 });
    raise(at, 1);
    const { applied } = at.executor;
    expect(() => raise(at, 2)).toThrow(expect.objectContaining({ code: "LEVEL_UNKNOWN" }));
    expect(at.executor.applied).toEqual(applied);
  });

  test("is rejected as an unknown command in a batch whose header lacks the upgrade flag", () => {
    const at = bench();
    for (const given of [upgrade(1), statement("upgrade", EMPTY)]) {
      const reply = only(at.batch([given]));
      expect(decodeAdministrationResult(reply.result ?? EMPTY)).toEqual({
        type: "refused",
        code: "INVALID_ARGUMENT",
        message: "the bytes are no statement",
      });
    }
    at.write();
    expect(at.executor.level).toBe(0);
    // Its number was not consumed, so it can still be ordered in a batch with the flag.
    expect(raise(at, 1)).toBe("executed");
  });
});
