// Tier: simulation
/** `Kv.cache` in whole clusters, compared with the store after every revision. */
import { expect, test } from "vitest";
import { bytes, json } from "../../../client/base/codecs.ts";
import { op } from "../../../client/kv/operations.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { variants } from "../../support/soak.ts";
import { falseChanges } from "../byzantine/false-changes.ts";
import { seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const BAD_VALUES = [utf8("{"), Uint8Array.of(0xff)];
const BAD_KEY = Uint8Array.of(...utf8("c/"), 0xff);

function cutOff(world: FaultFreeWorld, client: number) {
  const own = world.endpointOf(client);
  return world.network.block(
    [0, 1, 2, 3].flatMap((id) => [[own, id] as const, [id, own] as const]),
    SECOND_US / 2,
  );
}

test.each(variants([1], [2, 3, 4]))(
  "the SDK's cache equals the store at every revision, despite outages, compaction, a lying replica and undecodable values (seed %i)",
  async (seed) => {
    const world = new FaultFreeWorld({ seed });
    const random = seeded(seed);
    const liar = seed % 4;
    let lies = 0;
    world.corrupt(liar, () => ({
      rewrite: (outgoing) => [outgoing],
      observe: () => undefined,
      idle: () => [],
      shown: (history) => falseChanges(history, { liar, lied: () => lies++ }),
    }));
    await world.play(600, async () => {
      const writer = (await world.connect("writer", 0)).withCodec(bytes);
      const reader = (await world.connect("reader", 1)).withCodec(json<number>());
      const model = new Map<string, number>();
      const states = new Map([[0n, new Map(model)]]);
      let count = 0;
      const write = async () => {
        const keys = new Set(Array.from({ length: 1 + random.below(4) }, () => `c/${random.below(12)}`));
        const operations = [...keys].map((key) => {
          const kind = random.below(5);
          if (kind > 1) model.set(key, ++count);
          else model.delete(key);
          return kind === 0 ? op.delete(key) : op.put(key, kind === 1 ? random.pick(BAD_VALUES) : utf8(`${count}`));
        });
        const other = op.put(random.chance(0.2) ? BAD_KEY : "elsewhere", utf8("1"));
        const { revision } = await writer
          .txn()
          .do(...operations, other)
          .commit();
        states.set(revision, new Map(model));
        return revision;
      };
      for (let step = 0; step < 10; step++) await write();

      const writers = new Set<string | null>();
      const cache = await reader.cache({ prefix: "c/", onInvalid: ({ writer }) => writers.add(writer) });
      const contents = () => new Map([...cache].map(({ key, value }) => [key, value]));
      const seen = [{ revision: cache.revision, contents: contents(), replayed: contents() }];
      const replayed = contents();
      cache.onChange((changes, revision) => {
        for (const { key, entry } of changes) entry ? replayed.set(key, entry.value) : replayed.delete(key);
        seen.push({ revision, contents: contents(), replayed: new Map(replayed) });
      });
      const staleness: string[] = [];
      cache.onStale((stale) => staleness.push(`${stale}`));

      for (const outage of ["none", "short", "compacted", "short"]) {
        const heal = outage === "none" ? null : cutOff(world, 1);
        for (let step = 0; step < 15; step++) await write();
        if (outage === "compacted") {
          const raised = (await write()) + 100n;
          await writer.raiseRevision(raised);
          states.set(raised, new Map(model));
        }
        if (heal) await world.scheduler.sleep(20 * SECOND_US);
        expect(cache.stale).toBe(heal !== null);
        heal?.();
        let revision = 0n;
        for (let step = 0; step < 15; step++) revision = await write();
        await cache.waitFor(revision);
        expect(contents()).toEqual(model);
        await world.scheduler.sleep(2 * SECOND_US);
        expect(cache.stale).toBe(false);
      }

      for (const { revision, contents, replayed } of seen) {
        expect(contents, `revision ${revision}`).toEqual(states.get(revision));
        expect(replayed, `events up to revision ${revision}`).toEqual(contents);
      }
      expect(seen.length).toBeGreaterThan(50);
      expect(staleness.join(" ")).toMatch(/^true false( true false){2,}$/);
      expect([...writers]).toEqual([writer.clientId]);
      expect(lies).toBeGreaterThan(0);
    });
  },
);

test("cache.waitFor resolves promptly for a revision that changed only keys outside the cached prefix", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const kv = await world.connect("reader", 0);
    const cache = await kv.cache({ prefix: "c/" });
    for (const round of [1, 2, 3]) {
      const { revision } = await kv.put("elsewhere", `${round}`);
      await cache.waitFor(revision, { timeoutMs: 500 });
      expect(cache.revision).toBe(revision);
    }
    await expect(cache.waitFor(99n, { timeoutMs: 500 })).rejects.toMatchObject({ code: "TIMEOUT" });
    // That wait has left a question to which there was no answer.
    await cache.waitFor((await kv.put("elsewhere", "4")).revision, { timeoutMs: 4_000 });
  });
});

test.each([8_000, 17_000, 20_000])("cache.waitFor is prompt after a wait of %i ms in vain", async (timeoutMs) => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const kv = await world.connect("reader", 0);
    const cache = await kv.cache({ prefix: "c/" });
    await expect(cache.waitFor(99n, { timeoutMs })).rejects.toMatchObject({ code: "TIMEOUT" });
    const { revision } = await kv.put("elsewhere", "1");
    await cache.waitFor(revision, { timeoutMs: 4_000 });
    expect(cache.revision).toBe(revision);
  });
});

test("a client cache rejects reads after it exceeds maxBytes or its connection is closed", async () => {
  const world = new FaultFreeWorld({});
  await world.play(60, async () => {
    const kv = await world.connect("reader", 0);
    await kv.put("c/1", "v");
    const [small, other] = [await kv.cache({ prefix: "c/", maxBytes: 1_500 }), await kv.cache({ prefix: "c/" })];
    const reasons: string[] = [];
    small.onStale((_, why) => reasons.push(why));
    for (let round = 0; round < 5; round++) await small.waitFor((await kv.put("c/1", "x".repeat(900))).revision);
    const { revision } = await kv.put("c/2", "v");
    await expect(small.waitFor(revision)).rejects.toMatchObject({ code: "CACHE_FULL" });
    expect(() => small.get("c/1")).toThrow("raise maxBytes");
    expect(reasons).toEqual([expect.stringContaining("raise maxBytes")]);
    await expect(kv.cache({ prefix: "c/", maxBytes: 1_500 })).rejects.toMatchObject({ code: "CACHE_FULL" });

    await other.waitFor(revision);
    expect(other.size).toBe(2);
    await kv.close();
    await world.scheduler.sleep(SECOND_US);
    expect(() => other.size).toThrow(expect.objectContaining({ code: "CLOSED" }));
  });
});
