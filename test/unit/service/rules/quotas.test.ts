// Tier: slow-unit
/** docs/internals/rules.md, "Quotas", and the texts of refusals. */
import { describe, expect, test } from "vitest";
import { bytesOf, EMPTY, hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { FRAME_BYTES_MAX, KEY_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { encodeJointWrite } from "../../../../protocol/governance/joint-write.ts";
import { decodeResults } from "../../../../protocol/store/commands.ts";
import { keyText } from "../../../../protocol/store/refusal-text.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { viewWith } from "../fixtures.ts";
import { get, put, remove, txn } from "../store/fixture.ts";
import {
  administratorOf,
  deletePrefix,
  id,
  LONER,
  only,
  outcome,
  PARTIES,
  quota,
  resultsIn,
  rule,
  Shared,
} from "./fixture.ts";

const FULL = "QUOTA_EXCEEDED";
/** The weight of a one-byte key. */
const KEY_WEIGHT = 8 * 257;

test("a quota is enforced to the byte, and never blocks deleting or shrinking a party's own keys", () => {
  const cluster = Shared.with(quota("bob", KEY_WEIGHT + 3));
  expect(cluster.tries("bob", put("a", "1234"), put("a", "123"), put("b", ""))).toEqual([FULL, "written", FULL]);
  cluster.apply(quota("bob", 0));
  const swap = txn([], [remove("a"), put("b", "12")]);
  expect(cluster.tries("bob", put("a", "12"), put("a", "123"), swap)).toEqual(["written", FULL, "txn"]);
  cluster.run(LONER, put("c", "large enough"));
  const foreign = [put("c", ""), txn([], [remove("c"), put("d", "")])];
  expect(cluster.tries("bob", ...foreign, remove("b"))).toEqual([FULL, FULL, "deleted"]);
  expect(cluster.usage("bob")?.used).toBe(0);
});

test("with a default party quota, a client that belongs to no party can delete keys but not put them", () => {
  const cluster = Shared.with({ ...quota("*", 1e6), k: "v" });
  expect(cluster.tries(LONER, put("k", ""), remove("k"))).toEqual([FULL, "deleted"]);
});

describe("with a default party quota, a full revision history", () => {
  const flood = (cluster: Shared, client: string): string[] =>
    cluster.tries(client, ...Array.from({ length: 25 }, () => put("k", "v")));
  const written = (outcomes: string[]): number => outcomes.filter((each) => each === "written").length;
  const small = (seconds = 3_600) => Shared.with(quota("*", 1e6), { history: { seconds, changes: 20, bytes: 1e6 } });

  test("refuses a party's puts beyond its share, but accepts deletes and other parties' puts", () => {
    const cluster = small();
    expect([written(flood(cluster, "bob")), written(flood(cluster, "alice"))]).toEqual([20, 5]);
    cluster.restart();
    expect(cluster.tries("bob", put("k", "v"), remove("k"))).toEqual(["HISTORY_FULL", "deleted"]);
  });

  test.each([
    [3_600, 310_000],
    [60, 70_000],
  ])("with a retention of %i s schedules a trim, and accepts puts again from exactly that time", (seconds, afterMs) => {
    const cluster = small(seconds);
    flood(cluster, "bob");
    const wakeMs = cluster.nowMs + afterMs;
    expect(cluster.executor.wakeMs).toBe(wakeMs);
    cluster.nowMs = wakeMs - 1;
    expect([...cluster.tries("bob", put("k", "v")), cluster.executor.history?.compacted]).toEqual(["HISTORY_FULL", 0]);
    cluster.nowMs = wakeMs;
    expect(cluster.tries("bob", put("k", "v"))).toEqual(["written"]);
    expect(cluster.executor.history?.compacted).toBeGreaterThan(0);
    expect(cluster.executor.wakeMs).toBeGreaterThan(wakeMs);
  });

  test("can be compacted by a joint (administrator-approved) write, which unblocks puts", () => {
    const cluster = small();
    flood(cluster, "bob");
    const compact = encodeJointWrite({ type: "compact", revision: cluster.executor.revision });
    const times = { number: cluster.nowMs * 1_000, notAfterMs: cluster.nowMs + 1_000 };
    expect(outcome(cluster.submit(cluster.requestOf({ type: "apply", ...times, body: compact })))).toBe("executed");
    cluster.wait(40);
    expect([cluster.usage("bob")?.changes, ...cluster.tries("bob", put("k", "v"))]).toEqual([0, "written"]);
  });

  test("stops refusing puts once the default quota is deleted", () => {
    const cluster = small();
    flood(cluster, "bob");
    cluster.apply({ ...quota("*", null), ...quota("bob", 1e6) });
    expect([written(flood(cluster, "bob")), cluster.executor.wakeMs]).toEqual([25, cluster.nowMs + 40_000]);
  });
});

describe("the error message of a command refused by rights, rules or quotas", () => {
  const bob = `client bob (${hex(id("bob")).slice(0, 8)})`;

  test("names the client, the key, and the rule or the missing right", () => {
    const cluster = Shared.with({ ...rule("n/", "owned shared"), ...quota("bob", 10) });
    cluster.run("alice", put("n/é\n", "a"));
    cluster.grant("bob", only("bob/"));
    const commands = [remove("n/é\n"), put("n/x", "1"), get("x"), deletePrefix("alice/")];
    expect(commands.map((command) => cluster.run("bob", command).message)).toEqual([
      `${bob} may not delete "n/é\\x0a" (rule owned for "n/"): it belongs to alice`,
      `${bob} may not write "n/x": party bob uses 0 of its quota of 10 bytes, and this needs 2073 more; delete keys, or propose a higher quota with kv rule quota`,
      `${bob} has no right to read "x"; kv whoami shows its rights`,
      `${bob} has no right to write all keys under "alice/"; kv whoami shows its rights`,
    ]);
  });

  test.each([
    ["shows a key of 100 characters in full", "k".repeat(100), `"${"k".repeat(100)}"`],
    ["truncates a long key without splitting an emoji", `${"k".repeat(99)}😀`, `"${"k".repeat(99)}"...`],
    [
      "truncates a long key without splitting an escaped newline",
      `${"k".repeat(95)}\\\n`,
      `"${"k".repeat(95)}\\\\"...`,
    ],
    ["truncates a long key without splitting a Unicode escape", "\u202e".repeat(17), `"${"\\u202e".repeat(16)}"...`],
  ])("%s", (_, key, shown) => {
    expect(keyText(latin1(utf8(key)))).toBe(shown);
  });

  test("keeps the wording of older releases at protocol level 6", () => {
    const cluster = new Shared({ level: 6 });
    cluster.grant("bob", only("bob/"));
    expect(cluster.run("bob", get("x")).message).toMatch(/^this client has no right to these keys/);
  });

  test("stays within its size limit with the longest names and keys, even in a reply that is already full", () => {
    const party = "p".repeat(32);
    const prefix = "語".repeat(85);
    const cluster = Shared.with({ ...rule(prefix, "owned"), ...quota("*", 0) });
    cluster.name(latin1(administratorOf("bob")), party);
    cluster.name(id("bob"), `${party}/${party}`);
    cluster.name(id("carol"), `${"q".repeat(32)}/${party}`);
    cluster.grant("bob", { read: ["x"] });
    const key = prefix + "語".repeat(1_000);
    const range = { from: new Uint8Array(2 * KEY_BYTES_MAX), to: bytesOf("\x01".repeat(KEY_BYTES_MAX)) };
    const commands: StoreCommand[] = [put(key, ""), { type: "count", ...range, revision: 0 }];
    expect([...cluster.tries("bob", ...commands), ...cluster.tries("carol", put(key, ""))]).toEqual([
      FULL,
      "NOT_PERMITTED",
      "NOT_PERMITTED",
    ]);
    const fill = Array.from({ length: 4 }, () => ({ type: "noop", replyBytes: 1 << 20, payload: EMPTY }) as const);
    const reply = cluster.one(cluster.requestBy("bob", ...fill, ...commands, { type: "whoami" }, { type: "rules" }));
    expect(resultsIn(reply).slice(4).map(outcome)).toEqual([FULL, "NOT_PERMITTED", "BUSY", "NOT_PERMITTED"]);
    for (const result of decodeResults(reply.result ?? EMPTY).slice(4)) expect(result.length).toBeLessThanOrEqual(192);
    expect(reply.result?.length).toBeLessThan(FRAME_BYTES_MAX);
  });
});

test("with a default party quota, each party is limited to an equal share of the cluster's maximum number of leases", () => {
  const others = Array.from({ length: 12 }, (_, at) => `party-${at}`);
  const parties = [...PARTIES, ...others];
  const names = parties.flatMap((name) => [administratorOf(name), bytesOf(id(name))].map((key) => ({ key, name })));
  const cluster = new Shared({ names }, { view: viewWith(parties.map(administratorOf).sort(Buffer.compare)) });
  cluster.apply(quota("*", 2 ** 40));
  const grants = Array.from({ length: 9_000 }, () => ({ type: "grantLease", id: null, seconds: 60 }) as const);
  for (let request = 0; request < 7; request++) cluster.one(cluster.requestBy("alice", ...grants), cluster.nowMs);
  expect(cluster.usage("alice")?.leases).toBe(1_000_000 / 16);
});
