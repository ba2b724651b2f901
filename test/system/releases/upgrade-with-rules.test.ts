// Tier: external
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect, connectGovernance, op } from "../../../client/index.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { eventually } from "../../support/eventually.ts";
import { SAMPLES } from "../../support/released-cache.ts";
import { MISSING, RELEASE, SKIPPED } from "../../support/released-package.ts";
import { variants } from "../../support/soak.ts";
import { storedCluster } from "./old-data.ts";

test.skipIf(MISSING || SAMPLES.missing).for(variants(["bft"], ["cft"]))(
  `in %s mode, key owners and rights survive an upgrade from protocol level 7, and a party over its new history limit can still delete${SKIPPED}${SAMPLES.skipped}`,
  { timeout: 600_000 },
  async (mode) => {
    const cluster = await storedCluster(RELEASE.v0_3_0, mode);
    await cluster.startAll();
    const files = (party: number, key: string) => ({
      cluster: cluster.clusterPath,
      identity: join(cluster.home(party), key),
      timeoutMs: 60_000,
    });
    const parties = await Promise.all([0, 1, 2].map((party) => connect(files(party, "client.key"))));
    const administrators = await Promise.all([0, 1, 2].map((party) => connectGovernance(files(party, "admin.key"))));
    onTestFinished(async () => void (await Promise.all([...parties, ...administrators].map((each) => each.close()))));
    const [p0, p1, p2] = parties as [(typeof parties)[0], (typeof parties)[0], (typeof parties)[0]];
    const agree = async (change: Parameters<(typeof administrators)[0]["propose"]>[0]) => {
      let info = await administrators[0]?.propose(change);
      for (const other of administrators.slice(1)) info = await other.approve(info?.id ?? "");
      expect(info?.state).toBe("done");
    };
    const ownersAndRights = async () => ({
      rights: (await Promise.all(parties.map((kv) => kv.whoami()))).map(({ usage: _, ...me }) => me),
      theft: await p0.put("names/oak", "stolen").catch((error: Error) => error.message),
      ownedByP1: (await p1.whoami()).usage.keys,
    });

    await agree({ type: "quota", party: "p2", bytes: 8 * 2 ** 20 });
    for (let round = 0; round < 3; round++) {
      await p2
        .txn()
        .do(...Array.from({ length: 200 }, (_, at) => op.put(`p2/churn/${round}/${at}`.padEnd(4_000, "x"), "")))
        .commit();
      await p2.deletePrefix("p2/churn/");
    }
    await p2.put("p2/kept", "1");
    const before = await ownersAndRights();
    expect(before.theft).toContain("it belongs to p1");

    const plan = await cluster.kv([
      "view",
      "upgrade",
      "--dry-run",
      "--timeout",
      "60s",
      "--admin-key",
      files(0, "admin.key").identity,
    ]);
    expect(plan.stdout).toMatch(
      /warning: the history of all parties will lose up to \d+ of its \d+ changes.* for p2 exceed/,
    );
    await agree({ type: "upgrade" });
    await eventually(async () => ((await p0.level()) === LEVEL_NEWEST ? true : null), { what: "the newest level" });

    expect(await ownersAndRights()).toEqual(before);
    await expect(p2.put("p2/new", "1")).rejects.toMatchObject({ code: "HISTORY_FULL" });
    expect(await p2.delete("p2/kept")).toMatchObject({ deleted: true });
    await cluster.agreement();
  },
);
