/** A wrong argument never widens a write, and a call refuses what it would ignore. */
import { describe, expect, test, vi } from "vitest";
import { Administration } from "../../../../admin/administration.ts";
import { Governance } from "../../../../admin/governance.ts";
import { type JointChange, jointStep } from "../../../../admin/route/joint-steps.ts";
import { CHANGE } from "../../../../admin/signatures.ts";
import { bytes, compare, json, type Kv, op, optionsFromEnvironment } from "../../../../client/index.ts";
import { KV_OPTIONS } from "../../../../client/open.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { type Identity, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { crypto } from "../fake-replicas.ts";
import { awaitResult, outcomeOf } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

const KEYS = ["a", "in/cache/1", "in/users/1", "z"];
const LEASE = "0000000000000001";
const CLIENT = "0".repeat(64);

async function filled() {
  const { clock, cluster, kv } = await connectedToService(() => LEVEL_NEWEST);
  // The fake watches cannot decode the queries of a receipt.
  cluster.onUnordered = () => false;
  const fill = () => awaitResult(clock, Promise.all(KEYS.map((key) => kv.put(key, "x"))), 100);
  await fill();
  /** The code of the call's error, or "ok". An iterator is read once. */
  const run = async (call: () => unknown): Promise<string> => {
    const running = (async () => {
      const result = call() as AsyncGenerator | undefined;
      return result?.next ? result.next() : result;
    })();
    running.catch(() => undefined);
    await vi.dynamicImportSettled();
    const outcome = await outcomeOf(clock, running, 200);
    return "error" in outcome ? ((outcome.error as { code?: string }).code ?? (outcome.error as Error).name) : "ok";
  };
  const left = async () =>
    (await awaitResult(clock, kv.page(), 100)).entries.map(({ key }) => key).filter((key) => KEYS.includes(key));
  return { clock, cluster, kv, fill, run, left };
}

const proposed = (change: object) => CHANGE(change, "change", "propose") as JointChange;

type Method = (...given: unknown[]) => unknown;
const methodOf = (owner: object, name: string): Method => (Reflect.get(owner, name) as Method).bind(owner);

const CALL = "signal timeoutMs";
const WRITE = `${CALL} deadlineMs`;
const READ = `${CALL} consistency ordered`;
const EXPIRY = "lease ttl keepTtl";
const BOUNDS = "prefix from to";
const ENTRY = "stamps owner timeLeft onInvalid";
const RANGE = `${READ} revision ${BOUNDS} ${ENTRY} limit reverse keysOnly`;
const WATCH = `signal key ${BOUNDS} fromRevision puts deletes keysOnly stamps onInvalid previous progress onQuorum`;
const LOCK = "signal lease onQuorum";

/** For each method: valid arguments before its options, and its options. No valid call deletes one of `KEYS`. */
const METHODS: Record<string, readonly [readonly unknown[], string]> = {
  put: [["k", "v"], `${WRITE} ${EXPIRY} ifRevision ifAbsent`],
  append: [["k", "v"], `${WRITE} lease ttl`],
  increment: [["k", 1], `${WRITE} lease ttl min max`],
  get: [["k"], `${READ} revision ${ENTRY}`],
  getMany: [[["k"]], `${READ} revision ${ENTRY}`],
  delete: [["k"], `${WRITE} ifRevision`],
  deletePrefix: [["k"], WRITE],
  cas: [["k"], `${WRITE} ${EXPIRY} expect value`],
  update: [["k", () => "v"], `${CALL} ${EXPIRY}`],
  transact: [[() => "v"], `${WRITE} if`],
  page: [[], `${RANGE} continuation`],
  range: [[], `${RANGE} pageSize`],
  count: [[], `${READ} revision ${BOUNDS}`],
  history: [["k"], `${READ} limit before keysOnly stamps onInvalid`],
  lease: [[60], WRITE],
  leases: [[], READ],
  renewLease: [[LEASE], CALL],
  revokeLease: [[LEASE], `${WRITE} owner`],
  lock: [["k"], LOCK],
  tryLock: [["k"], LOCK],
  elect: [["k", "v"], LOCK],
  leader: [["k"], READ],
  compact: [[1n], WRITE],
  raiseRevision: [[1n], WRITE],
  historyState: [[], READ],
  now: [[], CALL],
  level: [[], READ],
  outcome: [[{ session: 1, sequence: 1 }], CALL],
  watch: [[], WATCH],
  watchRevisions: [[], WATCH],
  list: [[], `${READ} revision ${ENTRY} prefix delimiter limit keysOnly`],
  cache: [[], `${CALL} ${BOUNDS} ${ENTRY} maxBytes`],
  receipt: [[], `${CALL} key ${BOUNDS} ranges revision changesAfter graceMs`],
  whoami: [[], CALL],
  rules: [[], READ],
  offer: [["k", "bob"], WRITE],
  cancelOffer: [["k"], WRITE],
  addClient: [[], `${WRITE} identity name read write expiresMs`],
  revokeClient: [[CLIENT], WRITE],
  commit: [[], WRITE],
  "op.put": [["k", "v"], EXPIRY],
  "op.get": [["k"], "revision"],
  "op.page": [[], `${BOUNDS} limit reverse keysOnly revision continuation`],
  "op.count": [[], `${BOUNDS} revision`],
  compare: [[], BOUNDS],
};
const WITHOUT_OPTIONS = ["constructor", "withCodec", "namespace", "clientId", "view", "replicas", "txn", "close"];
const ALL_OPTIONS = [...new Set(Object.values(METHODS).flatMap(([, options]) => options.split(" ")))];

