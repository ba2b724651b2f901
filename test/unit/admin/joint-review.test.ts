/** What approvers see of joint writes, rules, quotas, names and changes of parties. */
import { expect, it } from "vitest";
import type { Present } from "../../../admin/review/present.ts";
import { reviewLines } from "../../../admin/review/review.ts";
import type { ProposedChange } from "../../../admin/route/steps.ts";
import { parseSize } from "../../../cli/input/numbers.ts";
import type { ClientRights } from "../../../client/base/client-rights.ts";
import { compare, op } from "../../../client/kv/operations.ts";
import { bytesOf, fromHex, hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import type { StoredRule } from "../../../protocol/governance/rules.ts";
import { encodeStep } from "../../../protocol/governance/statements.ts";
import { crypto } from "../protocol/view-fixture.ts";
import { administrators, joiningParty, names, reviewed, steps, view } from "./named-parties.ts";

const app = newIdentity(crypto);
const appId = hex(clientIdOf(crypto, app));
const known = new Map([...names, [appId, "bob/app"]]);
const client = (id: string): ClientRights => {
  return { id, state: "granted", keys: null, read: [bytesOf("")], write: [bytesOf("bob/")], expiresMs: null };
};
const FOUND = {
  more: false,
  modRevision: 7,
  leased: 0,
  value: bytesOf("old"),
  writers: [{ id: fromHex(appId), keys: 3 }],
};

function shown(
  change: ProposedChange,
  facts: Partial<Present> = {},
  { level = 12, rules = [] as StoredRule[] } = {},
): string {
  const clients = [client(appId), client("5".repeat(64))];
  const present: Present = {
    open: false,
    clients,
    state: {
      ...{ open: false, level, view, names: known, rules, successors: new Map(), changing: [] },
      clients: new Map(clients.map((each) => [each.id, { ...each, parent: null }])),
    },
    rulePrefixes: [],
    of: () => FOUND,
    keysOf: () => 3,
    ...facts,
  };
  return reviewLines(reviewed(steps(change, { present }), { present, names: known })).join("\n");
}

it("a proposed write is guarded by a comparison of each key, and its review shows the old and new values", () => {
  const text = shown({ type: "write", do: [op.put("fee", "3\n"), op.deleteRange({ prefix: "tmp/" })] });
  expect(text).toContain('step 1: put "fee", and 1 more change\n');
  expect(text).toMatch(/only if: +"fee": modRevision = 7\n +only if: +all keys under "tmp\/": modRevision < 8\n/);
  expect(text).toMatch(/~ "fee": "old" -> "3\\u\{a\}"; last written by bob\/app \(\w{8}\)\n/);
  expect(text).toMatch(/- range: all keys under "tmp\/"; now 3 keys: 3 by bob\/app/);
  expect(text).not.toContain("warning");
});

it("the review of a proposed write warns of keys that no comparison guards, even if one is always true", () => {
  const always = [compare("fee").modRevision("!=", 10n ** 9n)];
  expect(shown({ type: "write", if: always, do: [op.put("fee", "3")], compare: false })).toContain(
    'no comparison guards "fee"',
  );
  const large = { of: () => ({ ...FOUND, more: true }) };
  expect(shown({ type: "write", do: [op.deleteRange({ prefix: "a/" })] }, large)).toMatch(
    /more than 3 keys[\s\S]*no comparison guards/,
  );
});

it("a step's title says that it changes rules or quotas, even if only a later operation or range deletion does", () => {
  const title = (...operations: Parameters<typeof op.put>[] | never[]) =>
    reviewed(steps({ type: "write", do: operations.map(([key, value]) => op.put(key, value as string)) })).steps[0]
      ?.title;
  expect(title(["a", "1"], [".quorate/quota/bob", "0"])).toBe('put "a", and 1 more change, including rules or quotas');
  const range = steps({ type: "write", do: [op.put("a", "1"), op.deleteRange({ prefix: "." })] });
  expect(reviewed(range).steps[0]?.title).toContain("including rules or quotas");
});

it("the reviews of two proposed transactions differ even if only an unused comparison operand differs", () => {
  const texts = [0, 1].map((number) => {
    const condition = { from: bytesOf("a"), to: null, target: 0, relation: 0, number, bytes: bytesOf("x") };
    return JSON.stringify(
      reviewed([encodeStep("apply", { type: "txn", conditions: [condition], operations: [] })]).steps,
    );
  });
  expect(texts[0]).not.toBe(texts[1]);
});

it.each([
  [{ prefix: "a/b/", kind: "append" }, { rulePrefixes: ["a/"] }, 13, 'cannot be nested, and "a/" has a rule'],
  [{ prefix: "a/", kind: "joint", perFolder: true }, {}, 13, "a rule is owned, append, joint, owned per-folder"],
  [{ prefix: "a", kind: "owned", perFolder: true }, {}, 13, "must end with a slash"],
  [{ prefix: "a/", kind: "owned", perFolder: true }, {}, 12, "run kv view upgrade"],
  [{ prefix: "a/", kind: "append", numbered: true }, { unorderedPrefixes: ["a/"] }, 13, "would sort after"],
  [{ prefix: "", kind: "append", numbered: true }, {}, 13, "needs a prefix"],
  [{ prefix: ".quorate/rule/", kind: "joint" }, {}, 13, "no rule applies to the keys of rules"],
] as const)("the rule %j cannot take effect, and so cannot be approved", (rule, facts, level, why) => {
  const [, refusal] = shown({ type: "rule", ...rule }, facts, { level }).split("cannot be approved");
  expect(refusal).toContain(why);
});

it("a write may replace a rule by one inside its prefix", () => {
  const operations = [op.delete(".quorate/rule/a/"), op.put(".quorate/rule/a/b/", "owned")];
  expect(shown({ type: "write", do: operations }, { rulePrefixes: ["a/"] })).not.toContain("cannot be approved");
});

it.each([
  ["owned", true],
  ["append", true],
  ["joint", false],
] as const)("a per-folder rule that follows %s compares the keys: %s", (kind, compares) => {
  const rules = [{ prefix: "a/", kind, variant: null, shared: false }];
  const change = { type: "rule", prefix: "a/", kind: "append", perFolder: true } as const;
  const text = shown(change, { rulePrefixes: ["a/"] }, { level: 13, rules });
  expect(text).toContain("only the owner writes the name and its folder, where it may only create keys");
  expect(text.includes('only if: all keys under "a/": modRevision < 8')).toBe(compares);
});

it("the review of a write under a per-folder rule tells a name from a key in its folder", () => {
  const state = { level: 13, rules: [{ prefix: "a/", kind: "append", variant: "per-folder", shared: false } as const] };
  expect(shown({ type: "write", do: [op.put("a/elm", "")] }, {}, state)).toContain(
    'no longer own "a/elm" and its folder',
  );
  const deletion = shown({ type: "write", do: [op.delete("a/elm/1")] }, {}, state);
  expect(deletion).toContain(
    `the folder's owner, or any party once its name and all its keys are gone, may create "a/elm/1"`,
  );
  expect(deletion).not.toContain("no longer own");
});

it.each([
  [null, true, "will belong to the party that wrote the folder's name"],
  ["per-folder", false, "will belong to the party that wrote it, and no longer"],
] as const)(
  "the review of a change from the variant %s says that keys in folders change their owner",
  (variant, perFolder, fate) => {
    const rules = [{ prefix: "a/", kind: "owned", variant, shared: false } as const];
    const text = shown(
      { type: "rule", prefix: "a/", kind: "owned", perFolder },
      { rulePrefixes: ["a/"] },
      { level: 13, rules },
    );
    expect(text).toContain(`effect: of 3 keys under "a/", each one in a folder ${fate}`);
  },
);

it("a numbered rule that follows append compares the keys, so that nobody adds a backdated entry", () => {
  const rules = [{ prefix: "a/", kind: "append", variant: null, shared: false } as const];
  const change = { type: "rule", prefix: "a/", kind: "append", numbered: true } as const;
  expect(shown(change, { rulePrefixes: ["a/"] }, { level: 13, rules })).toContain(
    'only if: all keys under "a/": modRevision < 8',
  );
});

it("a put into a folder shows the folder's owner, and compares the name only if the key or the name is missing", () => {
  const state = { level: 13, rules: [{ prefix: "a/", kind: "owned", variant: "per-folder", shared: false } as const] };
  const change = { type: "write", do: [op.put("a/elm/1", "")] } as const;
  const owned = shown(change, {}, state);
  expect(owned).toContain(`what it writes under "a/elm/" will belong to whoever owns the folder's name then, now bob`);
  expect(owned).not.toContain('only if: "a/elm":');
  const missing = { ...FOUND, modRevision: 0, value: null, writers: [] };
  const created = shown(change, { of: ({ from }) => (from === "a/elm" ? FOUND : missing) }, state);
  expect(created).toContain('only if: "a/elm": modRevision = 7');
  const free = shown(change, { of: () => missing }, state);
  expect(free).toMatch(/will belong to nobody[\s\S]*only if: "a\/elm": modRevision = 0/);
});

it("the review of a proposed prefix rule counts existing keys by writer, and shows the comparison that guards them", () => {
  const rule = { type: "rule", prefix: "names/", kind: "owned", shared: true } as const;
  const text = shown(rule, { rulePrefixes: ["names/a/"], of: () => ({ ...FOUND, leased: 2 }) });
  expect(text).toContain('set the rule for "names/" to owned shared');
  expect(text).toMatch(
    /all keys under "names\/": modRevision < 8[\s\S]*3 keys: 3 by bob\/app.*each belongs to the party of its writer/,
  );
  expect(text).toMatch(/2 of them have a lease[\s\S]*cannot be approved: .* "names\/a\/" has a rule/);
  expect(shown(rule, { rulePrefixes: ["names/"] })).not.toContain("all keys under");
});

it("the review of a proposed default quota lists clients without a party, and how many changes the history can hold", () => {
  const text = shown({ type: "quota", party: "*", bytes: 2 ** 30 });
  expect(text).toMatch(
    /set the default quota to 1\.0 GiB[\s\S]*3,300 changes[\s\S]*will be unable to add data: 55555555$/m,
  );
  expect(shown({ type: "quota", party: "zoe", bytes: 1 })).toContain("there is no party zoe now");
});

it.each<[string, ProposedChange, string]>([
  [
    "a shared rule for the empty prefix",
    { type: "rule", prefix: "", kind: "owned", shared: true },
    "a shared rule needs a prefix",
  ],
  ["a quota for an invalid party name", { type: "quota", party: "Bob!", bytes: 1 }, "a quota belongs to a party"],
  ["a quota with a fractional number of bytes", { type: "quota", party: "bob", bytes: 1.5 }, "a number of bytes"],
  [
    "a write that changes the same key twice",
    { type: "write", do: [op.put("a", "1"), op.delete("a")] },
    "changes a key twice",
  ],
])("a proposal's review refuses %s as an invalid step", (_, change, why) => {
  expect(reviewed(steps(change)).refusals).toEqual([{ code: "STEP_INVALID", text: expect.stringContaining(why) }]);
});

it("a proposed write is refused if it reads, uses a lease, is too large or needs a higher protocol level", () => {
  expect(() => steps({ type: "write", do: [op.get("a")] })).toThrow("no reads");
  expect(() => steps({ type: "write", do: [op.put("a", "", { lease: "0".repeat(16) })] })).toThrow("leases");
  expect(() => steps({ type: "write", do: [op.put("a", new Uint8Array(65_536))] })).toThrow("limited to 65536 bytes");
  expect(reviewed(steps({ type: "compact", revision: 1n }), { level: 6 }).refusals[0]?.code).toBe("LEVEL");
});

it("the review of a proposed grant shows the existing rights that it removes", () => {
  const grant = { type: "grant", keys: publicKeysBytes(app), read: [""] } as const;
  expect(shown({ ...grant, write: ["names/"] })).toContain('and removes: write "bob/"');
  expect(shown({ ...grant, write: ["b"] })).not.toContain("and removes");
});

it("the review of a proposal to rename a client says which rights a party's name gives", () => {
  const text = shown({ type: "name", names: [{ key: appId, name: "carol" }] });
  expect(text).toContain("may add and revoke that party's clients");
  expect(shown({ type: "name", names: [{ key: appId, name: "bob/shop" }] })).not.toContain("note:");
});

it("the review of an administrator key rotation warns if the new key is not yet named after its party", () => {
  const { signKey } = newIdentity(crypto);
  const name = { key: hex(signKey), name: "alice" };
  const rotation = steps({ type: "administrators", keys: [signKey, ...administrators.slice(1)], names: [name] });
  const warnings = (now: ReadonlyMap<string, string>) =>
    reviewed(rotation, { names: now })
      .warnings.map(({ text }) => text)
      .join();
  expect(warnings(names)).toContain("alice loses its data and added clients");
  expect(warnings(new Map([...names, [name.key, "alice"]]))).not.toContain("alice loses");
});

it("a proposal's review warns if a joining party reuses the name of a former party", () => {
  const join = steps({ type: "addParty", party: joiningParty("erin") });
  const warnings = reviewed(join, { names: new Map([...names, [appId, "erin/app"]]) }).warnings;
  expect(warnings.map(({ text }) => text)).toContainEqual(expect.stringContaining("the name erin was used before"));
});

it("a proposal's title summarizes a change of parties unless it has an additional step", () => {
  const replace = { type: "replaceParty", name: "dave", party: joiningParty("erin") } as const;
  const title = (change: ProposedChange, ...more: ProposedChange[]) =>
    reviewed([change, ...more].flatMap((each) => steps(each))).title;
  expect(title(replace)).toBe("erin replaces dave");
  expect(title({ ...replace, party: joiningParty("dave") })).toBe("dave replaces its keys");
  expect(title({ type: "addParty", party: joiningParty("erin") })).toBe("erin joins (then f = 1, 4 of 5 must sign)");
  expect(title({ ...replace, threshold: 1 })).toBe("erin replaces dave (then f = 1, 1 of 4 must sign)");
  expect(title({ ...replace, party: { ...replace.party, clients: "all" } })).toBe(
    "erin replaces dave, and may write every key",
  );
  expect(title(replace, { type: "revoke", id: appId })).toBe("(non-standard steps)");
  expect(title(replace, { type: "compact", revision: 1n })).toBe("(non-standard steps)");
});

it.each([
  ["1GiB", 2 ** 30],
  [" 1.5 gb", 1.5e9],
  ["64M", 2 ** 26],
  ["4096", 4096],
])("the command line parses the size %j as %i bytes", (text, bytes) => expect(parseSize(text)).toBe(bytes));

it.each([
  ["an empty size", ""],
  ["a size with a decimal comma", "1,5GB"],
  ["a negative size", "-1"],
  ["a size of 1000TB or more", "1000TB"],
])("the command line rejects %s (%j), and shows a valid example", (_, text) =>
  expect(() => parseSize(text)).toThrow("such as 500MiB"),
);

it("it is a risk if the cluster's current state could not be read", () => {
  const { risks } = reviewed(steps({ type: "revoke", id: appId }), { present: null });
  expect(risks.map(({ code }) => code)).toEqual(["PRESENT_UNKNOWN"]);
});

const keys = publicKeysBytes(app);

it.each<[string, ProposedChange, string | null]>([
  ["a rule", { type: "rule", prefix: "log/*", kind: "append" }, 'mean "log/"'],
  ["a rule that is written as a key", { type: "write", do: [op.put(".quorate/rule/a**", "joint")] }, 'mean "a"'],
  ["a grant", { type: "grant", keys, read: ["*"], write: ["app/*"], name: "bob/app" }, '"*" (and of 1 more)'],
  ["the deletion of a rule", { type: "rule", prefix: "log/*", kind: null }, null],
  ["a star inside a prefix", { type: "grant", keys, read: ["a*b"] }, null],
  ["the default quota", { type: "quota", party: "*", bytes: 1_000_000 }, null],
])("a review warns only of a new prefix that ends with a star: %s", (_, change, text) => {
  const found = reviewed(steps(change)).warnings.filter(({ code }) => code === "LITERAL_STAR");
  expect(found).toMatchObject(text === null ? [] : [{ text: expect.stringContaining(text) }]);
});
