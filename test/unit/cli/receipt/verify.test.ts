/** `kv verify` and `kv view show --verifier-keys N`, with no replica and no client key. */
import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, it, onTestFinished } from "vitest";
import { hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { clientIdOf, type Identity } from "../../../../protocol/crypto/identity.ts";
import { charterText } from "../../../../protocol/governance/charter.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import type { Note } from "../../../../protocol/proofs/note.ts";
import { EVERY_KEY, rangeOfKey } from "../../../../protocol/store/key-ranges.ts";
import { charteredNotary, Notary, put, TIME_MS, WRITER } from "../../protocol/proofs/notary.ts";
import { crypto } from "../../protocol/view-fixture.ts";
import { kv, type Ran, temporaryFolder } from "../streams.ts";

/**
 * A folder with the cluster file and these files. `@name` in arguments is a file in it; its path is stripped from the
 * output.
 */
function outsider(notary: Notary, files: Record<string, string | Uint8Array>) {
  const folder = temporaryFolder();
  onTestFinished(folder.remove);
  const all = { "cluster.json": clusterFileText(notary.file), ...files };
  for (const [name, content] of Object.entries(all)) writeFileSync(folder.in(name), content);
  const run = async (line: string, stdin = ""): Promise<Ran> => {
    const words = `${line} --cluster @cluster.json`.split(" ").map((word) => word.replace("@", `${folder.path}/`));
    const { code, out, err } = await kv(words, { stdin });
    return { code, out: out.replaceAll(`${folder.path}/`, ""), err: err.replaceAll(`${folder.path}/`, "") };
  };
  return { run, folder };
}

const notary = new Notary();
const red = notary.receipt(notary.keys(), { values: [utf8("red")] });
const blue = (signers: number[]): string =>
  notary.receipt(notary.keys({ entries: [put("color", "blue")] }), { signers });
const keyOf = (id: number): string => notary.file.members[id]?.signKey.slice(0, 8) ?? "";

describe("kv verify", () => {
  it("prints what a valid receipt proves and which replicas signed it", async () => {
    const { code, out, err } = await outsider(notary, { a: red }).run("verify @a");
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect(out.split("\n").slice(0, 10)).toEqual([
      "a is valid",
      'proves     the key "color" existed',
      "as of      2027-01-15T08:00:00.000Z, when the store was at revision 5",
      'key        "color" = "red"',
      "           written in revision 3 at 2027-01-15T07:59:59.500Z",
      `           by client ${hex(WRITER)}`,
      `signed by  replica 0, key ${keyOf(0)}`,
      `           replica 1, key ${keyOf(1)}`,
      `           replica 2, key ${keyOf(2)}`,
      "view       0",
    ]);
  });

  const gone = { type: "delete", key: "color", modRevision: 5, timeMs: TIME_MS, writer: null } as const;
  it.each<[string, string, Note]>([
    ["is for an absent key", 'the key "color" did not exist', notary.keys({ entries: [] })],
    [
      "is for a prefix with one key",
      'exactly 1 key existed with the prefix "col"',
      notary.keys({ ranges: [{ from: "col", to: "com" }] }),
    ],
    [
      "is for an empty range",
      'no key existed from "a" to before "c"',
      notary.keys({ ranges: [{ from: "a", to: "c" }], entries: [] }),
    ],
    ["is for the whole store", "exactly 1 key existed in the whole store", notary.keys({ ranges: [EVERY_KEY] })],
    ["has only the hash of a value", "a value that is not in the file", notary.keys()],
    [
      "has no writer or time",
      "writer and time were not recorded",
      notary.keys({ entries: [put("color", "", { timeMs: 0, writer: null })] }),
    ],
    [
      "is for a key that did not change between two revisions",
      'no change of the key "color" after revision 1, up to 5',
      { ...notary.keys(), kind: "changes", after: 1, entries: [] },
    ],
    [
      "is for a key deleted by lease expiry",
      "when its lease ended",
      { ...notary.header(), kind: "changes", after: 4, entries: [gone] },
    ],
    [
      "has only a Merkle tree root",
      "a signed tree head without a proof",
      { ...notary.header(), kind: "tree", root: WRITER },
    ],
  ])("says in words what a receipt proves if it %s", async (_, words, note) => {
    expect((await outsider(notary, {}).run("verify -", notary.receipt(note))).out).toContain(words);
  });

  it("escapes keys and values so that they cannot fake an output line, and keeps their bytes in JSON", async () => {
    const [key, value] = ["\xff\n", "x\nsigned by  \x1b[2Jbob"];
    const note = notary.keys({ ranges: [rangeOfKey(key)], entries: [put(key, value)] });
    const { run } = outsider(notary, { a: notary.receipt(note, { values: [utf8(value)] }) });
    expect((await run("verify @a")).out).toContain('hex ff0a = "x\\u{a}signed by\\u{20}\\u{20}\\u{1b}[2Jbob"');
    expect(JSON.parse((await run("verify @a -o json")).out)).toMatchObject({
      valid: true,
      cluster: hex(notary.genesis),
      files: [{ type: "receipt", revision: "5", entries: [{ keyBase64: "/wo=", value, writer: hex(WRITER) }] }],
    });
  });

  it("exits with code 4 if any file is invalid, and with 2 if a file cannot be read", async () => {
    const { run } = outsider(notary, { a: red, b: red.replace("revision 5", "revision 6"), c: "quorate/other/1\n" });
    expect(await run("verify @a @b")).toMatchObject({
      code: 4,
      out: expect.stringMatching(/^a is valid.*\nb is NOT valid: the signature of replica 0/s),
      err: "kv: b is not valid\n",
    });
    const json = await run("verify @b @c -o json");
    expect(JSON.parse(json.out)).toMatchObject({ valid: false, files: [{ reason: "SIGNATURE" }, { reason: "FORM" }] });
    expect(await run("verify @missing")).toMatchObject({ code: 2, out: "" });
  });

  it("accepts a receipt by retired replica keys only with --former-view, and fails on a damaged membership history", async () => {
    const rotated = new Notary();
    const old = rotated.receipt(rotated.keys());
    for (const id of [0, 1]) rotated.change((view) => rotated.world.rotating(view, id));
    const { run, folder } = outsider(rotated, { old, "cluster.json.views": rotated.views });
    expect(await run("verify @old --former-view")).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^old is valid, but only by former keys.*replica 1, former key.*replica 2, key/s),
      err: "",
    });
    expect(await run("verify @old --current")).toMatchObject({ code: 4, out: expect.stringContaining("NOT valid") });
    const { code, out } = await run("verify @old -o json");
    expect([code, JSON.parse(out)]).toMatchObject([4, { valid: false, files: [{ reason: "NOT_CURRENT" }] }]);
    writeFileSync(folder.in("cluster.json.views"), rotated.views.subarray(0, -1));
    expect(await run("verify @old")).toMatchObject({ code: 2, err: expect.stringContaining("damaged") });
  });

  it("shows party names from charter.json, unless that file was modified", async () => {
    const { notary: founded, charter, clients } = charteredNotary();
    const writer = clientIdOf(crypto, clients[3] as Identity);
    const a = founded.receipt(founded.keys({ entries: [put("color", "red", { writer })] }));
    const { run, folder } = outsider(founded, { a, "charter.json": charterText(charter) });
    expect((await run("verify @a")).out).toMatch(/by client \w{64} \(dave\)\nsigned by {2}replica 0, key alice \(/);
    writeFileSync(folder.in("charter.json"), charterText(charter).replace("dave", "erin"));
    const { code, out, err } = await run("verify @a");
    expect([code, /alice|erin/.test(out), err]).toEqual([0, false, expect.stringContaining("no names are shown")]);
  });

  it("names the replicas that signed two contradictory receipts, and writes a verifiable evidence file", async () => {
    const { run, folder } = outsider(notary, { a: red, b: blue([1, 2, 3]) });
    const faulty = [1, 2].map((id) => `replica ${id}, key ${keyOf(id)}: signed both notes\n`).join(" ".repeat(11));
    const named = `because    they disagree about the key "color" at revision 5\nfaulty     ${faulty}\n`;
    expect(await run("verify @a @b --evidence @e")).toMatchObject({
      code: 4,
      out: expect.stringContaining(`a and b contradict each other\n${named}`),
      err: "kv: a and b contradict each other; the evidence is in e\n",
    });
    expect(await run("verify @e")).toMatchObject({ code: 0, out: expect.stringContaining(named) });
    expect((await run("verify @a @b --evidence @a")).code).toBe(2);
    expect(readFileSync(folder.in("a"), "utf8")).toBe(red);
  });

  it("names a single replica whose signed answer contradicts a quorum's receipt", async () => {
    const { out } = await outsider(notary, { a: red, b: blue([3]), c: "" }).run("verify @c @a @b -o json");
    expect(JSON.parse(out).contradictions).toMatchObject([
      { between: [1, 2], culprits: [], dissenters: [{ replica: 3 }] },
    ]);
  });

  it("points out when evidence of lying concerns a retired replica key, and accepts it only with --former-view", async () => {
    const rotated = new Notary();
    const [a, b] = [rotated.receipt(rotated.keys()), rotated.receipt(rotated.keys({ entries: [] }), { signers: [3] })];
    rotated.change((view) => rotated.world.rotating(view, 3));
    const { run } = outsider(rotated, { a, b, "cluster.json.views": rotated.views });
    expect((await run("verify @a @b --evidence @e")).out).toMatch(/faulty +replica 3, former key/);
    expect((await run("verify @e")).code).toBe(4);
    expect((await run("verify @e --former-view")).code).toBe(0);
  });
});

it("kv view show --verifier-keys N prints the public keys that verify receipts of view N, if that view is known", async () => {
  const { run } = outsider(notary, {});
  const { out } = await run("view show --verifier-keys 0");
  expect(out).toMatch(/^(?:quorate\/[0-9a-f]{16}\/\d\+[0-9a-f]{8}\+A[\w+/]{43}\n){4}$/);
  const json = JSON.parse((await run("view show --verifier-keys 0 -o json")).out);
  expect(json).toEqual({ view: 0, quorum: 3, verifierKeys: out.trim().split("\n") });
  expect(await run("view show --verifier-keys 1")).toMatchObject({
    code: 2,
    err: expect.stringContaining("at view 0"),
  });
});
