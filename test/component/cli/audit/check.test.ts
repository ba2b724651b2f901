// Tier: component
import { appendFileSync, copyFileSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { headBytes, readLogFile, recordBytes } from "../../../../apps/audit/log-file.ts";
import { type Digest, utf8 } from "../../../../protocol/base/bytes.ts";
import { nodeCrypto as crypto } from "../../../../protocol/crypto/node.ts";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import { type Certificate, encodeMessage } from "../../../../protocol/ordering/messages.ts";
import { type Note, type NotedPut, type NoteEntry, noteText } from "../../../../protocol/proofs/note.ts";
import { noteKey, receiptText } from "../../../../protocol/proofs/receipt.ts";
import { Tree } from "../../../../protocol/proofs/tree.ts";
import { leafHash } from "../../../../protocol/proofs/tree-hashes.ts";
import { Audited, atLevel6, ordered, puts, segment } from "../../../unit/cli/audit/audited.ts";
import { History, START_MS } from "../../../unit/cli/snapshot/histories.ts";
import { kv } from "../../../unit/cli/streams.ts";
import { jointWrite, rule } from "../../../unit/service/rules/fixture.ts";
import { lease, put, remove, set, txn } from "../../../unit/service/store/fixture.ts";

/** Three files with three instances each. */
async function threeFiles(): Promise<{ audited: Audited; file: (number: number) => string }> {
  const audited = await Audited.create();
  audited.fileBytes = 1;
  const history = puts(audited.history, 10);
  const archive = await audited.open();
  for (const from of [1, 4, 7]) await archive.addHistory(segment(history, from), history.record(from + 2));
  await archive.close();
  audited.history = history;
  return { audited, file: (number) => join(audited.directory, `0000000${number}.qlog`) };
}

describe("kv audit check", () => {
  it("prints the verified range of an intact archive and leaves no temporary files", async () => {
    const { audited } = await threeFiles();
    const { code, out } = await kv(["audit", "check", audited.directory, "--any-cluster"]);
    expect(code).toBe(0);
    expect(out).toMatch(/is whole\n/);
    expect(out).toContain("from the founding to instance 9 (revision 9, 2030-01-01T00:00:09.000Z)");
    expect(readdirSync(audited.directory).filter((name) => name.startsWith("."))).toEqual([".lock"]);
  });

  it.each([
    [1, ["missing", "gap", "unexecuted"]],
    [2, ["missing", "gap", "unexecuted"]],
    [3, ["missing"]],
  ])("reports a missing file if log file %i of an archive with three is deleted", async (number, found) => {
    const { audited, file } = await threeFiles();
    rmSync(file(number));
    expect(await audited.check()).toMatchObject({ code: 4, findings: found.map((type) => ({ type })) });
  });

  it("reports an archive that was cut before its first instance, if a later view is known", async () => {
    const audited = await Audited.create();
    const history = puts(audited.history, 3);
    await audited.once(history);
    const file = join(audited.directory, "00000001.qlog");
    const { histories } = await readLogFile(file);
    truncateSync(file, readFileSync(file).indexOf(histories[0] as Uint8Array) + 1);
    history.rotate(0).publishViews();
    expect(await audited.findings("--cluster", history.keys.clusterPath)).toEqual(["missing"]);
  });

  it("passes again once kv audit follow has refetched the lost last log file", async () => {
    const { audited, file } = await threeFiles();
    rmSync(file(3));
    await audited.once();
    expect(audited.said).toEqual([expect.stringContaining("are missing")]);
    expect(await audited.check()).toMatchObject({ code: 0, changes: 10 });
  });

  it("detects a single corrupted byte anywhere in a log file", async () => {
    const { audited, file } = await threeFiles();
    const whole = readFileSync(file(2));
    for (let at = 0; at < whole.length; at += at < 40 || at > whole.length - 20 ? 1 : 37) {
      writeFileSync(file(2), Buffer.from(whole).fill((whole[at] ?? 0) ^ 4, at, at + 1));
      expect((await readLogFile(file(2))).flaw?.type, `byte ${at}`).toMatch(/damaged|last/);
    }
    expect(await audited.findings()).toEqual(["damage"]);
  });

  const corruptions: Record<string, [(path: string) => void, string[]]> = {
    truncated: [(path) => truncateSync(path, readFileSync(path).length - 100), ["gap", "unexecuted"]],
    emptied: [(path) => truncateSync(path, 0), ["damage", "gap", "unexecuted"]],
    "converted to CRLF line endings": [
      (path) => writeFileSync(path, readFileSync(path, "latin1").replaceAll("\n", "\r\n"), "latin1"),
      ["damage", "gap", "unexecuted"],
    ],
    "overwritten with the first log file": [
      (path) => copyFileSync(path.replace("2.qlog", "1.qlog"), path),
      ["damage", "gap", "unexecuted"],
    ],
  };

  it.each(Object.entries(corruptions))(
    "fails for an archive with a log file that was %s",
    async (_, [corrupt, found]) => {
      const { audited, file } = await threeFiles();
      corrupt(file(2));
      expect(await audited.findings()).toEqual(found);
    },
  );

  it("rejects archived batches that lack a quorum certificate, skip a consensus instance or are from another history", async () => {
    const { audited, file } = await threeFiles();
    const whole = readFileSync(file(3));
    const added = async (message: Parameters<typeof encodeMessage>[0]) => {
      writeFileSync(file(3), whole);
      appendFileSync(file(3), recordBytes("history", encodeMessage(message)));
      return await audited.check();
    };
    const longer = puts(audited.history, 5);
    const found = (type: string) => ({ code: 4, changes: 9, findings: [{ type }] });
    expect(await added(segment(longer, 10))).toMatchObject({ code: 0, changes: 12 });
    expect(await added({ ...segment(longer, 10), proof: null })).toMatchObject(found("unproven"));
    expect(await added(segment(puts(audited.history, 2), 10))).toMatchObject(found("unproven"));
    expect(await added(segment(longer, 11))).toMatchObject(found("contradiction"));
    expect(await added(segment(puts(History.of(audited.keys), 15, "other"), 10))).toMatchObject(found("contradiction"));
  });

  it("reports damage if the header of the last log file has a wrong hash of the preceding log", async () => {
    const { audited, file } = await threeFiles();
    const { chain, keys } = audited.history;
    const start = { number: 4, instance: 8, digest: crypto.sha256(utf8("other")), snapshot: null };
    writeFileSync(file(4), headBytes(keys.file, chain, start));
    expect(await audited.findings()).toEqual(["damage"]);
  });

  it("detects a log tail forged with retired replica keys, even if a validly certified older batch is repeated after it", async () => {
    const audited = await Audited.create();
    const { keys, chain } = audited.history;
    const common = puts(audited.history, 1);
    const forged = puts(common, 1, "forged");
    await audited.once(forged);
    const real = puts(puts(common, 3).rotate(0, 1, 2), 1);
    real.publishViews();
    const links = Array.from({ length: real.last - 1 }, (_, at) => real.record(at + 2).batchDigest);
    const proof = { links, certificate: real.record(real.last).certificate as Certificate };
    const repeated = { ...segment(real, 1), batches: [real.record(1).batch], proof };
    const file = (number: number) => join(audited.directory, `0000000${number}.qlog`);
    const begin = (number: number, instance: number, digest: Digest) =>
      writeFileSync(file(number), headBytes(keys.file, chain, { number, instance, digest, snapshot: null }));
    begin(2, 0, keys.cluster.genesis);
    appendFileSync(file(2), recordBytes("history", encodeMessage(repeated)));
    begin(3, 2, forged.record(2).digest);
    expect(await audited.findings("--cluster", keys.clusterPath)).toEqual(["former"]);
  });

  it("warns if kv audit log stops early, in a part that retired keys could have forged", async () => {
    const audited = await Audited.create();
    const { history, directory, keys } = audited;
    await audited.once(puts(history, 3, "forged"));
    const log = () => kv(["audit", "log", directory, "--to-revision", "1", "--cluster", keys.clusterPath]);
    expect(await log()).toMatchObject({ code: 0, err: "" });
    puts(history, 6).rotate(0, 1, 2).publishViews();
    expect(await log()).toMatchObject({ code: 0, err: expect.stringMatching(/could have forged.*kv audit check/) });
  });

  it("refuses to replay the log with an edited cluster file, which could grant different rights", async () => {
    const { audited, file } = await threeFiles();
    const { chain, keys } = audited.history;
    const start = { number: 1, instance: 0, digest: keys.cluster.genesis, snapshot: null };
    for (const number of [2, 3]) rmSync(file(number));
    writeFileSync(file(1), headBytes({ ...keys.file, clients: [] }, chain, start));
    appendFileSync(file(1), recordBytes("history", encodeMessage(segment(audited.history, 1))));
    expect(await audited.findings()).toEqual(["damage", "unexecuted"]);
    await expect(audited.check("--cluster", keys.clusterPath)).rejects.toThrow("was made with another cluster file");
  });

  it("fails for an archive whose starting snapshot is missing, truncated or replaced by another", async () => {
    const audited = await Audited.create();
    audited.logFirst = 2;
    await audited.once(puts(audited.history, 2));
    await audited.once(puts(audited.history, 1));
    const path = join(audited.directory, "00000001.qsnap");
    await audited.history.writeSnapshot(path, { roots: { 0: 1, 1: 1 }, checkpoint: 1 });
    expect(await audited.findings()).toEqual(["damage", "unexecuted"]);
    truncateSync(path, 100);
    expect(await audited.findings()).toEqual(["damage", "unexecuted"]);
    rmSync(path);
    expect(await audited.findings()).toEqual(["missing", "unexecuted"]);
  });

  it("refuses a folder that is not an archive", async () => {
    const audited = await Audited.create();
    expect(await kv(["audit", "check", audited.directory, "--any-cluster"])).toMatchObject({
      code: 2,
      err: expect.stringContaining("ENOENT"),
    });
    expect(await kv(["audit", "log", audited.keys.directory, "--any-cluster"])).toMatchObject({
      code: 2,
      err: expect.stringContaining("contains no log files"),
    });
  });
});

describe("kv audit check with receipts", () => {
  /** The time of a step. Step 2 is the six instances that raise the level. */
  const at = (step: number): number => START_MS + 1_000 * (step > 2 ? step + 5 : step);

  /** Revisions 1 to 4 are made in the steps 1, 3, 5 and 6. */
  async function setUp(snapshotAfter: number | null = null) {
    const audited = await Audited.create();
    const upgraded = atLevel6(audited.history.put("a/old", "0"));
    const changed = ordered(
      upgraded.put("a/1", "1").decide([]),
      txn([], [put("a/2", "2"), remove("a/1"), put("b", "")]),
    );
    const history = changed.put("a/2", "3").decide([]);
    if (snapshotAfter !== null) {
      audited.logFirst = 2;
      audited.snapshotAt = snapshotAfter;
    }
    await audited.once(history);
    const { genesis, view } = audited.keys.cluster;
    const entry = (key: string, value: string, modRevision: number, step: number): NotedPut => ({
      ...{
        type: "put",
        key,
        modRevision,
        createRevision: modRevision,
        version: 1,
        valueHash: crypto.sha256(utf8(value)),
      },
      ...(step > 2 ? { timeMs: at(step), writer: history.client } : { timeMs: 0, writer: null }),
    });
    const [old, one, two] = [entry("a/old", "0", 1, 1), entry("a/1", "1", 2, 3), entry("a/2", "2", 3, 5)];
    const deleted: NoteEntry = { type: "delete", key: "a/1", modRevision: 3, timeMs: at(5), writer: history.client };
    const header = (revision: number, timeMs: number) => ({
      genesis,
      view: 0,
      revision,
      timeMs,
      ranges: [{ from: "a/", to: "a0" }],
    });
    const keys = (revision: number, timeMs: number, ...entries: NotedPut[]): Note => ({
      ...header(revision, timeMs),
      kind: "keys",
      entries,
    });
    const changes = (after: number, ...entries: NoteEntry[]): Note => ({
      ...header(3, at(5)),
      kind: "changes",
      after,
      entries,
    });
    const head = (...entries: NotedPut[]): Note => {
      const tree = new Tree(crypto);
      for (const each of entries) tree.set(each.key, leafHash(crypto, each.key, each));
      return { ...header(3, at(5)), kind: "tree", root: tree.root() };
    };
    let files = 0;
    const signed = (note: Note, signers = [0, 1, 2]): string => {
      const text = noteText(note);
      const signatures = audited.keys.votes(view, signers, utf8(text)).map(({ replica, signature }) => {
        return { ...noteKey(crypto, genesis, view.members[replica] as (typeof view.members)[number]), signature };
      });
      const path = audited.in(`${files++}.receipt`);
      writeFileSync(path, receiptText({ text, signatures }));
      return path;
    };
    const verdicts = async (...notes: Note[]) => {
      const { code, receipts } = await audited.check(...notes.map((note) => signed(note)));
      return [code, ...receipts.map(({ verdict }) => verdict)];
    };
    return { audited, old, one, two, deleted, keys, changes, head, signed, verdicts };
  }

  it("confirms a receipt whose content matches the log at its revision and time", async () => {
    const { old, one, two, deleted, keys, changes, head, verdicts } = await setUp();
    const newest = { ...two, modRevision: 4, timeMs: at(6), version: 2, valueHash: crypto.sha256(utf8("3")) };
    const notes = [
      ...[
        keys(0, at(0)),
        keys(1, at(3), old),
        keys(2, at(3), one, old),
        keys(2, at(5), one, old),
        keys(4, at(7), newest, old),
      ],
      ...[changes(2, deleted, two), changes(1, one, deleted, two), changes(3), head(two, old)],
    ];
    expect(await verdicts(...notes)).toEqual([0, ...notes.map(() => "true")]);
  });

  it("reports a receipt that contradicts the log as false, although a quorum signed it", async () => {
    const { old, one, two, deleted, keys, changes, head, verdicts } = await setUp();
    const notes = [
      keys(2, at(4), { ...one, valueHash: old.valueHash }, old),
      keys(2, at(4), { ...one, writer: old.valueHash }, old),
      keys(2, at(4), old),
      keys(3, at(5), one, two, old),
      keys(2, at(5) + 1, one, old),
      keys(2, at(3) - 1, one, old),
      keys(4, at(9), old),
      keys(9, at(6), old),
      ...[changes(2, two), changes(1, deleted, two), head(one, two, old), head({ ...two, version: 2 }, old)],
    ];
    expect(await verdicts(...notes)).toEqual([4, ...notes.map(() => "false")]);
  });

  it("reports a receipt from before or after the archived range as outside it, neither true nor false", async () => {
    const { old, one, two, deleted, keys, changes, head, verdicts } = await setUp(9);
    const newest = { ...two, modRevision: 4, timeMs: at(6), version: 2, valueHash: crypto.sha256(utf8("3")) };
    const notes = [
      keys(1, at(3), old),
      keys(2, at(2), one, old),
      changes(1, one, deleted, two),
      keys(4, at(20), newest, old),
      keys(5, at(20)),
    ];
    expect(await verdicts(...notes)).toEqual([1, ...notes.map(() => "outside")]);
    expect(await verdicts(keys(2, at(3), one, old), changes(2, deleted, two), head(two, old))).toEqual([
      0,
      "true",
      "true",
      "true",
    ]);
    expect(await verdicts(keys(1, at(5), old))).toEqual([4, "false"]);
  });

  it.each([
    ["confirms a receipt by retired keys if the archive starts at genesis", null, 0, "true"],
    ["cannot confirm a receipt by retired keys if the archive starts at a snapshot that they signed", 9, 1, "outside"],
  ])("%s", async (_, snapshotAfter, code, verdict) => {
    const { audited, old, one, keys, signed } = await setUp(snapshotAfter);
    const rotated = audited.history.rotate(0, 1, 2);
    await audited.once(rotated.decide([]));
    rotated.publishViews();
    const named = ["--cluster", audited.keys.clusterPath];
    const checked = await audited.check(signed(keys(2, at(3), one, old)), ...named, "--former-view");
    expect(checked).toMatchObject({ code, valid: code === 0, whole: true, receipts: [{ verdict }] });
    expect((await audited.check(...named)).code).toBe(snapshotAfter === null ? 0 : 4);
  });

  it.each([
    ["snapshot", 9],
    ["log", null],
  ])("does not call a receipt false on the word of a %s that retired keys could have forged", async (_, snapshot) => {
    const { audited, old, keys, signed } = await setUp(snapshot);
    const rotated = audited.history.rotate(0, 1, 2);
    if (snapshot !== null) await audited.once(rotated.decide([]));
    rotated.publishViews();
    const { receipts } = await audited.check(signed(keys(2, at(3), old)), "--cluster", audited.keys.clusterPath);
    expect(receipts).toMatchObject([
      { verdict: "outside", why: expect.stringMatching(/omits the key.*replaced keys/) },
    ]);
  });

  it("confirms a receipt for a key that a rule has made outlive its lease", async () => {
    const { audited, one, keys, verdicts } = await setUp();
    let history = [7, 8, 9, 10].reduce(
      (each, level) => each.administer("upgrade", encodeUpgrade(level)),
      audited.history,
    );
    history = ordered(
      history,
      { type: "grantLease", id: lease("l"), seconds: 5 },
      set("n/x", "1", { lease: lease("l") }),
    );
    history = history.administer("apply", jointWrite(rule("n/", "append")));
    while (history.last < 40) history = history.decide([]);
    await audited.once(history);
    const { out } = await kv([
      "audit",
      "log",
      audited.directory,
      "--any-cluster",
      "--from-revision",
      "7",
      "-o",
      "json",
    ]);
    const { timeMs } = JSON.parse(out) as { timeMs: number };
    const rewritten = { ...one, key: "n/x", createRevision: 5, modRevision: 7, version: 2, timeMs };
    expect(await verdicts({ ...keys(7, timeMs, rewritten), ranges: [{ from: "n/", to: "n0" }] })).toEqual([0, "true"]);
  });

  it("accepts a receipt with CRLF line endings, and rejects one without a quorum of signatures", async () => {
    const { audited, old, keys, signed } = await setUp();
    const mailed = signed(keys(1, at(3), old));
    writeFileSync(mailed, readFileSync(mailed, "utf8").replaceAll("\n", "\r\n"));
    const checked = await audited.check(mailed, signed(keys(1, at(3), old), [0, 1]), audited.keys.clusterPath);
    expect(checked).toMatchObject({
      code: 4,
      whole: true,
      receipts: [{ verdict: "true" }, { verdict: "invalid" }, { verdict: "invalid" }],
    });
  });
});
