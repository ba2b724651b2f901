// Tier: slow-unit
/** What `kv import` and `kv restore` make of whole, damaged and foreign files. */

import { describe, expect, test } from "vitest";
import { numberText } from "../../../../cli/commands/history.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { newCluster } from "./fake-cluster.ts";

const KEYS = ["a", "p/a", "p/b", "p/d/1", "p/d/2", "z"];
const lines = (texts: readonly string[]): string => texts.map((text) => `${text}\n`).join("");
const records = (keys: readonly string[], value: string): string =>
  lines(keys.map((key) => JSON.stringify({ key, value })));

/** Gives the lines of a command's output. */
type Output = (command: string, stdin?: string) => Promise<string[]>;
type Input = (output: Output) => Promise<string | Uint8Array>;
/** The exit code, and a part of stderr, which must be empty if there is none. */
type Outcome = readonly [code: number, err?: string];
/** `restore` gives the outcome with --prefix p/, after p/a was changed and p/new was added. */
type Row = readonly [name: string, input: Input, imported: Outcome, restored: Outcome];

async function check([, input, imported, restored]: Row): Promise<void> {
  const { kv, listed } = newCluster(LEVEL_NEWEST);
  await kv("import -", records(KEYS, "old"));
  const file = await input(async (command, stdin) => (await kv(command, stdin)).out.replace(/\n$/, "").split("\n"));
  await kv("import -", records(["p/a", "p/new"], "new"));
  const damaged = await listed();
  const expected = ([code, err]: Outcome) => ({ code, err: err === undefined ? "" : expect.stringContaining(err) });

  expect(await kv("restore - --prefix p/ --yes", file)).toMatchObject(expected(restored));
  if (restored[0] !== 0) expect(await listed()).toBe(damaged);
  // The option overrides a doubt, but no evidence that the file is incomplete.
  const isDoubted = restored === UNMARKED;
  if (restored[0] !== 0)
    expect((await kv("restore - --prefix p/ --yes --delete-missing", file)).code).toBe(isDoubted ? 0 : restored[0]);
  if (restored[0] === 0 || isDoubted) expect(await listed()).toMatch(/^a\told\np\/a\told\n(?!.*p\/new)/s);
  if (restored[0] === 0 && restored[1] === undefined)
    expect(await listed()).toBe(lines(KEYS.map((key) => `${key}\told`)));
  await kv("put p/a new");
  expect(await kv("import - --keep-revision", file)).toMatchObject(expected(imported));
  expect(await listed()).not.toMatch(/\t(?!(old|new|)$)/m);
}

const of =
  (command: string, edit: (all: string[]) => string[] = (all) => all): Input =>
  async (output) =>
    lines(edit(await output(command)));
const joined =
  (...inputs: Input[]): Input =>
  async (output) =>
    (await Promise.all(inputs.map((input) => input(output)))).join("");

const OK: Outcome = [0];
const EXPORT = "export --prefix p/";
const CUT = "its last line is missing";
const UNMARKED: Outcome = [2, "add --delete-missing"];
const NO_KEY: Outcome = [2, "has no key that begins with p/, so a restore would delete every such key (now 5)"];
const both = (code: number, err: string): [Outcome, Outcome] => [
  [code, err],
  [2, err],
];