function callOf(kv: Kv<string>, name: string): Method {
  if (name === "commit") return methodOf(kv.txn().do(op.put("k", "v")), name);
  if (name === "compare")
    return (of) =>
      kv
        .txn()
        .if(compare(of as never).exists())
        .commit();
  if (!name.startsWith("op.")) return methodOf(kv, name);
  return (...given) =>
    kv
      .txn()
      .do(methodOf(op, name.slice(3))(...given) as never)
      .commit();
}

test("the table has every method of Kv", async () => {
  const names: string[] = [];
  for (let of = Object.getPrototypeOf((await filled()).kv); of !== Object.prototype; of = Object.getPrototypeOf(of))
    names.push(...Object.getOwnPropertyNames(of));
  expect(names.filter((name) => !(name in METHODS) && !WITHOUT_OPTIONS.includes(name))).toEqual([]);
});

test.each(Object.entries(METHODS))(
  "%s refuses wrong arguments, wrong options and those of its siblings, and deletes nothing",
  async (name, [valid, own]) => {
    const { kv, run, left } = await filled();
    const call = callOf(kv, name);
    const refusalOf = async (options: unknown) => {
      const started = (async () => call(...valid, options))();
      return started.then(String, ({ code, message }) => `${code} ${message.split(";")[0]}`);
    };
    for (const option of ALL_OPTIONS.filter((each) => !`${own} ${CALL}`.split(" ").includes(each)))
      expect(await refusalOf({ [option]: 1 })).toBe(`INVALID_ARGUMENT ${name}() has no option "${option}"`);
    const idle = ALL_OPTIONS.filter((option) => !["if", "ifRevision", "key"].includes(option));
    const unset = Object.fromEntries(idle.map((option) => [option, undefined]));
    const shared = { ...unset, signal: AbortSignal.abort(), timeoutMs: 100 };
    let said = "";
    await run(async () => {
      said = await refusalOf(shared);
    });
    expect(said).toMatch(/^(?!.*has no option)./);
    for (const at of valid.keys()) {
      for (const wrong of [undefined, null, true]) {
        const given = valid.map((each, index) => (index === at ? wrong : each));
        expect(await run(() => call(...given, {})), `argument ${at} is ${wrong}`).not.toBe("ok");
      }
    }
    for (const [wrong, kind] of [
      [7n, "7n"],
      [60, "60"],
      [["k"], "a value of type Array"],
      [Promise.resolve({}), "a value of type Promise"],
    ])
      expect(await refusalOf(wrong)).toMatch(new RegExp(`^INVALID_ARGUMENT ${name}\\(\\) expects .*, not ${kind}$`));
    // A watch or lock that is not aborted waits until the connection is closed.
    for (const missing of [undefined, null]) void refusalOf(missing);
    expect(await left()).toEqual(KEYS);
    await run(() => kv.close());
  },
);

