// Tier: slow-unit
/** Health reporting of the API server: `hasleader` and the probe endpoints. */
import { expect, test } from "vitest";
import { CLOSE_CODES, REVOKED_REASON } from "../../../../protocol/gateway/client-frames.ts";
import { behaviours } from "../../client/fake-replicas.ts";
import { connectedToService } from "../../client/real-store.ts";
import { base64, startApiServer } from "./fixture.ts";

const WATCH = "etcdserverpb.Watch/Watch";
const KEY = { key: base64("k") };
const NO_LEADER = { code: 14, details: "etcdserver: no leader" };

test.for(["are gone", "are silent"])(
  "when two of four replicas %s, the etcd API closes only the streams that require a leader",
  async (fault) => {
    const service = await connectedToService();
    const { clock, cluster } = service;
    const apiServer = await startApiServer([], service);
    const [strict, patient] = [apiServer.stream(WATCH, { requiresLeader: true }), apiServer.stream(WATCH)];
    const renewals = apiServer.stream("etcdserverpb.Lease/LeaseKeepAlive", { requiresLeader: true });
    await strict.send({ create_request: KEY });
    await clock.advance(20_000);
    expect(await Promise.race([strict.ended, "open"])).toBe("open");
    const lost = [cluster.replica(0), cluster.replica(1)];
    for (const replica of lost) {
      if (fault === "are silent") replica.behaviour = behaviours.silent;
      else cluster.disconnect(Object.assign(replica, { down: true }));
    }
    await clock.advance(7_000);
    expect(await Promise.all([strict.ended, renewals.ended])).toMatchObject([NO_LEADER, NO_LEADER]);
    if (fault === "are gone") {
      await expect(apiServer.call("etcdserverpb.KV/Put", KEY, { requiresLeader: true })).rejects.toMatchObject(
        NO_LEADER,
      );
    }
    await patient.send({ create_request: KEY });
    expect(await apiServer.page("/livez")).toEqual({ code: 200, body: "ok\n" });
    expect(await apiServer.page("/readyz")).toMatchObject({
      code: 503,
      body: expect.stringContaining("[-]linearizable_read"),
    });
    expect(await apiServer.page("/health")).toMatchObject({ code: 503, body: { health: "false" } });
    expect((await apiServer.page("/metrics")).body).toContain("\netcd_server_has_leader 0\n");
    if (fault === "are gone") {
      expect(await apiServer.page("/readyz?exclude=linearizable_read")).toMatchObject({ code: 200 });
      expect(await apiServer.page("/health?serializable=true")).toMatchObject({ code: 200 });
    }

    await clock.advance(60_000);
    for (const replica of lost) Object.assign(replica, { down: false, behaviour: null });
    await clock.advance(60_000);
    await apiServer.call("etcdserverpb.KV/Put", KEY, { requiresLeader: true });
    await clock.advance(500);
    expect(patient.answers).toMatchObject([{ created: true }, { events: [{ kv: { key: "k" } }] }]);
  },
);

test("replica alarms make the etcd API server's health checks fail, as in etcd", async () => {
  const withAlarm = (code: string) => startApiServer(Array(4).fill({ alarms: [code], stateBytes: 9 }));
  const full = await withAlarm("DISK_FULL");
  expect(await full.page("/health")).toEqual({ code: 503, body: { health: "false", reason: "ALARM NOSPACE" } });
  expect(await full.page("/health?exclude=NOSPACE")).toMatchObject({ code: 200 });
  expect(await full.page("/readyz/data_corruption?verbose")).toEqual({
    code: 200,
    body: "[+]data_corruption ok\nok\n",
  });
  expect(await full.page("/readyz/other")).toBeNull();
  expect((await full.call("etcdserverpb.Maintenance/Status")).errors).toEqual([
    expect.stringContaining("alarm:NOSPACE"),
  ]);
  expect(await (await withAlarm("ROOT_MISMATCH")).page("/readyz")).toMatchObject({ code: 503 });
});

test("the etcd API's /health endpoint does not wait for the status of a replica that does not answer", async () => {
  const apiServer = await startApiServer(new Promise(() => {}));
  expect(await apiServer.page("/health")).toEqual({ code: 200, body: { health: "true", reason: "" } });
});

test("the etcd API's /metrics endpoint counts gRPC calls by their status code", async () => {
  const apiServer = await startApiServer();
  await apiServer.call("etcdserverpb.KV/Put", KEY);
  await expect(apiServer.call("etcdserverpb.KV/Put")).rejects.toThrow("key is not provided");
  const put = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"';
  expect((await apiServer.page("/metrics")).body.split("\n")).toEqual(
    expect.arrayContaining([
      "etcd_server_has_leader 1",
      "etcd_debugging_mvcc_current_revision 1",
      `grpc_server_started_total{${put}} 2`,
      `grpc_server_handled_total{grpc_code="OK",${put}} 1`,
      `grpc_server_handled_total{grpc_code="InvalidArgument",${put}} 1`,
    ]),
  );
});

test("the etcd API's /metrics endpoint counts each replica's wrong answers", async () => {
  const service = await connectedToService();
  const apiServer = await startApiServer([], service);
  service.cluster.replica(2).behaviour = behaviours.wrongResult;
  await apiServer.call("etcdserverpb.KV/Put", KEY);
  const { body } = await apiServer.page("/metrics");
  expect(body.split("\n").filter((line: string) => line.startsWith("quorate_client_wrong"))).toEqual(
    [0, 0, 1, 0].map((count, replica) => `quorate_client_wrong_answers_total{replica="${replica}"} ${count}`),
  );
});

test.for<[string, string]>([
  ["a revoked client key", REVOKED_REASON],
  ["a client key refused without a reason", ""],
])("the etcd API reports %s as permission denied until it is granted again", async ([, reason]) => {
  const service = await connectedToService();
  const { clock, cluster } = service;
  const apiServer = await startApiServer([], service);
  const stream = apiServer.stream("etcdserverpb.Lease/LeaseKeepAlive", { requiresLeader: true });
  for (const replica of cluster.replicas) {
    replica.closeCode = CLOSE_CODES.NOT_A_CLIENT;
    cluster.disconnect(replica, { code: replica.closeCode, reason });
  }
  await clock.advance(7_000);
  const denied = { code: 7, details: "etcdserver: permission denied" };
  expect(await stream.ended).toMatchObject(denied);
  for (const requiresLeader of [true, false])
    await expect(apiServer.call("etcdserverpb.KV/Put", KEY, { requiresLeader })).rejects.toMatchObject(denied);
  expect(await apiServer.page("/health")).toMatchObject({ code: 503, body: { reason: denied.details } });
  expect(apiServer.logged).toEqual([
    expect.stringMatching(/^permission denied for LeaseKeepAlive \(the replicas refuse the client key/),
  ]);
  await clock.advance(10_000);
  await apiServer.page("/health");
  expect(apiServer.logged.at(-1)).toMatch(/^permission denied for a probe \(the replicas refuse the client key/);
  for (const replica of cluster.replicas) replica.closeCode = null;
  await clock.advance(60_000);
  expect(await apiServer.page("/health")).toMatchObject({ code: 200 });
});