describe("the marks of an export", () => {
  const head = of(EXPORT, (all) => all.slice(0, 2));
  const reformatted = (line: string) => JSON.stringify(JSON.parse(line), null, 1).replaceAll("\n", "");
  test.for<Row>([
    ["an export of the prefix", of(EXPORT), OK, OK],
    ["an export of all keys", of("export"), OK, OK],
    ["an export of a revision", of("export --revision 6"), OK, OK],
    ["an export in another order", of(EXPORT, (all) => all.reverse()), OK, OK],
    ["an export that a JSON tool has rewritten", of(EXPORT, (all) => all.map(reformatted)), OK, OK],
    ["an export without its final newline", async (output) => (await output(EXPORT)).join("\n"), OK, OK],
    ["an export with a BOM and CRLF", async (output) => `\ufeff${(await output(EXPORT)).join("\r\n")}\r\n`, OK, OK],
    ["an export in UTF-16", async (output) => Buffer.from(`\ufeff${lines(await output(EXPORT))}`, "utf16le"), OK, OK],
    ["two exports in one file", joined(of("export --prefix z"), of(EXPORT)), OK, OK],
    ["an export without marks", of(`${EXPORT} --no-marks`), OK, UNMARKED],
    ["an export with added records", of(EXPORT, (all) => [...all, '{"key":"z","value":"old"}']), OK, UNMARKED],
    ...[0, 2, 9].map(
      (at): Row => [
        `a reversed export with a record added at position ${at}`,
        of(EXPORT, (all) => [...all.reverse().slice(0, at), '{"key":"z","value":"old"}', ...all.slice(at)]),
        OK,
        UNMARKED,
      ],
    ),
    ["an export with a renamed key", of(EXPORT, (all) => all.map((line) => line.replace("p/b", "p/c"))), OK, UNMARKED],
    [
      "an export with a renamed prefix",
      of("export --prefix a", (all) => all.map((line) => line.replace('"key":"', '"key":"p/'))),
      OK,
      UNMARKED,
    ],
    [
      "two exports of one prefix",
      joined(of(EXPORT), of(EXPORT)),
      [2, "overlapping exports"],
      [2, "exports that overlap"],
    ],
    ["two exports of another prefix", joined(of("export"), of("export --prefix z")), [2, "overlapping exports"], OK],
    ["two exports without marks", joined(of("export --no-marks"), of("export --no-marks")), OK, UNMARKED],
    [
      "an export and another value for a key",
      joined(of(EXPORT), async () => records(["p/b"], "new")),
      OK,
      [2, "several values for 1 key (p/b)"],
    ],
    [
      "the tail of an export and the head of the next",
      joined(
        of(EXPORT, (all) => all.slice(1)),
        head,
      ),
      ...both(2, "the end of one export"),
    ],
    [
      "an export with an emptied value",
      of(EXPORT, (all) => all.map((line) => (line.includes("p/b") ? line.replace("old", "") : line))),
      OK,
      [0, ""],
    ],
    [
      "pieces of two exports that add up to the count",
      joined(
        of(EXPORT, (all) => all.slice(2)),
        of("export", (all) => all.slice(0, 2)),
      ),
      OK,
      UNMARKED,
    ],
    ["an export without keys", of("export --prefix none"), OK, NO_KEY],
    ["an export of another prefix", of("export --prefix z"), OK, NO_KEY],
    [
      "an export of a longer prefix",
      of("export --prefix p/d/"),
      OK,
      [2, "the export covers only p/d/. The restore would delete 3 keys"],
    ],
    ["an export of one key", of("export --prefix p/a"), OK, [2, "covers only p/a."]],
    ["the first line of an export", of(EXPORT, (all) => all.slice(0, 1)), ...both(2, CUT)],
    ["the head of an export", head, ...both(2, CUT)],
    ["an interrupted export followed by another one", joined(head, of("export --prefix z")), ...both(2, CUT)],
    ["the tail of an export", of(EXPORT, (all) => all.slice(1)), ...both(2, "the first line of the export is missing")],
    [
      "a filtered export",
      of(EXPORT, (all) => all.filter((line) => !line.includes("p/b"))),
      ...both(2, "only 3 of the 4 keys"),
    ],
    [
      "an export that ends inside a line",
      async (output) => lines(await output(EXPORT)).slice(0, -9),
      ...both(2, "cut short or damaged at line 4"),
    ],
    [
      "an export with a damaged mark",
      of(EXPORT, (all) => all.map((line) => line.replace(":4,", ":-4,"))),
      ...both(2, "exportedKeys is not"),
    ],
  ])("%s", check);

  test("are on the first and last record, and keep a prefix that is not UTF-8", async () => {
    const { kv } = newCluster();
    await kv("import -", lines(["/wA=", "/wE=", "/wI="].map((keyBase64) => JSON.stringify({ keyBase64, value: "1" }))));
    const { out } = await kv("export --base64 --prefix /w==");
    expect(
      out
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line).version),
    ).toEqual([{ exportOfBase64: "/w==" }, undefined, { exportedKeys: 3, keysSum: 87_973_902_564_649 }]);
    await kv("put --base64 /wM= MQ==");
    expect(await kv("restore - --base64 --prefix /w== --yes", out)).toMatchObject({
      code: 0,
      err: "",
      out: expect.stringContaining("delete 1"),
    });
  });

  test("let an incomplete export restore its keys with --allow-incomplete, and both commands report it as incomplete", async () => {
    const { kv, listed } = newCluster();
    await kv("import -", records(["p/a", "p/b"], "old"));
    const first = (await kv("export")).out.split("\n")[0];
    await kv("put p/a new");
    const incomplete = {
      code: 0,
      out: expect.stringContaining('"incomplete":true'),
      err: expect.stringContaining(CUT),
    };
    expect(await kv("restore - --prefix p/ --keep-new --yes", first)).toMatchObject({ code: 2, out: "" });
    expect(await kv("restore - --prefix p/ --allow-incomplete --yes -o json", first)).toMatchObject(incomplete);
    expect(await listed()).toBe("p/a\told\np/b\told\n");
    expect(await kv("import - --allow-incomplete -o json", first)).toMatchObject(incomplete);
  });
});