describe("deleting a range", () => {
  const ways: Record<string, (kv: Kv<string>, operation: never) => unknown> = {
    do: (kv, operation) => kv.txn().do(operation).commit(),
    else: (kv, operation) => kv.txn().if(compare("k").exists()).else(operation).commit(),
    nested: (kv, operation) => kv.txn().do(kv.txn().do(operation)).commit(),
    namespace: (kv, operation) => kv.namespace("in/").txn().do(operation).commit(),
    joint: (_, operation) => jointStep(proposed({ type: "write", do: [operation] })),
  };
  const NO_BOUNDS = [
    ...[undefined, null, "cache/", "", 7, true, () => "cache/", [], ["a", "b"], new Uint8Array(0), Uint8Array.of(1)],
    ...[
      Promise.resolve({ prefix: "a" }),
      new Map([["prefix", "a"]]),
      /cache/,
      { key: "a" },
      { Prefix: "a" },
      { type: "a" },
    ],
    ...[{ prefix: null }, { from: null }, { from: null, to: "b" }, { to: null }, { prefix: 7 }],
    ...[{}, { prefix: undefined }, { from: "in/u", to: undefined }, { from: undefined, to: "b" }],
    { prefix: "in/", limit: 1 },
  ];

  test.each(Object.entries(ways))("in %s refuses anything but bounds", async (_, send) => {
    const { kv, run, left } = await filled();
    for (const [at, bounds] of NO_BOUNDS.entries())
      expect(await run(() => send(kv, op.deleteRange(bounds as never) as never)), `case ${at}`).toBe(
        "INVALID_ARGUMENT",
      );
    for (const fields of [{}, { key: "a" }, { from: null }, { from: "a", to: undefined }])
      expect(await run(() => send(kv, { type: "deleteRange", ...fields } as never))).toBe("INVALID_ARGUMENT");
    expect(await left()).toEqual(KEYS);
  });

  test("refuses an object that has only getters of other fields", async () => {
    const { clock, kv, run, left } = await filled();
    const cache = await awaitResult(clock, kv.cache({ prefix: "in/cache/" }), 200);
    expect(
      await run(() =>
        kv
          .txn()
          .do(op.deleteRange(cache as never))
          .commit(),
      ),
    ).toBe("INVALID_ARGUMENT");
    expect(await left()).toEqual(KEYS);
    cache.close();
  });

  test("by deletePrefix refuses anything but a key", async () => {
    const { kv, run, left } = await filled();
    for (const store of [kv, kv.namespace("in/")]) {
      for (const prefix of [undefined, null, 7, [], {}, { prefix: "a" }])
        expect(await run(() => store.deletePrefix(prefix as never))).toBe("INVALID_ARGUMENT");
    }
    expect(await left()).toEqual(KEYS);
  });

  test.each(Object.entries(ways))("in %s deletes all keys for an empty prefix", async (way, send) => {
    const { kv, run, left } = await filled();
    expect(await run(() => send(kv, op.deleteRange({ prefix: "" }) as never))).toBe("ok");
    expect(await left()).toEqual({ joint: KEYS, namespace: ["a", "z"] }[way] ?? []);
  });

  class Cached {
    get prefix(): string {
      return "in/cache/";
    }
  }

  test.each([
    ["an open end", { from: "in/u" }, ["a", "in/cache/1"]],
    ["an inherited bound", new Cached(), ["a", "in/users/1", "z"]],
    [
      "a bound from a proxy",
      new Proxy({}, { get: (_, name) => Reflect.get(new Cached(), name) }),
      ["a", "in/users/1", "z"],
    ],
  ])("with %s deletes what the bounds select", async (_, bounds, kept) => {
    const { kv, run, left } = await filled();
    await run(() => kv.txn().do(op.deleteRange(bounds)).commit());
    expect(await left()).toEqual(kept);
  });
});

