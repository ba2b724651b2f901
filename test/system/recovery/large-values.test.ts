// Tier: system
/**
 * Large values are stored in files outside LevelDB (docs/internals/formats.md, "Value files"). Real processes crash or
 * lose these files.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { advance, dataOf, type Filled, filledCluster, SHORT_PERIOD } from "../../support/lost-data.ts";
import { SOAK, variants } from "../../support/soak.ts";

const KEYS = Array.from({ length: 12 }, (_, key) => `large/${key}`);
const largeValue = (key: string) => `${key};`.repeat(40_000);

function valueFiles(filled: Filled, replica: number, store: "journal" | "state"): string[] {
  const folder = join(dataOf(filled, replica), store);
  return readdirSync(folder).flatMap((name) => (name.endsWith(".values") ? [join(folder, name)] : []));
}

async function clusterWithLargeValues(): Promise<Filled> {
  const filled = await filledCluster({ records: 0 });
  const kv = await filled.cluster.connect();
  for (const key of KEYS) await kv.put(key, largeValue(key));
  await kv.close();
  const written = async () => valueFiles(filled, 3, "state").length > 0 || null;
  await eventually(written, { what: "replica 3 to write a value file" });
  return filled;
}

/** Replica 0 is killed first, so every read needs the answer of replica 3. */
async function expectValues(filled: Filled): Promise<void> {
  await filled.cluster.votes(3);
  await filled.cluster.agreement();
  await filled.cluster.kill(0, "SIGKILL");
  const kv = await filled.cluster.connect();
  for (const key of KEYS) expect((await kv.get(key))?.value === largeValue(key)).toBe(true);
  await kv.close();
}

if (SOAK)
  test("large values survive a crash of all replicas", async () => {
    const filled = await clusterWithLargeValues();
    const { cluster } = filled;
    await cluster.killAll("SIGKILL");
    expect(valueFiles(filled, 3, "journal")).toHaveLength(1);
    await cluster.startAll();
    expect(await cluster.metric(3, "quorate_repairs_total")).toBe(0);
    await expectValues(filled);
  });

function flipBit(file: string): void {
  const content = readFileSync(file);
  content.writeUInt8(content.readUInt8(1_000) ^ 1, 1_000);
  writeFileSync(file, content);
}

test.each(
  variants([["state", "has a flipped bit", flipBit]], [["journal", "is deleted", (file: string) => rmSync(file)]]),
)("a replica repairs its %s store if a file that holds a large value %s", async (store, _, harm) => {
  const filled = await clusterWithLargeValues();
  await filled.cluster.kill(3, "SIGTERM");
  for (const file of valueFiles(filled, 3, store)) harm(file);
  await filled.cluster.startOne(3);
  await advance(filled, 10);
  await expectValues(filled);
  expect(readdirSync(join(dataOf(filled, 3), "aside"))).toEqual([`${store}-1`]);
});

if (SOAK)
  test("a replica that lost its disk fetches a checkpoint with large values", async () => {
    const filled = await clusterWithLargeValues();
    // When the logs are truncated, only a checkpoint has the values.
    while (filled.cluster.ids.some((id) => valueFiles(filled, id, "journal").length > 0))
      await advance(filled, SHORT_PERIOD);
    await filled.cluster.wipe(3);
    await filled.cluster.startOne(3);
    await advance(filled, 10);
    await expectValues(filled);
  });
