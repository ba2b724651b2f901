import { describe, expect, it } from "vitest";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { decodeManifest, rootOf } from "../../../protocol/ordering/image.ts";
import { type Image, ImageBuilder } from "../../../server/archive/image-builder.ts";
import type { StateSnapshot } from "../../../storage/base/contract.ts";
import { Bench, put, request } from "../service/fixtures.ts";
import { type Entries, FakeClock, MemorySnapshot, someEntries, viewOfSize } from "./fixture.ts";

const view = viewOfSize(4);
const applied = { instance: 5, digest: nodeCrypto.sha256(utf8("h(5)")), timestampMs: 7 };

/** A clock that advances by `readUs` each time it is read. */
class SlowClock extends FakeClock {
  readUs = 0;

  override nowUs(): number {
    this.us += this.readUs;
    return this.us;
  }
}

async function built(
  snapshot: StateSnapshot,
  options: { busy?: boolean; readUs?: number; clock?: SlowClock } = {},
): Promise<Image> {
  const clock = options.clock ?? new SlowClock();
  clock.readUs = options.readUs ?? 0;
  const builder = new ImageBuilder({ crypto: nodeCrypto, view, clock, busy: () => options.busy ?? false });
  let image: Image | null = null;
  builder.build(snapshot).then((value) => {
    image = value;
  });
  for (let round = 0; image === null && round < 1000; round++) await clock.run(10_000);
  if (!image) throw new Error("the build does not end");
  return image;
}

const snapshotOf = (entries: Entries, pieceEntries?: number) => new MemorySnapshot(entries, applied, pieceEntries);

describe("the serialized checkpoint (image) of a state", () => {
  it("is identical for any read size, time slice length and load", async () => {
    const entries = someEntries(4_000, 300);
    const expected = await built(snapshotOf(entries));
    expect(expected.header).toMatchObject({ ...applied, chunks: expected.firstKeys.length });
    expect(expected.header.chunks).toBeGreaterThan(1);
    expect(rootOf(nodeCrypto, view, expected.header)).toBe(expected.root);
    for (const [pieceEntries, busy, readUs] of [
      [1, false, 0],
      [1_000, true, 0],
      [50, true, 3_000],
      [4_000, false, 5_000],
    ] as const) {
      expect(await built(snapshotOf(entries, pieceEntries), { busy, readUs })).toEqual(expected);
    }
  });

  it("lists the first key of each chunk in order, and has a manifest that accounts for all bytes", async () => {
    const entries = someEntries(4_000, 300);
    const { header, manifest, firstKeys } = await built(snapshotOf(entries));
    const chunks = decodeManifest(manifest);
    expect(nodeCrypto.sha256(manifest)).toBe(header.manifest);
    expect(chunks.reduce((sum, chunk) => sum + chunk.bytes, 0)).toBe(header.bytes);
    expect(header.bytes).toBe(4_000 * (8 + 9 + 300));
    expect(firstKeys[0]).toBe("k00000000");
    expect([...firstKeys].sort()).toEqual(firstKeys);
  });

  it("has no chunks if the state is empty", async () => {
    const { header, manifest, firstKeys } = await built(snapshotOf(new Map()));
    expect([header.chunks, header.bytes, manifest.length, firstKeys]).toEqual([0, 0, 0, []]);
  });

  it("is identical however the executed batches were grouped into disk writes", async () => {
    const roots = new Set<string>();
    for (const every of [1, 2, 3, 7, 100]) {
      const bench = new Bench();
      for (let instance = 1; instance <= 40; instance++) {
        const commands = [put(`key ${(instance * 7) % 13}`, `value ${instance}`)];
        bench.batch([request({ sequence: instance, ackedBelow: Math.max(0, instance - 3), commands })], instance);
        if (instance % every === 0 && bench.write()) bench.executor.groupDurable();
        if (instance % 20 === 0 && every === 7) bench.restart();
      }
      bench.write();
      roots.add((await built(new MemorySnapshot(bench.store, bench.executor.applied))).root);
    }
    expect(roots.size).toBe(1);
  });

  it("has a different root hash if a value, a key or the timestamp differs", async () => {
    const entries = someEntries(50, 30);
    const others = [entries, new Map(entries).set("k00000007", utf8("x")), new Map(entries).set("kx", utf8(""))];
    const images = await Promise.all(others.map((other) => built(snapshotOf(other))));
    const later = await built(new MemorySnapshot(entries, { ...applied, timestampMs: 8 }));
    expect(new Set([...images, later].map(({ root }) => root)).size).toBe(4);
  });
});

describe("building a checkpoint image in the background", () => {
  it("yields to the event loop at least once per 256 KiB", async () => {
    const clock = new SlowClock();
    const { header } = await built(snapshotOf(someEntries(8_000, 500), 500), { clock });
    expect(clock.deferrals).toBeGreaterThanOrEqual(Math.floor(header.bytes / (256 * 1024)) - 1);
  });

  it("yields every few milliseconds, and pauses for as long while there are requests to serve", async () => {
    const idle = new SlowClock();
    await built(snapshotOf(someEntries(2_000, 10)), { clock: idle, readUs: 1_000 });
    // 125 clock reads of a millisecond each; 4 of them fill a time slice.
    expect(idle.deferrals).toBeGreaterThanOrEqual(20);
    const busy = new SlowClock();
    const pauses: number[] = [];
    const { at } = busy;
    busy.at = (us, callback) => {
      pauses.push(us - busy.us);
      return at.call(busy, us, callback);
    };
    await built(snapshotOf(someEntries(2_000, 10)), { clock: busy, busy: true, readUs: 1_000 });
    expect(pauses.length).toBeGreaterThanOrEqual(15);
    for (const us of pauses) expect(us).toBeGreaterThanOrEqual(4_000);
    expect(busy.deferrals).toBe(0);
  });

  it("runs one build at a time, and continues with the next after a build fails", async () => {
    const clock = new FakeClock();
    const builder = new ImageBuilder({ crypto: nodeCrypto, view, clock, busy: () => false });
    let reading = 0;
    let most = 0;
    const watched = (entries: Entries, damaged = false): StateSnapshot => {
      const snapshot = snapshotOf(entries);
      return {
        applied,
        close: () => snapshot.close(),
        async *chunks(range) {
          most = Math.max(most, ++reading);
          try {
            for await (const piece of snapshot.chunks(range)) {
              if (damaged) throw new Error("damaged");
              yield piece;
            }
          } finally {
            reading -= 1;
          }
        },
      };
    };
    const entries = someEntries(2_000, 500);
    const builds = [watched(entries), watched(entries, true), watched(entries)].map((one) => builder.build(one));
    const ended = Promise.allSettled(builds);
    await clock.run(1_000_000);
    const results = await ended;
    expect(results.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled"]);
    expect([reading, most]).toEqual([0, 1]);
  });

  it("resolves to null when the builder is stopped", async () => {
    const clock = new FakeClock();
    const builder = new ImageBuilder({ crypto: nodeCrypto, view, clock, busy: () => false });
    const root = builder.build(snapshotOf(someEntries(2_000, 500)));
    builder.stop();
    await clock.run(1_000_000);
    expect(await root).toBeNull();
  });
});
