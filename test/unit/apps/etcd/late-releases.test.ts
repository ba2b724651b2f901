/** A release that is executed long after it has failed does not end a later holding with the same lease. */
import { expect, test, vi } from "vitest";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { awaitResult } from "../../client/fixture.ts";
import { connectedToService } from "../../client/real-store.ts";
import { type Answer, base64, startApiServer } from "./fixture.ts";

const name = base64("l");

async function started(chosenId: string) {
  const service = await connectedToService(() => LEVEL_NEWEST);
  const [one, other] = [await startApiServer([], service), await startApiServer([], service)];
  const granting = one.start("etcdserverpb.Lease/LeaseGrant", { ID: chosenId, TTL: 600 }, new AbortController().signal);
  const lease: string = (await awaitResult(one.clock, granting, 500)).ID;
  const key = base64(`l/${BigInt(lease).toString(16)}`);
  const created = (revision: number) => [{ key, target: "CREATE", create_revision: revision }];
  const takes = {
    Lock: () => other.call("v3lockpb.Lock/Lock", { name, lease }),
    Campaign: () => other.call("v3electionpb.Election/Campaign", { name, lease }),
    "a library": () =>
      other.call("etcdserverpb.KV/Txn", {
        compare: created(0),
        success: [{ request_put: { key, lease } }],
        failure: [{ request_range: { key } }],
      }),
  };
  const releases = {
    Unlock: () => one.call("v3lockpb.Lock/Unlock", { key }),
    Resign: (rev: number) => one.call("v3electionpb.Election/Resign", { leader: { name, key, rev, lease } }),
    DeleteRange: () => one.call("etcdserverpb.KV/DeleteRange", { key, prev_kv: true }),
    Txn: (revision: number) =>
      one.call("etcdserverpb.KV/Txn", { compare: created(revision), success: [{ request_delete_range: { key } }] }),
  };
  const read = async (): Promise<Answer> => (await one.call("etcdserverpb.KV/Range", { key })).kvs[0];
  return { kv: service.kv, one, other, lease, takes, releases, read };
}

const cases = ["0", "66"].flatMap((id) =>
  (["Unlock", "Resign", "DeleteRange", "Txn"] as const).flatMap((release) =>
    (["Lock", "Campaign", "a library"] as const).map((take) => [release, take, id] as const),
  ),
);

test.for(cases)("a late %s leaves the key that %s took again, with the lease id %s", async ([release, take, id]) => {
  const { one, takes, releases, read } = await started(id);
  await takes[take]();
  const { create_revision: revision } = await read();
  const write = vi.spyOn(one.store, "write").mockRejectedValueOnce(new Error("held back"));
  await expect(releases[release](revision)).rejects.toThrow("held back");
  const late = write.mock.calls[0]?.[0] as Parameters<typeof one.store.write>[0];
  await takes[take]();
  await awaitResult(one.clock, one.store.write(late), 500);
  expect(await read()).toMatchObject({ create_revision: revision });
  // This server has not seen the newest write.
  await takes[take]();
  await releases[release](revision);
  expect(await read()).toBeUndefined();
});

test("a library that adopts its key gets only its own responses, with the key's present revision", async () => {
  const { takes, read } = await started("0");
  await takes["a library"]();
  const { succeeded, responses } = await takes["a library"]();
  expect([succeeded, responses]).toMatchObject([false, [{ response_range: { kvs: [await read()] } }]]);
});

test("the etcd API ignores an ordinary key under a lock's name, and does not adopt one", async () => {
  const { kv, one, takes, read } = await started("66");
  await awaitResult(one.clock, Promise.all([kv.put("l/interval", "5m"), kv.put("l/42", "job")]), 500);
  await expect(takes.Lock()).rejects.toThrow("use another lease id");
  await expect(one.call("v3electionpb.Election/Leader", { name })).rejects.toThrow("no leader");
  await one.call("v3lockpb.Lock/Lock", { name });
  expect(await read()).toMatchObject({ value: "job", version: 1 });
});
