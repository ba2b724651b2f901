/** `kv snapshot dump`: everything that a new cluster could inherit, in lines that two parties can compare. */

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { earlierFile } from "../../../../cli/restore/earlier.ts";
import { bytesOf, hex, utf8 } from "../../../../protocol/base/bytes.ts";
import { clientIdOf, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { encodeNaming } from "../../../../protocol/governance/names.ts";
import { encodeGrant } from "../../../../protocol/ordering/grants.ts";
import { encodeClientEncryption, encodeClientLimit } from "../../../../protocol/ordering/settings.ts";
import { foundingEntries } from "../../../../server/service/administration/founding-entries.ts";
import { LEVEL_6 } from "../../../support/levels.ts";
import { folderPerTest, kv, testIo } from "../streams.ts";
import { History, Keys, START_MS } from "./histories.ts";

const folder = folderPerTest();
let keys: Keys;
let start: History;

beforeEach(async () => {
  keys = await Keys.create(folder.in("c"));
  start = History.of(keys, foundingEntries(nodeCrypto, { level: LEVEL_6 }));
});

/** With the log from `checkpoint` on. */
async function dump(history: History, checkpoint = history.last, options: Parameters<typeof kv>[1] = {}) {
  const { last } = history;
  const roots = { 0: last, 1: last };
  await history.put("later", "").writeSnapshot(folder.in("s.qsnap"), { checkpoint, end: last, roots });
  return await kv(["snapshot", "dump", folder.in("s.qsnap")], options);
}

test("kv snapshot dump, kv snapshot verify and kv init --from-snapshot read a snapshot from stdin as from a file", async () => {
  const ofFile = await dump(start.put("a", "1"));
  const stdin = readFileSync(folder.in("s.qsnap"));
  expect(await kv(["snapshot", "dump", "-"], { stdin })).toMatchObject({ code: 0, out: ofFile.out });
  const verified = await kv(["snapshot", "verify", "--any-cluster", "-", "-o", "json"], { stdin });
  expect(JSON.parse(verified.out)).toMatchObject({ file: "-" });
  expect(
    await kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", "-"], { stdin }),
  ).toMatchObject({ code: 0 });
  expect(readFileSync(folder.in("new/replica-0/data/snapshot"))).toEqual(stdin);
});

test("kv snapshot verify says why it rejects a compressed snapshot, a non-snapshot and an empty pipe", async () => {
  await dump(start.put("a", "1"));
  const stdin = gzipSync(readFileSync(folder.in("s.qsnap")));
  writeFileSync(folder.in("s.gz"), stdin);
  const compressed = { code: 2, err: expect.stringContaining("if it is compressed or encrypted, unpack it first") };
  expect(await kv(["snapshot", "verify", "--any-cluster", folder.in("s.gz")])).toMatchObject(compressed);
  expect(await kv(["snapshot", "verify", "--any-cluster", "-"], { stdin })).toMatchObject(compressed);
  expect((await kv(["snapshot", "verify", "--any-cluster", "-"], { stdin: "a text, and no snapshot" })).err).toContain(
    "not a snapshot file",
  );
  expect((await kv(["snapshot", "verify", "--any-cluster", "-"])).err).toContain("the pipe is empty");
});

test("kv snapshot dump prints settings, grants, revocations, names and keys, including binary data", async () => {
  const app = newIdentity(nodeCrypto);
  const id = bytesOf(clientIdOf(nodeCrypto, app));
  const grant = {
    keys: Buffer.concat([app.signKey, app.boxKey]),
    read: [""],
    write: ["\xff"],
    expiresMs: 2 * START_MS,
  };
  const founder = keys.file.clients[0] as string;
  const history = start
    .put("text", "line\nbreak")
    .put(Uint8Array.of(0xff, 0), Uint8Array.of(0x80))
    .put("text", "")
    .administer("grant", encodeGrant(grant))
    .administer("name", encodeNaming({ key: id, name: "bob/app" }))
    .administer("limit", encodeClientLimit(77))
    .administer("encryption", encodeClientEncryption(true))
    .administer("revoke", Buffer.from(founder, "hex"));
  const { code, out, err } = await dump(history, 0);
  expect({ code, err }).toEqual({ code: 0, err: expect.stringContaining("instance 8, 2030-01-01T00:00:08.000Z\n") });
  const lines = out.trim().split("\n");
  const records = lines.map((line) => JSON.parse(line) as { type: string });
  expect(records).toEqual(
    expect.arrayContaining([
      { type: "setting", name: "maxClients", value: 77 },
      { type: "setting", name: "clientsMustEncrypt", value: true },
      { type: "administrator", signKey: keys.file.administrators[0] },
      { type: "client", id: founder, state: "revoked" },
      {
        ...{ type: "client", id: hex(id), state: "granted", keys: hex(grant.keys) },
        ...{ read: [{ text: "", hex: "" }], write: [{ hex: "ff" }], expires: new Date(2 * START_MS).toISOString() },
      },
      { type: "name", of: hex(id), name: "bob/app" },
    ]),
  );
  const stamp = (second: number) => ({ timeMs: START_MS + 1_000 * second, writer: founder });
  expect(records.filter(({ type }) => type === "key")).toEqual([
    { type: "key", key: "text", value: "", createRevision: "1", modRevision: "3", version: 2, ...stamp(3) },
    {
      type: "key",
      keyBase64: "/wA=",
      valueBase64: "gA==",
      createRevision: "2",
      modRevision: "2",
      version: 1,
      ...stamp(2),
    },
  ]);
  expect(readdirSync(folder.path).sort()).toEqual(["c", "s.qsnap"]);
});

test("kv snapshot dump prints the same lines for a state saved as a checkpoint or as a log, and one put changes one line", async () => {
  const named = (history: History, byte: number) =>
    history.administer("name", encodeNaming({ key: new Uint8Array(32).fill(byte), name: "bob" }));
  const history = named(named(start.put("b", "1").put("a", "2"), 9), 1);
  const { out } = await dump(history);
  expect((await dump(history, 0)).out).toBe(out);
  const lines = out.split("\n");
  const later = (await dump(history.put("a", "3"))).out.split("\n");
  expect(later.filter((line, index) => line !== lines[index])).toEqual([expect.stringContaining('"value":"3"')]);
});

test("kv snapshot dump escapes control characters in values on a terminal", async () => {
  const { out } = await dump(start.put("a", utf8("\u001b[2J\u009b\u202e")), 1, { terminal: true });
  expect(out).toContain('"value":"\\u001b[2J\\u009b\\u202e"');
});

test("kv snapshot dump prints nothing from a truncated snapshot", async () => {
  await dump(start.put("a", "1"));
  const path = folder.in("s.qsnap");
  writeFileSync(path, readFileSync(path).subarray(0, -1));
  expect(await kv(["snapshot", "dump", path])).toMatchObject({ code: 2, out: "" });
});

test("kv restore reads a snapshot from stdin as a proven source", async () => {
  await dump(start.put("a", "1"));
  const io = testIo({ stdin: readFileSync(folder.in("s.qsnap")) });
  const earlier = await earlierFile(
    io,
    { cluster: keys.clusterPath, output: "simple" },
    { file: "-", prefix: utf8("a") },
  );
  expect([earlier.doubt, [...earlier.values.keys()]]).toEqual([null, ["a"]]);
});

test("kv restore reads a snapshot that only replaced keys have signed only with --former-view", async () => {
  const file = folder.in("s.qsnap");
  const early = History.of(keys).put("a", "1").put("a", "2");
  early.put("a", "3").rotate(0, 1, 2, 3).publishViews();
  await early.writeSnapshot(file, { roots: { 0: 2, 1: 2 } });
  const read = (formerView?: true) =>
    earlierFile(testIo(), { cluster: keys.clusterPath, output: "simple" }, { file, prefix: utf8("a"), formerView });
  await expect(read()).rejects.toMatchObject({ exitCode: 4, message: expect.stringContaining("--former-view") });
  expect((await read(true)).values.size).toBe(1);
});

test("the marks of a dump show a cut at any line, and accept its lines in reverse", async () => {
  const lines = (await dump(start.put("a", "1").put("b", "2"))).out.trimEnd().split("\n");
  const read = (some: string[]) =>
    earlierFile(testIo({ stdin: some.join("\n") }), { output: "simple" }, { file: "-", prefix: utf8("a") });
  for (const whole of [lines, lines.toReversed()]) expect(await read(whole)).toMatchObject({ lack: null, doubt: null });
  for (let at = 1; at < lines.length; at++) {
    expect((await read(lines.slice(0, at))).lack).toContain("last line is missing");
    expect((await read(lines.slice(at))).lack).toContain("first line of the export is missing");
  }
  const unmarked = await read(lines.slice(1, -1));
  expect([unmarked.lack, unmarked.doubt, unmarked.values.size]).toEqual([null, expect.any(String), 1]);
});

test("kv snapshot verify needs TMPDIR only for a pipe, and then names it", async () => {
  await dump(start.put("a", "1"));
  vi.stubEnv("TMPDIR", folder.in("missing"));
  onTestFinished(() => void vi.unstubAllEnvs());
  expect((await kv(["snapshot", "verify", "--any-cluster", folder.in("s.qsnap")])).out).toContain(
    `cluster id ${hex(keys.cluster.id)}`,
  );
  const piped = await kv(["snapshot", "verify", "--any-cluster", "-"], { stdin: readFileSync(folder.in("s.qsnap")) });
  expect(piped).toMatchObject({ code: 2, err: expect.stringContaining("set TMPDIR") });
});
