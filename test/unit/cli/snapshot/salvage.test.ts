// Tier: slow-unit
/**
 * Snapshots from one replica's data: what is proven, and what a malicious survivor can do
 * (docs/internals/snapshot-format.md, "Salvage").
 */
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { decode, encode } from "../../../../protocol/base/codec.ts";
import { Writer } from "../../../../protocol/base/layout.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { clientIdOf, keyFileText, newIdentity, publicKeysBytes } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { rootOf } from "../../../../protocol/ordering/image.ts";
import { imageHeaderSchema } from "../../../../protocol/ordering/messages.ts";
import { loadServerConfig } from "../../../../server/config.ts";
import { checkOriginFile } from "../../../../server/process/origin-file.ts";
import { foundingEntries } from "../../../../server/service/administration/founding-entries.ts";
import { encodeGrantEntry } from "../../../../server/service/rights/grants.ts";
import { GRANT_SPACE, SERVICE_SPACE } from "../../../../server/service/state.ts";
import {
  rootsSchema,
  SnapshotReader,
  type SnapshotRecord,
  SnapshotWriter,
  salvageSchema,
  salvageStatement,
} from "../../../../server/snapshot/file.ts";
import type { InstanceRecord } from "../../../../storage/base/contract.ts";
import { LEVEL_6 } from "../../../support/levels.ts";
import { folderPerTest, kv } from "../streams.ts";
import { dumpedValues, History, Keys } from "./histories.ts";

const folder = folderPerTest();
let path: string;
let base: string;
let keys: Keys;
/** Up to instance 2, where `base` ends. */
let early: History;
/** Up to instance 5. */
let truth: History;

beforeEach(async () => {
  path = folder.in("s.qsnap");
  base = folder.in("base.qsnap");
  keys = await Keys.create(folder.in("c"));
  early = History.of(keys).put("owner", "alice").put("a", "2");
  truth = early.put("a", "3").put("b", "4").put("c", "5");
  await truth.writeSnapshot(base, { checkpoint: 1, end: 2, roots: { 0: 1, 1: 2 } });
});

const salvage = (...options: string[]) => kv(["snapshot", "salvage", keys.of(3, "node.yaml"), path, ...options]);
const verify = (...options: string[]) => kv(["snapshot", "verify", path, "--cluster", keys.clusterPath, ...options]);

async function salvaged(...options: string[]): Promise<unknown> {
  const { code, out, err } = await salvage(...options, "-o", "json");
  expect({ code, err }).toEqual({ code: 0, err: "" });
  return JSON.parse(out);
}

async function expectRefused(why: RegExp, ...options: string[]): Promise<void> {
  expect(await salvage(...options)).toEqual({ code: 2, out: "", err: expect.stringMatching(why) });
  expect(readdirSync(folder.path).sort()).toEqual(["base.qsnap", "c"]);
}

/** The name, change time and content of every file. */
function contentsOf(directory: string): unknown {
  return ["", ...readdirSync(directory, { recursive: true, encoding: "utf8" })].sort().map((name) => {
    const found = statSync(join(directory, name));
    return [name, found.ctimeMs, found.isFile() && readFileSync(join(directory, name), "base64")];
  });
}

async function recordsIn(file: string): Promise<SnapshotRecord[]> {
  const reader = await SnapshotReader.open(file);
  const records: SnapshotRecord[] = [];
  for await (const record of reader.records()) records.push(record);
  await reader.close();
  return records;
}

async function write(records: readonly SnapshotRecord[]): Promise<void> {
  const writer = await SnapshotWriter.create(path);
  for (const { kind, bytes } of records) await writer.add(kind, bytes);
  await writer.finish();
}

