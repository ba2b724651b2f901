// Tier: slow-unit
/** A command that loads a state ends with MEMORY_FULL, and leaves no files, at whichever point its heap gets full. */
import { readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { fillHeap } from "../../../support/full-heap.ts";
import { Audited } from "../audit/audited.ts";
import { folderPerTest, kv } from "../streams.ts";
import { History, Keys } from "./histories.ts";

const folder = folderPerTest();
const filesIn = (directory: string): string[] => readdirSync(directory, { recursive: true, encoding: "utf8" }).sort();

/** Lets the heap get full one check later each time, until the command succeeds. */
async function expectGuarded(argv: readonly string[], directory: string): Promise<void> {
  const before = filesIn(directory);
  for (let after = 0; ; after++) {
    fillHeap({ after });
    const { code, err } = await kv(argv);
    if (code === 0) return expect(after).toBeGreaterThan(1);
    expect(err).toMatch(/^kv: the keys do not fit in the heap of \d+ MiB; .*--max-old-space-size.*\[MEMORY_FULL\]\n$/);
    expect([code, filesIn(directory)]).toEqual([4, before]);
  }
}

test.each([
  "snapshot verify @base --cluster CLUSTER",
  "snapshot dump @base --cluster CLUSTER",
  "snapshot salvage NODE @out",
  "snapshot salvage NODE @out --base @base",
  "init --dir @new --any-cluster --from-snapshot @base",
])("kv %s has the heap guard", async (line) => {
  const keys = await Keys.create(folder.in("c"));
  const truth = History.of(keys).put("a", "1").put("b", "2").put("c", "3").put("d", "4");
  await truth.writeSnapshot(folder.in("base"), { checkpoint: 1, end: 2, roots: { 0: 1, 1: 2 } });
  await truth.writeData(3, { applied: 2 });
  const paths: Record<string, string> = { CLUSTER: keys.clusterPath, NODE: keys.of(3, "node.yaml") };
  const argv = line.split(" ").map((word) => (word.startsWith("@") ? folder.in(word.slice(1)) : (paths[word] ?? word)));
  await expectGuarded(argv, folder.path);
});

test.each(["log", "check"])("kv audit %s has the heap guard", async (command) => {
  const audited = await Audited.create();
  await audited.once(audited.history.put("a", "1").put("b", "2").put("c", "3"));
  await expectGuarded(["audit", command, audited.directory, "--any-cluster"], audited.directory);
});