describe("the output of other commands", () => {
  const rejected = (command: string, err: string): Row => [`kv ${command}`, of(command), ...both(2, err)];
  const READS = [
    "get p/a",
    "range",
    "history p/a",
    "count",
    "put z old",
    "delete z",
    "cas z old --expect absent",
    "lease grant 60",
  ];
  test.for<Row>([
    ["kv range -o json", of("range -o json"), OK, UNMARKED],
    ["kv range --stamps --owner --reverse -o json", of("range --stamps --owner --reverse -o json"), OK, UNMARKED],
    ["kv range --limit 2 -o json", of("range --limit 2 -o json"), OK, UNMARKED],
    ["kv get -o json", of("get p/a -o json"), OK, UNMARKED],
    ["kv get --time-left -o json", of("get p/a --time-left -o json"), OK, UNMARKED],
    ["kv list -o json with a folder", of("list p/ -o json"), ...both(2, "does not print the keys in 1 folder (p/d/)")],
    [
      "kv list -o json that begins with a folder",
      of("list -o json", (all) => all.slice(1)),
      [2, "1 folder (p/)"],
      NO_KEY,
    ],
    ["kv list -o json without folders", of("list p/ --delimiter : -o json"), OK, UNMARKED],
    ["kv history -o json", of("history p/a -o json"), OK, [2, "has only keys that changed"]],
    ["kv restore -o json", of("restore --revision 1 --prefix a --dry-run -o json"), ...both(2, 'unknown field "type"')],
    [
      "kv history -o json of a deleted key",
      async (output) => {
        await output("delete z");
        return lines(await output("history z -o json"));
      },
      ...both(2, "a deletion is not a record"),
    ],
    rejected("range --keys-only -o json", "value is missing"),
    rejected("list p/ --keys-only -o json", "value is missing"),
    rejected("history p/a --keys-only -o json", "value is missing"),
    rejected("get none -o json", "not an object"),
    rejected("put z old -o json", "value is missing"),
    rejected("count -o json", "none of the keys"),
    ...["delete z", "cas z old --expect absent", "lease grant 60", "whoami", "rule list"].map((command) =>
      rejected(`${command} -o json`, "unknown field"),
    ),
    // The command itself would wait for ever, because no time passes in these replicas.
    ["kv compact -o json", async () => numberText("json", "oldest", 2n), ...both(2, "unknown field")],
    [
      "kv txn -o json",
      async (output) => lines(await output("txn -o json", "\nget p/a\n\n")),
      ...both(2, "unknown field"),
    ],
    ...[...READS, "list p/", "whoami"].map((command) => rejected(`${command} -o simple`, "line 1: not")),
    ...READS.map((command) => rejected(`${command} -o table`, "line 1: not")),
    ...["get p/a", "put z old", "count"].map((command) => rejected(`${command} -o raw`, "line 1: not")),
  ])("%s", check);

  const kvs = KEYS.map((key) => ({
    key: btoa(key),
    create_revision: 2,
    mod_revision: 2,
    version: 1,
    value: btoa("old"),
  }));
  const etcd =
    (...answers: object[]): Input =>
    async () =>
      lines(answers.map((answer) => JSON.stringify({ header: { revision: 9 }, count: 6, ...answer })));
  const page = { kvs: kvs.slice(0, 2), more: true };
  const consul = kvs.map(({ key, value }) => ({ key: atob(key), flags: 0, value }));
  test.for<Row>([
    ["etcdctl get -w json", etcd({ kvs }), OK, UNMARKED],
    ["etcdctl get -w json, page by page", etcd(page, { kvs: kvs.slice(2), count: 4 }), OK, UNMARKED],
    ["etcdctl get -w json --limit", etcd(page), ...both(2, "only 2 of the 6 keys")],
    [
      "etcdctl get -w json --keys-only",
      etcd({ kvs: kvs.map(({ value: _, ...rest }) => rest) }),
      ...both(2, "--keys-only"),
    ],
    ["etcdctl get -w json --count-only", etcd({}), ...both(2, "none of the keys")],
    ["etcdctl get -w json without a match", etcd({ count: undefined }), OK, NO_KEY],
    [
      "etcdctl get -w json, cut short",
      async (output) => (await etcd({ kvs })(output)).slice(0, -30),
      ...both(2, "truncated"),
    ],
    [
      "etcdctl watch -w json",
      async () => JSON.stringify({ Header: {}, Events: [{ kv: kvs[1] }] }),
      ...both(2, "unknown field"),
    ],
    ["etcdctl get", async () => "p/a\nold\n", ...both(2, "not JSON")],
    ["consul kv export", async () => JSON.stringify(consul), [0, "held by sessions"], UNMARKED],
  ])("%s", check);
});

test("kv restore changes nothing if a rule forbids one change, unless --skip-forbidden is given", async () => {
  const { kv, listed } = newCluster(LEVEL_NEWEST, { "rule/p/log/": "append" });
  await kv("import -", records(["p/a", "p/log/1"], "old"));
  const { out: file } = await kv("export --prefix p/");
  await kv("import -", records(["p/a", "p/log/2"], "new"));
  const err = expect.stringContaining("cannot delete p/log/2: keys under an append rule can only be created");
  for (const flag of ["--dry-run", "--yes"])
    expect(await kv(`restore - --prefix p/ ${flag}`, file)).toMatchObject({ code: 4, err });
  expect(await listed()).toContain("p/a\tnew");
  const out = "change\tp/a\nrestored: create 0, change 1, delete 0, unchanged 1, skip 1 forbidden\n";
  expect(await kv("restore - --prefix p/ --yes --skip-forbidden", file)).toEqual({ code: 0, out, err });
  expect(await listed()).toContain("p/a\told");
});
