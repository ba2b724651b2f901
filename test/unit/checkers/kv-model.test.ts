// Tier: slow-unit
/** The key-value model: hand-written anomalies, then generated histories, both legal and mutated. */
import { describe, expect, test } from "vitest";
import type { HistoryRecord, KvAnswer, KvOperation } from "../../simulation/checkers/history.ts";
import { checkHistory } from "../../simulation/checkers/kv-model.ts";
import { HistoryError } from "../../simulation/checkers/linearizability.ts";
import { seeded } from "../../simulation/random.ts";
import { searched } from "../../support/soak.ts";
import { CHANGES, doubleExecution, generateHistory } from "./generated-histories.ts";

let processes = 0;

function call(times: readonly [number, number], op: KvOperation, answer: KvAnswer, key = "k"): HistoryRecord {
  const [callUs, returnUs] = times;
  processes += 1;
  return { process: `p${processes}`, key, op, callUs, returnUs, outcome: { type: "ok", answer } };
}

function lost(callUs: number, op: KvOperation, key = "k"): HistoryRecord {
  processes += 1;
  return { process: `p${processes}`, key, op, callUs, returnUs: null, outcome: { type: "unknown" } };
}

function failed(times: readonly [number, number], op: KvOperation): HistoryRecord {
  return { ...call(times, op, { type: "absent" }), outcome: { type: "failed" } };
}

const GET: KvOperation = { type: "get" };
const DELETE: KvOperation = { type: "delete", ifRevision: null };
const put = (value: string, ifRevision: number | null = null): KvOperation => ({ type: "put", value, ifRevision });
const cas = (value: string, expect: number): KvOperation => ({ type: "cas", value, expect });
const written = (modRevision: number): KvAnswer => ({ type: "written", modRevision });
const found = (value: string, modRevision: number): KvAnswer => ({ type: "found", value, modRevision });
const conflict = (modRevision: number): KvAnswer => ({ type: "conflict", modRevision });
const deleted = (revision: number): KvAnswer => ({ type: "deleted", revision });
const absent: KvAnswer = { type: "absent" };

function verdict(...records: readonly HistoryRecord[]): string {
  return checkHistory(records).verdict;
}

const first = call([0, 1], put("a"), written(1));

describe("the linearizability checker on sequential key-value histories", () => {
  test.each<[string, string, readonly HistoryRecord[]]>([
    ["a get returns the value of the last put", "ok", [first, call([2, 3], GET, found("a", 1))]],
    ["a get returns a different value than the last put wrote", "illegal", [first, call([2, 3], GET, found("b", 1))]],
    ["a get returns a different revision than the last put", "illegal", [first, call([2, 3], GET, found("a", 2))]],
    ["a get reports a written key as absent", "illegal", [first, call([2, 3], GET, absent)]],
    ["a get finds a key that was never written", "illegal", [call([2, 3], GET, found("a", 1))]],
    ["a put-if-absent succeeds on an absent key", "ok", [call([0, 1], put("a", 0), written(1))]],
    ["a put-if-absent succeeds on an existing key", "illegal", [first, call([2, 3], put("b", 0), written(2))]],
    ["a conditional put succeeds with the current revision", "ok", [first, call([2, 3], put("b", 1), written(2))]],
    ["a conditional put succeeds with a wrong revision", "illegal", [first, call([2, 3], put("b", 7), written(2))]],
    ["a conditional put with a wrong revision conflicts", "ok", [first, call([2, 3], put("b", 7), conflict(1))]],
    [
      "a conditional put with the current revision conflicts",
      "illegal",
      [first, call([2, 3], put("b", 1), conflict(1))],
    ],
    ["an unconditional put conflicts", "illegal", [first, call([2, 3], put("b"), conflict(1))]],
    ["a conflict reports a wrong current revision", "illegal", [first, call([2, 3], put("b", 7), conflict(2))]],
    ["a compare-and-swap conflicts on an absent key", "ok", [call([2, 3], cas("b", 7), conflict(0))]],
    ["a conflict reports an existing key as absent", "illegal", [first, call([2, 3], cas("b", 7), conflict(0))]],
    [
      "a conflict leaves the key unchanged",
      "ok",
      [first, call([2, 3], cas("b", 7), conflict(1)), call([4, 5], GET, found("a", 1))],
    ],
    ["a put does not increase the revision", "illegal", [first, call([2, 3], put("b"), written(1))]],
    [
      "a get reports a deleted key as absent",
      "ok",
      [first, call([2, 3], DELETE, deleted(2)), call([4, 5], GET, absent)],
    ],
    ["a delete reports an absent key as absent", "ok", [call([2, 3], DELETE, absent)]],
    ["a delete reports an existing key as absent", "illegal", [first, call([2, 3], DELETE, absent)]],
    ["a delete claims to have deleted an absent key", "illegal", [call([2, 3], DELETE, deleted(1))]],
    [
      "a conditional delete succeeds with the current revision",
      "ok",
      [first, call([2, 3], { type: "delete", ifRevision: 1 }, deleted(2))],
    ],
    [
      "a conditional delete with a wrong revision conflicts",
      "ok",
      [first, call([2, 3], { type: "delete", ifRevision: 2 }, conflict(1))],
    ],
    [
      "a conditional delete succeeds with a wrong revision",
      "illegal",
      [first, call([2, 3], { type: "delete", ifRevision: 2 }, deleted(3))],
    ],
    [
      "a put-if-absent succeeds after a delete",
      "ok",
      [first, call([2, 3], DELETE, deleted(2)), call([4, 5], put("b", 0), written(3))],
    ],
    ["a get is answered with a put's response type", "illegal", [call([0, 1], GET, written(1))]],
    ["a put is answered with a get's response type", "illegal", [call([0, 1], put("a"), found("a", 1))]],
    [
      "a get reports a lower store revision than an earlier get",
      "illegal",
      [call([0, 1], GET, { type: "absent", revision: 5 }), call([2, 3], GET, { type: "absent", revision: 4 })],
    ],
    [
      "a put reuses a revision that an earlier get saw",
      "illegal",
      [call([0, 1], GET, { type: "absent", revision: 5 }), call([2, 3], put("a"), written(5))],
    ],
    [
      "an overwrite increments the version and keeps the create revision",
      "ok",
      [
        call([0, 1], put("a"), { type: "written", modRevision: 3, version: 1, createRevision: 3 }),
        call([2, 3], put("b"), { type: "written", modRevision: 5, version: 2, createRevision: 3 }),
        call([4, 5], GET, { type: "found", value: "b", modRevision: 5, version: 2, createRevision: 3 }),
      ],
    ],
    [
      "an overwrite skips a version",
      "illegal",
      [first, call([2, 3], put("b"), { ...written(2), version: 3 } as KvAnswer)],
    ],
    [
      "an overwrite changes the create revision",
      "illegal",
      [first, call([2, 3], put("b"), { ...written(2), createRevision: 2 } as KvAnswer)],
    ],
    ["a delete does not increase the revision", "illegal", [first, call([2, 3], DELETE, deleted(1))]],
    ["a put does not affect another key", "ok", [first, call([2, 3], GET, absent, "other")]],
  ])("if %s, the verdict is %j", (_, expected, records) => {
    expect(verdict(...records)).toBe(expected);
  });
});

