// Tier: external
/** Values that level 6 allows and released clients cannot decode (docs/internals/store.md, "Large values"). */

import { expect, onTestFinished, test } from "vitest";
import { op } from "../../../client/index.ts";
import { VALUE_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { ANY_SIZE, TestCluster } from "../../support/cluster.ts";
import { MISSING, RELEASE, releasedSdk, SKIPPED } from "../../support/released-package.ts";

const UNREADABLE = { code: "DECODE_FAILED", message: expect.stringContaining("more than 1 MiB") };

test.skipIf(MISSING)(
  `the current SDK reads a value over 1 MiB, and older SDKs get a clear DECODE_FAILED error${SKIPPED}`,
  async () => {
    const cluster = await TestCluster.start(ANY_SIZE);
    const kv = await cluster.connect();
    const large = "x".repeat(VALUE_BYTES_MAX);
    await kv.put("small", "value");
    const { revision } = await kv.put("large", large);
    expect((await kv.get("large"))?.value === large).toBe(true);
    for await (const change of kv.watch({ key: "large", fromRevision: revision })) {
      expect(change.type === "put" && change.value === large).toBe(true);
      break;
    }
    const reads = Array.from({ length: 4 }, () => op.get("large"));
    expect(
      (
        await kv
          .txn()
          .do(op.put("with", "reads"), ...reads)
          .commit()
      ).results,
    ).toHaveLength(5);

    for (const release of [RELEASE.v0_1_0_level0, RELEASE.v0_1_0_level5] as const) {
      const sdk = releasedSdk(release);
      const old = await sdk.connect({ cluster: cluster.clusterPath, timeoutMs: 60_000 });
      onTestFinished(() => old.close());
      const [refused, small] = await Promise.allSettled([old.get("large"), old.get("small")]);
      expect(refused).toMatchObject({ reason: UNREADABLE });
      expect(small).toMatchObject({ value: { value: "value" } });
      await expect(old.get("large", { ordered: true })).rejects.toMatchObject(UNREADABLE);
      await expect(old.page({ prefix: "l" })).rejects.toMatchObject(UNREADABLE);
      expect((await old.page({ prefix: "l", keysOnly: true })).entries).toHaveLength(1);
      if (release === RELEASE.v0_1_0_level0) continue;
      await expect(old.history("large").next()).rejects.toMatchObject(UNREADABLE);
      await expect(old.txn().do(sdk.op.get("large")).commit()).rejects.toMatchObject(UNREADABLE);
      await expect(old.watch({ key: "large", fromRevision: revision }).next()).rejects.toMatchObject(UNREADABLE);
      const keys = old.watch({ key: "large", fromRevision: revision, keysOnly: true });
      expect((await keys.next()).value).toMatchObject({ key: "large" });
      await keys.return();
      const other = old.watch({ key: "small", fromRevision: 1n });
      expect((await other.next()).value).toMatchObject({ value: "value" });
      await other.return();
    }
  },
);
