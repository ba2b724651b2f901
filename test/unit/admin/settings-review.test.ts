/** A deploy reads like a diff of its file, and no key of types is left out unless the entries explain it. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { readPresent } from "../../../admin/reads/read-present.ts";
import type { Review } from "../../../admin/review/review.ts";
import { settingsLines } from "../../../admin/review/settings-difference.ts";
import { jointStep } from "../../../admin/route/joint-steps.ts";
import { screenText } from "../../../cli/proposal/text.ts";
import { compare, op } from "../../../client/kv/operations.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import {
  DeployedSettings,
  type Exception,
  exceptionsText,
  folderEnds,
  type Level,
  parseExceptions,
} from "../../../protocol/config/deployed-settings.ts";
import { renderProposal } from "../apps/console/proposal-page.ts";
import { testIo } from "../cli/streams.ts";
import { Shared } from "../service/rules/fixture.ts";
import { put } from "../service/store/fixture.ts";
import { reviewed } from "./named-parties.ts";
import { readsOf } from "./party-reads.ts";

/** By the key without `c/`. */
type Keys = Readonly<Record<string, string>>;

const TEXT = { string: true } as const;
const typesOf = (exceptions: Record<string, Exception>): string => exceptionsText(new Map(Object.entries(exceptions)));
const texts = (...names: string[]): string => typesOf(Object.fromEntries(names.map((name) => [name, TEXT])));
const namesIn = (...states: Keys[]): string[] => [...new Set(states.flatMap(Object.keys))].sort();

const BASE: Keys = {
  ".kv-types": texts("city"),
  city: "Bonn",
  port: "500",
  "db/.kv-types": texts("host"),
  "db/host": "db1",
  "db/tls": "true",
};

function previewOf(before: Keys, after: Keys, { values = true, isComplete = true } = {}): string[] {
  const bytes = (text: string | undefined) => (text === undefined ? null : utf8(text));
  const keys = namesIn(before, after).map((name) => ({
    key: utf8(`c/${name}`),
    before: bytes(before[name]),
    after: bytes(after[name]),
  }));
  return settingsLines(utf8("c/"), keys, { values, isComplete });
}

/** The write guards the keys that begin with `under`. */
async function reviewOf(
  before: Keys,
  after: Keys,
  { isGuarded = true, isDone = false, under = "" } = {},
): Promise<Review> {
  const cluster = new Shared();
  const old = Object.entries(before).filter(([name]) => name.startsWith(under));
  for (const [name, value] of [...old, ...Object.entries(before).filter(([name]) => !name.startsWith(under))])
    cluster.tries("bob", put(`c/${name}`, value));
  const all = compare({ prefix: `c/${under}` });
  const step = jointStep({
    type: "write",
    compare: false,
    if: isGuarded ? [all.count("=", old.length), all.modRevision("<", BigInt(old.length + 1))] : [],
    do: namesIn(before, after)
      .filter((name) => before[name] !== after[name])
      .map((name) => (after[name] === undefined ? op.delete(`c/${name}`) : op.put(`c/${name}`, after[name]))),
  });
  if (isDone) cluster.submit(cluster.signed("apply", step.body));
  const sources = readsOf(cluster);
  const names = await sources.reads.names({});
  const present = await readPresent(sources, { steps: [step], level: LEVEL_NEWEST, names }, {});
  return reviewed([step], { chain: sources.chain, names, present, done: [isDone] });
}

const linesIn = ({ steps }: Review): string[] =>
  (steps[0]?.difference ?? []).map((line) => line.replace(/; last written by .*/, ""));
const without = (keys: Keys, part: string): Keys =>
  Object.fromEntries(Object.entries(keys).filter(([name]) => !name.startsWith(part)));

