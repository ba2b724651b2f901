// Tier: system
/** The log below a checkpoint is deleted (protocol section 6, "Checkpoints"). */
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { advance, expectRecords, fetched, filledCluster, SHORT_PERIOD } from "../../support/lost-data.ts";

test("checkpoints truncate the log, and a replica that fell behind the log's start fetches a checkpoint", async () => {
  const filled = await filledCluster({ records: 400, together: 40 });
  const { cluster } = filled;
  const away = (await cluster.status(3)).executed;
  await cluster.kill(3, "SIGKILL");
  for (let round = 0; round < 20; round++) {
    await advance(filled, SHORT_PERIOD);
    const statuses = await Promise.all([0, 1, 2].map((id) => cluster.status(id)));
    if (statuses.every(({ log }) => (log?.first ?? 0) > away + 1)) break;
  }
  for (const id of [0, 1, 2]) {
    // The log reaches down to the second-newest checkpoint: two periods, and what is decided while one is computed.
    const log = await eventually(async () => {
      const { log: now } = await cluster.status(id);
      return now && now.first > away + 1 && now.last - now.first <= 4 * SHORT_PERIOD ? now : null;
    });
    expect(log.first).toBeGreaterThan(away + 1);
  }
  await cluster.startOne(3);
  await cluster.votes(3);
  await eventually(() => fetched(cluster, 3));
  await cluster.agreement();
  await expectRecords(filled, { recovered: 3, down: [0] });
});
