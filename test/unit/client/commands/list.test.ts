/** `Kv.list` on the real executor, with the replicas' `childrenAt` and without it. */
import { describe, expect, test, vi } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import type { StoreCommandOf } from "../../../../protocol/store/store-commands.ts";
import { seeded } from "../../../simulation/random.ts";
import { LEVEL_8 } from "../../../support/levels.ts";
import { clientOf } from "../../service/rules/direct-client.ts";
import { only, Shared } from "../../service/rules/fixture.ts";
import { put, remove, txn } from "../../service/store/fixture.ts";

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

function holding(level: number, keys: readonly string[], value = "v"): Shared {
  const cluster = new Shared({ level });
  for (let at = 0; at < keys.length; at += 500)
    cluster.run(
      "alice",
      txn(
        [],
        keys.slice(at, at + 500).map((key) => put(key, value)),
      ),
    );
  return cluster;
}

describe("list", () => {
  const level = LEVEL_NEWEST;

  test("returns the same keys and folders as a full scan, for any prefix, delimiter, limit and revision", async () => {
    const random = seeded(1);
    const word = (length: number) => Array.from({ length }, () => random.pick([..."ab/.0"])).join("");
    const earlier = [...new Set(Array.from({ length: 600 }, () => word(1 + random.below(6))))].sort();
    const cluster = holding(
      level,
      earlier.map((key) => `n/${key}`),
    );
    const before = BigInt(cluster.executor.revision);
    const now = earlier.filter((_, at) => at % 3 !== 0 && (at < 100 || at >= 200));
    cluster.run(
      "alice",
      txn(
        [],
        earlier.filter((key) => !now.includes(key)).map((key) => remove(`n/${key}`)),
      ),
    );
    const kv = clientOf(cluster, "alice").namespace("n/");
    for (const [keys, revision] of [
      [now, undefined],
      [earlier, before],
    ] as const) {
      for (const delimiter of ["/", "ab"]) {
        for (const prefix of ["", "a", "a/", "/", "b/a/", "none"]) {
          const children = keys
            .filter((key) => key.startsWith(prefix))
            .map((key) => {
              const at = key.indexOf(delimiter, prefix.length);
              return at < 0 ? `key ${key}` : `folder ${key.slice(0, at + delimiter.length)}`;
            });
          for (const limit of [3, undefined]) {
            const listed = await all(kv.list({ prefix, delimiter, limit, revision, stamps: limit === 3 }));
            expect(listed.map(({ type, key }) => `${type} ${key}`)).toEqual([...new Set(children)].slice(0, limit));
          }
        }
      }
    }
  });
});

test.each([
  [1, 4_000, 1],
  [4, 1_000, 1],
  [100, 40, 1],
])("folders of %i keys, %i in all, take %i requests", async (size, folders, requests) => {
  const keys = Array.from({ length: size * folders }, (_, at) => `${Math.floor(at / size)}/${at}`);
  const kv = clientOf(holding(LEVEL_NEWEST, keys, "v".repeat(300)), "alice");
  const calls = vi.spyOn(kv.service, "ask");
  expect(await all(kv.list())).toHaveLength(folders);
  expect(calls.mock.calls).toHaveLength(requests);
});

test("folders continue on the next page when their names fill one", async () => {
  const keys = Array.from({ length: 400 }, (_, at) => `${`${at >> 1}`.padEnd(3_000, "x")}/${at}`);
  const listed = await all(clientOf(holding(LEVEL_NEWEST, keys), "alice").list());
  expect([listed.length, new Set(listed.map(({ key }) => key)).size]).toEqual([200, 200]);
});

test("a delimiter that is too long for the replicas works too", async () => {
  const delimiter = "-".repeat(33);
  const listed = await all(
    clientOf(holding(LEVEL_NEWEST, ["a", `b${delimiter}1`, `b${delimiter}2`]), "alice").list({ delimiter }),
  );
  expect(listed.map(({ key }) => key)).toEqual(["a", `b${delimiter}`]);
});

describe("childrenAt", () => {
  const command: StoreCommandOf<"childrenAt"> = {
    type: "childrenAt",
    from: utf8("a/"),
    to: utf8("a0"),
    revision: 0,
    limit: 0,
    keysOnly: false,
    prefixBytes: 2,
    delimiter: utf8("/"),
  };

  test("is no command below level 9, with or without stamps", () => {
    const cluster = new Shared({ level: LEVEL_8 });
    const unknown = cluster.run("alice", { type: "inheritance" });
    expect([cluster.run("alice", command), cluster.run("alice", { type: "stamped", command })]).toEqual([
      unknown,
      unknown,
    ]);
  });

  test("needs the right to read its range", () => {
    const cluster = new Shared();
    cluster.grant("narrow", only("a/b/"));
    expect(cluster.tries("narrow", command, { ...command, from: utf8("a/b/"), to: utf8("a/b0") })).toEqual([
      "NOT_PERMITTED",
      "pageAt",
    ]);
  });
});