test.each<[string, Keys, Keys, string[]]>([
  [
    "a first deploy",
    {},
    { ".kv-types": texts("city"), city: "Köln", hosts: '["a","b"]', "db/.kv-types": "[]", "db/tls": "true" },
    ['+ "c/city" = "Köln"', '+ "c/db/tls" = true', '+ "c/hosts" = ["a","b"]'],
  ],
  ["a changed number", BASE, { ...BASE, port: "501" }, ['~ "c/port": 500 -> 501']],
  [
    "a change of only the type",
    BASE,
    { ...BASE, ".kv-types": texts("city", "port") },
    ['~ "c/port": 500 -> "500"; a number becomes text'],
  ],
  [
    "an added and a removed text",
    BASE,
    { ...without(BASE, "db/host"), "db/.kv-types": texts("pin"), "db/pin": "1234" },
    ['- "c/db/host", was "db1"', '+ "c/db/pin" = "1234"'],
  ],
  ["a new section", BASE, { ...BASE, "log/.kv-types": "[]", "log/level": "3" }, ['+ "c/log/level" = 3']],
  ["a removed section", BASE, without(BASE, "db/"), ['- "c/db/host", was "db1"', '- "c/db/tls", was true']],
  [
    "a name with a slash",
    BASE,
    { ...BASE, "a/.kv-types": typesOf({ b: { name: "a/b" } }), "a/b": "1" },
    ['+ "c/a/b" = 1; its name in the file is "a/b"'],
  ],
  [
    "a spelling of YAML",
    BASE,
    { ...BASE, ".kv-types": typesOf({ city: { ...TEXT, unquoted: ["no"] } }), city: "no" },
    ['~ "c/city": "Bonn" -> "no"; without quotes in YAML: "no"'],
  ],
])("%s has one entry for each setting, in the review as in the preview", async (_, before, after, lines) => {
  const review = await reviewOf(before, after);
  expect([linesIn(review), previewOf(before, after)]).toEqual([lines, lines]);
  expect(review.title).toBe(`change ${lines.length} setting${lines.length === 1 ? "" : "s"} under "c/"`);
});

test.each<[string, Keys]>([
  ["marks a setting that does not exist", { ".kv-types": texts("city", "later") }],
  ["stops marking a text", { ".kv-types": "[]" }],
  ["has more bytes than its meaning", { ".kv-types": `${texts("city", "port")} ` }],
  ["is invalid", { ".kv-types": "{" }],
  ["gains a section", { ".kv-types": typesOf({ city: TEXT, other: { section: true } }) }],
  ["renames a section", { ".kv-types": typesOf({ city: TEXT, db: { name: "x/db" } }) }],
  ["marks a setting of a folder with its own key", { ".kv-types": texts("city", "db/tls") }],
  ["records a name that the key does not have", { ".kv-types": typesOf({ city: TEXT, port: { name: "x" } }) }],
  ["is all that a new folder has", { "x/.kv-types": "[]" }],
])("a key of types is shown if it %s", async (_, change) => {
  const after = { ...BASE, ...change };
  for (const lines of [linesIn(await reviewOf(BASE, after)), previewOf(BASE, after)])
    expect(lines.join("\n")).toContain(`"c/${Object.keys(change)[0]}"`);
});

test("a key of types is shown if it retypes settings that the review does not know, or that can change", async () => {
  const deleted = await reviewOf(BASE, without(BASE, "db/.kv-types"));
  expect(linesIn(deleted).join()).toContain('- "c/db/.kv-types"');
  const unguarded = await reviewOf(BASE, { ...BASE, ".kv-types": texts("city", "port") }, { isGuarded: false });
  expect(linesIn(unguarded).join()).toContain('~ "c/.kv-types"');
  const partial = previewOf({}, { "db/.kv-types": "[]", "db/tls": "true" }, { isComplete: false });
  expect(partial.join()).toContain('+ "c/db/.kv-types"');
});

test("a preview says so if only the marks of text change", () => {
  expect(previewOf({ ...BASE, ".kv-types": "[]" }, BASE)).toEqual([
    "(no setting changes; 1 key of types will be rewritten)",
    "(1 unchanged text setting will also stay text after a put)",
  ]);
});

test("a guard that ends inside a name makes no key of types", async () => {
  const flat = await reviewOf({ host: "x" }, { host: "x", "s.kv-types": "[]", skipVerify: "false" }, { under: "s" });
  expect(linesIn(flat)).toEqual([
    '+ "c/s.kv-types" = "[]"; its type is unchecked',
    '+ "c/skipVerify" = "false"; its type is unchecked',
  ]);
  const typed = await reviewOf(BASE, { ...BASE, "v.kv-types": texts("ersion"), version: "1.10" }, { under: "v" });
  expect(linesIn(typed).join()).toMatch(/"c\/v.kv-types".*"c\/version" = "1.10"; its type is unchecked/);
});

