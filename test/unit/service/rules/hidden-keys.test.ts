/** No refusal or result names a key from the state that its client may not read (docs/internals/rules.md). */
import { describe, expect, test } from "vitest";
import { bytesOf } from "../../../../protocol/base/bytes.ts";
import { RANGE_DELETED_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { parseRefusal } from "../../../../protocol/store/refusal-messages.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_11, LEVEL_12 } from "../../../support/levels.ts";
import { deleteRange, type Plain, put, set, txn } from "../store/fixture.ts";
import { deletePrefix, type Granted, id, offer, only, rule, Shared } from "./fixture.ts";

const RULES = { ...rule("log/", "append"), ...rule("names/", "owned") };
const WRITES_ONLY: Granted = { read: [], write: [""] };

function shared(level: number, rights: Granted): Shared {
  const cluster = Shared.with(RULES, { level });
  cluster.grant("app", rights);
  cluster.name(id("app"), "bob/app");
  return cluster;
}

const parsed = ({ code, message }: Plain) => parseRefusal({ code: code as string, message: message as string });

function revocation(cluster: Shared, key: string): Plain {
  const lease = cluster.lease("app");
  expect(cluster.tries("bob", set(key, "v", { lease }))).toEqual(["written"]);
  cluster.apply(rule("late/", "append"));
  return cluster.run("app", { type: "revokeLease", id: lease });
}

function deletion(cluster: Shared, command: StoreCommand): Plain {
  const writes = [put("log/secret", "v"), put("names/secret", "v"), put(offer("names/secret"), "carol")];
  expect(cluster.tries("alice", ...writes)).toEqual(["written", "written", "written"]);
  cluster.apply(rule("secret/", "joint"));
  return cluster.run("app", command);
}

const REFUSALS: Readonly<Record<string, readonly [Granted, (cluster: Shared) => Plain]>> = {
  "revoking a lease with a key that it may not write": [only("app/"), (cluster) => revocation(cluster, "x/secret")],
  "revoking a lease with a key under a rule": [WRITES_ONLY, (cluster) => revocation(cluster, "late/secret")],
  "deleting a range under an append rule": [WRITES_ONLY, (cluster) => deletion(cluster, deletePrefix("log/"))],
  "deleting another party's keys in a transaction": [
    WRITES_ONLY,
    (cluster) => deletion(cluster, txn([], [deletePrefix("names/")])),
  ],
  "deleting a range of offers": [WRITES_ONLY, (cluster) => deletion(cluster, deletePrefix(offer("")))],
  "deleting a range of rules": [WRITES_ONLY, (cluster) => deletion(cluster, deletePrefix(".quorate/rule/s"))],
};

describe.each(Object.entries(REFUSALS))("the refusal of a client for %s", (_, [rights, refusalIn]) => {
  test("names no key that it may not read, and keeps its other details", () => {
    const [before, now] = [LEVEL_11, LEVEL_12].map((level) => refusalIn(shared(level, rights))) as [Plain, Plain];
    expect(before).toMatchObject({ code: "NOT_PERMITTED", message: expect.stringContaining("secret") });
    expect(now).toMatchObject({ code: "NOT_PERMITTED", message: expect.not.stringContaining("secret") });
    expect(parsed(now)).toEqual({ ...parsed(before), key: null });
  });

  test("names a key that it may read", () => {
    expect(parsed(refusalIn(shared(LEVEL_12, { ...rights, read: [""] }))).key).toContain("secret");
  });
});

test("a refused put still names the key that the client has sent", () => {
  const cluster = shared(LEVEL_12, WRITES_ONLY);
  cluster.run("app", put("log/a", "1"));
  expect(parsed(cluster.run("app", put("log/a", "2")))).toMatchObject({ reason: "taken", key: "log/a" });
});

describe("a deletion that stops before the end of its range", () => {
  const KEY_BYTES = 4_096;
  const MOST = RANGE_DELETED_BYTES_MAX / KEY_BYTES;
  const keyOf = (at: number): string => `k/${1_000 + at}`.padEnd(KEY_BYTES, ".");

  test.each([
    ["the next key, if the client may read it", LEVEL_12, only("k/"), keyOf(MOST)],
    ["the start of the range, if it may not", LEVEL_12, WRITES_ONLY, "k/"],
    ["the next key for any client below level 12", LEVEL_11, WRITES_ONLY, keyOf(MOST)],
  ])("continues at %s", (_, level, rights, next) => {
    const cluster = shared(level, rights);
    for (let at = 0; at <= MOST; at++) cluster.run("bob", put(keyOf(at), ""));
    expect(cluster.run("app", deletePrefix("k/"))).toMatchObject({ deleted: MOST, next });
    const rest = { ...deleteRange("", "k0"), from: bytesOf(next) };
    expect(cluster.run("app", rest)).toMatchObject({ deleted: 1, next: null });
  });
});
