/** The key-value service: revisions, conditions, ranges, refusals. */
import { describe, expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import {
  EARLIER_LIMITS,
  KEY_BYTES_MAX,
  RANGE_BYTES_MAX,
  RANGE_ENTRIES_MAX,
  REQUEST_BYTES_MAX,
} from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { type Command, encodeCommand, type Result, type ResultOf } from "../../../protocol/store/commands.ts";
import type { ServiceState } from "../../../server/service/contract.ts";
import { KvService } from "../../../server/service/kv-service.ts";
import { decodeResult } from "../../support/results.ts";

class MapState extends Map<string, Uint8Array> implements ServiceState {
  override set(key: string, value: Uint8Array): this {
    return super.set(key, Uint8Array.from(value));
  }
}

class Kv {
  readonly state = new MapState();
  level = 0;
  readonly service = new KvService(this.state, () => this.level);
  replyFull = false;

  raw(bytes: Uint8Array): Result {
    const context = { instance: 1, timestampMs: 1, client: nodeCrypto.sha256(EMPTY) };
    return decodeResult(this.service.execute(bytes, { ...context, allRights: true, replyFull: this.replyFull }));
  }

  run(command: Command): Result {
    return this.raw(encodeCommand(command));
  }

  put(key: string | Uint8Array, value: string | Uint8Array = "v", ifRevision: number | null = null): Result {
    return this.run({ type: "put", key: raw(key), value: raw(value), ifRevision });
  }

  delete(key: string, ifRevision: number | null = null): Result {
    return this.run({ type: "delete", key: utf8(key), ifRevision });
  }

  get(key: string): Result {
    return this.run({ type: "get", key: utf8(key) });
  }

  page(options: Partial<Extract<Command, { type: "range" }>> = {}): ResultOf<"page"> {
    const result = this.run({
      type: "range",
      from: EMPTY,
      to: null,
      limit: 0,
      reverse: false,
      keysOnly: false,
      ...options,
    });
    if (result.type !== "page") throw new Error(result.type);
    return result;
  }

  keys(options: Parameters<Kv["page"]>[0] = {}): string {
    return this.page(options)
      .entries.map((entry) => Buffer.from(entry.key).toString())
      .join(" ");
  }
}

function raw(value: string | Uint8Array): Uint8Array {
  return typeof value === "string" ? utf8(value) : value;
}

function written(createRevision: number, modRevision: number, version: number): Result {
  return { type: "written", createRevision, modRevision, version };
}

describe("key-value store revisions", () => {
  test("each write increments the store revision and updates the key's revisions and version", () => {
    const kv = new Kv();
    expect(kv.put("a", "1")).toEqual(written(1, 1, 1));
    expect(kv.put("b", "2")).toEqual(written(2, 2, 1));
    expect(kv.put("a", "3")).toEqual(written(1, 3, 2));
    expect(kv.get("a")).toMatchObject({ type: "found", createRevision: 1, modRevision: 3, version: 2 });
    expect(kv.service.revision).toBe(3);
  });

  test("a deleted key is absent, and starts again at version 1 when recreated", () => {
    const kv = new Kv();
    kv.put("a");
    expect(kv.delete("a")).toEqual({ type: "deleted", revision: 2 });
    expect(kv.get("a")).toEqual({ type: "absent", revision: 2 });
    expect(kv.state.has("a")).toBe(false);
    expect(kv.put("a")).toEqual(written(3, 3, 1));
  });

  test("reads, failed writes and no-ops do not change the store revision", () => {
    const kv = new Kv();
    kv.put("a");
    expect(kv.delete("missing")).toEqual({ type: "absent", revision: 1 });
    kv.put("a", "x", 9);
    kv.get("a");
    kv.page();
    kv.run({ type: "noop", payload: utf8("x"), replyBytes: 1 });
    kv.put("", "x");
    expect(kv.service.revision).toBe(1);
  });
});

describe("conditional writes", () => {
  test("a put needs the given modRevision (0 means absent), and a conflict returns the current one", () => {
    const kv = new Kv();
    expect(kv.put("a", "1", 5)).toEqual({ type: "conflict", modRevision: 0 });
    expect(kv.put("a", "1", 0)).toEqual(written(1, 1, 1));
    expect(kv.put("a", "2", 0)).toEqual({ type: "conflict", modRevision: 1 });
    expect(kv.put("a", "2", 2)).toEqual({ type: "conflict", modRevision: 1 });
    expect(kv.put("a", "2", 1)).toEqual(written(1, 2, 2));
    expect(kv.get("a")).toMatchObject({ value: new TextEncoder().encode("2") });
  });

  test("compare-and-swap succeeds only if the expected revision matches, where 0 means absent", () => {
    const kv = new Kv();
    const cas = (expected: number): Result =>
      kv.run({ type: "cas", key: utf8("a"), expect: expected, value: utf8("v") });
    expect(cas(1)).toEqual({ type: "conflict", modRevision: 0 });
    expect(cas(0)).toEqual(written(1, 1, 1));
    expect(cas(0)).toEqual({ type: "conflict", modRevision: 1 });
    expect(cas(1)).toEqual(written(1, 2, 2));
  });

  test("delete succeeds only if ifRevision matches the key's modRevision", () => {
    const kv = new Kv();
    kv.put("a");
    expect(kv.delete("a", 2)).toEqual({ type: "conflict", modRevision: 1 });
    expect(kv.delete("a", 0)).toEqual({ type: "conflict", modRevision: 1 });
    expect(kv.delete("a", 1)).toEqual({ type: "deleted", revision: 2 });
    expect(kv.delete("a", 0)).toEqual({ type: "absent", revision: 2 });
    expect(kv.delete("a", 1)).toEqual({ type: "conflict", modRevision: 0 });
  });
});

describe("a range read", () => {
  function filled(): Kv {
    const kv = new Kv();
    for (const key of ["d", "b", "a", "c", "ab"]) kv.put(key, `value ${key}`);
    return kv;
  }

  test.each([
    ["returns all keys if it has no bounds", {}, "a ab b c d"],
    ["includes its start and excludes its end", { from: utf8("ab"), to: utf8("c") }, "ab b"],
    ["can start between two keys", { from: utf8("aa") }, "ab b c d"],
    ["can end between two keys", { to: utf8("bb") }, "a ab b"],
    ["is empty if it starts after the last key", { from: utf8("x") }, ""],
    ["is empty if its end is below its start", { from: utf8("c"), to: utf8("b") }, ""],
    ["is empty if its end is the empty key", { to: EMPTY }, ""],
    ["in reverse returns all keys in descending order", { reverse: true }, "d c b ab a"],
    ["in reverse includes its start and excludes its end", { from: utf8("ab"), to: utf8("c"), reverse: true }, "b ab"],
    ["in reverse can end between two keys", { to: utf8("bb"), reverse: true }, "b ab a"],
    ["in reverse can end after the last key", { to: utf8("zz"), reverse: true }, "d c b ab a"],
    ["in reverse is empty if its end is the empty key", { to: EMPTY, reverse: true }, ""],
    ["in reverse is empty if its end is below its start", { from: utf8("c"), to: utf8("b"), reverse: true }, ""],
  ])("%s", (_name, options, keys) => {
    const kv = filled();
    expect(kv.keys(options)).toBe(keys);
    expect(kv.page(options).more).toBe(false);
  });

  test("with a limit sets `more` only if entries remain in the range", () => {
    const kv = filled();
    const page = (limit: number, reverse: boolean): string =>
      `${kv.keys({ limit, reverse, to: utf8("c") })} ${kv.page({ limit, reverse, to: utf8("c") }).more}`;
    expect(page(2, false)).toBe("a ab true");
    expect(page(3, false)).toBe("a ab b false");
    expect(page(2, true)).toBe("b ab true");
    expect(page(3, true)).toBe("b ab a false");
  });

  test("returns values, key revisions and the store revision, and omits values with keysOnly", () => {
    const kv = filled();
    kv.put("a", "new");
    const revisions = { key: new TextEncoder().encode("a"), createRevision: 3, modRevision: 6, version: 2 };
    expect(kv.page({ limit: 1 })).toMatchObject({
      revision: 6,
      entries: [{ ...revisions, value: new TextEncoder().encode("new") }],
    });
    expect(kv.page({ limit: 1, keysOnly: true })).toMatchObject({ entries: [{ ...revisions, value: null }] });
  });

  test("returns an empty page for an empty store, in both directions", () => {
    const kv = new Kv();
    for (const reverse of [false, true]) {
      expect(kv.page({ reverse, to: utf8("k") })).toEqual({ type: "page", revision: 0, more: false, entries: [] });
    }
  });

  test("orders binary keys bytewise", () => {
    const kv = new Kv();
    for (const byte of [255, 0, 128, 127]) kv.put(new Uint8Array([byte]));
    kv.put(new Uint8Array([0, 0]));
    expect(kv.page().entries.map((entry) => Buffer.from(entry.key).toString("hex"))).toEqual([
      "00",
      "0000",
      "7f",
      "80",
      "ff",
    ]);
    const reversed = kv.page({ reverse: true, from: new Uint8Array([0, 0]), to: new Uint8Array([255]) });
    expect(reversed.entries.map((entry) => Buffer.from(entry.key).toString("hex"))).toEqual(["80", "7f", "0000"]);
  });

  test("limits a page by bytes, but returns at least one entry", () => {
    const kv = new Kv();
    for (const key of ["a", "b", "c"]) kv.put(key, new Uint8Array(RANGE_BYTES_MAX / 2 - 1));
    kv.put("d", new Uint8Array(EARLIER_LIMITS.valueBytes));
    expect(`${kv.keys()} ${kv.page().more}`).toBe("a b true");
    expect(`${kv.keys({ from: utf8("d") })} ${kv.page({ from: utf8("d") }).more}`).toBe("d false");
    expect(`${kv.keys({ reverse: true })} ${kv.page({ reverse: true }).more}`).toBe("d true");
    expect(kv.keys({ keysOnly: true })).toBe("a b c d");
  });

  test("caps the entries per page, even if a higher limit is requested", () => {
    const kv = new Kv();
    for (let index = 0; index <= RANGE_ENTRIES_MAX; index++) kv.put(`${index}`, EMPTY);
    for (const limit of [0, 0xffff_ffff]) {
      const page = kv.page({ limit });
      expect([page.entries.length, page.more]).toEqual([RANGE_ENTRIES_MAX, true]);
    }
  });
});

describe("command validation in the key-value service", () => {
  const code = (result: Result): string => (result.type === "refused" ? result.code : result.type);

  test("rejects empty keys, oversized keys and oversized values", () => {
    const kv = new Kv();
    expect(code(kv.put("", "v"))).toBe("KEY_EMPTY");
    expect(code(kv.put(new Uint8Array(KEY_BYTES_MAX + 1)))).toBe("KEY_TOO_LARGE");
    expect(code(kv.put(new Uint8Array(KEY_BYTES_MAX)))).toBe("written");
    expect(code(kv.put("a", new Uint8Array(EARLIER_LIMITS.valueBytes + 1)))).toBe("VALUE_TOO_LARGE");
    expect(code(kv.put("a", new Uint8Array(EARLIER_LIMITS.valueBytes)))).toBe("written");
    expect(code(kv.get(""))).toBe("KEY_EMPTY");
    expect(code(kv.delete(""))).toBe("KEY_EMPTY");
    expect(code(kv.get("x".repeat(KEY_BYTES_MAX + 1)))).toBe("KEY_TOO_LARGE");
    expect(code(kv.delete("x".repeat(KEY_BYTES_MAX + 1)))).toBe("KEY_TOO_LARGE");
    expect(code(kv.run({ type: "cas", key: EMPTY, expect: 0, value: EMPTY }))).toBe("KEY_EMPTY");
  });

  test("answers malformed commands with INVALID_ARGUMENT instead of throwing", () => {
    const kv = new Kv();
    for (const bytes of [
      EMPTY,
      utf8("garbage"),
      new Uint8Array([0x81, 99]),
      encodeCommand({ type: "get", key: utf8("k") }).subarray(1),
    ]) {
      expect(code(kv.raw(bytes))).toBe("INVALID_ARGUMENT");
    }
  });

  test("lets a noop request a zero-filled reply up to the maximum request size", () => {
    const kv = new Kv();
    const noop = (replyBytes: number): Result => kv.run({ type: "noop", payload: utf8("payload"), replyBytes });
    expect(noop(3)).toEqual({ type: "noop", payload: new Uint8Array(3) });
    expect(code(noop(REQUEST_BYTES_MAX))).toBe("noop");
    expect(code(noop(REQUEST_BYTES_MAX + 1))).toBe("INVALID_ARGUMENT");
  });

  test("answers reads with BUSY when the reply has reached its size limit, but still executes writes", () => {
    const kv = new Kv();
    kv.put("a");
    kv.replyFull = true;
    expect(code(kv.get("a"))).toBe("BUSY");
    expect(code(kv.run({ type: "noop", payload: EMPTY, replyBytes: 1 }))).toBe("BUSY");
    expect(() => kv.page()).toThrow("refused");
    expect([kv.put("a"), kv.delete("a")].map(code)).toEqual(["written", "deleted"]);
  });
});

test("the key-value service answers get, range and noop without consensus, but not writes", () => {
  const kv = new Kv();
  kv.put("a", "1");
  const query = (command: Command): string | null => {
    const result = kv.service.query(encodeCommand(command));
    return result && decodeResult(result).type;
  };
  const key = utf8("a");
  expect(query({ type: "get", key })).toBe("found");
  expect(query({ type: "range", from: EMPTY, to: null, limit: 0, reverse: false, keysOnly: false })).toBe("page");
  expect(query({ type: "noop", payload: EMPTY, replyBytes: 2 })).toBe("noop");
  expect(query({ type: "put", key, value: key, ifRevision: null })).toBeNull();
  expect(query({ type: "delete", key, ifRevision: null })).toBeNull();
  expect(query({ type: "cas", key, expect: 1, value: key })).toBeNull();
  expect(kv.service.query(utf8("garbage"))).not.toBeNull();
  expect([kv.service.revision, kv.service.size]).toEqual([1, 1]);
});

test("the key-value service restores its keys and revision from the stored state", () => {
  const kv = new Kv();
  for (const key of ["b", "a", "c"]) kv.put(key, `value ${key}`);
  kv.put("a", "again");
  kv.delete("c");
  const again = new KvService(kv.state, () => 0);
  for (const key of [...kv.state.keys()].sort()) again.load(key, kv.state.get(key) as Uint8Array);
  expect([again.revision, again.size]).toEqual([5, 2]);
  const range = encodeCommand({ type: "range", from: EMPTY, to: null, limit: 0, reverse: false, keysOnly: false });
  expect(again.query(range)).toEqual(kv.service.query(range));
});

test("a repeated get returns the current value after overwrites, deletes and recreation", () => {
  const kv = new Kv();
  const key = utf8("a");
  const digestOf = (value: Uint8Array) => nodeCrypto.sha256(value);
  const plain = (result: Result) => (result.type === "found" ? { ...result, value: digestOf(result.value) } : result);
  const queried = (): Result => decodeResult(kv.service.query(encodeCommand({ type: "get", key })) as Uint8Array);
  const answers = () => [queried(), kv.get("a"), queried(), kv.get("a")].map(plain);
  for (const [step, size] of [0, 1, 100, 0, 5_000, 100, EARLIER_LIMITS.valueBytes, 1].entries()) {
    const value = new Uint8Array(size).fill(step);
    const written = kv.put(key, value);
    if (written.type !== "written") throw new Error(written.type);
    const { createRevision, modRevision, version } = written;
    const found = { type: "found", value: digestOf(value), createRevision, modRevision, version };
    // A failed conditional put must not change the answers.
    expect(kv.put(key, "other", modRevision + 1)).toMatchObject({ type: "conflict" });
    expect(answers()).toEqual([found, found, found, found]);
    if (step % 3 !== 2) continue;
    kv.delete("a");
    const absent: Result = { type: "absent", revision: kv.service.revision };
    expect(answers()).toEqual([absent, absent, absent, absent]);
  }
});

describe("reading a value from the state store", () => {
  test("fails with STORAGE_DAMAGED if the stored value is stale, truncated or missing", () => {
    const kv = new Kv();
    kv.put("a", "old");
    const older = kv.state.get("a") ?? EMPTY;
    kv.put("a", "new");
    const newest = kv.state.get("a") ?? EMPTY;
    for (const stored of [older, newest.subarray(0, 12), null]) {
      if (stored) kv.state.set("a", stored);
      else kv.state.delete("a");
      const damaged = expect.objectContaining({
        code: "STORAGE_DAMAGED",
        detail: expect.objectContaining({ store: "state" }),
      });
      expect(() => kv.get("a")).toThrow(damaged);
      expect(() => kv.page()).toThrow(damaged);
      expect(kv.page({ keysOnly: true }).entries).toHaveLength(1);
    }
    kv.state.set("a", newest);
    expect(kv.get("a")).toMatchObject({ type: "found", modRevision: 2 });
  });
});

test("a command of a later protocol level gets the same error that the first release gave for malformed bytes", () => {
  const kv = new Kv();
  const command = encodeCommand({ type: "level" });
  const nonsense = Uint8Array.of(250);
  expect(kv.raw(command)).toEqual({
    type: "refused",
    code: "INVALID_ARGUMENT",
    message: "the bytes are no command of this service",
  });
  expect(kv.raw(command)).toEqual(kv.raw(nonsense));
  expect(kv.service.query(command)).toEqual(kv.service.query(nonsense));
  expect(kv.service.accessRules.access(command)).toEqual(kv.service.accessRules.access(nonsense));
  kv.level = 1;
  expect(kv.raw(command)).toEqual({ type: "level", level: 1 });
});

test("for low-space checks, every put counts as disk growth, but only a put of a new key as memory growth", () => {
  const kv = new Kv();
  kv.put("there");
  const grows = (command: Command) => {
    const bytes = encodeCommand(command);
    return [kv.service.grows(bytes, "disk"), kv.service.grows(bytes, "memory")];
  };
  const put = (key: string): Command => ({ type: "put", key: utf8(key), value: utf8("x"), ifRevision: null });
  expect(grows(put("there"))).toEqual([true, false]);
  expect(grows(put("new"))).toEqual([true, true]);
  expect(grows({ type: "delete", key: utf8("there"), ifRevision: null })).toEqual([false, false]);
  expect(grows({ type: "get", key: utf8("new") })).toEqual([false, false]);
});

test("the key-value service's memory estimate grows and shrinks with its keys, not with their values", () => {
  const kv = new Kv();
  expect(kv.service.heldBytes).toBe(0);
  kv.put("a", "x");
  const one = kv.service.heldBytes;
  kv.put("a", "x".repeat(1_000));
  expect(kv.service.heldBytes).toBe(one);
  kv.put("abc");
  expect(kv.service.heldBytes).toBe(2 * one + 2);
  kv.delete("abc");
  kv.delete("a");
  expect(kv.service.heldBytes).toBe(0);
});
