/** The SDK against the real key-value service at level 2. */
import { expect, test } from "vitest";
import { compare, op } from "../../../../client/kv/operations.ts";
import { awaitResult, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

async function collected<T>(entries: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const entry of entries) all.push(entry);
  return all;
}

test("the SDK reads a key's history and past revisions from the real key-value service until they are compacted", async () => {
  const { clock, kv } = await connectedToService();
  for (const value of ["1", "2", "3"]) await awaitResult(clock, kv.put("a", value));
  await awaitResult(clock, kv.delete("a"));
  await awaitResult(clock, kv.put("b", "1"));
  const versions = await awaitResult(clock, collected(kv.history("a", { limit: 3 })));
  expect(versions).toMatchObject([{ type: "delete", revision: 4n }, { value: "3" }, { value: "2", version: 2n }]);
  expect(await awaitResult(clock, kv.get("a", { revision: 2n }))).toMatchObject({ value: "2" });
  expect(await awaitResult(clock, kv.getMany(["a", "b"], { revision: 3n }))).toMatchObject([{ value: "3" }, null]);
  expect(await awaitResult(clock, kv.getMany(["a", "b"]))).toMatchObject([null, { value: "1" }]);
  expect(await errorOf(clock, kv.get("a", { revision: 9n }), 500)).toMatchObject({ code: "FUTURE_REVISION" });
  expect(await awaitResult(clock, kv.count({ revision: 4n }))).toBe(0);
  expect(await awaitResult(clock, kv.compact(3n))).toBe(3n);
  expect(await awaitResult(clock, kv.get("a", { revision: 2n }))).toMatchObject({ value: "2" });
  await clock.advance(60_000);
  await awaitResult(clock, kv.put("b", "2"));
  expect(await errorOf(clock, kv.get("a", { revision: 2n }))).toMatchObject({
    code: "COMPACTED",
    detail: { oldest: 3n },
  });
  expect(await awaitResult(clock, kv.historyState())).toMatchObject({ revision: 6n, oldest: 3n });
});

test("the SDK reads all pages of a range from the real key-value service at one revision, in both directions", async () => {
  const { clock, kv } = await connectedToService();
  for (const key of ["a", "b", "c", "d"]) await awaitResult(clock, kv.put(key, "1"));
  for (const reverse of [false, true]) {
    const seen: string[] = [];
    const reading = (async () => {
      for await (const { key, value } of kv.range({ pageSize: 2, reverse })) {
        if (seen.length === 0) await kv.put("b", "2");
        if (seen.length === 0) await kv.delete("c");
        seen.push(key + value);
      }
    })();
    await awaitResult(clock, reading);
    expect(seen).toEqual(reverse ? ["d1", "c1", "b1", "a1"] : ["a1", "b1", "c1", "d1"]);
    await awaitResult(clock, kv.put("b", "1"));
    await awaitResult(clock, kv.put("c", "1"));
  }
  expect(await awaitResult(clock, kv.deletePrefix(""))).toMatchObject({ deleted: 4 });
  expect(await awaitResult(clock, kv.count())).toBe(0);
});

test("the real key-value service executes the SDK's transactions with conditions, every operation and nesting", async () => {
  const { clock, cluster, kv } = await connectedToService();
  await awaitResult(clock, kv.put("a", "1"));
  await awaitResult(clock, kv.put("b", "2"));
  const inner = kv.txn().if(compare("c").missing()).do(op.put("d", "4")).else(op.get("a"));
  const txn = kv
    .txn()
    .if(compare("a").value("=", "1"), compare({ prefix: "x" }).missing(), compare("a").lease("=", null))
    .do(op.put("c", "3"), op.get("c"), op.delete("a"), op.get("a"), op.page({ from: "b", limit: 1 }), op.count({}))
    .do(op.deleteRange({ prefix: "b" }), op.get("b", { revision: 2n }), inner)
    .else(op.get("a"));
  expect(await awaitResult(clock, txn.commit())).toMatchObject({
    succeeded: true,
    revision: 3n,
    results: [
      { revision: 3n, createRevision: 3n, version: 1n },
      { key: "c", value: "3", modRevision: 3n },
      { deleted: true },
      null,
      { entries: [{ key: "b" }] },
      { count: 2, more: false },
      { deleted: 1 },
      { key: "b", value: "2" },
      { succeeded: true, results: [{ revision: 3n }] },
    ],
  });
  expect(await awaitResult(clock, txn.commit())).toMatchObject({ succeeded: false, results: [null] });
  const twice = kv.txn().do(op.put("a", "1"), op.put("a", "2"));
  expect(await errorOf(clock, twice.commit())).toMatchObject({ code: "DUPLICATE_KEY" });
  const ordered = cluster.executed.length;
  await awaitResult(clock, kv.txn().do(op.get("a")).commit());
  expect(cluster.executed).toHaveLength(ordered);
});

test("the SDK's leases, locks and elections work against the real key-value service", async () => {
  const { clock, cluster, kv } = await connectedToService();
  const other = await awaitResult(clock, opened(cluster, clock));
  const lease = await awaitResult(clock, kv.lease(60));
  await awaitResult(clock, kv.put("a", "1", { lease }));
  expect(await awaitResult(clock, kv.txn().if(compare("a").lease("=", lease)).commit())).toMatchObject({
    succeeded: true,
  });
  expect(await awaitResult(clock, collected(kv.leases()))).toMatchObject([
    { id: lease.id, owner: kv.clientId, seconds: 60 },
  ]);
  await clock.advance(100_000);
  expect(lease.signal.aborted).toBe(false);
  const held = await awaitResult(clock, kv.lock("l"));
  const waiting = other.lock("l");
  await clock.advance(3_000);
  expect(await awaitResult(clock, kv.txn().if(held.held).do(op.put("x", "1")).commit())).toMatchObject({
    succeeded: true,
  });
  await awaitResult(clock, held.release());
  const next = await awaitResult(clock, waiting, 3_000);
  expect(next.fencingNumber).toBeGreaterThan(held.fencingNumber);
  expect(await awaitResult(clock, kv.txn().if(held.held).do(op.put("x", "2")).commit())).toMatchObject({
    succeeded: false,
  });
  const leadership = await awaitResult(clock, kv.elect("e", "me"));
  expect(await awaitResult(clock, other.leader("e"))).toMatchObject({ value: "me" });
  await awaitResult(clock, leadership.resign());
  await awaitResult(clock, lease.release());
  expect(await awaitResult(clock, kv.get("a"))).toBeNull();
  expect(await errorOf(clock, kv.revokeLease(lease))).toMatchObject({ code: "LEASE_NOT_FOUND" });
});
