/** The review of a deploy, on the real executor: its difference, and the guards that let it leave out lines. */
import { expect, test } from "vitest";
import { readPresent } from "../../../admin/reads/read-present.ts";
import { settlePresent } from "../../../admin/reads/settling.ts";
import type { Present } from "../../../admin/review/present.ts";
import { type Review, reviewLines } from "../../../admin/review/review.ts";
import { type JointChange, jointStep } from "../../../admin/route/joint-steps.ts";
import { screenText } from "../../../cli/proposal/text.ts";
import { compare, op } from "../../../client/kv/operations.ts";
import { EMPTY, utf8 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { renderProposal } from "../apps/console/proposal-page.ts";
import { testIo } from "../cli/streams.ts";
import { outcome, Shared } from "../service/rules/fixture.ts";
import { put, remove } from "../service/store/fixture.ts";
import { reviewed } from "./named-parties.ts";
import { readsOf } from "./party-reads.ts";

type Conditions = NonNullable<Extract<JointChange, { type: "write" }>["if"]>;

const OLD = Array.from({ length: 40 }, (_, at) => `user${at + 1}\n`).join("");
const NEW = OLD.replace("user20\n", "eve\n");
const APP = compare({ prefix: "app/" });
const ACL = compare("app/acl");
const GUARD = [APP.count("=", 3), APP.modRevision("<", 4n)];

/** The keys have the revisions 1 to 3. */
function deployed(conditions: Conditions = GUARD) {
  const cluster = new Shared();
  cluster.tries("bob", put("app/acl", OLD), put("app/old", "1"), put("app/same", "1"));
  const operations = [op.put("app/acl", NEW), op.put("app/new", "2"), op.delete("app/old")];
  const step = jointStep({ type: "write", compare: false, if: conditions, do: operations });
  async function review({ done = false, alter = (present: Present) => present } = {}): Promise<Review> {
    const sources = readsOf(cluster);
    const names = await sources.reads.names({});
    const present = await readPresent(sources, { steps: [step], level: LEVEL_NEWEST, names }, {});
    return reviewed([step], { chain: sources.chain, names, present: present && alter(present), done: [done] });
  }
  return { cluster, step, review, execute: () => outcome(cluster.submit(cluster.signed("apply", step.body))) };
}

const textOf = (review: Review): string =>
  reviewLines(review)
    .join("\n")
    .replace(/; last written by .*/g, "");
const isWhole = (review: Review): boolean =>
  NEW.trimEnd()
    .split("\n")
    .every((line) => textOf(review).includes(`: ${line}`));

test("a deploy reads as its guard and the keys that are added, changed and removed", async () => {
  const { review, execute } = deployed();
  const shown = await review();
  expect(textOf(shown)).toContain(`
  only if: all keys under "app/": exactly 3 keys, none written after revision 3
  ~ "app/acl": (271 bytes) -> (268 bytes)
      (16 unchanged lines)
      17: user17
      18: user18
      19: user19
    - 20: user20
    + 20: eve
      21: user21
      22: user22
      23: user23
      (17 unchanged lines)
  + "app/new" = "2"; its type is unchecked
  - "app/old", was "1"
  note: 3 settings: 1 added, 1 changed, 1 removed
`);
  expect([shown.warnings, execute()]).toEqual([[], "executed"]);
});

test("the prompt and the console show the same lines, and the fields and --steps have the whole value", async () => {
  const review = await deployed().review();
  const { difference = [], fields = [] } = review.steps[0] ?? {};
  expect(renderProposal(review)).toContain(difference.join("\n"));
  expect(screenText({ options: {}, io: testIo(), values: true }, review)).toContain(difference.join("\n"));
  const whole = `"${NEW.replaceAll("\n", "\\u{a}")}"`;
  expect(fields).toContainEqual({ label: "new", value: whole });
  expect(screenText({ options: { steps: true }, io: testIo(), values: true }, review)).toContain(whole);
});

test.each<[string, Conditions]>([
  ["its revision", [ACL.modRevision("=", 1n)]],
  ["its value", [ACL.value("=", OLD)]],
  ["a guard in the other order", GUARD.toReversed()],
])("unchanged lines of a key are left out under a comparison of %s", async (_, conditions) => {
  expect(textOf(await deployed(conditions).review())).toContain("(16 unchanged lines)");
});

test.each<[string, Conditions]>([
  ["no comparison", []],
  ["a future revision of the key", [ACL.modRevision("=", 4n)]],
  ["a bound on the key's revision", [ACL.modRevision("<", 9n)]],
  ["the key's version", [ACL.version("=", 1n)]],
  ["another value", [ACL.value("=", "x")]],
  ["any other value", [ACL.value("!=", OLD)]],
  ["another key", [compare("app/old").modRevision("=", 2n)]],
  ["only a count", GUARD.slice(0, 1)],
  ["only a bound", GUARD.slice(1)],
  ["a future bound", [APP.count("=", 3), APP.modRevision("<", 5n)]],
  ["a wrong count", [APP.count("=", 2), APP.modRevision("<", 4n)]],
  [
    "a guard of other keys",
    [compare({ from: "app/b" }).count("=", 2), compare({ from: "app/b" }).modRevision("<", 4n)],
  ],
])("a value is shown whole with %s", async (_, conditions) => {
  expect(isWhole(await deployed(conditions).review())).toBe(true);
});

test("a value is shown whole offline", () => {
  expect(isWhole(reviewed([deployed().step]))).toBe(true);
});

test("a guard does not pin a value on which the members' answers differed", async () => {
  const pageOf = (modRevision: number) => ({
    ranges: [{ more: false, modRevision, leased: 0, value: utf8(OLD), writers: [{ id: EMPTY, keys: 1 }] }],
    keysOfClients: [],
    rules: [],
  });
  const question = { ranges: [{ from: EMPTY, to: null }], clients: [] };
  for (const revisions of [
    [1, 1, 1],
    [1, 1, 3],
  ]) {
    const [settled] = settlePresent(question, revisions.map(pageOf), 2)?.ranges ?? [];
    const alter = (present: Present): Present => ({
      ...present,
      of: (range) => (range.from === "app/acl" ? settled : present.of(range)),
    });
    expect(isWhole(await deployed().review({ alter }))).toBe(revisions.includes(3));
  }
});

test.each([
  ["added", [put("app/x", "1")]],
  ["changed", [put("app/same", "2")]],
  ["deleted", [remove("app/same")]],
  ["replaced by another", [remove("app/same"), put("app/x", "1")]],
])("a deploy is outdated, and shows whole values, once a key under its prefix is %s", async (_, commands) => {
  const { cluster, review, execute } = deployed();
  cluster.tries("bob", ...commands);
  const shown = await review();
  expect(textOf(shown)).toContain('this will be refused, because of a later write to a key under "app/"');
  expect([isWhole(shown), execute()]).toEqual([true, "CONFLICT"]);
});

test("a write outside its prefix does not outdate a deploy", async () => {
  const { cluster, review, execute } = deployed();
  cluster.tries("bob", put("app0", "1"));
  expect([(await review()).warnings, execute()]).toEqual([[], "executed"]);
});

test("a deploy is outdated by a permanent key where it requires leases", async () => {
  const { review, execute } = deployed([compare({ from: "app/p", to: "app/t" }).lease("!=", null)]);
  expect(textOf(await review())).toMatch(/"app\/t": at least 1 key, each with a lease.*this will be refused/s);
  expect(execute()).toBe("CONFLICT");
});

test("a deploy that is done shows what it wrote and removed, without taking the result for the old values", async () => {
  const { review, execute } = deployed();
  execute();
  expect((await review({ done: true })).steps[0]?.difference).toEqual(
    expect.arrayContaining(["  + 20: eve", '~ "app/new": (unknown) -> "2"; its type is unchecked', '- "app/old"']),
  );
});

test("comparisons that only resemble a guard read differently", () => {
  const other = compare({ prefix: "b/" });
  const texts = [
    GUARD,
    GUARD.toReversed(),
    [...GUARD, ...GUARD],
    [APP.count("<", 3), APP.modRevision("<", 4n)],
    [APP.count("=", 3), APP.modRevision("=", 4n)],
    [APP.count("=", 3), APP.createRevision("<", 4n)],
    [APP.count("=", 3), other.modRevision("<", 4n)],
    ...[0n, 1n, 2n].map((bound) => [APP.count("=", 0), APP.modRevision("<", bound)]),
  ].map((conditions) => JSON.stringify(reviewed([deployed(conditions).step]).steps[0]?.fields));
  expect(new Set(texts).size).toBe(texts.length);
});

test("a guard of an empty range that the review has not read is reported as unchecked", async () => {
  const { review } = deployed([APP.count("=", 0), APP.modRevision("<", 1n)]);
  const alter = (present: Present): Present => ({
    ...present,
    of: (range) => (range.from === "app/" ? undefined : present.of(range)),
  });
  expect(textOf(await review({ alter }))).toContain('this review has not read all keys under "app/"');
});

test("a put into a range that the same write deletes is refused before any approval", () => {
  const step = jointStep({ type: "write", do: [op.deleteRange({ prefix: "app/" }), op.put("app/a", "1")] });
  expect(reviewLines(reviewed([step])).join("\n")).toContain("it changes a key twice");
});
