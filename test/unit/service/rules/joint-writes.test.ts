/** docs/internals/rules.md, "Joint writes" and "Rules". */
import { expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeJointWrite } from "../../../../protocol/governance/joint-write.ts";
import { JOINT_WRITER } from "../../../../protocol/store/stamp.ts";
import { CounterService } from "../counter-service.ts";
import { compare, getAt, put } from "../store/fixture.ts";
import { adding, jointWrite, only, outcome, quota, resultsIn, rule, Shared, type Writes } from "./fixture.ts";

const many = (count: number, one: (name: string) => Writes): Writes =>
  Object.assign({}, ...Array.from({ length: count }, (_, at) => one(`p${at}-`)));

test("a joint (administrator-approved) write bypasses prefix rules and quotas, and is recorded with a special writer id", () => {
  const cluster = Shared.with({ ...rule("", "joint"), ...quota("*", 0) });
  expect(outcome(cluster.apply({ k: "v" }))).toBe("executed");
  const { entry } = cluster.run("bob", { type: "stamped", command: getAt("k") });
  expect(entry).toMatchObject({ value: "v", writer: JOINT_WRITER, timeMs: cluster.nowMs });
  expect(cluster.executor.governed.rules?.usage.map(({ used }) => used)).toEqual([0, 0, 0, 0, 0]);
});

test("a new prefix rule applies from the next command in the same batch until the rule is deleted", () => {
  const cluster = new Shared();
  const write = () => cluster.requestBy("bob", put("k", "v"));
  const change = (value: string | null) => cluster.signed("apply", jointWrite(rule("k", value)));
  const replies = cluster.batch([write(), change("joint"), write(), change(null), write()], cluster.nowMs);
  expect(replies.flatMap(resultsIn).map(outcome).join()).toBe("written,executed,NOT_PERMITTED,executed,written");
});

test.each<[string, Writes]>([
  ["sets a prefix rule of an unknown kind", rule("b/", "mine")],
  ["sets a shared rule for all keys", { ...rule("a/", null), ...rule("", "owned shared") }],
  ["sets a rule for an overlong prefix", rule("é".repeat(2_000), "owned")],
  ["sets a prefix rule nested inside another", rule("a/b", "joint")],
  ["sets a prefix rule that encloses another", rule("a", "joint")],
  ["exceeds the limit of 256 prefix rules", many(256, (name) => rule(name, "joint"))],
  ["exceeds the limit of 256 quotas", many(257, (name) => quota(name, 1))],
  ["sets a quota for a single client instead of a party", quota("bob/app", 1)],
  ["sets a quota with a unit instead of plain bytes", quota("bob", "1GiB")],
  ["sets a quota too large for 15 digits", quota("bob", 1e15)],
  ["is larger than 64 KiB", { large: "x".repeat(65_536) }],
])("a joint (administrator-approved) write is refused entirely if it %s", (_, writes) => {
  const cluster = Shared.with(rule("a/", "owned"));
  const before = cluster.executor.governed.rules;
  expect(outcome(cluster.apply({ k: "v", ...writes }))).toBe("INVALID_ARGUMENT");
  expect([cluster.value("k"), cluster.executor.governed.rules]).toEqual([null, before]);
});

test("a joint (administrator-approved) write is refused if it is malformed or would be invalid as a normal command", () => {
  const cluster = new Shared();
  const twice = [utf8("k"), utf8("k")].map((key) => ({ type: "put", key, value: EMPTY }) as const);
  const bodies = [
    utf8("no write"),
    jointWrite({ "": "v" }),
    encodeJointWrite({ type: "txn", conditions: [], operations: twice }),
    encodeJointWrite({ type: "compact", revision: 1 }),
  ];
  const outcomes = bodies.map((body) => outcome(cluster.submit(cluster.signed("apply", body))));
  expect(outcomes).toEqual(["INVALID_ARGUMENT", "KEY_EMPTY", "DUPLICATE_KEY", "FUTURE_REVISION"]);
});

