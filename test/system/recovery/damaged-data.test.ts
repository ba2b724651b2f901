// Tier: system
/**
 * Corruption on one replica's disk is detected, quarantined, reported, and repaired from its peers (protocol section
 * 6).
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { damage, dataOf, expectRecords, filledCluster, write } from "../../support/lost-data.ts";
import { variants } from "../../support/soak.ts";

for (const store of variants(["state"], ["journal"])) {
  test(`a replica quarantines, reports and repairs its ${store} store if a LevelDB table has a flipped bit`, async () => {
    // Enough data to fill tables. The newest writes are only in LevelDB's log.
    const filled = await filledCluster({ records: 8_000, together: 200 });
    const { cluster } = filled;
    await cluster.kill(3, "SIGTERM");
    damage(dataOf(filled, 3), store);
    await cluster.startOne(3);
    // The state is not read as a whole at the start: a scrub, a checkpoint or the replay of the log finds it.
    await eventually(async () => {
      await write(filled, 40);
      const { alarms } = await cluster.status(3);
      return alarms.some(({ code }) => code === "REPAIRED");
    });
    const { alarms } = await cluster.status(3);
    expect(alarms.map(({ detail }) => detail).join()).toContain(`the ${store} store`);
    const warnings = () => cluster.log(3).filter((line) => line.store === store && Number(line.level) >= 40);
    await eventually(() => expect(warnings()).not.toEqual([]));
    expect(existsSync(join(dataOf(filled, 3), "aside"))).toBe(true);
    expect(readdirSync(join(dataOf(filled, 3), "aside")).join()).toContain(store);
    await cluster.votes(3);
    await write(filled, 100);
    await eventually(async () => expect((await cluster.status(3)).disk.asideBytes).toBeGreaterThan(0));
    await expectRecords(filled, { recovered: 3, down: [0] });
  });
}
