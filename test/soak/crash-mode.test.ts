// Tier: system, soak only
/**
 * A cluster in crash mode (protocol section 4, "Crash mode"), with real processes: three replicas tolerate one crash.
 */
import { join } from "node:path";
import { expect, test } from "vitest";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { eventually } from "../support/eventually.ts";
import { expectRecords, fetched, filledCluster, write } from "../support/lost-data.ts";

const CRASH_MODE = { mode: "cft", replicas: 3 } as const;

test("in crash mode, a replica wiped while down fetches the state and counts towards the majority again", async () => {
  const filled = await filledCluster({ ...CRASH_MODE, records: 300 });
  const { cluster } = filled;
  const { stdout } = await cluster.kv(["status", "--timeout", "10s"]);
  expect(stdout).toContain(`n=3 f=1 quorum=2 reachable=3 mode=cft level=${LEVEL_NEWEST}\n`);
  await cluster.wipe(2);
  await write(filled, 50);
  await cluster.startOne(2);
  await cluster.votes(2);
  await eventually(() => fetched(cluster, 2));
  await write(filled, 50);
  await cluster.agreement();
  const file = join(cluster.folder, "saved.qsnap");
  expect(await cluster.kv(["snapshot", "save", file])).toMatchObject({ code: 0 });
  expect(await cluster.kv(["snapshot", "verify", file])).toMatchObject({ code: 0 });
  await expectRecords(filled, { recovered: 2, down: [0] });
  await write(filled, 50);
});