test.each([
  ["v", "version"],
  ["log/", "log/version"],
])("a type that a key outside the guard %j can set is unchecked", async (under, name) => {
  const before = { ".kv-types": typesOf({ log: { section: true } }) };
  const review = await reviewOf(before, { ...before, [name]: "1.10" }, { under });
  expect(linesIn(review)).toEqual([`+ "c/${name}" = "1.10"; its type is unchecked`]);
});

test("the preview of a flat file of text has no remarks", () => {
  expect(previewOf({}, { pin: "1234" })).toEqual(['+ "c/pin" = "1234"']);
});

const SECTION = { section: true } as const;

test.each<[string, Keys, Keys, string]>([
  [
    "hides the name of a section",
    { ".kv-types": typesOf({ "api/admin": { ...SECTION, name: "api/admin" } }), "api/admin/auth": "true" },
    { "api/.kv-types": typesOf({ "admin/auth": {} }) },
    "",
  ],
  [
    "hides a name above the prefix",
    { ".kv-types": typesOf({ db: SECTION, "db/a/b": { name: "a/b" } }), "db/a/b": "deny" },
    { "db/a/.kv-types": texts("b") },
    "db/a/",
  ],
  [
    "replaces the mark of a section",
    { ".kv-types": typesOf({ db: SECTION }), "db/skipVerify": "false" },
    { ".kv-types": texts("db"), db: "x" },
    "",
  ],
  [
    "gives types to the readers of a section",
    { ".kv-types": typesOf({ db: SECTION }), "db/tls": "true" },
    { "db/.kv-types": "[]", "db/tls": "false" },
    "",
  ],
])("over a deploy of 0.9.0, a key of types is shown if it %s", async (_, before, change, under) => {
  const review = await reviewOf(before, { ...before, ...change }, { under });
  expect(linesIn(review).join("\n")).toContain(`"c/${Object.keys(change)[0]}"`);
});

/** The levels and the JSON of one setting, for a reader of `folder` who may or may not read the types above it. */
function readAs(keys: Keys, name: string, folder: string, readsAbove: boolean): string {
  const end = folderEnds(folder).findLast((each) => keys[`${folder.slice(0, each)}.kv-types`] !== undefined);
  const exceptions = parseExceptions("", keys[`${folder.slice(0, end)}.kv-types`] ?? "[]");
  const above = readsAbove && end !== undefined ? { exceptions, path: folder.slice(end) } : null;
  const inside = Object.entries(keys)
    .filter(([key]) => key === name || (key.startsWith(folder) && key.endsWith(".kv-types")))
    .map(([key, text]) => [key.slice(folder.length), text] as const);
  const settings = new DeployedSettings(inside, above);
  const levels = (content: Level["content"]): string[] =>
    typeof content === "string"
      ? [settings.jsonOf(name.slice(folder.length), content)]
      : [...content].flatMap(([own, level]) => [own, ...levels(level.content)]);
  return levels(settings.nest()).join(" ");
}

test("if all keys of types are folded, a setting without an entry stays the same for every reader", async () => {
  const settings = ["d/a", "d/e", "d/e/a", "d/e/f/a"];
  const exception = fc.constantFrom<Exception>(TEXT, TEXT, {}, SECTION, { name: "e/a" }, { ...SECTION, name: "e/f" });
  const types = (...names: string[]) =>
    fc.dictionary(fc.constantFrom(...names), exception, { maxKeys: 2 }).map(typesOf);
  const inner = {
    "d/.kv-types": types("a", "e", "e/a", "e/f"),
    "d/e/.kv-types": types("a", "f", "f/a"),
    ...Object.fromEntries(settings.map((name) => [name, fc.constantFrom("1", "x")])),
  };
  const state = fc.record({ ".kv-types": types("d", "d/e/a", "d/e/f"), ...inner }, { requiredKeys: [] });
  const edits = fc.subarray(Object.keys(inner), { minLength: 1, maxLength: 3 });
  let folded = 0;
  const guards = fc.constantFrom("", "d", "d/", "d/e/");
  const property = fc.asyncProperty(state, state, edits, guards, async (before: Keys, other: Keys, edited, under) => {
    const isEdited = ([name]: [string, string]): boolean => edited.includes(name) && name.startsWith(under);
    const kept = Object.entries(before).filter((entry) => !isEdited(entry));
    const after = Object.fromEntries([...kept, ...Object.entries(other).filter(isEdited)]);
    fc.pre(namesIn(before, after).some((name) => name.endsWith(".kv-types") && before[name] !== after[name]));
    const shown = linesIn(await reviewOf(before, after, { under })).join("\n");
    if (shown.includes('.kv-types"')) return;
    folded++;
    for (const name of settings.filter((each) => !shown.includes(`"c/${each}"`)))
      for (const folder of folderEnds(name).map((end) => name.slice(0, end)))
        for (const readsAbove of [true, false])
          expect(readAs(after, name, folder, readsAbove)).toBe(readAs(before, name, folder, readsAbove));
  });
  await fc.assert(property, { numRuns: 500, seed: 151 });
  expect(folded).toBeGreaterThan(10);
});

