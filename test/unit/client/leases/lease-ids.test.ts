/** What the SDK does about the ids of leases, with the real service (docs/internals/store.md, "Lease ids"). */
import { expect, test } from "vitest";
import { fromHex, latin1 } from "../../../../protocol/base/bytes.ts";
import { isCounted } from "../../../../protocol/store/lease-ids.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { awaitResult, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

const grantOf = (id: string) => encodeStoreCommand({ type: "grantLease", id: fromHex(id), seconds: 30 });

test("the SDK chooses random lease ids below protocol level 6, and keeps doing so after the upgrade", async () => {
  let level: number = LEVEL_5;
  const { clock, kv } = await connectedToService(() => level);
  const ids = [(await awaitResult(clock, kv.lease(30))).id, (await awaitResult(clock, kv.lease(30))).id];
  level = LEVEL_6;
  ids.push((await awaitResult(clock, kv.lease(30))).id);
  expect(ids.filter((id) => isCounted(latin1(fromHex(id))))).toEqual([]);
  const listed = async () => {
    const all = [];
    for await (const { id } of kv.leases()) all.push(id);
    return all;
  };
  expect(await awaitResult(clock, listed())).toEqual(ids.sort());
});

test("below protocol level 6, a lock's abort signal fires if another client takes over its lease id", async () => {
  const { clock, cluster, kv } = await connectedToService(() => LEVEL_5);
  const other = await awaitResult(clock, opened(cluster, clock));
  const lease = await awaitResult(clock, kv.lease(30));
  const lock = await awaitResult(clock, kv.lock("report", { lease }));
  await clock.advance(40_000);
  expect(lock.signal.aborted).toBe(false);
  await awaitResult(clock, other.revokeLease(lease.id));
  await awaitResult(clock, other.service.invokeOrderedHashed(grantOf(lease.id)));
  await clock.advance(11_000);
  expect(lock.signal.aborted).toBe(true);
  expect(lease.signal.reason).toMatchObject({ message: expect.stringContaining("another client") });
});

test("from protocol level 6, kv.revokeLease revokes a lease whose id another client chose only if given that owner", async () => {
  let level: number = LEVEL_5;
  const { clock, cluster, kv } = await connectedToService(() => level);
  const other = await awaitResult(clock, opened(cluster, clock));
  const [id, owner] = ["00000000000000ff", other.clientId];
  await awaitResult(clock, other.service.invokeOrderedHashed(grantOf(id)));
  expect(await errorOf(clock, kv.revokeLease(id, { owner }))).toMatchObject({ code: "LEVEL_TOO_LOW" });
  level = LEVEL_6;
  expect(await errorOf(clock, kv.revokeLease(id))).toMatchObject({ code: "LEASE_NOT_FOUND" });
  expect(await errorOf(clock, kv.revokeLease(id, { owner: "bob" }))).toMatchObject({ code: "INVALID_ARGUMENT" });
  expect(await awaitResult(clock, kv.revokeLease(id, { owner }))).toMatchObject({ deleted: 0 });
});
