// Tier: component
/**
 * deploy/backup.sh keeps the newest good backups even if kv fails. A stub replaces kv; test/deploy uses the real one.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";

const SCRIPT = join(import.meta.dirname, "../../../deploy/backup.sh");
const ID = "0123456789abcdef";
const KV = `#!/bin/sh
case $2 in
  save) echo "$DAY" >"$3$KEPT_AS"; exit \${SAVE:-0} ;;
  verify) echo '{"revision":"'\${REVISION:-5}'"}'; [ "$3" = --former-view ] || exit \${VERIFY:-0} ;;
esac`;
let top: string;

beforeEach(() => {
  top = mkdtempSync(join(tmpdir(), "quorate-backup-"));
  for (const name of ["bin", "my backups"]) mkdirSync(join(top, name));
  writeFileSync(join(top, "bin/kv"), KV, { mode: 0o755 });
  writeFileSync(join(top, "bin/date"), '#!/bin/sh\necho "203001$DAY"T030000Z', { mode: 0o755 });
  writeFileSync(join(top, "cluster.json"), `{\n  "format": 1,\n  "clusterId": "${ID.repeat(4)}"\n}\n`);
});
afterEach(() => rmSync(top, { recursive: true, force: true }));

function backUp(day: number, env: Record<string, string> = {}, command = ["sh", SCRIPT, "my backups", "2"]) {
  const all = { PATH: `${top}/bin:${process.env.PATH}`, KV_CLUSTER: "cluster.json", DAY: String(day), ...env };
  return spawnSync(command[0] ?? "", command.slice(1), { cwd: top, env: all, encoding: "utf8" });
}

const inFolder = (name = ""): string => join(top, "my backups", ID, name);
const days = (): number[] =>
  readdirSync(inFolder())
    .filter((name) => name.endsWith(".qsnap"))
    .map((name) => Number(readFileSync(inFolder(name), "utf8")));

describe.skipIf(process.platform !== "linux")("the quorate-backup script", () => {
  test("keeps the newest backups and leaves other files alone", () => {
    backUp(11);
    writeFileSync(inFolder("by-hand.qsnap"), "1");
    for (const day of [12, 13]) expect(backUp(day)).toMatchObject({ status: 0, stderr: "" });
    expect(days()).toEqual([12, 13, 1]);
    expect(readdirSync(inFolder()).filter((name) => name.endsWith(".sha256"))).toHaveLength(2);
  });

  test.each<[string, Record<string, string>]>([
    ["save", { SAVE: "3" }],
    ["verify", { VERIFY: "2" }],
  ])("leaves the backups unchanged if kv snapshot %s fails", (_, failure) => {
    for (const day of [11, 12]) backUp(day);
    const before = readdirSync(inFolder());
    expect(backUp(13, failure).status).toBe(Number(Object.values(failure)[0]));
    expect(readdirSync(inFolder())).toEqual(before);
  });

  test("keeps each unconfirmed state outside the rotation, and never replaces or deletes it", () => {
    const unconfirmed = (day: number, state: string) => backUp(day, { SAVE: "3", KEPT_AS: `.${state}.unconfirmed` });
    for (const day of [11, 12]) backUp(day);
    const stderr = expect.stringContaining(inFolder("9-ab.unconfirmed"));
    expect(unconfirmed(13, "9-ab")).toMatchObject({ status: 3, stdout: "", stderr });
    unconfirmed(14, "9-ab");
    unconfirmed(15, "7-cd");
    backUp(16, { SAVE: "3" });
    expect(days()).toEqual([11, 12]);
    for (const day of [17, 18]) expect(backUp(day).status).toBe(0);
    const kept = ["9-ab", "7-cd"].map((state) => Number(readFileSync(inFolder(`${state}.unconfirmed`), "utf8")));
    expect([days(), kept]).toEqual([
      [17, 18],
      [13, 15],
    ]);
  });

  test("reports a damaged backup once and does not count it towards retention", () => {
    for (const day of [11, 12]) backUp(day);
    writeFileSync(inFolder("20300112T030000Z.qsnap"), "0");
    expect(backUp(13)).toMatchObject({ status: 1, stderr: expect.stringContaining("20300112T030000Z.qsnap") });
    expect(days()).toEqual([11, 13]);
    expect(backUp(14).status).toBe(0);
  });

  test("deletes nothing after the revision went back, until the operator removes the note", () => {
    for (const day of [11, 12]) backUp(day);
    const failed = { status: 1, stderr: expect.stringContaining("went back from revision 5 to 0") };
    expect(backUp(13, { REVISION: "0" })).toMatchObject(failed);
    expect(backUp(14, { REVISION: "9" })).toMatchObject(failed);
    expect(days()).toEqual([11, 12, 13, 14]);
    rmSync(inFolder("WRITES-LOST"));
    expect(backUp(15, { REVISION: "9" }).status).toBe(0);
    expect(days()).toEqual([14, 15]);
  });

  test("keeps the cluster file and its addresses if they are the copies in the backup folder", () => {
    writeFileSync(join(top, "cluster.json.addresses"), "addresses");
    backUp(11);
    expect(backUp(12, { KV_CLUSTER: inFolder("cluster.json") }).status).toBe(0);
    for (const name of ["cluster.json", "cluster.json.addresses"])
      expect(readFileSync(inFolder(name))).toEqual(readFileSync(join(top, name)));
  });

  test("does not replace the copy of the cluster file with one that kv rejects", () => {
    backUp(11);
    const good = readFileSync(inFolder("cluster.json"), "utf8");
    writeFileSync(join(top, "cluster.json"), good.slice(0, -3));
    expect(backUp(12, { SAVE: "2" }).status).toBe(2);
    expect(readFileSync(inFolder("cluster.json"), "utf8")).toBe(good);
  });

  test("names no key file if KV_IDENTITY or KV_IDENTITY_DATA is set, even if it is empty", () => {
    writeFileSync(join(top, "bin/kv"), KV.replace("case", '[ -z "$KV_IDENTITY" ] || exit 2\ncase'));
    expect([backUp(11).status, backUp(12, { KV_IDENTITY_DATA: "{}" }).status]).toEqual([2, 0]);
    expect(backUp(13, { KV_IDENTITY: "" }).status).toBe(0);
  });

  test("ignores CDPATH", () => {
    backUp(11, { CDPATH: "." });
    expect(days()).toEqual([11]);
  });

  test("accepts variables from a .env file with CRLF", () => {
    expect(backUp(11, { KV_CLUSTER: "cluster.json \r" })).toMatchObject({ status: 0, stderr: "" });
    expect(days()).toEqual([11]);
  });

  test("neither counts nor deletes backups that are dated in the future", () => {
    for (const day of [21, 22, 11, 12, 13]) backUp(day);
    expect(days()).toEqual([12, 13, 21, 22]);
  });

  test("rotates although its output is a closed pipe", () => {
    for (const day of [11, 12]) backUp(day);
    const closed = `mkfifo pipe; exec 3<>pipe 4>pipe 3<&-; sh '${SCRIPT}' 'my backups' 2 >&4`;
    expect([backUp(13, {}, ["sh", "-c", closed]).status, days()]).toEqual([0, [12, 13]]);
  });

  test("does not count another cluster's backups towards retention, and reads a UTF-16 cluster file", () => {
    backUp(11);
    const text = `\ufeff{\r\n"clusterId": "${"F".repeat(64)}"\r\n}`;
    writeFileSync(join(top, "cluster.json"), Buffer.from(text, "utf16le"));
    for (const day of [12, 13]) expect(backUp(day).stdout).toContain("/ffffffffffffffff/");
    expect(days()).toEqual([11]);
  });

  test("refuses to run concurrently with another backup", () => {
    backUp(11);
    const second = backUp(12, {}, ["flock", inFolder(".lock"), "sh", SCRIPT, "my backups", "1"]);
    expect(second).toMatchObject({ status: 1, stderr: expect.stringContaining("another run") });
    expect(days()).toEqual([11]);
  });

  test.each([
    ["a request to keep 0 backups", ["my backups", "0"], {}, /KEEP must be/],
    ["a call without the number of backups to keep", ["my backups"], {}, /usage/],
    ["a backup directory that does not exist", ["unmounted", "2"], {}, /the directory unmounted does not exist/],
    ["an empty KV_CLUSTER", ["my backups", "2"], { KV_CLUSTER: "" }, /KV_CLUSTER must name/],
    [
      "a KV_CLUSTER that is not a cluster file",
      ["my backups", "2"],
      { KV_CLUSTER: "bin/kv" },
      /not a valid cluster\.json/,
    ],
  ])("rejects %s with exit code 2", (_, args, env, why) => {
    expect(backUp(11, env, ["sh", SCRIPT, ...args])).toMatchObject({ status: 2, stderr: expect.stringMatching(why) });
    expect(readdirSync(join(top, "my backups"))).toEqual([]);
  });
});
