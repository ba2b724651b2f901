/** What the SDK does about the ids of leases, with the real service (docs/internals/store.md, "Lease ids"). */
import { expect, test } from "vitest";
import { fromHex, latin1 } from "../../../../protocol/base/bytes.ts";
import { isCounted } from "../../../../protocol/store/lease-ids.ts";
import { encodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_5, LEVEL_6 } from "../../../support/levels.ts";
import { awaitResult, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

const grantOf = (id: string) => encodeStoreCommand({ type: "grantLease", id: fromHex(id), seconds: 30 });

test("the SDK refuses a lease whose id another client could guess, as below protocol level 6", async () => {
  let level: number = LEVEL_5;
  const { clock, kv } = await connectedToService(() => level);
  expect(await errorOf(clock, kv.lease(30))).toMatchObject({ code: "LEVEL_TOO_LOW", detail: { needed: LEVEL_6 } });
  level = LEVEL_6;
  expect(isCounted(latin1(fromHex((await awaitResult(clock, kv.lease(30))).id)))).toBe(false);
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
