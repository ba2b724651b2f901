// Tier: slow-unit
/** `kv import --format` and `kv export --format`. */

import { Readable } from "node:stream";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { writeConfig } from "../../../../cli/import/config-export.ts";
import { parseConfig } from "../../../../cli/import/config-files.ts";
import { CONFIG_FORMATS, type ConfigFormat } from "../../../../cli/import/config-formats.ts";
import { type Digest, EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { newCluster } from "../commands/fake-cluster.ts";
import { testIo } from "../streams.ts";

function parse(format: ConfigFormat, file: string | Uint8Array): Record<string, string> {
  return Object.fromEntries(parseConfig(Buffer.from(file), { format, prefix: EMPTY }).settings);
}

const SETTINGS = { agent: "007", city: "Zürich", debug: "no", empty: "", pem: "a\nb", version: "1.10" };
const FILES: Record<ConfigFormat, string> = {
  json: '{\n\t"version": 1.10, "agent": "007", "debug": "no",\n\t"city": "Zürich", "empty": "", "pem": "a\\nb"\n}\n',
  yaml: "# shop\n---\nversion: 1.10\nagent: 007 # note\ndebug: no\ncity: Zürich\nempty:\npem: |-\n  a\n  b\n",
  env: "# a='b\nversion=1.10\nexport agent = 007 # note\n\n  debug='no' # note\ncity=Zürich\nempty=\npem=\"a\nb\"\n",
};

describe.for(CONFIG_FORMATS)("a configuration in the format %s", (format) => {
  const file = FILES[format];

  test("keeps its values as written, however it was saved", () => {
    const windows = `\ufeff${file.replaceAll("\n", "\r\n")}`;
    for (const saved of [file, file.trimEnd(), windows, Buffer.from(windows, "utf16le")])
      expect(parse(format, saved)).toEqual(SETTINGS);
    expect(() => parse(format, Buffer.from(file, "latin1"))).toThrow("save it as UTF-8");
  });

  test("is imported under a prefix, and exported without it", async () => {
    const { kv } = newCluster();
    await kv("put other 1");
    expect(await kv(`import - --format ${format} --prefix app/`, file)).toMatchObject({ code: 0, err: "" });
    expect((await kv("get app/version")).out).toBe("1.10\n");
    const { pem: _, ...singleLines } = SETTINGS;
    if (format === "env") await kv("delete app/pem");
    const { out } = await kv(`export --format ${format} --prefix app/`);
    expect(parse(format, out)).toEqual(format === "env" ? singleLines : SETTINGS);
  });

  test("gets advice without --format", async () => {
    const { kv } = newCluster();
    expect(await kv("import -", file)).toMatchObject({ code: 2, err: expect.stringContaining(`--format ${format}`) });
    expect(await kv("import - --prefix a/", file)).toMatchObject({ code: 2, err: expect.stringContaining("--format") });
  });

  test("reads back whatever it exports", async () => {
    const unit = fc.constantFrom(..."an1 \t\n\r\0\\\"'`$#=:/~é😀\ufeff\u0085\u2028", "null", "<<", "---");
    const names = format === "env" ? fc.constantFrom("export", "__proto__", "a.b") : fc.string({ unit, minLength: 1 });
    const roundTrip = fc.property(names, fc.string({ unit }), async (name, value) => {
      const io = testIo();
      const written = writeConfig(io, Readable.from([{ key: utf8(name), value: utf8(value) }]), {
        format,
        cluster: "" as Digest,
        prefix: EMPTY,
        allowNames: ["a.b"],
      });
      if (format === "env" && (/[\n\r\0]|\\\\|\\$/.test(value) || (value.includes("'") && /["\\$`]/.test(value))))
        return await expect(written)
          .rejects.toThrow("use --format json")
          .then(() => true);
      await written;
      expect(Object.entries(parse(format, io.out()))).toEqual([[name, value]]);
      return true;
    });
    await fc.assert(roundTrip, { numRuns: 500, seed: 1 });
  });
});

test.for<[ConfigFormat, string, object]>([
  ["json", '{"db":{"id":12345678901234567890,"tls":true}}', { "db/id": "12345678901234567890", "db/tls": "true" }],
  ["yaml", "a: &a {x: 1, y: 2}\nb:\n  y: 3\n  <<: *a", { "a/x": "1", "a/y": "2", "b/x": "1", "b/y": "3" }],
  ["yaml", "%YAML 1.1\n---\nno: 010\n1.0: !!float 1.50", { no: "8", "1.0": "1.50" }],
  ["yaml", "# nothing", {}],
  [
    "json",
    '{"a":[1.0, "1", {"2":null, "1":[]}],"b":{},"c":null}',
    { a: '[1.0,"1",{"2":null,"1":[]}]', b: "{}", c: "null" },
  ],
  [
    "yaml",
    "a:\n- 80\n- 007\n- no\n- true\n- !!str 1\n-\n- b:\nc: ~\nd: '~'",
    { a: '[80,"007","no",true,"1",null,{"b":null}]', c: "null", d: "~" },
  ],
  ["yaml", "a: &a {x: 1}\nb: [{<<: [*a, {x: 2, y: 2}]}]", { "a/x": "1", b: '[{"x":1,"y":2}]' }],
  ["yaml", "&k a: &v 1\nz: *v\nb: &v 2\nc: *v\nd: *k\n'<<': e", { a: "1", z: "1", b: "2", c: "2", d: "a", "<<": "e" }],
  ["yaml", '"\\u00a0a": b:\u00a0c', { "\u00a0a": "b:\u00a0c" }],
  [
    "env",
    'A=5$/c=d\nB="x\\ny#"\nC=C:\\new\nD= # note\nE=it\'s\nF=""',
    { A: "5$/c=d", B: "x\ny#", C: "C:\\new", D: "", E: "it's", F: "" },
  ],
])("the %s file %j has the settings %j", ([format, file, settings]) => {
  expect(parse(format, file)).toEqual(settings);
});

test.for<[ConfigFormat, string, string]>([
  ["json", '{"a":1,\n"a":2}', 'line 2: "a" appears twice'],
  ["json", '{"a/b":1,"a":{"b":2}}', '"a/b" appears twice'],
  ["json", '{"a":[{"b":1,"b":2}]}', '"b" appears twice'],
  ["json", '{"header":{"revision":2},"kvs":[{"key":"YQ=="}]}', "output of etcdctl"],
  ["json", '{"":1}', "empty name"],
  ["json", '{"a":"\\ud800"}', "surrogate"],
  ["json", '{"a":1,}', "not JSON (line 1"],
  ["json", "[]", "not an object"],
  ["json", '{"key":"a","value":"1"}\n{"key":"b","value":"2"}', "without --format"],
  ["yaml", "a: 1\n---\nb: 2", "line 2: a second document"],
  ["yaml", "a: !secret b", "tag"],
  ["yaml", "a: {{ b }}", "a name is not text"],
  ["yaml", "a: &a\n  b: *a", "contains itself"],
  ["yaml", "a: *b", "line 1: an alias has no anchor"],
  ["yaml", "a: !join [b]", "tag"],
  ["yaml", "a: [!secret b]", "tag"],
  ["yaml", "<<: [a]", "needs an object"],
  ["yaml", "a: !!omap [b: 1]", "tag"],
  ["yaml", "a:\n\tb: 1", "line 2: not YAML"],
  ["yaml", "a:\u00a01\nb: 2", "line 1: a no-break space"],
  ["yaml", "a:\n\u00a0\u00a0b: 1", "line 2: a no-break space"],
  ["yaml", "a: 1\n\n# b\ncolor: #ff0000", "line 4: YAML takes the text from # on for a comment"],
  ["yaml", "a: #fff\nb: 1px solid #ccc\nc: Issue #12", "lines 1, 2, 3: YAML takes the text from #"],
  ["yaml", "password: &Xy7", "line 1: YAML takes the word that begins with &"],
  ["yaml", "a: &Co Ltd", "line 1: YAML takes the word that begins with &"],
  ["yaml", "a: \u00a015s", "line 1: YAML takes a no-break space"],
  ["json", '// note\n{"a":1}', "no comments"],
  ["json", '{"a":1,\n}', "trailing commas"],
  ["env", "A=1\nA=2", '"A" appears twice'],
  ["env", "A='1\n2'\nB\nC=3", "line 3: expected NAME=VALUE"],
  ["env", "A=`date`", "backtick"],
  ["env", "export A=1 B=2", "another assignment"],
  ["env", "A=a\\\r\nB=2", "ends in a backslash"],
  ["env", "A=pass#word", "may begin a comment"],
  ["env", 'A="1\nB=2', "no closing quote"],
  ["env", "A='it's'", "after its closing quote"],
  ["env", 'A="C:\\temp"', "single quotes"],
])("the %s file %j is refused with: %s", ([format, file, why]) => {
  expect(() => parse(format, file)).toThrow(why);
});

test("ordinary comments and unused anchors of objects give no note", () => {
  const file = "a: # none\nb: 80 #default\nc: '#fff'\nd: #note\n  e: &e\nf: *e\ng: &g {h: 1}";
  expect(parseConfig(utf8(file), { format: "yaml", prefix: EMPTY }).notes).toEqual([]);
});

test.for([">Zq7x", "|Zq7x", "@Zq7x", "!Zq7x!", "!a!Zq7x", "*Zq7x", "&Zq7x", "#Zq7x", '"\\UZq7x"', "]Zq7x", "'a'Zq7x"])(
  "the error about the YAML value %s does not print it",
  (value) => {
    expect(() => parse("yaml", `db:\n  password: ${value}\n`)).toThrow(/^line 2: (?!.*q7)/s);
  },
);

test("an import without settings fails", async () => {
  const err = expect.stringContaining("no settings");
  expect(await newCluster().kv("import - --format yaml", "")).toMatchObject({ code: 2, err });
});

test("aliases cannot expand a configuration beyond its limit", () => {
  const uses = Array.from({ length: 100 }, (_, at) => `b${at}: *a\n`).join("");
  expect(() => parse("yaml", `a: &a ${"x".repeat(50_000)}\n${uses}`)).toThrow("exceeds 4 MiB");
});

test("an import writes no setting if the last is invalid", async () => {
  const { kv, listed } = newCluster();
  const err = expect.stringMatching(/maximum is 4096; nothing was changed/);
  expect(await kv("import - --format env --prefix p/", `A=1\n${"B".repeat(4_095)}=2`)).toMatchObject({ code: 2, err });
  expect(await listed()).toBe("");
});

test.for(['{"port":1}', '{"header":"Welcome"}', '{"count":0,"port":1}'])(
  "the object %s gets advice without --format",
  async (file) => {
    expect(await newCluster().kv("import -", file)).toMatchObject({
      code: 2,
      err: expect.stringContaining("--format json"),
    });
  },
);

test("an export writes nothing if a key does not fit, and leaves out one that expires", async () => {
  const { kv } = newCluster(LEVEL_NEWEST);
  await kv("import - --format env --prefix a/ --ttl 60", "b=1");
  await kv("import -", '{"key":"z","valueBase64":"/w=="}\n{"key":"a/c","value":"2"}');
  for (const [flags, why] of [
    ["json", "not UTF-8"],
    ["env --prefix a --leased-keys skip", "write a/"],
    ["yaml --prefix a/c", "no name"],
  ] as const)
    expect(await kv(`export --format ${flags}`)).toMatchObject({ code: 2, out: "", err: expect.stringContaining(why) });
  const noted = { code: 0, out: "c=2\n", err: expect.stringContaining("skipped 1 key (a/b) with a lease") };
  expect(await kv("export --format env --prefix a/")).toMatchObject(noted);
  expect(await kv("export --format env --prefix a/ --leased-keys skip")).toMatchObject({ out: "c=2\n", err: "" });
  expect((await kv("export --format env --prefix a/ --leased-keys permanent")).out).toBe("b=1\nc=2\n");
});