describe("the linearizability checker on concurrent key-value histories", () => {
  const second = call([2, 3], put("b"), written(2));

  test("detects a stale read", () => {
    expect(verdict(first, second, call([3, 5], GET, found("a", 1)))).toBe("ok");
    expect(verdict(first, second, call([4, 5], GET, found("a", 1)))).toBe("illegal");
  });

  test("detects a lost update: two successful compare-and-swaps from one revision", () => {
    const swap = call([4, 9], cas("x", 2), written(3));
    expect(verdict(first, second, swap, call([5, 8], cas("y", 2), conflict(3)))).toBe("ok");
    expect(verdict(first, second, swap, call([5, 8], cas("y", 2), written(4)))).toBe("illegal");
  });

  test("detects a read of a value whose write failed", () => {
    expect(verdict(first, failed([2, 3], put("b")), call([4, 5], GET, found("a", 1)))).toBe("ok");
    expect(verdict(first, failed([2, 3], put("b")), call([4, 5], GET, found("b", 2)))).toBe("illegal");
  });

  test("detects a deleted key that reappears", () => {
    const gone = call([2, 3], DELETE, deleted(2));
    expect(verdict(first, gone, call([4, 5], GET, found("a", 1)))).toBe("illegal");
    expect(verdict(first, gone, call([3, 5], GET, found("a", 1)))).toBe("ok");
  });

  test("detects a read that returns an older value than another client's completed read", () => {
    const slow = call([2, 20], put("b"), written(2));
    const saw = call([4, 5], GET, found("b", 2));
    expect(verdict(first, slow, saw, call([5, 7], GET, found("a", 1)))).toBe("ok");
    expect(verdict(first, slow, saw, call([6, 7], GET, found("a", 1)))).toBe("illegal");
  });
});

