/**
 * The etcd Lease, Lock, Election and Maintenance services (docs/reference/etcd.md), over the real key-value service.
 */

import Long from "long";
import { expect, test } from "vitest";
import { LeaseService } from "../../../../apps/etcd/lease-service.ts";
import { leaseNumber } from "../../../../apps/etcd/numbers.ts";
import { as, Store } from "../../../../apps/etcd/store.ts";
import { systemClock } from "../../../../client/base/clock.ts";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { awaitResult, opened } from "../../client/fixture.ts";
import { connectedToService } from "../../client/real-store.ts";
import { clientOf } from "../../service/rules/direct-client.ts";
import { Shared } from "../../service/rules/fixture.ts";
import { type ApiServer, base64, startApiServer } from "./fixture.ts";

const grant = (apiServer: ApiServer, request: object) => apiServer.call("etcdserverpb.Lease/LeaseGrant", request);
const timeToLive = (apiServer: ApiServer, ID: number) =>
  apiServer.call("etcdserverpb.Lease/LeaseTimeToLive", { ID, keys: true });

test("an etcd lease with a client-chosen id can be granted, kept alive and revoked with its keys", async () => {
  const apiServer = await startApiServer();
  expect(await grant(apiServer, { ID: 5, TTL: 60 })).toMatchObject({ ID: 5, TTL: 60, error: "" });
  expect(await grant(apiServer, { TTL: 1 })).toMatchObject({ TTL: 5, ID: expect.any(Number) });
  await expect(grant(apiServer, { ID: 5, TTL: 60 })).rejects.toThrow("etcdserver: lease already exists");
  await expect(grant(apiServer, { TTL: 9_000_000_001 })).rejects.toThrow("etcdserver: too large lease TTL");
  await apiServer.call("etcdserverpb.KV/Put", { key: base64("a"), lease: 5 });
  expect(await timeToLive(apiServer, 5)).toMatchObject({ grantedTTL: 60, keys: ["a"] });
  expect((await apiServer.call("etcdserverpb.Lease/LeaseLeases")).leases).toHaveLength(2);

  const stream = apiServer.stream("etcdserverpb.Lease/LeaseKeepAlive");
  await stream.send({ ID: 5 });
  await stream.send({ ID: 6 });
  expect(stream.answers).toMatchObject([
    { ID: 5, TTL: 60 },
    { ID: 6, TTL: 0 },
  ]);
  stream.cancel();

  expect(await apiServer.call("etcdserverpb.Lease/LeaseRevoke", { ID: 5 })).toMatchObject({ header: { revision: 2 } });
  expect(await timeToLive(apiServer, 5)).toMatchObject({ TTL: -1, keys: [] });
  await expect(apiServer.call("etcdserverpb.Lease/LeaseRevoke", { ID: 5 })).rejects.toThrow(
    "etcdserver: requested lease not found",
  );
});

test("the etcd Lock service gives a lock to the next client when it is released", async () => {
  const apiServer = await startApiServer();
  for (const ID of [16, 17]) await grant(apiServer, { ID, TTL: 60 });
  const lock = (lease: number) => apiServer.call("v3lockpb.Lock/Lock", { name: base64("l"), lease });
  expect(await lock(16)).toMatchObject({ key: "l/10" });
  // Locking again with the same lease succeeds.
  expect(await lock(16)).toMatchObject({ key: "l/10" });
  const second = lock(17).catch((error: Error) => error.message);
  expect(await second).toContain("still pending");
  await apiServer.call("v3lockpb.Lock/Unlock", { key: base64("l/10") });
  expect(await lock(17)).toMatchObject({ key: "l/11" });
});

test("the etcd Lock service does not give a revoked lease's former owner the lock of a new lease with the same id", async () => {
  const service = await connectedToService(() => LEVEL_NEWEST);
  const kv = await awaitResult(service.clock, opened(service.cluster, service.clock));
  const [former, owner] = [await startApiServer([], service), await startApiServer([], { ...service, kv })];
  const lock = (apiServer: ApiServer) => apiServer.call("v3lockpb.Lock/Lock", { name: base64("l"), lease: 16 });
  await grant(former, { ID: 16, TTL: 60 });
  await former.call("etcdserverpb.Lease/LeaseRevoke", { ID: 16 });
  await grant(owner, { ID: 16, TTL: 60 });
  expect(await lock(owner)).toMatchObject({ key: "l/10" });
  expect(await timeToLive(former, 16)).toMatchObject({ TTL: -1 });
  await expect(lock(former)).rejects.toThrow("etcdserver: requested lease not found");
});

test("etcd Unlock rejects a request without a key", async () => {
  const apiServer = await startApiServer();
  await expect(apiServer.call("v3lockpb.Lock/Unlock", {})).rejects.toThrow("key is not provided");
});

test("a failed lease renewal ends the etcd LeaseKeepAlive stream even while the client sends nothing", async () => {
  const store = { newestHeader: async () => ({}), repeat: () => Promise.reject(new Error("no quorum")) };
  async function* once() {
    yield { ID: Long.ONE };
    await new Promise(() => undefined);
  }
  const call = { signal: new AbortController().signal, address: "", send: async () => undefined };
  await expect(new LeaseService(store as never).leaseKeepAlive(once(), call as never)).rejects.toThrow("no quorum");
});