test.each<[string, (kv: Kv<string>) => unknown]>([
  ["op.delete() takes no further argument", () => methodOf(op, "delete")("k", { ifRevision: 1n })],
  ["op.deleteRange() takes no further argument", () => methodOf(op, "deleteRange")({ from: "a" }, { to: "b" })],
  ["range() takes no further argument", (kv) => methodOf(kv, "range")({ prefix: "a" }, { revision: 1n })],
  ["watch() takes no further argument", (kv) => methodOf(kv, "watch")({}, () => {})],
  ["put() takes no further argument", (kv) => methodOf(kv, "put")("a", "1", undefined, { ttl: 5 })],
  ["exists() takes no further argument", () => methodOf(compare("a"), "exists")(false)],
  ["compare() takes no further argument", () => methodOf({ compare }, "compare")("a", "b")],
  ["namespace() takes no further argument", (kv) => methodOf(kv, "namespace")("tenants/", 7)],
  ["expects true or false for reverse", (kv) => kv.page({ reverse: "false" as never })],
  ['or "local" for consistency', (kv) => kv.get("a", { consistency: "serializable" as never })],
  ["expects a bigint of at least 1n for fromRevision, not 0n", (kv) => kv.watch({ fromRevision: 0n })],
  ["op.page() expects an object for options, not undefined", () => methodOf(op, "page")()],
  ["getMany() expects an array", (kv) => kv.getMany(new Set("a") as never)],
  ["txn() takes no further argument", (kv) => methodOf(kv, "txn")(compare("k").missing())],
  ["cas() takes no further argument", (kv) => methodOf(kv, "cas")("k", { expect: 0n, value: "v" }, { ttl: 60 })],
  [
    'do() has no option "ifRevision"; in a transaction, pass conditions to if()',
    (kv) =>
      kv
        .txn()
        .do({ ...op.delete("k"), ifRevision: 1n })
        .commit(),
  ],
  ['propose() has no option "ifNew"', () => proposed({ type: "write", do: [{ ...op.put("k", "v"), ifNew: true }] })],
  [
    'propose() has no option "conditions"',
    () => CHANGE({ type: "write", do: [], conditions: [] }, "change", "propose"),
  ],
  ["propose() got no bytes", () => CHANGE({ type: "quota", party: "bob" }, "change", "propose")],
  ["propose() got no kind", () => CHANGE({ type: "rule", prefix: "a" }, "change", "propose")],
  [
    'invokeOrdered() has no option "deadline"',
    (kv) => kv.service.invokeOrdered(Uint8Array.of(0), { deadline: 1 } as never),
  ],
  [
    'invokeUnordered() has no option "consistensy"',
    (kv) => kv.service.invokeUnordered(Uint8Array.of(0), { crowdedOut: () => false, consistensy: "local" } as never),
  ],
])("a call is refused: %s", async (text, call) => {
  const { kv } = await filled();
  await expect((async () => call(kv))()).rejects.toThrow(text);
});

test("the later pages of a range pass the check of options", async () => {
  const { kv, run } = await filled();
  const keys: string[] = [];
  await run(async () => {
    for await (const { key } of kv.range({ prefix: "in/", pageSize: 1 })) keys.push(key);
  });
  expect(keys).toEqual(["in/cache/1", "in/users/1"]);
});

test("operations can be passed to map, and get a call's options", () => {
  expect(["a"].map(op.delete)).toEqual([{ type: "delete", key: "a" }]);
  expect([{ prefix: "a" }].map(op.deleteRange)).toEqual([{ type: "deleteRange", prefix: "a" }]);
  expect(methodOf(op, "delete")("a", { timeoutMs: 1 })).toEqual({ type: "delete", key: "a" });
});

test("the methods of administrators refuse options that they do not have, and a missing flag", async () => {
  const { clock, cluster } = await filled();
  const { administrators } = cluster.world;
  const options = { cluster: cluster.file, crypto, clock, transport: cluster };
  const administration = await awaitResult(
    clock,
    Administration.open({ ...options, identity: administrators[0] as Identity }),
  );
  const governance = await awaitResult(clock, Governance.open({ ...options, identity: newIdentity(crypto) }));
  const limits = { seconds: 1, changes: 1, bytes: 1 };
  const ignored = { expires: 1, signal: AbortSignal.abort() };
  const methods = [
    [
      administration,
      {
        grant: 0,
        list: 0,
        revoke: 1,
        upgrade: 1,
        limitClients: 1,
        limitHistory: 1,
        moveLeader: 1,
        name: 2,
      },
    ],
    [governance, { log: 0, names: 0, clients: 0, propose: 1, approve: 1, reject: 1, finish: 1, export: 1, import: 1 }],
  ] as const;
  for (const [owner, positions] of methods) {
    for (const [name, position] of Object.entries(positions)) {
      const valid = { upgrade: 1, limitClients: 1, moveLeader: 1, limitHistory: limits, propose: { type: "upgrade" } };
      const call = methodOf(owner, name)(...Array(position).fill(Reflect.get(valid, name) ?? "a"), ignored);
      await expect(call).rejects.toThrow(`${name}() has no option "expires"`);
    }
  }
});

