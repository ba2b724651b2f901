/** The cache and the signed values of examples/recipes/ with real replicas. The other recipes are in recipes-under-faults.test.ts. */
import { expect, test } from "vitest";
import { type Kv, newIdentity, op } from "../../../client/index.ts";
import { Cache } from "../../../examples/recipes/cache.ts";
import { getSigned, putSigned } from "../../../examples/recipes/signed-values.ts";
import { FAILOVER, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { random } from "../../support/random.ts";
import { variants } from "../../support/soak.ts";

/** Random writes, deletions and transactions on a few keys, until `stop` is called. */
function randomWrites(kv: Kv<string>): { stop(): Promise<void> } {
  let stopped = false;
  const key = (): string => `cache/${Math.floor(random() * 30)}`;
  const write = async (): Promise<void> => {
    for (let count = 0; !stopped; count++) {
      const [one, other] = [key(), key()];
      if (count % 3 === 0) await kv.delete(one);
      else if (count % 3 === 1 || one === other) await kv.put(one, `${count}`);
      else
        await kv
          .txn()
          .do(op.put(one, `${count}`), op.delete(other))
          .commit();
      await kv.put("elsewhere", `${count}`);
    }
  };
  const writers = Promise.all([write(), write(), write()]);
  // Only `stop` reports a failure, so that a test that ends early fails for its own reason.
  writers.catch(() => undefined);
  return {
    async stop() {
      stopped = true;
      await writers;
    },
  };
}

test("a cache that follows a watch equals the store at every revision, while a replica is killed and started again", async () => {
  const cluster = await TestCluster.start(FAILOVER);
  const kv = await cluster.connect();
  const writes = randomWrites(await cluster.connect());
  // A store without any write has no revision to read.
  await kv.put("cache/first", "");
  const cache = new Cache(kv, "cache/");
  await cache.load();
  const seen = new Map([[cache.revision, new Map(cache.entries)]]);
  const stop = new AbortController();
  // The changes of one revision come one after the other, so the last copy counts.
  const changed = (): void => void seen.set(cache.revision, new Map(cache.entries));
  const following = cache.follow({ signal: stop.signal, changed }).catch((error: unknown) => error);
  const progress = async (): Promise<void> => {
    const target = seen.size + 50;
    await eventually(() => seen.size >= target);
  };
  await progress();
  for (const replica of variants([1], [0])) {
    await cluster.kill(replica, "SIGKILL");
    await progress();
    await cluster.startOne(replica);
    await cluster.isBack(replica);
    await progress();
  }
  await writes.stop();
  const { revision } = await kv.put("cache/last", "");
  await eventually(() => cache.revision === revision);
  stop.abort();
  expect(await following).toMatchObject({ code: "ABORTED" });

  for (const [revision, entries] of seen) {
    const stored = new Map<string, string>();
    for await (const { key, value } of kv.range({ prefix: "cache/", revision })) stored.set(key, value);
    expect(new Map([...entries].sort()), `at revision ${revision}`).toEqual(new Map([...stored].sort()));
  }
});

test("a signed value is accepted only from its writer, for its key, its cluster and its version", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  const by = { genesis: "ab".repeat(32), identity: newIdentity() };
  const kv = await cluster.connect({ identity: by.identity });
  const read = (key: string, genesis = by.genesis) => getSigned(kv, genesis, key);
  const stored = async (): Promise<string> => (await kv.get("motd"))?.value ?? "";
  expect(await read("motd")).toBeNull();
  const first = await putSigned(kv, by, "motd", "");
  const creation = await stored();
  expect(await read("motd")).toEqual({ value: "", signer: kv.clientId, replaces: 0n });
  await putSigned(kv, by, "motd", "grüße\n\n— two");
  const second = await stored();
  expect(await read("motd")).toEqual({ value: "grüße\n\n— two", signer: kv.clientId, replaces: first });
  await expect(read("motd", "cd".repeat(32))).rejects.toThrow("the signature is not for");

  // Lying replicas can write in the client's name, as these puts do, but they have only its old signatures.
  const forgeries = [
    ["motd", creation, "signed for another version"],
    ["motd", second, "signed for another version"],
    ["motd", second.replace(/^value .*/m, "value ZXZpbA=="), "the signature is not for"],
    ["motd", "plain", "not a signed note"],
    ["other", creation, "the signature is not for"],
  ] as const;
  for (const [key, value, why] of forgeries) {
    await kv.put(key, value);
    await expect(read(key)).rejects.toThrow(why);
  }
  await kv.delete("motd");
  await (await cluster.connect({ identity: newIdentity() })).put("motd", creation);
  await expect(read("motd")).rejects.toThrow("is not its signer");
});