test("a lease that keys with a TTL share does not end the renewals of other leases on its etcd stream", async () => {
  const apiServer = await startApiServer();
  const { clock, store } = apiServer;
  await grant(apiServer, { ID: 5, TTL: 60 });
  const { id } = as("leaseShared", await awaitResult(clock, store.repeat({ type: "shareLease", seconds: 600 })));
  const stream = apiServer.stream("etcdserverpb.Lease/LeaseKeepAlive");
  await stream.send({ ID: leaseNumber(id).toString() });
  await stream.send({ ID: 5 });
  expect(stream.answers.map(({ TTL }) => TTL)).toEqual([0, 60]);
  stream.cancel();
});

test("the etcd Election service lets a leader proclaim values to observers until it resigns", async () => {
  const apiServer = await startApiServer();
  await grant(apiServer, { ID: 16, TTL: 60 });
  const election = (call: string, request: object) => apiServer.call(`v3electionpb.Election/${call}`, request);
  const name = base64("e");
  await expect(election("Leader", { name })).rejects.toThrow("election: no leader");
  const { leader } = await election("Campaign", { name, lease: 16, value: base64("one") });
  expect(leader).toEqual({ name: "e", key: "e/10", rev: 1, lease: 16 });
  const held = { ...leader, name, key: base64(leader.key) };
  const stream = apiServer.stream("v3electionpb.Election/Observe");
  await stream.send({ name });
  await election("Proclaim", { leader: held, value: base64("two") });
  await apiServer.clock.advance(200);
  expect(stream.answers.map(({ kv }) => kv.value)).toEqual(["one", "two"]);
  expect(await election("Leader", { name })).toMatchObject({ kv: { value: "two", lease: 16 } });
  await election("Resign", { leader: held });
  await expect(election("Proclaim", { leader: held })).rejects.toThrow("election: not leader");
  stream.cancel();
  await stream.ended;
});

test("the etcd API server reports itself as the only member, and answers hash, status, auth and health calls", async () => {
  const apiServer = await startApiServer();
  const { members } = await apiServer.call("etcdserverpb.Cluster/MemberList");
  expect(members).toMatchObject([{ name: "quorate", clientURLs: ["http://127.0.0.1:2379"], isLearner: false }]);
  const hashAt = async (revision: number) =>
    (await apiServer.call("etcdserverpb.Maintenance/HashKV", { revision })).hash;
  const hashes = [];
  for (const value of ["1", "2"]) {
    await apiServer.call("etcdserverpb.KV/Put", { key: base64("a"), value: base64(value) });
    hashes.push(await hashAt(0));
  }
  expect(hashes[0]).not.toBe(hashes[1]);
  expect(await hashAt(1)).toBe(hashes[0]);
  expect(await apiServer.call("etcdserverpb.Maintenance/Hash")).toMatchObject({ hash: hashes[1] });
  expect(await apiServer.call("etcdserverpb.Maintenance/Status")).toMatchObject({
    raftIndex: 2,
    leader: members[0].ID,
  });
  expect(await apiServer.call("etcdserverpb.Maintenance/Defragment")).toEqual({ header: null });
  expect(await apiServer.call("etcdserverpb.Auth/AuthStatus")).toMatchObject({ enabled: false });
  for (const user of [{}, { name: "root", password: "any" }]) {
    await expect(apiServer.call("etcdserverpb.Auth/Authenticate", user)).rejects.toThrow(
      "authentication is not enabled",
    );
  }
  expect(await apiServer.call("grpc.health.v1.Health/Check")).toEqual({ status: 1 });
});

test.for(["shareLease", "grantLease"] as const)(
  "LeaseTimeToLive shows another client's lease from %s to the readers of its keys",
  async (type) => {
    const cluster = new Shared({ level: LEVEL_NEWEST });
    cluster.grant("reader", { read: ["a/"], write: [] });
    cluster.grant("stranger", { read: ["c/"], write: [] });
    const storeOf = (label: string): Store => {
      const kv = Object.defineProperty(clientOf(cluster, label), "view", { value: { cluster: "c".repeat(32) } });
      return new Store(
        kv,
        async () => kv,
        systemClock(),
        () => {},
      );
    };
    const owner = storeOf("alice");
    const { id } = as(
      type === "shareLease" ? "leaseShared" : "leaseGranted",
      await owner.repeat({ type, id: null, seconds: 600 }),
    );
    for (const key of ["a/1", "b/1"])
      await owner.repeat({ type: "set", key: utf8(key), value: utf8(""), lease: id, ifRevision: null });
    const ask = (label: string, keys: boolean) =>
      new LeaseService(storeOf(label)).leaseTimeToLive({ ID: leaseNumber(id), keys }).then(
        ({ TTL, keys }) => [TTL, ...keys.map((key) => latin1(key))],
        ({ code }) => [code],
      );
    const entry = await clientOf(cluster, "reader").get("a/1", { timeLeft: true });
    const seconds = Math.floor(Number(entry?.timeLeftMs) / 1_000);
    for (const label of ["bob", "reader"]) expect(await ask(label, false)).toEqual([seconds]);
    expect(await ask("bob", true)).toEqual([seconds, "a/1", "b/1"]);
    expect(await ask("reader", true)).toEqual([seconds, "a/1"]);
    expect(await ask("stranger", true)).toEqual([type === "shareLease" ? -1 : "NOT_PERMITTED"]);
  },
);
