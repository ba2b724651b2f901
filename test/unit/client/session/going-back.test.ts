/** A client never accepts a state older than one that it has seen (protocol section 3, "Rollback detection"). */
import { describe, expect, test, vi } from "vitest";
import type { Kv } from "../../../../client/kv/kv.ts";
import { ModelStore } from "../../service/store/model-store.ts";
import { awaitResult, connectedToStore, errorOf } from "../fixture.ts";

const ROLLED_BACK = {
  code: "CLUSTER_MISMATCH",
  message: expect.stringContaining("was rolled back from revision 5 to "),
};

/** A client that has seen revision 5, and a way to replace the store by its state at an earlier revision. */
async function atRevision5(options: Parameters<typeof connectedToStore>[0] = {}) {
  const fixture = await connectedToStore(options);
  const { clock, cluster, kv, store } = fixture;
  for (let value = 1; value <= 5; value++) await awaitResult(clock, kv.put("deed", String(value)));
  const restart = (ids = cluster.replicas.map((_, id) => id)) => {
    for (const id of ids) cluster.disconnect(cluster.replica(id));
  };
  const resetTo = (revision: number) => {
    const older = Object.assign(store, { store: new ModelStore() }).store;
    while (older.revision < revision) older.commit([{ key: "deed", value: Uint8Array.of(48), lease: "" }]);
  };
  const goBackTo = (revision: number) => {
    resetTo(revision);
    restart();
  };
  return { ...fixture, restart, resetTo, goBackTo };
}

const CALLS: Record<string, (kv: Kv<string>) => Promise<unknown>> = {
  get: (kv) => kv.get("deed"),
  "get through consensus": (kv) => kv.get("deed", { ordered: true }),
  put: (kv) => kv.put("other", "1"),
  "put with a condition": (kv) => kv.put("deed", "1", { ifAbsent: true }),
  delete: (kv) => kv.delete("deed"),
  "page read": (kv) => kv.page(),
  count: (kv) => kv.count(),
  transaction: (kv) => kv.txn().commit(),
  "lease grant": (kv) => kv.lease(60),
};

describe.each([
  ["Byzantine", "bft", 4],
  ["crash", "cft", 3],
] as const)("after a cluster in %s mode is rolled back to an older revision", (_name, mode, n) => {
  test.each(Object.entries(CALLS))("a connected client's first %s fails with CLUSTER_MISMATCH", async (_, call) => {
    const { clock, kv, goBackTo } = await atRevision5({ mode, n });
    goBackTo(2);
    expect(await errorOf(clock, call(kv), 2_000)).toMatchObject(ROLLED_BACK);
  });
});

test("a client detects a rollback even if its write restores the last seen revision, and reports the write as executed", async () => {
  const { clock, kv, goBackTo } = await atRevision5();
  goBackTo(4);
  const error = await errorOf(clock, kv.put("other", "1"), 2_000);
  expect(error).toMatchObject({ ...ROLLED_BACK, detail: { outcome: "executed", seen: 5n, revision: 4n } });
});

test("an idle client detects a cluster rollback on reconnect, and sends nothing even after the revision has caught up", async () => {
  const { clock, kv, store, resetTo, goBackTo } = await atRevision5();
  goBackTo(2);
  await clock.advance(2_000);
  resetTo(9);
  expect(await errorOf(clock, kv.put("other", "1"))).toMatchObject({ ...ROLLED_BACK, detail: { outcome: "not-sent" } });
  expect(await errorOf(clock, kv.watch().next())).toMatchObject(ROLLED_BACK);
  expect(store.store.revision).toBe(9);
});

test("a cluster restart without a rollback does not trigger the client's rollback detection", async () => {
  const { clock, kv, restart } = await atRevision5();
  restart();
  expect(await awaitResult(clock, kv.get("deed"), 2_000)).toMatchObject({ value: "5" });
  expect(await awaitResult(clock, kv.put("deed", "6"))).toMatchObject({ revision: 6n });
});

test("one replica that keeps closing its connection does not make the client check for a cluster rollback", async () => {
  const { clock, kv, restart } = await atRevision5();
  const check = vi.spyOn(kv.service.floor, "check");
  for (let round = 0; round < 5; round++) {
    restart([3]);
    await clock.advance(1_000);
    expect(kv.replicas()[3]?.connected).toBe(true);
  }
  expect(check).not.toHaveBeenCalled();
});

test("a single-replica read, which a liar could answer, does not raise the revision that the client's rollback check uses", async () => {
  const { clock, kv, resetTo } = await atRevision5();
  resetTo(1_000);
  await awaitResult(clock, kv.page({ consistency: "local" }));
  expect(kv.service.floor.revision).toBe(5);
});
