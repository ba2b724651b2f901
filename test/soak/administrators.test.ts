// Tier: system, soak only
/**
 * Replacing administrators on real processes (protocol section 7): the old key loses all authority, and the new keys
 * gain it.
 */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { FAILOVER, TestCluster } from "../support/cluster.ts";
import { freeBasePort } from "../support/ports.ts";

/** A new administrator's key file, and what its owner hands to the others. */
async function administrator(cluster: TestCluster, name: string): Promise<{ key: string; pub: string }> {
  const [key, pub] = [join(cluster.folder, `${name}.key`), join(cluster.folder, `${name}.pub`)];
  const made = await cluster.kv(["admin-key", key, "-o", "json"]);
  expect(made, made.stderr).toMatchObject({ code: 0 });
  writeFileSync(pub, made.stdout);
  return { key, pub };
}

test("a replaced administrator key is rejected, also after restarts and from a client that knows only the first view", async () => {
  const cluster = await TestCluster.start({ ...FAILOVER, clients: "listed" });
  const stolen = join(cluster.directory, "admin.key");
  const [alice, bob, carol] = await Promise.all(["alice", "bob", "carol"].map((name) => administrator(cluster, name)));
  if (!alice || !bob || !carol) throw new Error("three administrators");
  const as = (keys: readonly string[], ...args: string[]) =>
    cluster.kv([...args, "--timeout", "20s", "--admin-key", ...keys], { timeoutMs: 90_000 });
  const accepted = async (keys: readonly string[], ...args: string[]): Promise<void> => {
    const ended = await as(keys, ...args);
    expect(ended, ended.stderr).toMatchObject({ code: 0 });
  };
  const refused = async (keys: readonly string[]): Promise<void> => {
    for (const args of [
      ["client", "limit", "5000"],
      ["view", "set-f", "0", "--yes"],
    ]) {
      const ended = await as(keys, ...args);
      expect(ended.stderr).toMatch(/\[NOT_ADMINISTRATOR\]\n$/);
      expect(ended.code).toBe(4);
    }
  };

  const pubs = [alice, bob, carol].map(({ pub }) => pub);
  await accepted([stolen], "view", "set-administrators", ...pubs, "--threshold", "2", "--yes");
  const checked = async (): Promise<void> => {
    await refused([stolen]);
    expect(await as([stolen], "client", "list")).toMatchObject({
      code: 4,
      stderr: expect.stringContaining("not authorized"),
    });
    await refused([alice.key]);
    await accepted([alice.key], "client", "list");
  };
  await checked();

  // Two sign, each with a key that the other never sees.
  const order = join(cluster.folder, "order.json");
  const client = JSON.parse((await cluster.kv(["client-key", join(cluster.folder, "dora.key"), "-o", "json"])).stdout);
  await accepted([alice.key], "client", "grant", "--keys", client.keys, "--read", "a/", "--sign-only", order);
  const listed = () => as([alice.key, bob.key], "client", "list", "-o", "json").then(({ stdout }) => stdout);
  expect(await listed()).not.toContain(client.id);
  await accepted([bob.key], "sign", order, "--yes");
  expect(await listed()).toContain(client.id);

  // All replicas restart, and the client knows only the first view, which still lists the stolen key.
  await cluster.killAll("SIGKILL");
  await cluster.startAll();
  rmSync(`${cluster.clusterPath}.views`);
  await accepted([bob.key, carol.key], "client", "list");
  rmSync(`${cluster.clusterPath}.views`);
  await checked();

  // The new administrators invite and add a joining replica.
  const folder = join(cluster.folder, "joining");
  const init = ["init", "--join", "--dir", folder, "--base-port", `${await freeBasePort(1)}`];
  expect(await cluster.kv(init)).toMatchObject({ code: 0 });
  await cluster.startOne(4, { home: folder });
  await accepted([alice.key, bob.key], "view", "add", join(folder, "join.json"), "--name", "erin", "--yes");
  await cluster.kill(0, "SIGKILL");
  await checked();
}, 300_000);