test("an undefined ifRevision does not make a deletion unconditional", async () => {
  const { kv, run, left } = await filled();
  expect(await run(() => kv.delete("a", { ifRevision: undefined }))).toBe("CONFLICT");
  expect(await left()).toEqual(KEYS);
});

test.each<[string, object]>([
  ["a put", {}],
  ["a put with a TTL", { ttl: 60 }],
  ["a put that keeps the TTL", { keepTtl: true }],
])("with an undefined ifRevision, %s creates a key once, and its conflict says why", async (_, options) => {
  const { clock, kv } = await filled();
  const create = () => outcomeOf(clock, kv.put("new", "1", { ...options, ifRevision: undefined }), 200);
  expect(await create()).toMatchObject({ value: { version: 1n } });
  expect(await create()).toMatchObject({ error: { code: "CONFLICT", message: expect.stringContaining("undefined") } });
});

test("a value is stored as it was given, even if its buffer changes while the call waits for a lease", async () => {
  const { clock, kv: text } = await filled();
  const kv = text.withCodec(bytes);
  const buffer = Uint8Array.of(1);
  const calls = [
    kv.put("put", buffer, { ttl: 60 }),
    kv.cas("cas", { expect: undefined, value: buffer, ttl: 60 }),
    kv.transact((tx) => tx.put(kv, "tx", buffer, { ttl: 60 })),
  ];
  buffer.fill(2);
  await awaitResult(clock, Promise.all(calls), 200);
  const entries = await awaitResult(clock, kv.getMany(["put", "cas", "tx"]), 200);
  expect(entries.map((entry) => entry?.value[0])).toEqual([1, 1, 1]);
});

test("a namespace keeps its prefix if the caller reuses the buffer", async () => {
  const { kv, run, left } = await filled();
  const prefix = Buffer.from("in/cache/");
  const cache = kv.namespace(prefix);
  prefix.write("in/users/");
  await run(() => cache.deletePrefix(""));
  expect(await left()).toEqual(["a", "in/users/1", "z"]);
});

test("an undefined bound widens neither a receipt nor a condition, and json takes no Buffer", async () => {
  const { kv, run } = await filled();
  expect(await run(() => kv.receipt({ from: "a", to: undefined as never }))).toBe("INVALID_ARGUMENT");
  expect(await run(() => compare({ prefix: undefined } as never))).toBe("INVALID_ARGUMENT");
  expect(await run(() => kv.withCodec(json()).put("a", { b: Buffer.from("a") }))).toBe("INVALID_ARGUMENT");
});

test("an administrator's key cannot become an added client", async () => {
  const { kv, cluster } = await filled();
  const adding = kv.addClient({ identity: cluster.world.administrators[0] as never, name: "alice/app", read: ["a"] });
  await expect(adding).rejects.toThrow("an administrator's key");
});

test("calls that would reach further than they seem to are refused", async () => {
  const { kv, run, left } = await filled();
  const calls = [
    () => kv.namespace("in/").compact(1n),
    () => kv.receipt({ from: "" }),
    () => kv.namespace("in/").raiseRevision(1_000n),
    () =>
      kv
        .txn()
        .do(op.deleteRange({ from: "" }))
        .commit(),
    () => kv.withCodec(json<number>()).txn().if(compare("a").value(">", 100)).commit(),
  ];
  for (const call of calls) expect(await run(call)).toBe("INVALID_ARGUMENT");
  expect(await left()).toEqual(KEYS);
});

test("a service's command must be bytes, and is sent as it was given", async () => {
  const { clock, kv, run } = await filled();
  for (const command of ["+5", [300], new Uint16Array(1), new ArrayBuffer(1)])
    expect(await run(() => kv.service.invokeOrdered(command as never))).toBe("INVALID_ARGUMENT");
  const command = encodeStoreCommand({
    type: "put",
    key: Uint8Array.of(97),
    value: Uint8Array.of(121),
    ifRevision: null,
  });
  const sent = kv.service.invokeOrdered(command);
  command.fill(0);
  await awaitResult(clock, sent, 100);
  expect((await awaitResult(clock, kv.get("a"), 100))?.value).toBe("y");
});

