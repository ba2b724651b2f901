// Tier: system, soak only
/**
 * A replica that lost its data comes back by itself (protocol section 4, "Lost journal"; section 6): real processes.
 */
import { cpSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { StatusDocument } from "../../protocol/status.ts";
import { bundled } from "../support/bundled.ts";
import { eventually } from "../support/eventually.ts";
import {
  advance,
  expectRecords,
  type Filled,
  fetched,
  filledCluster,
  isTransferring,
  robUntilTransfers,
  transfers,
  write,
} from "../support/lost-data.ts";

const LIAR = await bundled(new URL("../support/lying-replica.ts", import.meta.url));

test("a replica wiped while down fetches the state and votes again without operator action", async () => {
  const filled = await filledCluster();
  const { cluster } = filled;
  await cluster.wipe(3);
  await write(filled, 50);
  await cluster.startOne(3);
  await cluster.votes(3);
  await eventually(() => fetched(cluster, 3));
  await write(filled, 50);
  await cluster.agreement();
  for (const id of cluster.ids) {
    const { alarms } = await cluster.status(id);
    expect(alarms.filter(({ code }) => code !== "REPAIRED")).toEqual([]);
  }
  await expectRecords(filled, { recovered: 3, down: [0] });
});

test("a replica is rebuilt from only its key, node.yaml and cluster.json", async () => {
  const filled = await filledCluster();
  const { cluster } = filled;
  await cluster.kill(2, "SIGKILL");
  const home = cluster.home(2);
  const kept = join(cluster.folder, "kept");
  mkdirSync(kept, { mode: 0o700 });
  for (const name of ["replica.key", "node.yaml"]) cpSync(join(home, name), join(kept, name));
  rmSync(home, { recursive: true });
  mkdirSync(home, { mode: 0o700 });
  cpSync(kept, home, { recursive: true });
  await cluster.startOne(2);
  await cluster.votes(2);
  await cluster.agreement();
  await expectRecords(filled, { recovered: 2, down: [0] });
});

test("a state transfer completes although first the receiver and then the donor are killed during it", async () => {
  const filled = await filledCluster({ records: 6_000, together: 20 });
  const { cluster } = filled;
  let status: StatusDocument;
  do {
    await robUntilTransfers(filled, 3);
    await cluster.kill(3, "SIGKILL");
    await cluster.startOne(3);
    status = await transfers(filled, 3);
  } while (!isTransferring(status));
  const donor = status.recovery?.donor ?? 0;
  await cluster.kill(donor, "SIGKILL");
  await eventually(() => fetched(cluster, 3));
  // The donor is down and replica 3 has lost its votes, so a quorum needs one of them back.
  await cluster.startOne(donor);
  await cluster.votes(3);
  await write(filled, 100);
  await expectRecords(filled, { recovered: 3, down: [donor] });
});

test("a wiped replica fetches the state and votes while another of the seven replicas is down", async () => {
  const filled = await filledCluster({ replicas: 7, records: 900, together: 3 });
  const { cluster } = filled;
  await Promise.all([cluster.wipe(6), cluster.kill(5, "SIGKILL")]);
  await cluster.startOne(6);
  await cluster.votes(6);
  await eventually(() => fetched(cluster, 6));
  await write(filled, 100);
  await cluster.kill(0, "SIGKILL");
  await expectRecords(filled, { recovered: 6, down: [0, 5] });
});

test("two of seven replicas wiped at the same time both recover and vote", async () => {
  const filled = await filledCluster({ replicas: 7, records: 900, together: 3 });
  const { cluster } = filled;
  await Promise.all([cluster.wipe(6), cluster.wipe(5)]);
  await Promise.all([cluster.startOne(6), cluster.startOne(5)]);
  await Promise.all([cluster.votes(6), cluster.votes(5)]);
  await write(filled, 100);
  await expectRecords(filled, { recovered: 6, down: [0, 1] });
});

test("a state transfer with a lying donor yields the correct state, and the log names the liar", async () => {
  const filled = await filledCluster({
    records: 2_400,
    together: 8,
    start: async (cluster) => {
      await Promise.all([0, 2, 3].map((replica) => cluster.startOne(replica)));
      await cluster.startOne(1, { program: LIAR, args: ["--lies", "donor", "--donor-way", "state"] });
    },
  });
  const { cluster } = filled;
  const warnings = () =>
    cluster.log(3).filter(({ msg }) => msg === "a peer sent invalid data during state transfer and may be faulty");
  // Another checkpoint may complete after the check, and then a different donor is asked first.
  for (let attempts = 0; attempts < 5 && warnings().length === 0; attempts++) {
    await untilAskedFirst(filled, 1);
    await cluster.wipe(3);
    await cluster.startOne(3);
    await cluster.votes(3);
  }
  expect(warnings().map(({ peer }) => peer)).toContain(1);
  expect(warnings().filter(({ peer }) => peer !== 1)).toEqual([]);
  await expectRecords(filled, { recovered: 3, down: [0] });
});

/**
 * Writes until this replica has the second-newest checkpoint of the three, so that one other replica can confirm its
 * state.
 */
async function untilAskedFirst(filled: Filled, replica: number): Promise<void> {
  const { cluster } = filled;
  for (let steps = 0; steps < 200; steps++) {
    const others = cluster.ids.filter((id) => id !== 3);
    const newest = await Promise.all(
      others.map(async (id) => ({ id, instance: (await cluster.status(id)).checkpoints?.newest?.instance ?? 0 })),
    );
    const byAge = newest.sort((a, b) => a.instance - b.instance);
    if (byAge[1]?.id === replica && new Set(byAge.map(({ instance }) => instance)).size === 3) return;
    await advance(filled, 5);
  }
}
