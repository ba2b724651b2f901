// Tier: system, soak only
/**
 * The malicious fault model with real processes (protocol section 5, "Rotating leaders"): leaders change without a
 * change of regency, a member that is killed costs little once it is known, and nothing acknowledged is lost.
 */
import { expect, test } from "vitest";
import type { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { underLoad } from "../../support/under-load.ts";

const ROTATION = 40;

/** Waits until `count` members have led within one regency. On a busy machine, a regency may end before that. */
async function waitForLeaders(cluster: TestCluster, count: number): Promise<void> {
  const leaders = new Map<number, Set<number>>();
  await eventually(
    async () => {
      const now = await cluster.leadership();
      const here = (leaders.get(now.regency) ?? new Set()).add(now.leader);
      leaders.set(now.regency, here);
      return here.size >= count ? here : null;
    },
    { everyMs: 20 },
  );
}

test("with rotating leaders, a killed member is skipped as leader (put on probation), and no acknowledged write is lost", async () => {
  const { cluster, load, conclude } = await underLoad({ rotation: ROTATION });
  const { faultModel, rotation } = await cluster.status(0);
  expect({ faultModel, rotation }).toEqual({ faultModel: "malicious", rotation: ROTATION });
  await Promise.all([waitForLeaders(cluster, 2), load.progress(10 * ROTATION)]);
  expect(await cluster.metric(0, "quorate_rotation")).toBe(ROTATION);
  await eventually(async () => (await cluster.metric(0, "quorate_leader_handovers_total")) > 0);

  const victim = 2;
  const others = cluster.ids.filter((id) => id !== victim);
  const { regency } = await cluster.status(0);
  await cluster.kill(victim, "SIGKILL");
  await eventually(async () => {
    await load.progress(10);
    const statuses = await Promise.all(others.map((id) => cluster.status(id)));
    const known = statuses.every(({ onProbation, regency: now }) => onProbation.includes(victim) && now > regency + 1);
    return known;
  });
  await load.progress(200);

  const shown = await eventually(async () => {
    const { stdout } = await cluster.kv(["status"]);
    // On a busy machine, another member may be on probation for a while.
    return stdout.includes("reachable=3") && /on probation: \d$/m.test(stdout) ? stdout : null;
  });
  expect(shown).toContain(`reachable=3 mode=bft fault-model=malicious rotation=${ROTATION} level=`);
  expect(shown).toMatch(/^replica \d leads up to instance \d+; on probation: \d$/m);

  await cluster.startOne(victim);
  await cluster.isBack(victim);
  await load.progress(200);
  await conclude();
});
