// Tier: system
/**
 * A cache with `owner: true` shows the owners that a read shows, also when they change without a write of their keys.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connectAdministration } from "../../../client/index.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { id, keyOf } from "../../unit/service/rules/fixture.ts";

test("a cache follows owners through a transfer, a renamed client and a new rule", { timeout: 300_000 }, async () => {
  const cluster = await TestCluster.start({ ...ANY_SIZE, clients: "listed" });
  const keyFile = (party: string): string => join(cluster.folder, `${party}.key`);
  const parties = ["alice", "bob"];
  const made = await Promise.all(parties.map((party) => cluster.kv(["admin-key", keyFile(party), "-o", "json"])));
  for (const [at, party] of parties.entries()) writeFileSync(`${keyFile(party)}.pub`, made[at]?.stdout ?? "");
  const both = [...parties.map((party) => `${keyFile(party)}.pub`), "--threshold", "2"];
  const first = ["--yes", "--admin-key", join(cluster.directory, "admin.key")];
  expect(await cluster.kv(["view", "set-administrators", ...both, ...first])).toMatchObject({ code: 0 });
  const administrators = parties.map(keyFile);
  const administration = await connectAdministration({
    cluster: cluster.clusterPath,
    timeoutMs: 60_000,
    administrators,
  });
  onTestFinished(() => administration.close());
  for (const [at, party] of parties.entries()) {
    await administration.grant({ keys: publicKeysBytes(keyOf(party)), read: [""], write: ["app/"] });
    for (const key of [JSON.parse(made[at]?.stdout ?? "").signKey, hex(id(party))])
      await administration.name(key, party);
  }
  const own = (prefix: string) =>
    cluster
      .kv(["rule", "set", prefix, "owned", "--shared", "--admin-key", ...administrators])
      .then(({ code, stderr }) => expect(code, stderr).toBe(0));
  await own("app/names/");
  const connected = async (party: string) => (await cluster.connect({ identity: keyOf(party) })).namespace("app/");
  const [alice, bob] = [await connected("alice"), await connected("bob")];
  for (const key of ["names/elm", "names/oak", "plain"]) await alice.put(key, "1");

  const cache = await alice.cache({ owner: true });
  const owners = () => Object.fromEntries([...cache].map(({ key, owner }) => [key, owner]));
  const told = new Set<string>();
  cache.onChange((changes) => {
    for (const { key, previous, entry } of changes) told.add(`${key}: ${previous?.owner} to ${entry?.owner}`);
  });
  expect(owners()).toEqual({ "names/elm": "alice", "names/oak": "alice", plain: null });

  await alice.offer("names/elm", "bob");
  await cache.waitFor((await bob.put("names/elm", "2")).revision, { timeoutMs: 60_000 });
  expect(cache.get("names/elm")).toEqual(await alice.get("names/elm", { owner: true }));

  await own("app/plain");
  await administration.name(hex(id("bob")), "alice/second");
  await expect.poll(owners).toEqual({ "names/elm": "alice", "names/oak": "alice", plain: "alice" });
  expect([...told].sort()).toEqual(["names/elm: alice to bob", "names/elm: bob to alice", "plain: null to alice"]);
  expect(JSON.parse(JSON.stringify(cache.get("plain")))).toMatchObject({ value: "1", owner: "alice" });
});
