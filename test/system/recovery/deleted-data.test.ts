// Tier: system
/** Data deleted under a running replica is detected and repaired like other damage (protocol section 6). */
import { join } from "node:path";
import { expect, test } from "vitest";
import type { StatusDocument } from "../../../protocol/status.ts";
import { TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import {
  dataOf,
  deleteInUse,
  expectRecords,
  type Filled,
  filledCluster,
  robUntilTransfers,
  write,
} from "../../support/lost-data.ts";
import { SOAK, searched } from "../../support/soak.ts";

/**
 * The alarm's text depends on what the replica missed first: the directory, a file, or the whole store at its next
 * start.
 */
const GONE = /were moved or deleted while it was open|its files are gone|(is|was) missing/;

const reportsLoss = ({ code, detail }: StatusDocument["alarms"][number]) => code === "REPAIRED" && GONE.test(detail);

/** Waits until the replica reports that it lost this store and recreated it. Sends no requests meanwhile. */
async function notices({ cluster }: Filled, replica: number, store: "journal" | "state"): Promise<void> {
  const named = async () => {
    const { alarms } = await cluster.status(replica);
    return alarms.some((alarm) => reportsLoss(alarm) && alarm.detail.startsWith(`the ${store} store`)) || null;
  };
  await eventually(named, { what: `replica ${replica} to notice that its ${store} is gone` });
}

if (SOAK)
  test("a replica whose data directory is deleted under load recovers and votes again without a restart", async () => {
    const filled = await filledCluster({ records: 2_400, together: 8 });
    const { cluster } = filled;
    const { pid } = await cluster.status(3);
    const writing = write(filled, 4_000);
    deleteInUse(dataOf(filled, 3));
    await notices(filled, 3, "journal");
    await writing;
    await write(filled, 100);
    const { pid: now, alarms } = await cluster.votes(3);
    expect(now).toBe(pid);
    expect(alarms.filter((alarm) => !reportsLoss(alarm))).toEqual([]);
    await eventually(async () => expect(await cluster.metric(3, "quorate_repairs_total")).toBeGreaterThan(0));
    await cluster.agreement();
    await expectRecords(filled, { recovered: 3, down: [0] });
  });

test("an idle replica detects and repairs a deleted state store without any client request", async () => {
  const filled = await filledCluster({ records: searched(600, 40) });
  const { cluster } = filled;
  deleteInUse(join(dataOf(filled, 3), "state"));
  await notices(filled, 3, "state");
  await cluster.votes(3);
  await cluster.agreement();
  await expectRecords(filled, { recovered: 3, down: [0] });
});

if (SOAK)
  test("a replica whose data directory is deleted during a state transfer recovers without a restart", async () => {
    const filled = await filledCluster({ records: 6_000, together: 20 });
    const { pid } = await robUntilTransfers(filled, 3);
    deleteInUse(dataOf(filled, 3));
    expect((await filled.cluster.votes(3)).pid).toBe(pid);
    await write(filled, 100);
    await expectRecords(filled, { recovered: 3, down: [0] });
  });

test("the only replica halts with STORAGE_UNFOUNDED when its data directory is deleted", async () => {
  const cluster = await TestCluster.start({ replicas: 1 });
  deleteInUse(join(cluster.home(0), "data"));
  expect(await cluster.server(0).exited).toMatchObject({ code: 1 });
  expect(cluster.log(0).at(-1)).toMatchObject({ msg: expect.stringMatching(/^halted: /), code: "STORAGE_UNFOUNDED" });
});
