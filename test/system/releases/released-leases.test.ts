// Tier: external
/** Level 6 protects the leases of the SDK of the level-5 release (docs/internals/store.md, "Lease ids"). */

import { expect, onTestFinished, test } from "vitest";
import { fromHex } from "../../../protocol/base/bytes.ts";
import { decodeStoreResult, encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { MISSING, RELEASE, releasedSdk, SKIPPED } from "../../support/released-package.ts";

test.skipIf(MISSING)(
  `after the lease of an old SDK's lock is revoked, another client cannot create a lease with the same id${SKIPPED}`,
  async () => {
    const cluster = await TestCluster.start(ANY_SIZE);
    const sdk = releasedSdk(RELEASE.v0_1_0_level5);
    const holder = await sdk.connect({ cluster: cluster.clusterPath });
    onTestFinished(() => holder.close());
    const other = await cluster.connect();
    const lease = await holder.lease(60);
    await holder.lock("report", { lease });
    expect(await holder.renewLease(lease)).toBe(60);
    await other.revokeLease(lease.id);
    const grant = encodeStoreCommand({ type: "grantLease", id: fromHex(lease.id), seconds: 3_600 });
    expect(decodeStoreResult(await other.service.invokeOrderedHashed(grant))).toMatchObject({ code: "LEASE_EXISTS" });
    await expect(holder.renewLease(lease)).rejects.toMatchObject({ code: "LEASE_NOT_FOUND" });
    await expect(holder.put("secret", "x", { lease })).rejects.toMatchObject({ code: "LEASE_NOT_FOUND" });
  },
);
