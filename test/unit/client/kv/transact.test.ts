/** The invariants of `Kv.transact`, against the real key-value service. */
import { describe, expect, expectTypeOf, test, vi } from "vitest";
import {
  bytes,
  ConflictError,
  compare,
  json,
  type Kv,
  type Transaction,
  UnknownOutcomeError,
} from "../../../../client/index.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { TXN_LIST_MAX } from "../../../../protocol/base/limits.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, type Fixture, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

function scenario(title: string, program: (fixture: Fixture) => Promise<void>): void {
  test(title, async () => {
    const fixture = await connectedToService(() => LEVEL_NEWEST);
    await awaitResult(fixture.clock, program(fixture), 20_000);
  });
}

const failsWith = (code: string, call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code });
const contentsOf = async (kv: Kv) =>
  Object.fromEntries((await kv.page()).entries.map(({ key, value }) => [key, value]));

describe("kv.transact", () => {
  scenario("writes several namespaces at one revision, each with its type and codec", async ({ kv }) => {
    type Order = { state: "open" | "paid"; note?: string };
    const stock = kv.namespace("stock/").withCodec(json<number>());
    const orders = kv.namespace("orders/").withCodec(json<Order>());
    await stock.put("lamp", 3);
    const before = await orders.transact(async (tx) => {
      const left = await tx.get(stock, "lamp");
      // @ts-expect-error: a value cannot widen the type of its namespace.
      tx.put(stock, "lamp", left);
      // @ts-expect-error: a field is missing.
      tx.put(orders, "1", {});
      // @ts-expect-error: a field is misspelt.
      tx.put(orders, "1", { state: "open", notes: "" });
      tx.put(stock, "lamp", (left ?? 0) - 1);
      tx.put(orders, "1", { state: "open" });
      return left;
    });
    expectTypeOf(before).toEqualTypeOf<number | null>();
    expect(before).toBe(3);
    expect(await contentsOf(kv)).toEqual({ "stock/lamp": "2", "orders/1": '{"state":"open"}' });
    expect((await kv.page()).revision).toBe(2n);
  });

  scenario("sees its own writes through any namespace, and sends the last of each key", async ({ kv }) => {
    await kv.put("gone", "x");
    await kv.transact(async (tx) => {
      const buffer = Uint8Array.of(49);
      tx.delete(kv, "in/a");
      tx.put(kv.namespace("in/").withCodec(bytes), "a", buffer);
      buffer.fill(0);
      tx.put(kv, "gone", `${await tx.get(kv, "gone")}y`);
      tx.delete(kv, "gone");
      tx.put(kv, "empty", "");
      expect(await Promise.all(["in/a", "gone", "empty"].map((key) => tx.get(kv, key)))).toEqual(["1", null, ""]);
      expect(await contentsOf(kv)).toEqual({ gone: "x" });
    });
    expect(await contentsOf(kv)).toEqual({ "in/a": "1", empty: "" });
  });

  scenario("runs again if a key that it read was created, rewritten or deleted, but not for others", async ({ kv }) => {
    for (const options of [{}, { if: compare("closed").missing() }]) {
      const changes = [() => kv.put("a", "1"), () => kv.put("a", "1"), () => kv.delete("a"), () => kv.put("b", "x")];
      const seen: unknown[] = [];
      await kv.transact(async (tx) => {
        tx.put(kv, "b", `${seen.push(await tx.get(kv, "a"))}`);
        await changes.shift()?.();
      }, options);
      expect([seen, await contentsOf(kv)]).toEqual([[null, "1", "1", null], { b: "4" }]);
    }
  });

  scenario("reads at one revision, also in an empty store", async ({ kv }) => {
    for (const [old, next] of [
      [null, "1"],
      ["1", "2"],
    ] as const) {
      const seen = await kv.transact(async (tx) => {
        const first = await tx.get(kv, "a");
        await Promise.all([kv.put("a", next), kv.put("b", next)]);
        return [first, await tx.get(kv, "b"), await tx.get(kv, "a")];
      });
      expect(seen).toEqual([old, old, old]);
    }
  });

  scenario("repeats a concurrent first read that saw another revision", async ({ kv }) => {
    await kv.put("a", "old");
    const send = kv.service.ask.bind(kv.service);
    const seen = await kv.transact((tx) => {
      const first = tx.get(kv, "b");
      vi.spyOn(kv.service, "ask").mockImplementationOnce(async (...given) => {
        await first;
        await kv.put("a", "new");
        return send(...given);
      });
      return tx.get(kv, "a");
    });
    expect([seen, await contentsOf(kv)]).toEqual(["old", { a: "new" }]);
  });

  scenario("asks a quorum on a local connection", async ({ cluster, clock }) => {
    const local = await opened(cluster, clock, { consistency: "local" });
    const reads = vi.spyOn(local.service, "ask");
    await local.transact((tx) => tx.get(local, "a"), { if: compare("b").missing() });
    expect(reads.mock.calls.map(([, options]) => options?.consistency)).toEqual(["linearizable", "linearizable"]);
  });

  scenario("runs again after its own read got COMPACTED, even if the function catches that", async ({ kv }) => {
    await kv.put("a", "1");
    let attempts = 0;
    await kv.transact(async (tx) => {
      await tx.get(kv, "b");
      if (++attempts < 3) await kv.raiseRevision(BigInt(attempts * 100));
      const read = tx.get(kv, "a");
      tx.put(kv, "b", `${await (attempts === 1 ? read : read.catch(() => "fallback"))}`);
    });
    expect([attempts, await contentsOf(kv)]).toEqual([3, { a: "1", b: "1" }]);
    await failsWith(
      "COMPACTED",
      kv.transact(() => kv.get("a", { revision: 1n })),
    );
  });

  scenario("lets the function replace a value that the codec rejects", async ({ kv }) => {
    const numbers = kv.withCodec(json<number>());
    await kv.put("a", "{");
    await kv.transact(async (tx) => tx.put(numbers, "a", (await tx.get(numbers, "a").catch(() => 7)) ?? 0));
    expect(await contentsOf(kv)).toEqual({ a: "7" });
  });

  scenario("throws without a retry if a condition is false, also without writes", async ({ kv }) => {
    const inner = kv.namespace("in/");
    const lock = await kv.lock("lock");
    await inner.transact((tx) => tx.put(inner, "a", "1"), { if: lock.held });
    await inner.transact(() => undefined, { if: [lock.held, compare("a").value("=", "1")] });
    await lock.release();
    const programs: ((tx: Transaction) => unknown)[] = [
      (tx) => tx.delete(inner, "a"),
      (tx) => tx.get(kv, "a"),
      () => 1,
    ];
    for (const run of programs.map((program) => vi.fn(program))) {
      await expect(inner.transact(run, { if: [lock.held] })).rejects.toBeInstanceOf(ConflictError);
      expect(run).toHaveBeenCalledOnce();
    }
    for (const wrong of [lock, null, false, [undefined]])
      await failsWith(
        "INVALID_ARGUMENT",
        kv.transact(() => 1, { if: wrong as never }),
      );
    expect(await contentsOf(kv)).toEqual({ "in/a": "1" });
  });

  scenario("never retries an unknown outcome, which kv.outcome resolves", async ({ kv, cluster }) => {
    const run = vi.fn(async (tx: Transaction) => {
      tx.put(kv, "a", `${await tx.get(kv, "a")}`);
      for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    });
    const error: unknown = await kv.transact(run).catch((thrown) => thrown);
    if (!(error instanceof UnknownOutcomeError)) throw error;
    for (const replica of cluster.replicas) replica.behaviour = null;
    expect(await kv.outcome(error.requestId)).toMatchObject({ result: { succeeded: true, revision: 1 } });
    expect(run).toHaveBeenCalledOnce();
  });

  scenario("writes nothing after an exception, an abort, a timeout or a forgotten await", async ({ kv, clock }) => {
    const stop = new AbortController();
    const endings: [object, (tx: Transaction) => unknown][] = [
      [{ message: "sold out" }, () => Promise.reject(new Error("sold out"))],
      [{ code: "INVALID_ARGUMENT" }, (tx) => void tx.get(kv, "b")],
      [{ code: "TIMEOUT" }, () => new Promise<void>((resolve) => clock.after(600, resolve))],
      [{ code: "ABORTED" }, () => stop.abort()],
    ];
    for (const [error, end] of endings) {
      const run = (tx: Transaction): unknown => {
        tx.put(kv, "a", "1");
        return end(tx);
      };
      await expect(kv.transact(run, { timeoutMs: 500, signal: stop.signal })).rejects.toMatchObject(error);
    }
    expect(await contentsOf(kv)).toEqual({});
  });

  scenario("commits no part of a forEach(async) over keys that it has already read or written", async ({ kv }) => {
    for (const touch of [(tx: Transaction) => tx.get(kv, "a"), (tx: Transaction) => tx.put(kv, "a", "1")]) {
      let forgotten: Promise<unknown> | undefined;
      const order = async (tx: Transaction): Promise<void> => {
        await touch(tx);
        tx.put(kv, "order", "1");
        const reduceStock = async (): Promise<void> => tx.put(kv, "a", `${await tx.get(kv, "a")}`);
        forgotten = reduceStock().catch((error: unknown) => error);
      };
      await expect(kv.transact(order)).rejects.toThrow("did not await");
      expect(await forgotten).toMatchObject({ code: "INVALID_ARGUMENT" });
    }
    expect(await contentsOf(kv)).toEqual({});
  });

  scenario("commits nothing if a forgotten branch has its read, but has not written yet", async ({ kv, clock }) => {
    const wait = async (microtasks: number): Promise<void> => {
      for (let left = microtasks; left > 0; left--) await Promise.resolve();
    };
    const order = async (tx: Transaction): Promise<void> => {
      // Unlike a real pass of the event loop, the fake one can end between two microtasks.
      const held = vi.spyOn(clock, "turnEnd").mockImplementation(() => {});
      tx.put(kv, "order", "1");
      const reduceStock = async (): Promise<void> => {
        await tx.get(kv, "order");
        await wait(100);
        tx.put(kv, "stock", "0");
      };
      reduceStock().catch(() => {});
      await wait(30);
      held.mockRestore();
    };
    await expect(kv.transact(order)).rejects.toThrow("did not await");
    expect(await contentsOf(kv)).toEqual({});
  });

  scenario("writes nothing if a read has ended but was never awaited", async ({ kv }) => {
    await kv.transact(async (tx) => {
      await Promise.all([tx.get(kv, "a"), tx.get(kv, "b").then(String), tx.get(kv, "c").catch(String)]);
      tx.put(kv, "a", "1");
      return tx.get(kv, "d");
    });
    const forgetful = (writes: boolean) =>
      kv.transact(async (tx) => {
        const forgotten = tx.get(kv, "user");
        const text = `${await tx.get(kv, "b")} ${JSON.stringify(forgotten)}`;
        if (writes) tx.put(kv, "a", text);
      });
    await forgetful(false);
    await expect(forgetful(true)).rejects.toThrow('did not await tx.get() of "user"');
    expect(await contentsOf(kv)).toEqual({ a: "1" });
  });

  scenario("checks the conditions of tx.put at the commit, even if a later write replaces the put", async ({ kv }) => {
    const inner = kv.namespace("in/");
    const { revision } = await inner.put("a", "first");
    for (const condition of [{ ifAbsent: true, ttl: 60 }, { ifRevision: revision + 1n }, { ifRevision: 0n }]) {
      const run = vi.fn(async (tx: Transaction) => {
        tx.put(kv, "other", `${await tx.get(inner, "a")}`);
        tx.put(inner, "a", "second", condition);
        tx.delete(inner, "a");
      });
      const error = await kv.transact(run).catch((thrown: unknown) => thrown);
      expect(error).toBeInstanceOf(ConflictError);
      expect(error).toMatchObject({ message: expect.stringContaining('tx.put() for "in/a"'), revision });
      expect(run).toHaveBeenCalledOnce();
    }
    await kv.transact((tx) => {
      tx.put(inner, "a", "second", { ifRevision: revision, ifAbsent: false });
      tx.put(inner, "b", "new", { ifAbsent: true });
    });
    expect(await contentsOf(kv)).toEqual({ "in/a": "second", "in/b": "new" });
  });

  scenario("runs again if a put's condition is false only because of an outdated read", async ({ kv }) => {
    const order = (name: string) =>
      kv.transact(async (tx) => {
        const id = Number(await tx.get(kv, "last")) + 1;
        tx.put(kv, "last", `${id}`);
        tx.put(kv, `order/${id}`, name, { ifAbsent: true });
      });
    await Promise.all([order("a"), order("b")]);
    expect(await contentsOf(kv)).toEqual({ last: "2", "order/1": "a", "order/2": "b" });
  });

  scenario("judges a put's condition by its own earlier write of the key", async ({ kv }) => {
    const { revision } = await kv.put("a", "1");
    await kv.transact((tx) => {
      tx.delete(kv, "a");
      expect(() => tx.put(kv, "a", "2", { ifRevision: revision })).toThrow(ConflictError);
      tx.put(kv, "a", "3", { ifAbsent: true });
      expect(() => tx.put(kv, "a", "4", { ifAbsent: true })).toThrow(ConflictError);
    });
    expect(await contentsOf(kv)).toEqual({ a: "3" });
  });

  scenario("counts a put's condition only once if it has read the key", async ({ kv }) => {
    const keys = Array.from({ length: TXN_LIST_MAX }, (_, at) => `${at}`);
    await kv.transact(async (tx) => {
      await Promise.all(keys.map((key) => tx.get(kv, key)));
      for (const key of keys) tx.put(kv, key, "", { ifAbsent: true });
    });
    expect(await kv.count()).toBe(TXN_LIST_MAX);
  });

  scenario("outlasts the connection's timeout if its own is Infinity", async ({ kv, cluster, clock }) => {
    const run = (tx: Transaction): void => {
      tx.put(kv, "a", "1");
      for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
      clock.after(kv.service.polling.timeoutMs + 1_000, () => {
        for (const replica of cluster.replicas) replica.behaviour = null;
      });
    };
    await kv.transact(run, { timeoutMs: Number.POSITIVE_INFINITY });
    expect(await contentsOf(kv)).toEqual({ a: "1" });
  });

  scenario("refuses a timeout that is not a number", async ({ kv }) => {
    for (const timeoutMs of ["5000", null] as never[])
      await expect(kv.transact((tx) => tx.put(kv, "a", "1"), { timeoutMs })).rejects.toThrow("expects a number");
  });

  scenario("refuses a tx whose function has returned or thrown", async ({ kv }) => {
    const thrown: Transaction = await kv.transact((tx) => Promise.reject(tx)).catch((tx) => tx);
    for (const tx of [thrown, await kv.transact((tx) => tx)]) {
      expect(() => tx.put(kv, "a", "1")).toThrow("has ended");
      expect(() => tx.delete(kv, "a")).toThrow("has ended");
      await expect(tx.get(kv, "a")).rejects.toThrow("has ended");
    }
  });

  scenario("refuses a namespace that is no Kv of its connection", async ({ kv, cluster, clock }) => {
    for (const other of [await opened(cluster, clock), "a", undefined])
      await failsWith(
        "INVALID_ARGUMENT",
        kv.transact((tx) => tx.put(other as Kv, "a", "1")),
      );
  });

  scenario("commits up to the limits, and writes nothing above them", async ({ kv }) => {
    const keys = (length: number) => Array.from({ length }, (_, at) => `${at}`);
    const run = (reads: number, writes: number, value = "") =>
      kv.transact(async (tx) => {
        await Promise.all(keys(reads).map((key) => tx.get(kv, key)));
        for (const key of keys(writes)) tx.put(kv, key, value);
      });
    await failsWith("TXN_TOO_LARGE", run(TXN_LIST_MAX + 1, 1));
    await failsWith("TXN_TOO_LARGE", run(0, TXN_LIST_MAX + 1));
    await failsWith("TXN_TOO_LARGE", run(0, 3, "x".repeat(1_000_000)));
    expect(await kv.count()).toBe(0);
    await run(TXN_LIST_MAX, TXN_LIST_MAX);
    expect(await kv.count()).toBe(TXN_LIST_MAX);
  });

  scenario("applies keepTtl as if its earlier writes had been executed", async ({ kv }) => {
    const keys = ["kept", "created", "deleted", "permanent"];
    for (const key of ["kept", "deleted", "permanent"]) await kv.put(key, "1", { ttl: 60 });
    await kv.transact((tx) => {
      tx.put(kv, "created", "1", { ttl: 600 });
      tx.delete(kv, "deleted");
      tx.put(kv, "permanent", "1");
      for (const key of keys) tx.put(kv, key, "2", { keepTtl: true });
    });
    const left = (await kv.getMany(keys, { timeLeft: true })).map((entry) => entry?.timeLeftMs);
    expect(left.map((ms) => ms && Math.round(ms / 60_000))).toEqual([1, 10, null, null]);
  });
});
