/** etcd's clients in a cluster with rules and a default quota. */
import { expect, test, vi } from "vitest";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { connectedToService } from "../../client/real-store.ts";
import { base64, startApiServer } from "./fixture.ts";

const DENIED = "etcdserver: permission denied";
const NO_SPACE = "etcdserver: mvcc: database space exceeded";

async function started() {
  const service = await connectedToService(undefined, { "rule/log/": "append", "quota/*": "100000" });
  const api = await startApiServer([], service);
  const put = (key: string, value = "v") =>
    api.call("etcdserverpb.KV/Put", { key: base64(key), value: base64(value) }).then(
      () => "ok",
      (error: Error) => error.message,
    );
  expect(await put("log/1")).toBe("ok");
  return { ...service, api, put };
}

test("an etcd Put that violates a prefix rule or quota fails without affecting the other puts batched with it", async () => {
  const { cluster, put } = await started();
  const puts = [put("a"), put("log/1"), put("log/2"), put("large", "x".repeat(99_000)), put("b")];
  expect(await Promise.all(puts)).toEqual(["ok", DENIED, "ok", NO_SPACE, "ok"]);
  expect(cluster.executed.slice(1).some(({ commands }) => commands.length > 2)).toBe(true);
});

test("in a cluster with a default quota, etcd Compact succeeds and makes earlier revisions unreadable", async () => {
  const { api, put } = await started();
  for (const value of ["1", "2", "3"]) await put("a", value);
  const { revision } = api.store;
  const range = (at: number) => api.call("etcdserverpb.KV/Range", { key: base64("a"), revision: at });
  await api.call("etcdserverpb.KV/Compact", { revision });
  await expect(range(revision - 1)).rejects.toThrow("required revision has been compacted");
  expect((await range(revision)).kvs).toMatchObject([{ value: "3" }]);
});

test("the API server logs why it denied a call, at most every 10 s, and counts the denials in between", async () => {
  const { api, put } = await started();
  await put("large", "x".repeat(99_000));
  expect(api.logged).toEqual([]);
  expect(await Promise.all([put("log/1"), put("log/1"), put("log/1")])).toEqual([DENIED, DENIED, DENIED]);
  expect(api.logged).toEqual([expect.stringMatching(/^permission denied for Put \(.*"log\/1".*append.*\)$/)]);
  await api.clock.advance(10_000);
  await put("log/1");
  expect(api.logged.slice(1)).toEqual([`${api.logged[0]}, and 2 others since the last message`]);
});

test("the API server logs why it denied a watch, although the call itself succeeds", async () => {
  const { api } = await started();
  vi.spyOn(api.store, "newestRevision").mockRejectedValue(new QuorateError("NOT_PERMITTED", "no right to read a"));
  const stream = api.stream("etcdserverpb.Watch/Watch");
  await stream.send({ create_request: { key: base64("a") } });
  expect(stream.answers).toMatchObject([{ canceled: true, cancel_reason: DENIED }]);
  expect(api.logged).toEqual(["permission denied for Watch (no right to read a)"]);
  stream.cancel();
});

test("the lists of etcd's users and roles are empty", async () => {
  const { api } = await started();
  const header = { revision: api.store.revision };
  expect(await api.call("etcdserverpb.Auth/UserList")).toMatchObject({ header, users: [] });
  expect(await api.call("etcdserverpb.Auth/RoleList")).toMatchObject({ header, roles: [] });
});
