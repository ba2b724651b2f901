/** Which comparisons protect the keys that a review has shown, on the real executor. */
import { expect, it } from "vitest";
import { readPresent } from "../../../admin/reads/read-present.ts";
import { reviewLines } from "../../../admin/review/review.ts";
import { type JointChange, jointStep } from "../../../admin/route/joint-steps.ts";
import { compare, op } from "../../../client/kv/operations.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { offer, outcome, rule, Shared } from "../service/rules/fixture.ts";
import { put, remove } from "../service/store/fixture.ts";
import { reviewed } from "./named-parties.ts";
import { readsOf } from "./party-reads.ts";

async function proposed(cluster: Shared, change: JointChange) {
  const sources = readsOf(cluster);
  const names = await sources.reads.names({});
  const present = await readPresent(sources, { steps: [jointStep(change)], level: LEVEL_NEWEST, names }, {});
  const step = jointStep(change, present, LEVEL_NEWEST);
  return {
    text: reviewLines(reviewed([step], { chain: sources.chain, names, present })).join("\n"),
    execute: () => outcome(cluster.submit(cluster.signed("apply", step.body))),
  };
}

function withKeys(...keys: string[]): Shared {
  const cluster = new Shared();
  cluster.tries("bob", ...keys.map((key) => put(key, "old")));
  return cluster;
}

it.each([
  ["createRevision =", compare("k").createRevision("=", 1n)],
  ["createRevision <", compare("k").createRevision("<", 9n)],
  ["version <", compare("k").version("<", 9n)],
  ["value <", compare("k").value("<", "z")],
  ["modRevision < a later one", compare("k").modRevision("<", 9n)],
  ["modRevision = a later one", compare("k").modRevision("=", 2n)],
  ["value =", compare("k").value("=", "new")],
])("a review warns that the comparison %s lets a later write be overwritten", async (_, condition) => {
  const cluster = withKeys("k");
  const { text, execute } = await proposed(cluster, { type: "write", if: [condition], do: [op.put("k", "joint")] });
  cluster.run("bob", put("k", "new"));
  expect([execute(), cluster.value("k")]).toEqual(["executed", "joint"]);
  expect(text).toContain('no comparison guards "k"');
});

it("a review warns of a future revision of an absent key", async () => {
  const change = { type: "write", if: [compare("k").modRevision("=", 2n)], do: [op.put("k", "joint")] } as const;
  expect((await proposed(withKeys("other"), change)).text).toContain('no comparison guards "k"');
});

it.each([
  ["an upper bound on the revision", compare("k").modRevision("<", 2n)],
  ["requiring the absence of an existing key", compare("k").missing()],
])("a review warns that %s lets a put undo a later deletion", async (_, condition) => {
  const cluster = withKeys("k");
  const change = { type: "write", if: [condition], do: [op.put("k", "joint")] } as const;
  const { text, execute } = await proposed(cluster, change);
  cluster.run("bob", remove("k"));
  expect([execute(), cluster.value("k")]).toEqual(["executed", "joint"]);
  expect(text).toContain('no comparison guards "k"');
});

const RULE_KEY = ".quorate/rule/n/";

it.each([
  ["modRevision = 0", compare(RULE_KEY).modRevision("=", 0n), true],
  ["modRevision < 1", compare(RULE_KEY).modRevision("<", 1n), false],
  ["version = 0", compare(RULE_KEY).version("=", 0n), false],
  ["createRevision = 0", compare(RULE_KEY).createRevision("=", 0n), false],
])(
  "a review and the replicas agree whether %s ignores a rule's key that a client wrote",
  async (_, condition, ignores) => {
    const change = { type: "write", if: [condition], do: [op.put(RULE_KEY, "joint")] } as const;
    const { text, execute } = await proposed(withKeys(RULE_KEY), change);
    expect([text.includes("would be overwritten"), execute()]).toEqual(
      ignores ? [false, "executed"] : [true, "CONFLICT"],
    );
  },
);

it.each([
  ["a key", compare("k").modRevision("=", 99n), op.put("k", "joint")],
  ["a rule's prefix", compare({ prefix: "n/" }).modRevision("<", 99n), op.put(".quorate/rule/n/", "owned")],
  ["an absent key", compare("k").missing(), op.put("k", "joint")],
])("an offline review says that it cannot judge the comparison of %s", (_, condition, operation) => {
  const lines = reviewLines(reviewed([jointStep({ type: "write", if: [condition], do: [operation] })]));
  expect(lines.join("\n")).toContain("has not read");
});

it("more offers than leave room for comparisons of their keys are proposed with a warning", async () => {
  const offers = Array.from({ length: 600 }, (_, at) => op.put(offer(`n/${at}`), "dave"));
  const { text, execute } = await proposed(Shared.with(rule("n/", "owned")), { type: "write", do: offers });
  expect(text).toContain('no comparison guards "n/0"');
  expect(execute()).toBe("executed");
});

it("comparisons with the present revision or absence are guards", async () => {
  const conditions = [compare("a").modRevision("=", 1n), compare("c").missing()];
  const change = { type: "write", if: conditions, do: ["a", "c"].map((key) => op.put(key, "1")) } as const;
  const { text, execute } = await proposed(withKeys("a"), change);
  expect(text.match(/only if|warning/g)).toEqual(["only if", "only if"]);
  expect(execute()).toBe("executed");
});

it("a review warns of an owned rule that takes effect only after its keys are rewritten", async () => {
  const cluster = withKeys("n/a");
  const { text, execute } = await proposed(cluster, {
    type: "write",
    if: [compare({ prefix: "n/" }).modRevision("=", 2n)],
    do: [op.put(".quorate/rule/n/", "owned")],
  });
  cluster.run("dave", put("n/a", "taken"));
  expect([execute(), ...cluster.tries("bob", put("n/a", "back"))]).toEqual(["executed", "NOT_PERMITTED"]);
  expect(text).toContain("a party that overwrites one before the last approval will own it");
});

it("a proposed offer is void once its key has another owner", async () => {
  const cluster = Shared.with(rule("n/", "owned"));
  cluster.run("bob", put("n/a", "1"));
  const change = { type: "write", if: [compare(offer("n/a")).missing()], do: [op.put(offer("n/a"), "dave")] } as const;
  expect.soft((await proposed(cluster, { ...change, compare: false })).text).toContain('no comparison guards "n/a"');
  const { text, execute } = await proposed(cluster, change);
  expect(text).toContain('dave may take "n/a" from bob');
  cluster.run("bob", remove("n/a"));
  cluster.run("carol", put("n/a", "2"));
  expect([execute(), ...cluster.tries("dave", put("n/a", "3"))]).toEqual(["CONFLICT", "NOT_PERMITTED"]);
});
