// Tier: external
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import * as today from "../../../client/index.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { TestCluster } from "../../support/cluster.ts";
import { SAMPLES } from "../../support/released-cache.ts";
import { MISSING, RELEASE, releasedPrograms, releasedSdk, SKIPPED } from "../../support/released-package.ts";
import { variants } from "../../support/soak.ts";
import { storedCluster } from "./old-data.ts";

const keyOf = (cluster: TestCluster, party: number, key: string): string => join(cluster.home(party), key);
const filesOf = (cluster: TestCluster, party: number, key: string) => ({
  cluster: cluster.clusterPath,
  identity: keyOf(cluster, party, key),
  timeoutMs: 60_000,
});

/** The main clients of three parties. */
async function connectParties(cluster: TestCluster, sdk: typeof today) {
  const connect = (party: number) => sdk.connect(filesOf(cluster, party, "client.key"));
  const all = await Promise.all([connect(0), connect(1), connect(2)]);
  const [p0, p1, p2] = all;
  const close = async () => void (await Promise.all(all.map((kv) => kv.close())));
  onTestFinished(close);
  const ownersAndRights = async () => ({
    rights: (await Promise.all(all.map((kv) => kv.whoami()))).map(({ usage: _, ...me }) => me),
    theft: await p0.put("names/oak", "stolen").catch((error: Error) => error.message),
    ownedByP1: (await p1.whoami()).usage.keys,
  });
  return { p2, ownersAndRights, close };
}

/** Three parties approve a proposal. */
async function agree(
  cluster: TestCluster,
  sdk: typeof today,
  change: Parameters<today.Governance["propose"]>[0],
  options = {},
) {
  const connect = (party: number) => sdk.connectGovernance(filesOf(cluster, party, "admin.key"));
  const [first, ...others] = await Promise.all([connect(0), connect(1), connect(2)]);
  try {
    let info = await first.propose(change, options);
    for (const other of others) info = await other.approve(info.id, options);
    expect(info.state).toBe("done");
  } finally {
    await Promise.all([first, ...others].map((each) => each.close()));
  }
}

test.skipIf(MISSING || SAMPLES.missing).for(variants(["bft"], ["cft"]))(
  `in %s mode, key owners and rights survive an upgrade from protocol level 7, and a party over its new history limit can still delete${SKIPPED}${SAMPLES.skipped}`,
  { timeout: 600_000 },
  async (mode) => {
    const cluster = await storedCluster(RELEASE.v0_3_0, mode);
    const sdk = releasedSdk(RELEASE.v0_3_0);
    await cluster.startAll(() => ({ program: releasedPrograms(RELEASE.v0_3_0).server }));
    const old = await connectParties(cluster, sdk);
    await agree(cluster, sdk, { type: "quota", party: "p2", bytes: 8 * 2 ** 20 });
    for (let round = 0; round < 3; round++) {
      const keys = Array.from({ length: 200 }, (_, at) => `p2/churn/${round}/${at}`.padEnd(4_000, "x"));
      await old.p2
        .txn()
        .do(...keys.map((key) => sdk.op.put(key, "")))
        .commit();
      await old.p2.deletePrefix("p2/churn/");
    }
    await old.p2.put("p2/kept", "1");
    const before = await old.ownersAndRights();
    expect(before.theft).toContain("it belongs to p1");
    await old.close();

    await cluster.killAll("SIGTERM");
    await cluster.startAll();
    const options = ["--timeout", "60s", "--admin-key", keyOf(cluster, 0, "admin.key")];
    const plan = await cluster.kv(["view", "upgrade", "--dry-run", ...options]);
    expect(plan.stdout, plan.stderr).toMatch(
      /the history of all parties will lose up to \d+ of its \d+ changes.* for p2 exceed/,
    );
    expect(plan.stdout).toContain("--force");
    // The risk's remedy is available before the upgrade. p2 does not get it.
    await agree(cluster, today, { type: "quota", party: "p1", bytes: 2 ** 31 });
    await expect(agree(cluster, today, { type: "upgrade" })).rejects.toThrow(/history of all parties/);
    await agree(cluster, today, { type: "upgrade" }, { force: true });
    for (const id of cluster.ids) await cluster.reports(id, ({ level }) => level === LEVEL_NEWEST);

    const { p2, ownersAndRights } = await connectParties(cluster, today);
    expect(await ownersAndRights()).toMatchObject(before);
    await expect(p2.put("p2/new", "1")).rejects.toMatchObject({ code: "HISTORY_FULL" });
    expect(await p2.delete("p2/kept")).toMatchObject({ deleted: true });
    await cluster.agreement();
  },
);
