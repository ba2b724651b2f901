// Tier: slow-unit
/** `kv receipt` and `--receipt`, against fake replicas with the real store and real notaries. */
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { describe, expect, test } from "vitest";
import { systemClock } from "../../../../client/base/clock.ts";
import { verifyReceipt } from "../../../../client/proofs/verify-receipt-node.ts";
import { keyFileText, newIdentity } from "../../../../protocol/crypto/identity.ts";
import { clusterFileText } from "../../../../protocol/membership/cluster.ts";
import { crypto } from "../../client/fake-replicas.ts";
import { declining, hidingKeys, SigningCluster, saying } from "../../client/proofs/signing-cluster.ts";
import { folderPerTest, kv as run } from "../streams.ts";

const folder = folderPerTest();

function commands(options: { level?: number; mode?: "cft"; n?: number } = {}) {
  const cluster = new SigningCluster({ clock: systemClock(), ...options });
  writeFileSync(folder.in("cluster.json"), clusterFileText(cluster.file));
  writeFileSync(folder.in("client.key"), keyFileText("client", newIdentity(crypto)), { mode: 0o600 });
  const kv = (argv: readonly string[], stdin = "") =>
    run(["--cluster", folder.in("cluster.json"), "--timeout", "60s", ...argv], {
      stdin,
      network: { transport: cluster },
    });
  const file = folder.in("r");
  const proven = (text = readFileSync(file, "utf8")) => verifyReceipt(text, { cluster: cluster.file });
  return { cluster, kv, file, proven };
}

describe("kv receipt", () => {
  test("prints the receipt of a key, an absent key, a prefix, a range, an old revision and changes", async () => {
    const { kv, proven } = commands();
    for (const put of ["a/1 old", "a/1 new", "b x"]) await kv(["put", ...put.split(" ")]);
    const shown = async (line: string) => {
      const { code, out, err } = await kv(["receipt", ...line.split(" ")]);
      expect([code, err]).toEqual([0, ""]);
      return proven(out).entries.map((entry) => `${entry.key}=${entry.type === "put" && entry.value}`);
    };
    expect(await shown("a/1")).toEqual(["a/1=new"]);
    expect(await shown("--base64 Yg==")).toEqual(["b=x"]);
    expect(await shown("c")).toEqual([]);
    expect(await shown("--prefix a/")).toEqual(["a/1=new"]);
    expect(await shown("--from a/2 --to c")).toEqual(["b=x"]);
    expect(await shown("a/1 --revision 1")).toEqual(["a/1=old"]);
    expect(await shown("a/1 --changes-after 0")).toEqual(["a/1=old", "a/1=new"]);
    expect(await shown("--changes-after 2 --revision 3")).toEqual(["b=x"]);
  });

  test("covers all keys only with --all, and says how many it holds", async () => {
    const { kv, file, proven } = commands();
    for (const key of ["a", "b"]) await kv(["put", key, "1"]);
    for (const option of ["--prefix", "--from"]) {
      const refused = await kv(["receipt", option, "", "--file", file]);
      expect(refused).toMatchObject({ code: 2, err: expect.stringContaining("write --all") });
    }
    expect(existsSync(file)).toBe(false);
    expect((await kv(["receipt", "--all", "--file", file])).out).toMatch(/; it holds 2 keys\n$/);
    expect(proven().entries).toMatchObject([{ key: "a" }, { key: "b" }]);
    expect((await kv(["receipt", "--all", "--changes-after", "1", "--file", file])).out).toMatch(
      /; it holds 1 change\n$/,
    );
  });

  test("saves the receipt with --file, and prints its metadata with -o json", async () => {
    const { kv, file, proven } = commands();
    await kv(["put", "a", "1"]);
    expect((await kv(["receipt", "a", "--file", file])).out).toMatch(
      /^saved .*: revision 1 at .*, signed by replicas \d, /,
    );
    const json = JSON.parse((await kv(["receipt", "a", "--file", file, "-o", "json"])).out);
    const { timeMs, signers } = proven();
    const receipt = readFileSync(file, "utf8");
    expect(json).toEqual({ receipt, file, revision: "1", timeMs, view: 0, signers, evidence: null });
  });

  test.each([
    ["a call without a key or range", ""],
    ["a key together with --prefix", "a --prefix a"],
    ["a key together with --all", "a --all"],
    ["--prefix together with --all", "--prefix a --all"],
    ["--prefix together with --to", "--prefix a --to b"],
    ["a range whose start is after its end", "--from b --to a"],
    ["the changes of all keys in several revisions without --all", "--changes-after 1 --revision 3"],
    ["a --changes-after that is not a number", "a --changes-after x"],
    ["a --changes-after that is later than --revision", "a --changes-after 3 --revision 2"],
  ])("rejects %s as a usage error", async (_, line) => {
    const { kv, cluster } = commands();
    expect(await kv(["receipt", ...line.split(" ").filter(Boolean)])).toMatchObject({ code: 2, out: "" });
    expect(cluster.executed).toEqual([]);
  });

  test("saves a lying replica's signed answer to FILE.evidence for kv verify, without overwriting earlier evidence", async () => {
    const { kv, cluster, file, proven } = commands();
    await kv(["put", "a", "1"]);
    for (const id of [0, 1, 3]) cluster.lies.set(id, (honest) => saying(honest, { delayMs: 5 }));
    cluster.lies.set(2, hidingKeys);
    const { code, err } = await kv(["receipt", "a", "--file", file]);
    expect([code, proven().signers]).toEqual([0, [0, 1, 3]]);
    expect(err).toContain(`replica 2 signed a conflicting statement; ${file}.evidence contains the evidence`);
    expect((await kv(["verify", `${file}.evidence`])).out).toContain("replica 2");
    expect((await kv(["put", "a", "2", "--receipt", file])).err).toContain(`${file}.2.evidence`);
  });
});

