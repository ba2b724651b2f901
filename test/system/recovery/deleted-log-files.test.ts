// Tier: system
/** A cleanup job deletes LevelDB's log files on all replicas at once (docs/internals/formats.md, "Lost log files"). */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { dataOf, expectRecords, type Filled, filledCluster, write } from "../../support/lost-data.ts";

function deleteLogFiles(filled: Filled): void {
  for (const replica of filled.cluster.ids) {
    const data = dataOf(filled, replica);
    const logs = readdirSync(data, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".log"));
    expect(logs).toHaveLength(2);
    for (const name of logs) rmSync(join(data, name));
  }
}

async function expectIntactAfterStart(filled: Filled): Promise<void> {
  const { cluster } = filled;
  await cluster.startAll();
  for (const replica of cluster.ids) {
    await cluster.votes(replica);
    expect(readdirSync(dataOf(filled, replica))).not.toContain("aside");
  }
  await expectRecords(filled, { recovered: 0, down: [] });
}

test("running replicas that all lose their log files raise an alarm, and keep every write through a crash", async () => {
  const filled = await filledCluster({ records: 20 });
  const { cluster } = filled;
  // A checkpoint replaces the state's log file, so the test might otherwise delete one that is no longer needed.
  await eventually(async () => {
    for (const replica of cluster.ids) {
      expect((await cluster.status(replica)).checkpoints).toMatchObject({
        newest: expect.anything(),
        computing: false,
      });
    }
  });
  deleteLogFiles(filled);
  await write(filled, 10);
  await eventually(async () => {
    for (const replica of cluster.ids) {
      const { alarms } = await cluster.status(replica);
      expect(alarms.map(({ code }) => code)).toEqual(["LOG_FILE_LOST", "LOG_FILE_LOST"]);
      expect(cluster.log(replica).filter(({ code }) => code === "LOG_FILE_LOST")).toHaveLength(2);
    }
  });
  await write(filled, 10);
  await cluster.killAll("SIGKILL");
  await expectIntactAfterStart(filled);
});

test("replicas that all lose their log files after a clean stop keep every write", async () => {
  const filled = await filledCluster({ records: 20 });
  await filled.cluster.killAll("SIGTERM");
  deleteLogFiles(filled);
  await expectIntactAfterStart(filled);
});