describe("kv snapshot salvage from one replica's disk, without --base", () => {
  test("writes a snapshot marked unproven of the whole log, including a last batch not known to be decided", async () => {
    await truth.writeData(3, { applied: 2 });
    const before = contentsOf(keys.directory);
    const { code, out } = await salvage();
    expect(code).toBe(0);
    expect(out).toMatch(/instance 5, .*\nthe replica had accepted instance 5, .*\n.* is unproven: .*\nnever proven: /);
    expect(contentsOf(keys.directory)).toEqual(before);
    expect(readdirSync(folder.path).sort()).toEqual(["base.qsnap", "c", "s.qsnap"]);
    expect(await dumpedValues(path)).toEqual({ owner: "alice", a: "3", b: "4", c: "5" });
    const verified = await verify("-o", "json");
    expect(verified).toMatchObject({ code: 4, err: expect.stringContaining("only replica 3 has signed it") });
    expect(JSON.parse(verified.out)).toMatchObject({ standing: "unproven", signedBy: [{ replica: 3, instance: 5 }] });
  });

  test("omits a last batch whose certificate is invalid", async () => {
    await early.put("a", "3", { voters: [0, 3] }).writeData(3, { applied: 1 });
    expect(await salvaged()).toMatchObject({ instance: 2, leftOut: 1 });
  });

  test("omits a membership change that was accepted but not decided", async () => {
    await early.rotate(0).withChain(early.chain).writeData(3, { applied: 2 });
    expect(await salvaged()).toMatchObject({ instance: 2, view: 0, leftOut: 1 });
  });

  test("after key rotations includes their proofs, and signs with the replica's new key", async () => {
    const changed = truth.rotate(1, 3).put("d", "8");
    await changed.writeData(3, { applied: 8 });
    await expectRefused(/the key in .* does not belong to replica \d+ in view 2 or any later known view/);
    const next = keyFileText("replica", keys.identity(changed.chain.newest, 3));
    writeFileSync(keys.of(3, "replica.key.next"), next, { mode: 0o600 });
    expect(await salvaged()).toMatchObject({ view: 2, instance: 8, signers: [{ replica: 3, present: true }] });
  });

  test("reports a damaged journal and salvages the state store alone, leaving the data unchanged", async () => {
    await truth.writeData(3, { applied: 4 });
    writeFileSync(keys.of(3, "data/journal/CURRENT"), "MANIFEST-999999\n");
    const before = contentsOf(keys.directory);
    expect(await salvaged()).toMatchObject({
      instance: 4,
      remarks: [expect.stringContaining("journal cannot be used")],
    });
    expect(contentsOf(keys.directory)).toEqual(before);
  });

  test("fails if the state store is lost, although it succeeds with --base", async () => {
    await truth.writeData(3, { applied: 4, logFrom: 3 });
    rmSync(keys.of(3, "data/state"), { recursive: true });
    await expectRefused(/replica 3 has no state to salvage; the replica's state cannot be used/);
    expect(await salvaged("--base", base)).toMatchObject({ standing: "current", instance: 4 });
  });

  test("produces a snapshot that kv init accepts only with --unproven", async () => {
    await truth.writeData(3, { applied: 5 });
    await salvaged();
    const init = (...options: string[]) =>
      kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", path, ...options]);
    expect(await init()).toMatchObject({ code: 4, err: expect.stringContaining("add --unproven") });
    expect(existsSync(folder.in("new"))).toBe(false);
    expect(await init("--unproven")).toMatchObject({ code: 0, err: expect.stringContaining("is unproven") });
  });
});

describe("kv snapshot salvage with an older snapshot as --base", () => {
  test("needs no key, unlike an unproven file", async () => {
    await truth.writeData(3, { applied: 5 });
    rmSync(keys.of(3, "replica.key"));
    await expectRefused(/replica.key does not exist; only --base needs no key/);
    expect(await salvaged("--base", base)).toMatchObject({ standing: "current", instance: 4 });
    expect(await verify()).toMatchObject({ code: 0 });
  });

  test("appends the replica's quorum-certified log to it, producing a snapshot that verifies", async () => {
    await truth.writeData(3, { applied: 5, logFrom: 3 });
    const { out } = await salvage("--base", base);
    expect(out).toMatch(/\nproven: .* from instance 3 onward\nleft out: instance 5, .*\nnever proven: /);
    expect(await verify("--current")).toMatchObject({ code: 0, err: "" });
    expect(await dumpedValues(path)).toEqual({ owner: "alice", a: "3", b: "4" });
  });

  test("includes batches without a certificate if a later certificate proves them", async () => {
    const large = new Uint8Array(1_000_000);
    let caughtUp = early;
    for (let count = 0; count < 5; count++) caughtUp = caughtUp.put("a", large, { voters: null });
    for (let count = 0; count < 70; count++) caughtUp = caughtUp.put("a", "small", { voters: null });
    await caughtUp.put("a", "last").writeData(3, { applied: 0 });
    expect(await salvaged("--base", base)).toMatchObject({ standing: "current", instance: 77, base: 2, leftOut: 1 });
  });

  test("copies the base unchanged if the replica is behind it", async () => {
    await History.of(keys).put("owner", "alice").writeData(3, { applied: 1 });
    expect((await salvage("--base", base)).out).toContain("alone; the log adds no certified instances");
    expect(readFileSync(path).equals(readFileSync(base))).toBe(true);
  });

  test.each<[string, () => Promise<void>, string]>([
    [
      "there is a gap between the base and the log",
      () => truth.writeData(3, { applied: 5, logFrom: 4 }),
      "the log begins only after 3",
    ],
    [
      "the membership has changed since",
      () => truth.rotate(0).put("d", "7").writeData(3, { applied: 7 }),
      "it is from view 0, which ended at instance 6",
    ],
  ])("writes nothing and explains why if %s", async (_, writeData, why) => {
    await writeData();
    expect(await salvage("--base", base)).toEqual({ code: 4, out: "", err: expect.stringContaining(why) });
    expect(readdirSync(folder.path).sort()).toEqual(["base.qsnap", "c"]);
    expect(await salvaged()).toMatchObject({ standing: "unproven", base: null, leftOut: 0 });
  });

  test("rejects a base that is truncated, unproven or from a different history", async () => {
    await truth.writeData(3, { applied: 5 });
    writeFileSync(base, readFileSync(base).subarray(0, -1));
    await expectRefused(/base.qsnap: .* truncated/, "--base", base);
    await History.of(keys)
      .put("owner", "bob")
      .writeSnapshot(base, { roots: { 0: 1, 1: 1 } });
    await expectRefused(/a different history from .* at instance 1/, "--base", base);
    rmSync(base);
    await kv(["snapshot", "salvage", keys.of(3, "node.yaml"), base]);
    await expectRefused(/--base .* is unproven/, "--base", base);
  });
});

describe("a malicious replica that supplies the data for kv snapshot salvage", () => {
  test("can forge values only in a snapshot that is marked unproven", async () => {
    const entries = early.put("a", "3").put("b", "4").put("owner", "mallory").entriesAt(5);
    await truth.writeData(3, { applied: 5, entries });
    expect(await salvaged()).toMatchObject({ standing: "unproven" });
    expect(await dumpedValues(path)).toMatchObject({ owner: "mallory" });
    rmSync(path);
    expect(await salvaged("--base", base)).toMatchObject({ standing: "current" });
    expect(await dumpedValues(path)).toMatchObject({ owner: "alice" });
  });

  test.each<[string, readonly number[] | null, (record: InstanceRecord) => InstanceRecord]>([
    ["without quorum certificates", null, (record) => record],
    ["certified only by its own vote", [3], (record) => record],
    [
      "with its own signature under the names of a quorum",
      [3],
      (record) => {
        const { certificate } = record;
        if (certificate?.votes.length !== 1) return record;
        const votes = [0, 1, 3].flatMap((replica) => certificate.votes.map((vote) => ({ ...vote, replica })));
        return { ...record, certificate: { ...certificate, votes } };
      },
    ],
  ])("cannot extend a verified snapshot with a log %s", async (_, voters, edit) => {
    const forged = truth.put("owner", "mallory", { voters }).put("a", "7", { voters });
    await forged.writeData(3, { applied: 7, edit });
    expect(await salvaged("--base", base)).toMatchObject({ standing: "current", instance: 4, leftOut: 3 });
    expect(await dumpedValues(path)).toMatchObject({ owner: "alice" });
  });

  test("cannot get an uncertified log accepted by writing the snapshot file directly", async () => {
    const forged = early.put("owner", "mallory").put("a", "4", { voters: [3] });
    await forged.writeSnapshot(path, { checkpoint: 2, end: 3, roots: { 0: 2, 1: 2 } });
    expect(await verify()).toMatchObject({ code: 2, err: expect.stringContaining("is not certified") });
  });

  test("cannot name another replica as the source, or pass the snapshot off as a regular one", async () => {
    await truth.writeData(3, { applied: 5 });
    await salvaged();
    const records = await recordsIn(path);
    const bytesOf = (wanted: string) => records.find(({ kind }) => kind === wanted)?.bytes as Uint8Array;
    const mark = decode(salvageSchema, bytesOf("salvage"));
    const root = rootOf(nodeCrypto, keys.cluster.view, decode(imageHeaderSchema, bytesOf("header")));
    const roots = encode(rootsSchema, [{ ...mark, instance: 5, root }]);
    const cases: [Record<string, Uint8Array | null>, string][] = [
      [{ salvage: encode(salvageSchema, { ...mark, replica: 0 }) }, "names replica 0 of view 0 as its source, but"],
      [{ salvage: null }, "signed by 0 of the 2"],
      [{ salvage: null, roots }, "the signature of replica 3 on its state root at instance 5 is invalid"],
    ];
    for (const [changed, why] of cases) {
      const edited = records.map(({ kind, bytes }) => ({ kind, bytes: kind in changed ? changed[kind] : bytes }));
      await write(edited.filter((record): record is SnapshotRecord => Boolean(record.bytes)));
      expect(await verify()).toMatchObject({ code: 2, err: expect.stringContaining(why) });
    }
    const withLog = [...records.slice(0, -1), { kind: "history", bytes: roots } as const, ...records.slice(-1)];
    await write(withLog);
    expect(await verify()).toMatchObject({
      code: 2,
      err: expect.stringContaining("but has a log or signed state roots"),
    });
  });

  /** Writes a signed salvage snapshot with these entries, which `kv` itself would refuse to write. */
  async function forgeSnapshot(added: Iterable<readonly [string, Uint8Array]>): Promise<void> {
    await History.of(keys, [...truth.entriesAt(5), ...added]).writeSnapshot(path, { roots: {} });
    const [cluster, ...records] = (await recordsIn(path)) as [SnapshotRecord, SnapshotRecord];
    const { view } = keys.cluster;
    const root = rootOf(nodeCrypto, view, decode(imageHeaderSchema, records[0].bytes));
    const [vote] = keys.votes(view, [3], salvageStatement(view, root));
    await write([
      cluster,
      { kind: "salvage", bytes: encode(salvageSchema, vote as NonNullable<typeof vote>) },
      ...records,
    ]);
  }

  test("cannot plant access rights under a trusted client's id with its own keys", async () => {
    const [own, trusted] = [newIdentity(nodeCrypto), newIdentity(nodeCrypto)];
    const grant = encodeGrantEntry({ keys: publicKeysBytes(own), read: [""], write: [""], expiresMs: 0 });
    await forgeSnapshot([[GRANT_SPACE + clientIdOf(nodeCrypto, own), grant]]);
    expect((await verify()).code).toBe(4);
    await forgeSnapshot([[GRANT_SPACE + clientIdOf(nodeCrypto, trusted), grant]]);
    expect(await verify()).toMatchObject({ code: 2, err: expect.stringContaining("has the keys of another client") });
  });

  const stored = (createRevision: number, version: number, size = 1): Uint8Array =>
    new Writer().u53(createRevision).u53(1).u53(version).raw(new Uint8Array(size)).finish();

  test.each<[string, string, string, Uint8Array]>([
    [
      "a key with an impossibly high version",
      "impossible revision or version",
      "a",
      stored(1, Number.MAX_SAFE_INTEGER),
    ],
    ["a key created at a future revision", "impossible revision or version", "a", stored(6, 1)],
    ["an oversized key", "impossible size", "a".repeat(KEY_BYTES_MAX + 1), stored(1, 1)],
    ["an oversized value", "impossible size", "a", stored(1, 1, VALUE_BYTES_MAX + 1)],
    [
      "a store revision that no cluster can reach",
      "no cluster can reach revision",
      "",
      new Writer().u53(2 ** 53 - 2 ** 33).finish(),
    ],
  ])("cannot get a snapshot accepted that has %s", async (_, why, key, value) => {
    await forgeSnapshot([[SERVICE_SPACE + key, value]]);
    expect(await verify()).toMatchObject({ code: 2, err: expect.stringContaining(why) });
  });

  test("cannot make kv snapshot verify show its signature under another party's name", async () => {
    const { signKey } = keys.identity(keys.cluster.view, 3);
    await forgeSnapshot(foundingEntries(nodeCrypto, { level: LEVEL_6, names: [{ key: signKey, name: "alice" }] }));
    expect(await verify()).toMatchObject({ code: 4, out: expect.not.stringContaining("alice") });
  });

  test("is reported as a former member once its key is retired, and cannot date its snapshot after that", async () => {
    await truth.writeData(3, { applied: 5 });
    await salvaged();
    truth.rotate(3).publishViews();
    expect(await verify()).toMatchObject({ code: 4, err: expect.stringContaining("a key that view 1 does not have") });
    early.rotate(3).publishViews();
    expect(await verify()).toMatchObject({ code: 2, err: expect.stringContaining("which ended at instance 3") });
  });
});

describe("kv snapshot salvage fails and writes nothing", () => {
  test("for a replica that never ran", () => expectRefused(/contains no data; check dataDir/));

  test("if the output file exists or is inside the data directory", async () => {
    await truth.writeData(3, { applied: 5 });
    path = base;
    await expectRefused(/base.qsnap exists; specify a new file/);
    path = keys.of(3, "data/state/s.qsnap");
    await expectRefused(/is in the data directory/);
  });

  test("if the state belongs to a service other than the key-value store", async () => {
    await truth.writeData(3, { applied: 5, entries: new Map([["ktotal", Uint8Array.of(5)]]) });
    await expectRefused(/belongs to a service other than the key-value store/);
  });

  test("if the disk fills up during the final write", async () => {
    await truth.writeData(3, { applied: 5 });
    const full = Object.assign(new Error("ENOSPC: no space left on device"), { code: "ENOSPC", syscall: "write" });
    const spy = vi.spyOn(SnapshotWriter.prototype, "finish").mockRejectedValue(full);
    onTestFinished(() => spy.mockRestore());
    await expectRefused(/the disk that holds .* is full: it needs up to three times/);
  });
});

test("kv init says that an unconfirmed snapshot may lack acknowledged writes", async () => {
  const file = folder.in("s.qsnap.2-ab.unconfirmed");
  writeFileSync(file, readFileSync(base));
  const founded = await kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", file]);
  expect(founded).toMatchObject({ code: 4, err: expect.stringContaining("acknowledged writes may be missing") });
});

test.each([1, 4])("config validate notices a cut or missing snapshot in a restored cluster of %i", async (n) => {
  await kv(["init", "--dir", folder.in("new"), "--any-cluster", "--from-snapshot", base, "--replicas", String(n)]);
  const config = loadServerConfig(folder.in("new/replica-0/node.yaml"), { env: {} });
  expect(await checkOriginFile(config)).toEqual([]);
  const file = join(config.dataDir, "snapshot");
  rmSync(file);
  if (n === 1) await expect(checkOriginFile(config)).rejects.toThrow("is missing");
  else expect(await checkOriginFile(config)).toEqual([expect.stringContaining("is missing")]);
  writeFileSync(file, readFileSync(base).subarray(0, -1));
  await expect(checkOriginFile(config)).rejects.toThrow("is cut");
});
