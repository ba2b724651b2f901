// Tier: slow-unit
/** A configuration file means what its author sees, and needs no options. */
import { writeFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { parse as parseYaml } from "yaml";
import { parseConfig } from "../../../../cli/import/config-files.ts";
import { type ConfigFormat, formatOfFile } from "../../../../cli/import/config-formats.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { newCluster } from "../commands/fake-cluster.ts";

function parse(format: ConfigFormat, file: string): Record<string, string> {
  return Object.fromEntries(parseConfig(utf8(file), { format, prefix: EMPTY }).settings);
}

function saved(name: string, content: string | Uint8Array) {
  const cluster = newCluster();
  const file = cluster.folder.in(name);
  writeFileSync(file, content);
  return { ...cluster, file };
}

describe("a .json file", () => {
  test.for([
    '{"port":1}',
    '{"key":"abc","url":"x"}',
    '{"type":"client"}',
    '{"count":3}',
    '{"header":{"title":"a"}}',
    '{"header":{"revision":2},"body":1}',
    '{"db":{"key":"a","value":"b"}}',
    '{\n"a":1,\n}',
    '// note\n{"a":1}',
  ])("with %j is a configuration", (text) => {
    expect(formatOfFile(saved("a.json", text).file)).toBe("json");
    expect(formatOfFile(saved("A.JSON", Buffer.from(`\ufeff${text}`, "utf16le")).file)).toBe("json");
  });

  test.for([
    "",
    '{"key":"a","value":"1"}',
    '{"valueBase64":"","keyBase64":"YQ=="}\r\n{"key":"b","value":"2"}',
    '{\n  "key": "a",\n  "value": "1"\n}',
    '{"key":"a","val',
    '{"type":"mark","version":{"exportOf":""}}',
    '{"type":"setting"}\n{"key":"b","value":"2"}',
    '{"header":{"revision":2}}',
    '{\n"header":{"revision":2},"kvs":[{"key":"YQ=="}]}\n{"header":{"revision":2}}',
    '[{"key":"a","flags":0,"value":""}]',
  ])("with %j is read as records", (text) => {
    expect(formatOfFile(saved("a.json", text).file)).toBeUndefined();
  });
});

test.for([
  ["a.json", '{"a":"1","b":""}'],
  ["a.yaml", 'a: "1"\nb:'],
  ["a.env", "a=1\nb="],
] as const)("%s deploys without options, and without a final newline", async ([name, text]) => {
  const { kv, file } = saved(name, text);
  for (const key of ["a", "b", "c"]) await kv(`put p/${key} old`);
  expect(await kv(`restore ${file} --prefix p/ --yes`)).toMatchObject({ code: 0 });
  expect([(await kv("get p/b")).out, (await kv("get p/c")).code]).toEqual(["\n", 1]);
  expect(await kv(`import ${file} --prefix q/`)).toMatchObject({ code: 0 });
});

describe("YAML", () => {
  test.for<[string, unknown]>([
    ["a: [!!bool no, !!bool 'true', !!bool ON, !!str no, !!null '']", [false, true, true, "no", null]],
    ['a: [!!int "80", !!int 1_000, !!int -0x1F, !!int 007, !!float 1, !!float 1e3]', [80, 1_000, -31, 7, 1, 1_000]],
    ["a: !!bool no", false],
    ["%YAML 1.1\n---\na: no", false],
    ["%YAML 1.1\n---\na: {b: 0755, c: 1:30, d: 1_0.5, e: 0b11, f: Yes}", { b: 493, c: 90, d: 10.5, e: 3, f: true }],
    ["%YAML 1.1\n---\na: {b: 'no', c: 1e3, d: 0o7, e: 09}", { b: "no", c: "1e3", d: "0o7", e: "09" }],
    ["%YAML 1.2\n---\na: [no, 010, 1_000, -.5, 2020-01-01]", ["no", 10, "1_000", -0.5, "2020-01-01"]],
  ])("%j keeps its declared meaning through an export and a deploy", async ([text, a]) => {
    const { kv, file } = saved("a.yaml", text);
    await kv(`restore ${file} --prefix p/ --yes`);
    expect(JSON.parse((await kv("export --prefix p/ --format json --nested")).out)).toEqual({ a });
    const { out } = await kv("export --prefix p/ --format yaml --nested");
    for (const version of ["1.1", "1.2"] as const) expect(parseYaml(out, { version })).toEqual({ a });
    expect(await kv("restore - --format yaml --prefix p/ --dry-run --exit-code", out)).toMatchObject({ code: 0 });
  });

  test.for(["!!bool maybe", "!!int 1.5", "!!int 010", "!!float x", "!!null x", "!!str [b]", "!!map b", "!!int"])(
    "%s is refused",
    (value) => expect(() => parse("yaml", `a: ${value}\n`)).toThrow("line 1: the value is not a !!"),
  );

  test("rounds no declared number", () => {
    const file = "%YAML 1.1\n---\na: 9_007_199_254_740_993\nb: 1.10\n";
    expect(parse("yaml", file)).toEqual({ a: "9007199254740993", b: "1.10" });
  });
});

describe("in a .env file", () => {
  test("a variable of an earlier line is expanded once, outside single quotes", () => {
    const file = `A='$& \${X} \\n'\nB=<\${A}>\nC="\${B}\\n'\${A}'"\nD='\${A}'\nE=5$ # $F\n`;
    const A = `$& \${X} \\n`;
    expect(parse("env", file)).toEqual({ A, B: `<${A}>`, C: `<${A}>\n'${A}'`, D: `\${A}`, E: "5$" });
  });

  test.for(["$A", '"$A"', `\${B}`, `\${C}`, `\${A:-x}`, `\${A`, "$(date)", "q7$$q7", `\\\${A}`, `x'\${A}'`])(
    "the reference %s is refused, and not printed",
    (value) => expect(() => parse("env", `A=1\nB=${value}\nC=2\n`)).toThrow(/^line 2: (?!.*q7).*single quotes/),
  );

  test("variables cannot multiply beyond the limit", () => {
    const lines = Array.from({ length: 60 }, (_, at) => `A${at + 1}=\${A${at}}\${A${at}}\n`);
    expect(() => parse("env", `A0=x\n${lines.join("")}`)).toThrow("expanded variables");
  });
});

describe("an invisible character", () => {
  test.for([..."\u00a0\u00ad\u200b\u200d\u200e\u2003\u2060\u2800\u3000\u3164\ufe0f\u0085\u{e0041}"])(
    "%j in a name is refused with its line",
    (character) => {
      for (const name of [`${character}b`, `b${character}`, `b${character}c`]) {
        expect(() => parse("yaml", `a:\n${name}: 1\n`)).toThrow(/^line 2: .*U\+/);
        expect(() => parse("yaml", `a:\n  "${name}": 1\n`)).toThrow(/^line 2: .*U\+/);
        expect(() => parse("json", `{"a":\n{"${name}":1}}`)).toThrow(/^line 2: .*U\+/);
      }
      expect(() => parse("yaml", `a:\n  b:${character}1\n`)).toThrow(/^line 2: .*U\+/);
      expect(() => parse("env", `a=1\nb${character}c=1\n`)).toThrow("line 2: ");
      expect(() => parse("yaml", `a: false${character}\n`)).toThrow("line 1: ");
    },
  );

  test("is no fault where it shows", () => {
    for (const name of ["❤️", "👩‍💻", "می\u200cخواهم", "山田\u3000太郎"])
      expect(parse("yaml", `${name}: ${name}\n`)).toEqual({ [name]: name });
  });

  test("is dropped if it is the byte-order mark of a joined file", () => {
    expect(parse("yaml", "\ufeffa: 1\r\n\ufeff# c\r\n\ufeffb: 2\r\n")).toEqual({ a: "1", b: "2" });
    expect(parse("env", "\ufeffa=1\r\n\ufeff# c\r\n\ufeffb=2\r\n")).toEqual({ a: "1", b: "2" });
  });

  test("in a stored name is exported as an escape, which is read again", async () => {
    const { kv } = newCluster();
    await kv("import -", JSON.stringify({ key: "p/a\u200b\u{e0041}", value: "x" }));
    expect(parse("json", (await kv("export --prefix p/ --format json")).out)).toEqual({ "a\u200b\u{e0041}": "x" });
  });

  test("that shows in an emoji or a Persian word is exported as it is", async () => {
    const { kv } = newCluster();
    const [heart, word, hidden] = ["\u2764\ufe0f", "\u0645\u06cc\u200c\u0631\u0648\u062f", "a\ufe0f\u200cb"];
    const settings = { [word]: heart, [hidden]: "x" };
    for (const [name, value] of Object.entries(settings))
      await kv("import -", JSON.stringify({ key: `p/${name}`, value }));
    const { out } = await kv("export --prefix p/ --format yaml");
    expect(out).toContain(`"${word}": "${heart}"`);
    expect(parse("yaml", out)).toEqual(settings);
  });
});

test("a small file cannot have long names for very many objects", () => {
  const deep = `${"{a: ".repeat(90)}1${"}".repeat(90)}`;
  const uses = Array.from({ length: 500 }, (_, at) => `k${at}: *d`);
  expect(() => parse("yaml", `d: &d ${deep}\n${uses.join("\n")}`)).toThrow("full names");
});
