// Tier: simulation
/** The option `ttl` of a put, in whole clusters (docs/internals/store.md, "Keys with a TTL"). */
import { expect, test } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import { fromHex } from "../../../protocol/base/bytes.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

async function leasesOf(kv: Kv<string>) {
  const leases = [];
  for await (const lease of kv.leases()) leases.push(lease);
  return leases;
}

test.each([5, 100])("a key with a TTL of %i s expires on time after its writer disconnects", async (ttl) => {
  const world = new FaultFreeWorld({});
  await world.play(200, async () => {
    const [writer, reader] = [await world.connect("writer", 0), await world.connect("reader", 1)];
    const sinceUs = world.nowUs;
    const { revision } = await writer.put("k", "v", { ttl });
    await writer.close();
    await reader.watch({ key: "k", fromRevision: revision + 1n }).next();
    const seconds = (world.nowUs - sinceUs) / SECOND_US;
    expect(seconds).toBeGreaterThanOrEqual(ttl);
    expect(seconds).toBeLessThan(ttl + ttl / 32 + 2);
  });
});

test("puts with nearly equal expiry share a lease, also across connections with the same key", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const connections = [await world.connect("writer", 0), await world.connect("writer", 1)];
    const [kv] = connections as [Kv<string>];
    for (const each of connections)
      await Promise.all(
        Array.from({ length: 100 }, (_, index) => each.put(`k/${index}`, "v", { ttl: 3_600 + (index % 10) })),
      );
    expect((await leasesOf(kv)).length).toBeLessThanOrEqual(2);
  });
});

test("a put with a TTL gets a new lease if the shared lease was revoked and another client took its id", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const [kv, other] = [await world.connect("writer", 0), await world.connect("other", 1)];
    const ttl = 30 * 86_400;
    await kv.put("a", "v", { ttl });
    const id = (await leasesOf(kv))[0]?.id ?? "";
    await kv.revokeLease(id, { owner: kv.clientId });
    await other.service.invokeOrdered(encodeStoreCommand({ type: "grantLease", id: fromHex(id), seconds: 5 }));
    await kv.put("b", "v", { ttl });
    await world.scheduler.sleep(10 * SECOND_US);
    expect(await kv.getMany(["a", "b"])).toMatchObject([null, { value: "v" }]);
    expect(await leasesOf(kv)).toMatchObject([{ owner: kv.clientId }]);
  });
});

test("an invalid put with a TTL is rejected before a lease is granted", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const kv = await world.connect("writer", 0);
    for (const options of [{ ttl: 4 }, { ttl: 7.5 }, { ttl: 60, lease: "0000000000000001" }])
      await expect(kv.put("k", "v", options)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    await expect(kv.put("", "v", { ttl: 60 })).rejects.toMatchObject({ code: "KEY_EMPTY" });
    expect(await leasesOf(kv)).toEqual([]);
  });
});
