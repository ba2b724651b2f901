/** How the API server aggregates the replicas' reports: alarms and the store size. */
import { expect, test } from "vitest";
import type { ReplicaReport } from "../../../../apps/etcd/reports.ts";
import { startApiServer } from "./fixture.ts";

const report = (stateBytes: number | null, ...alarms: string[]): ReplicaReport => ({ stateBytes, alarms });

async function shown(...reports: ReplicaReport[]) {
  const apiServer = await startApiServer(reports);
  const alarmsOf = async (request: object) => {
    const { alarms } = await apiServer.call("etcdserverpb.Maintenance/Alarm", request);
    return alarms.map(({ alarm }: { readonly alarm: number }) => alarm);
  };
  const { dbSize, dbSizeInUse } = await apiServer.call("etcdserverpb.Maintenance/Status");
  expect(dbSizeInUse).toBe(dbSize);
  return { alarms: await alarmsOf({}), corrupt: await alarmsOf({ alarm: "CORRUPT" }), dbSize };
}

test("the etcd API reports an alarm only when the replicas without it cannot form a quorum", async () => {
  const healthy = report(10);
  const one = await shown(healthy, healthy, healthy, report(10, "DISK_FULL", "OTHER_HISTORY"));
  expect(one).toMatchObject({ alarms: [], corrupt: [] });
  const two = await shown(healthy, healthy, report(10, "MEMORY_LOW"), report(10, "DISK_LOW"));
  expect(two).toMatchObject({ alarms: [1], corrupt: [] });
  const both = await shown(healthy, report(10, "DISK_LOW", "OTHER_HISTORY"), report(10, "DISK_LOW", "ROOT_MISMATCH"));
  expect(both).toMatchObject({ alarms: [1, 2], corrupt: [2] });
});

test("a lying replica cannot inflate the dbSize that etcd Status reports", async () => {
  expect(await shown(report(1e12), report(30), report(20), report(10))).toMatchObject({ dbSize: 30 });
  expect(await shown(report(0), report(30), report(20))).toMatchObject({ dbSize: 20 });
  expect(await shown(report(30), report(30), report(null))).toMatchObject({ dbSize: 1 });
});

test("the etcd API's Status and /version report etcd 3.6, which kubeadm and the RejectOldCluster option require", async () => {
  const apiServer = await startApiServer();
  const status = await apiServer.call("etcdserverpb.Maintenance/Status");
  expect(status).toMatchObject({ version: "3.6.5", storageVersion: "3.6.0", downgradeInfo: { enabled: false } });
  expect((await apiServer.page("/version")).body).toEqual({
    etcdserver: "3.6.5",
    etcdcluster: "3.6.0",
    storage: "3.6.0",
  });
});
