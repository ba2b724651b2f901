// Tier: slow-unit
/** A watch that begins with the existing keys, on the real store in fake time. */
import { describe, expect, test } from "vitest";
import { json } from "../../../../client/base/codecs.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { decodeStoreCommand } from "../../../../protocol/store/store-commands.ts";
import { awaitResult } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

/** Two such values exceed a page. */
const LARGE = "x".repeat(300_000);

type Told = { readonly type: string; readonly key?: string; readonly revision: bigint };

async function stored(values: Record<string, string>, level: number = LEVEL_NEWEST) {
  const { clock, cluster, kv } = await connectedToService(() => level);
  const run = <T>(call: Promise<T>): Promise<T> => awaitResult(clock, call);
  for (const [key, value] of Object.entries(values)) await run(kv.put(key, value));
  const take = async (watch: AsyncIterator<Told>, count: number): Promise<string[]> => {
    const seen: string[] = [];
    while (seen.length < count) {
      const { revision, type, key }: Told = (await run(watch.next())).value;
      seen.push(`${revision} ${type} ${key ?? ""}`.trim());
    }
    return seen;
  };
  const pages = new Set<string>();
  const serve = cluster.onUnordered;
  cluster.onUnordered = (unordered) => {
    for (const command of unordered.request.commands.map(decodeStoreCommand))
      if (command.type === "rangeAt") pages.add(command.from.join());
    return serve?.(unordered) ?? false;
  };
  return { clock, cluster, kv, run, take, pages };
}

describe("a watch with initial", () => {
  test("delivers all pages at one revision, then progress, then each write made meanwhile", async () => {
    const { kv, run, take, pages } = await stored({ "u/c": LARGE, "u/b": LARGE, "u/a": LARGE, v: "" });
    const watch = kv.namespace("u/").watch({ initial: true, progress: true });
    expect(await take(watch, 1)).toEqual(["3 put a"]);
    await run(kv.delete("u/b"));
    await run(kv.put("u/c", "new"));
    await run(kv.put("u/d", "new"));
    expect(pages.size).toBe(1);
    expect(await take(watch, 6)).toEqual(["2 put b", "1 put c", "4 progress", "5 delete b", "6 put c", "7 put d"]);
    expect(pages.size).toBe(3);
  });

  test("reads no page in an empty store, where it could show a later write", async () => {
    const { kv, run, take, pages } = await stored({});
    const watch = kv.watch({ initial: true, progress: true });
    expect(await take(watch, 1)).toEqual(["0 progress"]);
    await run(kv.put("a", "1"));
    expect(await take(watch, 1)).toEqual(["1 put a"]);
    expect(pages.size).toBe(0);
  });

  test("follows a single key, and delivers no progress unless asked", async () => {
    const { kv, run, take } = await stored({ a: "1", ab: "2" }, 2);
    const watch = kv.watch({ key: "a", initial: true });
    expect(await take(watch, 1)).toEqual(["1 put a"]);
    await run(kv.delete("a"));
    expect(await take(watch, 1)).toEqual(["3 delete a"]);
  });

  test("reports the lease, and applies keysOnly, stamps and previous", async () => {
    const { kv, run } = await stored({ a: "1" });
    const lease = await run(kv.lease(60));
    await run(kv.put("a", "2", { lease }));
    const { value } = await run(kv.watch({ initial: true, keysOnly: true, stamps: true, previous: true }).next());
    expect(value).toMatchObject({ key: "a", version: 2n, lease: lease.id, writer: kv.clientId, previous: null });
    expect(value).not.toHaveProperty("value");
  });

  test("ends with COMPACTED once it has delivered a key", async () => {
    const { kv, run, take } = await stored({ a: LARGE, b: LARGE });
    const watch = kv.watch({ initial: true });
    await take(watch, 1);
    await run(kv.raiseRevision(100n));
    await expect(take(watch, 1)).rejects.toMatchObject({ code: "COMPACTED", detail: { oldest: 100n } });
  });

  test("starts again after a compaction if it has delivered nothing", async () => {
    const { kv, take } = await stored({ a: LARGE, b: LARGE, c: LARGE, d: "1" });
    let raised: Promise<bigint> | undefined;
    const onInvalid = (): void => {
      raised ??= kv.raiseRevision(100n);
    };
    const watch = kv.withCodec(json<number>()).watch({ initial: true, progress: true, onInvalid });
    expect(await take(watch, 2)).toEqual(["4 put d", "100 progress"]);
    expect(await raised).toBe(100n);
  });

  test("waits through an outage between pages, and reports it", async () => {
    const { clock, cluster, kv, take } = await stored({ a: LARGE, b: LARGE });
    const news: boolean[] = [];
    const watch = kv.watch({ initial: true, onQuorum: (reached: boolean) => news.push(reached) });
    await take(watch, 1);
    for (const replica of cluster.replicas) {
      replica.down = true;
      cluster.disconnect(replica);
    }
    const next = watch.next();
    await clock.advance(60_000);
    expect(news).toEqual([false]);
    for (const replica of cluster.replicas) replica.down = false;
    expect((await awaitResult(clock, next, 30_000)).value).toMatchObject({ key: "b" });
  });

  test("stops within a page when it is aborted", async () => {
    const { kv, take } = await stored({ a: "1", b: "2" });
    const stop = new AbortController();
    const watch = kv.watch({ initial: true, signal: stop.signal });
    await take(watch, 1);
    stop.abort();
    await expect(take(watch, 1)).rejects.toMatchObject({ code: "ABORTED" });
  });

  test("is refused with a start revision, without puts, and by watchRevisions", async () => {
    const { kv } = await stored({});
    const initial = true;
    for (const watch of [
      kv.watch({ initial, fromRevision: 1n }),
      kv.watch({ initial, puts: false }),
      kv.watchRevisions({ initial }),
    ])
      await expect(watch.next()).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});