test("op.put stores a value in its own JSON form", async () => {
  const { clock, kv } = await filled();
  const user = Object.defineProperty({ password: "secret" }, "toJSON", { value: () => ({}) });
  await awaitResult(clock, kv.withCodec(json<object>()).txn().do(op.put("a", user)).commit(), 100);
  expect((await awaitResult(clock, kv.get("a"), 100))?.value).toBe("{}");
});

test("a transaction that is awaited without commit() fails", async () => {
  const { kv } = await filled();
  await expect(Promise.resolve(kv.txn().do(op.delete("a")))).rejects.toThrow("without commit()");
});

test("update and transact do not drop a stored field that the schema does not know", async () => {
  const { clock, kv, run } = await filled();
  const schema = { "~standard": { validate: (value: unknown) => ({ value: { n: (value as { n: number }).n } }) } };
  const [strict, lenient] = [kv.withCodec(json(schema)), kv.withCodec(json(schema, { checkRoundTrip: false }))];
  const next = (value: { n: number } | null) => ({ n: (value?.n ?? 0) + 1 });
  const stored = async () => (await awaitResult(clock, kv.get("user"), 100))?.value;
  await awaitResult(clock, kv.put("user", '{"n":1,"newer":true}'), 100);
  const transact = () => kv.transact(async (tx) => tx.put(strict, "user", next(await tx.get(strict, "user"))));
  expect(await run(() => strict.update("user", next))).toBe("DECODE_FAILED");
  expect(await run(transact)).toBe("DECODE_FAILED");
  expect(await run(() => kv.transact((tx) => tx.get(strict, "user")))).toBe("ok");
  expect(await stored()).toBe('{"n":1,"newer":true}');
  expect([await run(() => lenient.update("user", next)), await run(transact)]).toEqual(["ok", "ok"]);
  expect(await stored()).toBe('{"n":3}');
});

test("an undefined guard is refused by a call that has no such option, like a defined one", async () => {
  const { clock, kv } = await filled();
  const refused = { error: { code: "INVALID_ARGUMENT" } };
  expect(await outcomeOf(clock, kv.put("new", "1", { if: undefined } as object), 200)).toMatchObject(refused);
  expect(() => op.put("new", "1", { ifRevision: undefined } as object)).toThrow("pass conditions to if()");
  expect(() => kv.range({ key: undefined } as object)).toThrow('has no option "key"');
  expect(op.put("new", "1", { value: undefined } as object)).toMatchObject({ value: "1" });
});

test("an operation keeps the numbers and dates that it was given", () => {
  const value = { numbers: Float32Array.of(1), at: new Date(1) };
  const operation = op.put("key", value);
  value.numbers[0] = value.at.setTime(2);
  expect(operation).toMatchObject({ value: { numbers: Float32Array.of(1), at: new Date(1) } });
});

test("a module may implement the views or the transport of a connection, but a promise of one may not", () => {
  const module = { [Symbol.toStringTag]: "Module" };
  for (const name of ["views", "transport"] as const) {
    expect(KV_OPTIONS[name](module, name, "connect")).toBe(module);
    expect(() => KV_OPTIONS[name](Promise.resolve(module), name, "connect")).toThrow("expects an object");
  }
});

test("a variable that is undefined does not select the default key", () => {
  expect(() => optionsFromEnvironment({ KV_IDENTITY_DATA: undefined })).toThrow("KV_IDENTITY_DATA is empty");
});

test("a transaction keeps the TTL of a key that it reads after its own write", async () => {
  const { clock, kv } = await filled();
  const twice = kv.transact(async (tx) => {
    tx.put(kv, "new", "1", { ttl: 60 });
    tx.put(kv, "new", `${await tx.get(kv, "new")}2`);
  });
  await outcomeOf(clock, twice, 200);
  const { value } = (await outcomeOf(clock, kv.get("new", { timeLeft: true }), 200)) as { value: unknown };
  expect(value).toMatchObject({ value: "12", timeLeftMs: expect.any(Number) });
});

test("the limits of the history may be its state with one change", () => {
  const limits = { seconds: 60, changes: 1_000, bytes: 1_000_000, revision: 7n, oldest: 1n };
  expect(CHANGE({ type: "limitHistory", limits }, "change", "propose")).toMatchObject({ limits });
});
