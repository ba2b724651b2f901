// Tier: external, soak only
/**
 * A removed member that runs an old release retires while the other members run the current one (protocol section 7,
 * "Removed members").
 */

import { expect, test } from "vitest";
import { change } from "../../support/joining.ts";
import { freeBasePort } from "../../support/ports.ts";
import { clusterMadeBy, releasedPrograms } from "../../support/released.ts";
import { MISSING, RELEASE, SKIPPED } from "../../support/released-package.ts";
import { variants } from "../../support/soak.ts";

const CASES = variants(
  [[RELEASE.v0_1_0_level0, 2]],
  [
    [RELEASE.v0_1_0_level0, 0],
    [RELEASE.v0_1_0_level5, 0],
    [RELEASE.v0_1_0_level5, 2],
    [RELEASE.v0_2_0, 2],
    [RELEASE.v0_3_0, 2],
    [RELEASE.v0_4_0, 2],
    [RELEASE.v0_5_0, 2],
    [RELEASE.v0_6_0, 2],
    [RELEASE.v0_7_0, 2],
    [RELEASE.v0_8_0, 2],
    [RELEASE.v0_8_0_level11, 2],
  ],
);

test.skipIf(MISSING).each(CASES)(
  `a replica of release %s that was removed while down shuts down as retired when restarted %i membership changes later${SKIPPED}`,
  async (release, furtherViews) => {
    const released = releasedPrograms(release);
    const sizes = { mode: "bft", replicas: 5, basePort: await freeBasePort(5), checkpointPeriod: 1_000 } as const;
    const cluster = await clusterMadeBy(released, sizes);
    await Promise.all(cluster.ids.map((id) => cluster.startOne(id, id === 4 ? { program: released.server } : {})));
    const put = async () => expect(await cluster.kv(["put", "k", "v", "--timeout", "60s"])).toMatchObject({ code: 0 });
    await put();
    await cluster.kill(4, "SIGTERM");
    await put();
    await change(cluster, ["remove", "4"]);
    for (let view = 0; view < furtherViews; view++) {
      await change(cluster, ["set-address", "3", "--admin-port", `${await freeBasePort(1)}`]);
    }
    await put();
    expect(await cluster.launch(4, { program: released.server }).exited).toMatchObject({ code: 0 });
    expect(cluster.log(4).some(({ msg }) => String(msg).startsWith("removed from the cluster"))).toBe(true);
  },
  180_000,
);
