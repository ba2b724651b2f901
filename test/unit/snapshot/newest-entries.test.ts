/** Which store entries a cluster restored from a snapshot starts with (docs/internals/store.md, "History"). */
import { expect, test } from "vitest";
import { newestEntries } from "../../../server/snapshot/newest-entries.ts";
import { loadOrigin } from "../../support/stored-origin.ts";
import { byteOrder, dump } from "../service/fixtures.ts";
import { EVERY_KEY, StoreBench, shown, write } from "../service/store/store-bench.ts";

/** The entries with which the new cluster begins. */
async function foundedFrom({ disk, level }: StoreBench): Promise<Map<string, Uint8Array>> {
  const founded = new Map(await newestEntries(loadOrigin(disk, level), { revisionOffset: 100 }));
  expect([...founded.keys()]).toEqual([...founded.keys()].sort(byteOrder));
  return founded;
}

test("below protocol level 2, a snapshot restore copies every entry unchanged and raises the store revision", async () => {
  const bench = new StoreBench(1);
  bench.batch([[write("b", "1")], [write("a", "1")], [write("b", "2")]]);
  const founded = await foundedFrom(bench);
  const revision = founded.get("k") as Uint8Array;
  expect(Buffer.from(revision).readBigUInt64BE()).toBe(103n);
  bench.disk.set("k", revision);
  expect(dump(founded)).toEqual(dump(bench.disk));
});

test("from protocol level 2 on, a snapshot restore copies only the newest versions, without history or leased keys", async () => {
  const bench = new StoreBench(1);
  bench.batch([[write("old", "1")], [write("both", "1")], [write("gone", "1")]]);
  bench.level = 2;
  bench.batch([[write("both", "2"), write("gone", null)], [write("leased", "1", "lease 01")], [write("new", "1")]]);
  const founded = new StoreBench();
  for (const [name, value] of await foundedFrom(bench)) founded.disk.set(name, value);
  founded.restart();
  expect([founded.store.revision, founded.store.compacted]).toEqual([106, 106]);
  expect([...founded.store.scan(EVERY_KEY)].map(([key, version]) => `${key} ${shown(version)}`)).toEqual([
    "both 2/4/2/=2",
    "new 6/6/1/=1",
    "old 1/1/1/=1",
  ]);
  // The new cluster goes on from there, and a restart finds everything as it was left.
  expect(founded.store.commit([write("both", "3")])).toBe(107);
  founded.store.endBatch({ instance: 1, timestampMs: 1 });
  founded.restart();
  expect(shown(founded.store.find("both", 106))).toBe("2/4/2/=2");
  expect(shown(founded.store.find("both"))).toBe("2/107/3/=3");
});
