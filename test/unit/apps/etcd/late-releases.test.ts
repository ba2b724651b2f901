/** A release that is executed long after it has failed does not end a later holding with the same lease. */
import { expect, test, vi } from "vitest";
import { LEVEL_NEWEST, SINCE } from "../../../../protocol/base/levels.ts";
import { TXN_DEPTH_MAX } from "../../../../protocol/base/limits.ts";
import { awaitResult } from "../../client/fixture.ts";
import { connectedToService } from "../../client/real-store.ts";
import { type Answer, type ApiServer, base64, startApiServer } from "./fixture.ts";

const name = base64("l");

async function started(chosenId: string, level = LEVEL_NEWEST) {
  const service = await connectedToService(() => level);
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

test("a release that was slow does not try again with a newer revision", async () => {
  const { one, takes, releases, read } = await started("0");
  await takes.Lock();
  const { create_revision: revision } = await read();
  const write = one.store.write.bind(one.store);
  let resume = (): void => undefined;
  const held = new Promise<void>((resolve) => (resume = resolve));
  vi.spyOn(one.store, "write").mockImplementationOnce((command) => held.then(() => write(command)));
  const key = base64((await read()).key);
  const slow = one.start("v3lockpb.Lock/Unlock", { key }, new AbortController().signal);
  await one.clock.advance(2_000);
  await takes.Lock();
  resume();
  await expect(awaitResult(one.clock, slow, 500)).rejects.toThrow("timed out");
  expect(await read()).toMatchObject({ create_revision: revision });
  await releases.Unlock();
  expect(await read()).toBeUndefined();
});

test.for(["0", "66"])(
  "a late transaction that deletes the key of lease %s among others changes nothing",
  async (id) => {
    const { kv, one, takes, read } = await started(id);
    await takes.Lock();
    await awaitResult(one.clock, kv.put("job/7", ""), 500);
    const success = ["job/7", "job/10", "job/11", "job/12", "job/13", (await read()).key].map((key) => ({
      request_delete_range: { key: base64(key) },
    }));
    const write = vi.spyOn(one.store, "write").mockRejectedValueOnce(new Error("held back"));
    await expect(one.call("etcdserverpb.KV/Txn", { success })).rejects.toThrow("held back");
    await takes.Lock();
    await awaitResult(one.clock, one.store.write(write.mock.calls[0]?.[0] as never), 500);
    expect(await awaitResult(one.clock, kv.count(), 500)).toBe(2);
  },
);

test("a library does not adopt an ordinary key, and a plain put-if-absent leaves it alone", async () => {
  const { kv, one, lease, takes, read } = await started("66");
  await awaitResult(one.clock, kv.put("l/42", "job"), 500);
  await expect(takes["a library"]()).rejects.toThrow("delete the key first");
  const key = base64("l/42");
  const claim = { compare: [{ key, target: "CREATE" }], success: [{ request_put: { key, lease } }] };
  expect(await one.call("etcdserverpb.KV/Txn", claim)).toMatchObject({ succeeded: false });
  expect(await read()).toMatchObject({ value: "job", version: 1 });
});

test("of two keys that one transaction has queued, only one gets the lock", async () => {
  const { one, takes } = await started("66");
  await one.call("etcdserverpb.Lease/LeaseGrant", { ID: 67, TTL: 600 });
  const success = [66, 67].map((lease) => ({ request_put: { key: base64(`l/${lease.toString(16)}`), lease } }));
  await one.call("etcdserverpb.KV/Txn", { success });
  await takes.Lock();
  const second = vi.fn();
  one.start("v3lockpb.Lock/Lock", { name, lease: 67 }, new AbortController().signal).then(second, String);
  await one.clock.advance(2_000);
  expect(second).not.toHaveBeenCalled();
});

/** Runs `before` ahead of each of the server's writes. */
function precedeWrites({ store }: ApiServer, before: () => Promise<unknown>): void {
  const write = store.write.bind(store);
  vi.spyOn(store, "write").mockImplementation((command, options) => before().then(() => write(command, options)));
}

test.for(["0", "66"])("a slow Unlock of lease %s succeeds through a server that has not seen the Lock", async (id) => {
  const { one, other, takes } = await started(id);
  const { key } = await takes.Lock();
  precedeWrites(one, () => new Promise<void>((resolve) => one.clock.after(1_500, resolve)));
  const unlocking = one.start("v3lockpb.Lock/Unlock", { key: base64(key) }, new AbortController().signal);
  await awaitResult(one.clock, unlocking, 5_000);
  expect((await other.call("etcdserverpb.KV/Range", { key: base64(key) })).kvs).toEqual([]);
});

test.for(["0", "66"])("the key of lease %s is deleted in the first pause between its owner's puts", async (id) => {
  const { kv, one, takes, read } = await started(id);
  const { key } = await takes.Lock();
  let left = 20;
  const pause = () => new Promise<void>((resolve) => one.clock.after(150, resolve));
  precedeWrites(one, () => pause().then(async () => left-- > 0 && kv.put(key, "alive", { keepTtl: true })));
  const deleting = one.start("etcdserverpb.KV/DeleteRange", { key: base64(key) }, new AbortController().signal);
  expect([(await awaitResult(one.clock, deleting, 6_000)).deleted, await read()]).toEqual(["1", undefined]);
});

test("a Lock that can never be granted says which key blocks it, and leaves the queue", async () => {
  const { kv, one, lease } = await started("0");
  await awaitResult(one.clock, kv.put(`l/${BigInt(lease).toString(16)}`, "data"), 500);
  await one.call("etcdserverpb.Lease/LeaseRevoke", { ID: lease });
  await expect(one.call("v3lockpb.Lock/Lock", { name })).rejects.toThrow("blocks the lock");
  expect(await awaitResult(one.clock, kv.count(), 500)).toBe(1);
});

test("a transaction deletes many numbered keys, although they keep being created again", async () => {
  const { kv, one } = await started("0");
  const keys = ["job/10", "job/11", "job/12"];
  precedeWrites(one, () => kv.deletePrefix("job/").then(() => Promise.all(keys.map((key) => kv.put(key, "")))));
  await one.call("etcdserverpb.KV/Txn", {
    success: keys.map((key) => ({ request_delete_range: { key: base64(key) } })),
  });
  expect(await awaitResult(one.clock, kv.count(), 500)).toBe(0);
});

test.for(["Unlock", "DeleteRange"] as const)(
  "no attempt of a %s that a steady writer has defeated can end a later holding",
  async (release) => {
    const { kv, one, takes, read } = await started("0");
    const { key } = await takes.Lock();
    const write = one.store.write.bind(one.store);
    const pause = () => new Promise<void>((resolve) => one.clock.after(100, resolve));
    precedeWrites(one, () => pause().then(() => kv.put(key, "again", { keepTtl: true })));
    const method = release === "Unlock" ? "v3lockpb.Lock/Unlock" : "etcdserverpb.KV/DeleteRange";
    const releasing = one.start(method, { key: base64(key) }, new AbortController().signal);
    await expect(awaitResult(one.clock, releasing, 6_000)).rejects.toThrow("timed out");
    await takes.Lock();
    for (const [command] of vi.mocked(one.store.write).mock.calls) await awaitResult(one.clock, write(command), 500);
    expect(await read()).toBeDefined();
  },
);

const deletionsOf = (keys: readonly string[]) => keys.map((key) => ({ request_delete_range: { key: base64(key) } }));
const numbered = (length: number) => Array.from({ length }, (_, at) => `job/${10 + at}`);

test.for([2, 1_000])("a late deletion of a lock's absent key among %i numbered ones spares a holder", async (count) => {
  const { one, takes, read } = await started("66");
  const success = deletionsOf([...numbered(count), "l/42"]);
  const write = vi.spyOn(one.store, "write").mockRejectedValueOnce(new Error("held back"));
  await expect(one.call("etcdserverpb.KV/Txn", { success })).rejects.toThrow("held back");
  await takes.Lock();
  await awaitResult(one.clock, one.store.write(write.mock.calls[0]?.[0] as never), 500);
  expect(await read()).toBeDefined();
  await one.call("etcdserverpb.KV/Txn", { success });
  expect(await read()).toBeUndefined();
});

test("a transaction without room for the guards of its numbered keys is refused", async () => {
  const { one } = await started("0");
  const nested = (key: string) =>
    Array.from({ length: TXN_DEPTH_MAX - 1 }).reduce((inner) => ({ success: [{ request_txn: inner }] }), {
      success: deletionsOf([key]),
    }) as object;
  await one.call("etcdserverpb.KV/Txn", nested("job/x"));
  await expect(one.call("etcdserverpb.KV/Txn", nested("job/10"))).rejects.toThrow("too many operations");
});

const REVOKE = "etcdserverpb.Lease/LeaseRevoke";

test.for(["Lock", "Campaign", "a library"] as const)(
  "a late revocation spares what %s took with a later lease of the same id",
  async (take) => {
    const { one, other, lease, takes, read } = await started("66");
    await takes[take]();
    const write = vi.spyOn(one.store, "write").mockRejectedValueOnce(new Error("held back"));
    await expect(one.call(REVOKE, { ID: lease })).rejects.toThrow("held back");
    await other.call(REVOKE, { ID: lease });
    await other.call("etcdserverpb.Lease/LeaseGrant", { ID: lease, TTL: 600 });
    await takes[take]();
    await awaitResult(one.clock, one.store.write(write.mock.calls[0]?.[0] as never), 500);
    expect(await read()).toBeDefined();
  },
);

test("a slow revocation of a chosen id succeeds through a server that has not seen the Lock", async () => {
  const { one, lease, takes, read } = await started("66");
  await takes.Lock();
  precedeWrites(one, () => new Promise<void>((resolve) => one.clock.after(1_500, resolve)));
  await awaitResult(one.clock, one.start(REVOKE, { ID: lease }, new AbortController().signal), 5_000);
  expect(await read()).toBeUndefined();
});

test.for(["l/42", "plain"])("a chosen id is revoked while its only key %s is put again and again", async (key) => {
  const { kv, one, other, lease } = await started("66");
  await other.call("etcdserverpb.KV/Put", { key: base64(key), lease });
  precedeWrites(one, () => kv.put(key, "alive", { keepTtl: true }));
  await one.call(REVOKE, { ID: lease });
  expect(await awaitResult(one.clock, kv.count(), 500)).toBe(0);
});

test("a chosen id is revoked at the level of the last release", async () => {
  const { one, lease, takes, read } = await started("66", SINCE.datedRevocations - 1);
  await takes.Lock();
  await one.call(REVOKE, { ID: lease });
  expect(await read()).toBeUndefined();
});

test("a key whose name stands for two lease ids cannot move between them", async () => {
  const { one, lease, takes } = await started("66");
  await takes.Lock();
  await one.call("etcdserverpb.Lease/LeaseGrant", { ID: 42, TTL: 600 });
  const put = (id: string) => one.call("etcdserverpb.KV/Put", { key: base64("l/42"), lease: id });
  await expect(put("42")).rejects.toThrow("must keep its lease");
  await put(lease);
});