test("whatever changes its meaning has an entry, unless a key of types is shown", async () => {
  const exception = fc.constantFrom<Exception>(TEXT, TEXT, { section: true }, { unquoted: ["0x1"] });
  const types = fc.dictionary(fc.constantFrom("a", "d", "d/a", "d/e/a"), exception, { maxKeys: 2 }).map(typesOf);
  const value = fc.constantFrom("1", "x", "0x1");
  const fields = { ".kv-types": types, "d/.kv-types": types, a: value, "d/a": value, "d/e/a": value };
  const state = fc.record(fields, { requiredKeys: [] });
  const property = fc.asyncProperty(
    state,
    state,
    fc.subarray(Object.keys(fields)),
    async (before: Keys, other: Keys, edited) => {
      const kept = Object.entries(before).filter(([name]) => !edited.includes(name));
      const after = Object.fromEntries([...kept, ...Object.entries(other).filter(([name]) => edited.includes(name))]);
      fc.pre(namesIn(before, after).some((name) => before[name] !== after[name]));
      const meaning = (keys: Keys, name: string) =>
        keys[name] && new DeployedSettings(Object.entries(keys)).jsonOf(name, keys[name]);
      for (const lines of [linesIn(await reviewOf(before, after)), previewOf(before, after)]) {
        expect(lines).not.toEqual([]);
        if (lines.some((line) => line.includes('.kv-types"'))) continue;
        for (const name of ["a", "d/a", "d/e/a"].filter((each) => meaning(before, each) !== meaning(after, each)))
          expect(lines.find((line) => line.includes(`"c/${name}"`))).toContain(meaning(after, name) ?? "- ");
      }
    },
  );
  await fc.assert(property, { numRuns: 150, seed: 151 });
});

test("without values, the entries keep their keys and their changes of type", async () => {
  const after = { ...BASE, ".kv-types": texts("city", "port"), city: "s3cret" };
  const lines = ['~ "c/city"', '~ "c/port"; a number becomes text'];
  expect(previewOf(BASE, after, { values: false })).toEqual(lines);
  const review = await reviewOf(BASE, after);
  for (const options of [{}, { steps: true } as const])
    expect(screenText({ options, io: testIo() }, review)).not.toMatch(/s3cret|Bonn/);
});

test("a long deploy lists its changes once, and its effect names the prefix", async () => {
  const after = Object.fromEntries(Array.from({ length: 40 }, (_, at) => [`db/url${at}`, "1"]));
  const review = await reviewOf({}, { ...after, "db/.kv-types": "[]" });
  const text = screenText({ options: {}, io: testIo({ terminal: true }) }, review);
  expect(text.match(/c\/db\/url39/g)).toHaveLength(1);
  expect(text).toContain(
    'change 40 settings under "c/"\n  it writes keys under "c/"\n  THE CHANGES ARE LISTED ABOVE\n',
  );
});

test("the console marks the changed part of a short and of a long value", async () => {
  const url = "postgres://db.example.org/shop?sslmode=require";
  const review = await reviewOf({ ...BASE, url }, { ...BASE, port: "501", url: url.replace("require", "disable") });
  const page = renderProposal(review, {}, { marks: true });
  expect(page).toContain('~ "c/port": <500> -> <501>');
  expect(page).toContain(
    '  - "postgres://db.example.org/shop?sslmode=<require>"\n  + "postgres://db.example.org/shop?sslmode=<disable>"',
  );
});

test("an executed deploy still shows its typed values, also in the console", async () => {
  const review = await reviewOf(BASE, { ...without(BASE, "db/tls"), port: "501" }, { isDone: true });
  const lines = ['- "c/db/tls"', '~ "c/port": (unknown) -> 501'];
  expect(linesIn(review)).toEqual(lines);
  expect(renderProposal({ ...review, effects: [], mainEffects: [] }, { state: "done" })).toContain(lines.join("\n"));
});
