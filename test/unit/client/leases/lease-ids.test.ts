/** What the SDK does about the ids of leases, with the real service (docs/internals/store.md, "Lease ids"). */
import { expect, test } from "vitest";
import { fromHex, latin1 } from "../../../../protocol/base/bytes.ts";
import { isCounted } from "../../../../protocol/store/lease-ids.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { HARDENING_LEVEL, SPEED_LEVEL } from "../../../support/levels.ts";
import { answerOf, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

const grantOf = (id: string) => encodeStoreCommand({ type: "grantLease", id: fromHex(id), seconds: 30 });

test("below level 6 the SDK chooses ids that nobody can guess, and goes on after the raise", async () => {
  let level: number = SPEED_LEVEL;
  const { clock, kv } = await connectedToService(() => level);
  const ids = [(await answerOf(clock, kv.lease(30))).id, (await answerOf(clock, kv.lease(30))).id];
  level = HARDENING_LEVEL;
  ids.push((await answerOf(clock, kv.lease(30))).id);
  expect(ids.filter((id) => isCounted(latin1(fromHex(id))))).toEqual([]);
  const listed = async () => {
    const all = [];
    for await (const { id } of kv.leases()) all.push(id);
    return all;
  };
  expect(await answerOf(clock, listed())).toEqual(ids.sort());
});

test("below level 6 the holder of a lock learns that another client has taken the id of its lease", async () => {
  const { clock, cluster, kv } = await connectedToService(() => SPEED_LEVEL);
  const other = await answerOf(clock, opened(cluster, clock));
  const lease = await answerOf(clock, kv.lease(30));
  const lock = await answerOf(clock, kv.lock("report", { lease }));
  await clock.advance(40_000);
  expect(lock.signal.aborted).toBe(false);
  await answerOf(clock, other.revokeLease(lease.id));
  await answerOf(clock, other.service.invokeOrderedHashed(grantOf(lease.id)));
  await clock.advance(11_000);
  expect(lock.signal.aborted).toBe(true);
  expect(lease.signal.reason).toMatchObject({ message: expect.stringContaining("another client") });
});

test("a lease whose id another client chose is revoked by naming its owner", async () => {
  let level: number = SPEED_LEVEL;
  const { clock, cluster, kv } = await connectedToService(() => level);
  const other = await answerOf(clock, opened(cluster, clock));
  const [id, owner] = ["00000000000000ff", other.clientId];
  await answerOf(clock, other.service.invokeOrderedHashed(grantOf(id)));
  expect(await errorOf(clock, kv.revokeLease(id, { owner }))).toMatchObject({ code: "LEVEL_TOO_LOW" });
  level = HARDENING_LEVEL;
  expect(await errorOf(clock, kv.revokeLease(id))).toMatchObject({ code: "LEASE_NOT_FOUND" });
  expect(await errorOf(clock, kv.revokeLease(id, { owner: "bob" }))).toMatchObject({ code: "INVALID_ARGUMENT" });
  expect(await answerOf(clock, kv.revokeLease(id, { owner }))).toMatchObject({ deleted: 0 });
});