describe("the linearizability checker on key-value operations of unknown outcome", () => {
  test("allows an indeterminate write to be visible or not, but not to disappear once read", () => {
    expect(verdict(first, lost(2, put("b")), call([4, 5], GET, found("a", 1)))).toBe("ok");
    expect(verdict(first, lost(2, put("b")), call([4, 5], GET, found("b", 7)))).toBe("ok");
    const saw = call([4, 5], GET, found("b", 7));
    expect(verdict(first, lost(2, put("b")), saw, call([6, 7], GET, found("a", 1)))).toBe("illegal");
    expect(verdict(first, lost(6, put("b")), saw)).toBe("illegal");
  });

  test("fixes the revision of an indeterminate write when it is first observed", () => {
    const unseen = lost(2, put("b"));
    const saw = call([4, 5], GET, found("b", 7));
    expect(verdict(first, unseen, saw, call([6, 7], GET, found("b", 7)))).toBe("ok");
    expect(verdict(first, unseen, saw, call([6, 7], GET, found("b", 8)))).toBe("illegal");
    expect(verdict(first, unseen, call([4, 5], cas("c", 7), written(8)))).toBe("ok");
    expect(verdict(first, unseen, call([4, 5], cas("c", 9), conflict(7)), call([6, 7], GET, found("b", 7)))).toBe("ok");
    expect(verdict(first, unseen, call([4, 5], cas("c", 9), conflict(7)), call([6, 7], GET, found("b", 8)))).toBe(
      "illegal",
    );
  });

  test("requires each indeterminate write to take its own, higher revision", () => {
    const saw = call([4, 5], GET, found("b", 1));
    expect(verdict(call([0, 1], put("a"), written(3)), lost(2, put("b")), saw)).toBe("illegal");
    const twice = [first, lost(2, put("b")), lost(2, put("c"))];
    expect(verdict(...twice, call([4, 5], GET, { ...found("c", 2), version: 3 } as KvAnswer))).toBe("illegal");
    expect(verdict(...twice, call([4, 5], GET, { ...found("c", 3), version: 3 } as KvAnswer))).toBe("ok");
  });

  test("counts indeterminate writes in a key's version and create revision", () => {
    const detail = (version: number, createRevision: number): KvAnswer => ({
      type: "found",
      value: "b",
      modRevision: 7,
      version,
      createRevision,
    });
    expect(verdict(first, lost(2, put("b")), call([4, 5], GET, detail(2, 1)))).toBe("ok");
    expect(verdict(first, lost(2, put("b")), call([4, 5], GET, detail(3, 1)))).toBe("illegal");
    expect(verdict(lost(2, put("b")), call([4, 5], GET, detail(1, 7)))).toBe("ok");
    expect(verdict(lost(2, put("b")), call([4, 5], GET, detail(1, 6)))).toBe("illegal");
    expect(verdict(lost(0, put("a")), lost(2, put("b")), call([4, 5], GET, detail(2, 6)))).toBe("ok");
    expect(verdict(lost(0, put("a")), lost(2, put("b")), call([4, 5], GET, detail(2, 7)))).toBe("illegal");
  });

  test("enforces the condition of an indeterminate compare-and-swap or delete", () => {
    expect(verdict(first, lost(2, cas("b", 9)), call([4, 5], GET, found("b", 2)))).toBe("illegal");
    expect(verdict(first, lost(2, cas("b", 1)), call([4, 5], GET, found("b", 2)))).toBe("ok");
    expect(verdict(first, lost(2, { type: "delete", ifRevision: 1 }), call([4, 5], GET, absent))).toBe("ok");
    expect(verdict(first, lost(2, { type: "delete", ifRevision: 9 }), call([4, 5], GET, absent))).toBe("illegal");
  });

  test("ignores a read of unknown outcome", () => {
    expect(verdict(first, lost(2, GET))).toBe("ok");
  });
});

describe("the linearizability checker on generated key-value histories", () => {
  test("accepts linearizable histories", () => {
    for (let seed = 1; seed <= searched(200); seed++) {
      const history = generateHistory(seeded(seed)).map(({ record }) => record);
      const result = checkHistory(history);
      if (result.verdict === "illegal") throw new Error(`seed ${seed}: ${result.text}`);
      expect([seed, result.verdict]).toEqual([seed, "ok"]);
    }
  });

  test("accepts linearizable histories of 5,000 operations by 20 clients", () => {
    const options = { processes: 20, keys: 5, operations: 5_000 };
    for (let seed = 1; seed <= searched(3); seed++) {
      const history = generateHistory(seeded(seed), options).map(({ record }) => record);
      expect([seed, checkHistory(history).verdict]).toEqual([seed, "ok"]);
    }
  });

  test.each(Object.entries(CHANGES))("detects an injected %s", (_, change) => {
    let changed = 0;
    for (let seed = 1; seed <= searched(80, 12); seed++) {
      const random = seeded(seed);
      const history = change(generateHistory(random), random);
      if (!history) continue;
      changed++;
      expect([seed, checkHistory(history).verdict]).toEqual([seed, "illegal"]);
    }
    expect(changed).toBeGreaterThan(searched(20, 3));
  });

  test("detects an injected write that is executed twice", () => {
    for (let seed = 1; seed <= searched(100, 10); seed++) {
      const random = seeded(seed);
      const history = doubleExecution(generateHistory(random, { lossless: true }), random);
      expect([seed, history && checkHistory(history).verdict]).toEqual([seed, "illegal"]);
    }
  });
});

describe("the linearizability checker's validation of key-value histories", () => {
  test("rejects an unknown outcome with a return time, and a known outcome without one", () => {
    expect(() => checkHistory([{ ...first, returnUs: null }])).toThrow(HistoryError);
    expect(() => checkHistory([{ ...lost(0, GET), returnUs: 1 }])).toThrow(HistoryError);
    expect(() => checkHistory([{ ...failed([0, 1], GET), returnUs: null }])).toThrow(HistoryError);
  });

  test("rejects overlapping calls of one process", () => {
    const overlapping = { ...call([0, 2], put("b"), written(2)), process: first.process };
    expect(() => checkHistory([first, overlapping])).toThrow("open since 0");
  });
});
