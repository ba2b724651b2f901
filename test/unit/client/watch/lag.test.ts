// Tier: slow-unit
/** A watch that is behind, against fake replicas in fake time (protocol section 3, "Slow sources"). */
import { expect, test } from "vitest";
import { handleChanges } from "../../../../cli/commands/watch.ts";
import { testIo } from "../../cli/streams.ts";
import { connected } from "../fixture.ts";
import { recordSenders } from "./senders.ts";
import { WatchedStore } from "./watched-store.ts";

/** A watch that starts `count` changes behind. Its first `slow` senders send a change only in `trickle`. */
async function catchUp({ count, slow, onLag }: { count: number; slow: number; onLag?: () => void }) {
  const { clock, cluster, kv } = await connected();
  const store = new WatchedStore(cluster);
  store.cut = (_, after, newest) => Math.min(newest, after + 1);
  for (let at = 0; at < count; at++) store.write({ a: "v" });
  const [seen, lags]: [number[], number[]] = [[], []];
  let sent = 0;
  const limit = (): void => {
    store.executed.clear();
    if (senders.length <= slow) store.executed.set(senders.at(-1) ?? -1, sent);
  };
  const senders = recordSenders(limit);
  const ended = (async () => {
    const changes = kv.watch({ fromRevision: 1n, onLag: onLag ?? ((lagMs: number) => lags.push(lagMs)) });
    for await (const { revision } of changes) seen.push(Number(revision));
  })().catch((error: unknown) => error);
  await clock.settle();
  const trickle = async (changes: number, gapMs: number): Promise<void> => {
    for (let left = changes; left > 0; left--) {
      sent = Math.min(count, sent + 1);
      limit();
      store.tell();
      await clock.advance(gapMs);
    }
  };
  return { clock, store, seen, lags, senders, ended, trickle };
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

test.each([1, 3])("a watch leaves %d senders that trickle, and stays with the fast one", async (slow) => {
  const { seen, senders, trickle } = await catchUp({ count: 100, slow });
  await trickle(50, 190);
  expect(seen).toEqual(upTo(100));
  expect(senders).toHaveLength(slow + 1);
});

test("a watch whose senders are all slow settles on one, and reports its lag until it has caught up", async () => {
  const { seen, senders, lags, trickle } = await catchUp({ count: 400, slow: Number.POSITIVE_INFINITY });
  await trickle(200, 1_000);
  const early = senders.length;
  await trickle(205, 1_000);
  expect(early).toBeLessThan(12);
  expect(senders).toHaveLength(early);
  expect(seen).toEqual(upTo(400));
  expect([lags[0], lags.indexOf(0)]).toEqual([5_000, lags.length - 1]);
  expect(lags.at(-2)).toBeGreaterThan(390_000);
});

test("a watch keeps its sender after waiting for a quorum, and delivers at once", async () => {
  const { clock, store, seen, senders } = await catchUp({ count: 1, slow: 0 });
  const [hung, paused] = [1, 2].map((step) => ((senders[0] ?? 0) + step) % 4) as [number, number];
  store.mute.add(hung).add(paused);
  store.write({ a: "during" });
  await clock.advance(20_000);
  store.mute.delete(paused);
  store.tell();
  await clock.advance(10);
  store.write({ a: "after" });
  await clock.advance(10);
  expect([seen, senders.length]).toEqual([upTo(3), 1]);
});

test("a watch that is behind does not try a member that has not answered", async () => {
  const { store, seen, senders, trickle } = await catchUp({ count: 100, slow: 2 });
  const hung = ((senders[0] ?? 0) + 2) % 4;
  store.mute.add(hung);
  await trickle(50, 190);
  expect(senders).not.toContain(hung);
  expect(seen).toEqual(upTo(100));
});

test("a watch ends with the error that its onLag throws", async () => {
  const error = new Error("too late");
  const onLag = (): void => {
    throw error;
  };
  const { ended, trickle } = await catchUp({ count: 60, slow: Number.POSITIVE_INFINITY, onLag });
  await trickle(40, 190);
  expect(await ended).toBe(error);
});

test.each([
  { ahead: 1, isTold: false },
  { ahead: 2, isTold: true },
])("a watch reports lag only if a weak quorum is ahead: $ahead of 4 replicas", async ({ ahead, isTold }) => {
  const { clock, store, lags, senders } = await catchUp({ count: 1, slow: 0 });
  for (let step = ahead; step < 4; step++) store.executed.set(((senders[0] ?? 0) + step) % 4, 1);
  store.write({ a: "new" });
  await clock.advance(8_000);
  expect([lags.length > 0, senders.length]).toEqual([isTold, 1]);
});

test("kv watch says once that it is behind, and when it has caught up", async () => {
  const io = testIo();
  async function* watch({ onLag }: { onLag(lagMs: number): void }): AsyncGenerator<never> {
    for (const lagMs of [5_000, 6_000, 0]) onLag(lagMs);
    yield* [];
  }
  await handleChanges({ watch }, { io, wanted: {}, handle: async () => 0, asked: new AbortController().signal });
  expect(io.err()).toBe("kv: the watch is 5 s behind the cluster\nkv: the watch has caught up\n");
});