describe("kv put, delete and txn with --receipt", () => {
  test("a put saves a receipt for its own revision, without an extra ordered request", async () => {
    const { kv, cluster, file, proven } = commands();
    expect(await kv(["put", "a", "1", "--receipt", file])).toEqual({ code: 0, out: "revision 1\n", err: "" });
    expect(proven()).toMatchObject({ kind: "keys", revision: 1n, entries: [{ key: "a", value: "1" }] });
    expect(cluster.executed.length).toBe(1);
    expect(readdirSync(folder.path).filter((name) => name.startsWith("."))).toEqual([]);
  });

  test("keeps each receipt that a later one replaces", async () => {
    const { kv, file, proven } = commands();
    await kv(["put", "a", "1", "--receipt", file]);
    expect(await kv(["put", "a", "2", "--receipt", file])).toMatchObject({
      code: 0,
      err: expect.stringContaining("r.1"),
    });
    await kv(["put", "a", "3"]);
    await kv(["receipt", "a", "--file", file]);
    const revisions = [`${file}.1`, `${file}.2`, file].map((each) => proven(readFileSync(each, "utf8")).revision);
    expect(revisions).toEqual([1n, 2n, 3n]);
  });

  test("a delete's receipt shows the deletion, or the key's absence if it did not exist", async () => {
    const { kv, file, proven } = commands();
    expect((await kv(["delete", "a", "--receipt", file])).code).toBe(1);
    expect(proven()).toMatchObject({ kind: "keys", revision: 0n, entries: [] });
    for (const key of ["a", "p/1", "p/2"]) await kv(["put", key, "1"]);
    await kv(["delete", "a", "--receipt", file]);
    expect(proven()).toMatchObject({ kind: "changes", after: 3n, entries: [{ type: "delete", key: "a" }] });
    expect((await kv(["delete", "a", "--receipt", file])).code).toBe(1);
    expect(proven()).toMatchObject({ kind: "keys", revision: 4n, entries: [] });
    await kv(["delete", "--prefix", "p/", "--receipt", file]);
    expect(proven().entries).toMatchObject([{ key: "p/1" }, { key: "p/2" }]);
  });

  test("a transaction's receipt lists all its changes, and covers only the prefixes that it writes", async () => {
    const { kv, file, proven } = commands();
    const keys = ["a/", "z/"].flatMap((prefix) => Array.from({ length: 30 }, (_, at) => `${prefix}${10 + at}`));
    keys.push(`z/${"z".repeat(4_094)}`);
    const { code } = await kv(
      ["txn", "--receipt", file],
      `get m\ndelete n\n${keys.map((key) => `put ${key} v\n`).join("")}`,
    );
    expect([code, proven().entries.map(({ key }) => key)]).toEqual([0, keys]);
    expect(proven().ranges.every(({ from, to }) => from[0] === to?.[0] && from[1] === to?.[1])).toBe(true);
    const inner = { type: "txn", do: [{ type: "delete", prefix: "a/1" }] };
    await kv(["txn", "--receipt", file], JSON.stringify({ do: [inner] }));
    expect(proven().entries.map(({ type }) => type)).toEqual(Array(10).fill("delete"));
  });

  test("the receipt of a transaction that changes nothing shows the current state of its keys", async () => {
    const { kv, file, proven } = commands();
    await kv(["put", "a", "1"]);
    expect((await kv(["txn", "--receipt", file], "if a missing\nput a 2\nelse\nget a\ndelete b\n")).code).toBe(4);
    expect(proven()).toMatchObject({ kind: "keys", entries: [{ key: "a", value: "1" }] });
    expect(proven().get("b")).toBe(null);
  });

  test("the receipt of a transaction that changes nothing reveals only the values that it read", async () => {
    const { kv, file, proven } = commands();
    for (const key of ["compared", "counted/1", "listed/1", "read"]) await kv(["put", key, `of ${key}`]);
    const revealed = () =>
      [...readFileSync(file, "utf8").matchAll(/^value (.*)$/gm)].map(([, value = ""]) => atob(value));
    expect((await kv(["txn", "--receipt", file], "if compared exists\ndelete none\n")).code).toBe(0);
    expect([proven().entries.map(({ key }) => key), revealed()]).toEqual([["compared"], []]);
    expect((await kv(["verify", file])).code).toBe(0);
    expect((await kv(["txn", "--receipt", file], "if compared missing\nget compared\nelse\nget read\n")).code).toBe(4);
    expect(revealed()).toEqual(["of read"]);
    const reads = [
      { type: "count", prefix: "counted/" },
      { type: "txn", do: [{ type: "range", prefix: "listed/" }] },
    ];
    rmSync(file);
    expect(await kv(["txn", "--receipt", file], JSON.stringify({ do: reads }))).toMatchObject({ code: 0, err: "" });
    expect([proven().entries.length, revealed()]).toEqual([2, ["of listed/1"]]);
  });

  test("the write is not sent if the receipt file cannot be created", async () => {
    const { kv, cluster, file } = commands();
    const causes = {
      [folder.in("missing/r")]: "no such file or directory",
      [folder.in("cluster.json/r")]: "is a file, not a directory",
      [folder.path]: "is a directory",
      [`${file}/`]: "is a directory",
      [folder.in("client.key")]: "exists and is not a receipt",
      "-": "needs a file name",
    };
    for (const [name, cause] of Object.entries(causes)) {
      for (const write of [["put", "a", "1"], ["delete", "a"], ["txn"]]) {
        const { code, out, err } = await kv([...write, "--receipt", name], "put a 1\n");
        expect([code, out]).toEqual([2, ""]);
        expect(err).toMatch(new RegExp(`^kv: nothing was written.*${cause}`));
      }
    }
    expect(cluster.executed).toEqual([]);
  });

  test.each([
    ["below protocol level 6", { level: 5 }, "below level 6"],
    ["in crash mode", { mode: "cft", n: 3 }, "crash mode"],
  ] as const)(
    "the write is not sent if the cluster cannot sign receipts because it is %s",
    async (_, options, cause) => {
      const { kv, cluster, file } = commands(options);
      const { code, err } = await kv(["put", "a", "1", "--receipt", file]);
      expect([code, cluster.executed, existsSync(file)]).toEqual([4, [], false]);
      expect(err).toMatch(new RegExp(`^kv: nothing was written.*${cause}`));
    },
  );

  test("a failed condition creates no receipt, and saving through a symbolic link keeps the link", async () => {
    const { kv, file, proven } = commands();
    expect((await kv(["put", "a", "1", "--if-revision", "7", "--receipt", file])).code).toBe(4);
    expect(existsSync(file)).toBe(false);
    writeFileSync(file, "");
    symlinkSync(file, folder.in("link"));
    await kv(["put", "a", "1", "--receipt", folder.in("link")]);
    expect([proven().revision, lstatSync(folder.in("link")).isSymbolicLink()]).toEqual([1n, true]);
  });

  test("the error states that the write succeeded if only signing or saving the receipt fails", async () => {
    const { kv, cluster, file } = commands();
    for (const { id } of cluster.replicas) cluster.lies.set(id, declining("NOT_PERMITTED"));
    expect(await kv(["put", "a", "1", "--receipt", file])).toEqual({
      code: 3,
      out: "revision 1\n",
      err: expect.stringMatching(/^kv: the write was made at revision 1, so do not repeat it;.*right to read/),
    });
    cluster.lies.clear();
    mkdirSync(folder.in("sub"));
    cluster.onSign = () => rmSync(folder.in("sub"), { recursive: true, force: true });
    const { code, err } = await kv(["put", "a", "2", "--receipt", folder.in("sub/r")]);
    expect([code, existsSync(file)]).toEqual([3, false]);
    expect(err).toMatch(/the write was made at revision 2.*cannot write/);
  });
});