test("distinct joint (administrator-approved) writes may execute out of order, and a replay returns the original result", () => {
  const cluster = new Shared();
  const early = cluster.signed("apply", jointWrite({ k: "early" }));
  const failed = cluster.signed("apply", jointWrite({ k: "failed" }, [compare("k", "value", "=", "mine")]));
  cluster.apply({ other: "late" });
  const send = () => [early, failed].map((each) => outcome(cluster.submit(each)));
  expect(send()).toEqual(["executed", "CONFLICT"]);
  cluster.run("bob", put("k", "mine"));
  cluster.restart();
  expect([...send(), cluster.value("k")]).toEqual(["executed", "CONFLICT", "mine"]);
});

test("at protocol level 6, a joint (administrator-approved) write is rejected as unknown and uses up no sequence number", () => {
  const cluster = new Shared({ level: 6 });
  expect(cluster.apply({ k: "v" })).toMatchObject({ message: "the bytes are no statement" });
  expect([cluster.value("k"), cluster.executor.governed.statements.number]).toEqual([null, 0]);
});

test("a joint (administrator-approved) write is refused if the cluster runs a custom service", () => {
  const cluster = new Shared({}, { service: (state) => new CounterService(state) });
  expect(outcome(cluster.apply({ k: "v" }))).toBe("REFUSED");
});

test("a shared rule whose prefix covers the reserved .quorate/ keys does not let a client change rules or compact", () => {
  const cluster = Shared.with(rule(".", "owned shared"));
  cluster.grant("bob", only("bob/"));
  const attempts = [put(".x", ""), put(".quorate/rule/x", "joint"), { type: "compact", revision: 1 } as const];
  expect(cluster.tries("bob", ...attempts)).toEqual(["written", "NOT_PERMITTED", "NOT_PERMITTED"]);
});

test("from level 10 on, the joint writer gets no name, and an earlier one gives its keys no owner", () => {
  const cluster = Shared.with({ ...rule("names/", "owned"), "names/elm": "", "names/oak": "" }, { level: 9 });
  expect([cluster.name(JOINT_WRITER, "dave"), ...cluster.tries("dave", put("names/elm", "d"))]).toEqual([
    "executed",
    "written",
  ]);
  cluster.upgrade(10);
  expect(cluster.run("dave", put("names/oak", "d")).message).toContain("it has no owner");
  expect(cluster.run("bob", { type: "name", client: Buffer.from(JOINT_WRITER, "latin1") }).name).toBeFalsy();
  expect(["bob", ""].map((name) => cluster.name(JOINT_WRITER, name))).toEqual(["REFUSED", "executed"]);
});

test.each([
  [9, 5_001, "executed"],
  [10, 5_001, "REFUSED"],
  [10, 5_000, "executed"],
])("at level %d, a joint compaction to a revision made %d ms after the statement is %s", (level, laterMs, result) => {
  const cluster = new Shared({ level });
  const times = { number: cluster.nowMs * 1_000, notAfterMs: cluster.nowMs + 60_000 };
  cluster.nowMs += laterMs;
  cluster.tries("bob", put("k", "1"), put("k", "2"));
  cluster.restart();
  const body = encodeJointWrite({ type: "compact", revision: cluster.executor.revision });
  expect(outcome(cluster.submit(cluster.requestOf({ type: "apply", ...times, body })))).toBe(result);
});

test.each([
  [12, /rule joint for "flags\/"\): it changes only by proposal; use --propose$/],
  [11, /has no right to write "flags\/a"/],
])("at level %i, a client without the right that writes under a joint rule is told %s", (level, message) => {
  const cluster = new Shared({ level });
  cluster.run("dave", adding("dave", "dave/app", only("names/")));
  cluster.apply(rule("flags/", "joint"));
  expect(cluster.run("dave/app", put("flags/a", "1")).message).toMatch(message);
});
