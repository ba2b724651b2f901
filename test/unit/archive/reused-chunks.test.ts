// Tier: slow-unit
/** An image that reuses chunks equals one that reads everything (protocol section 6). */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { type Image, ImageBuilder, startsOf } from "../../../server/archive/image-builder.ts";
import type { StateSnapshot } from "../../../storage/base/contract.ts";
import { openStorage, prepareDirectory } from "../../../storage/directory/on-disk.ts";
import { random } from "../../support/random.ts";
import { searched } from "../../support/soak.ts";
import { CLUSTER_ID, temporary } from "../storage/directories.ts";
import { FOUNDING } from "../storage/history.ts";
import { viewOfSize } from "./fixture.ts";

const KEYS = 3_000;
const below = (bound: number): number => Math.floor(random() * bound);
const keyAt = (at: number): string => `s${String(at).padStart(5, "0")}`;
const run = (from: number, length: number): string[] => Array.from({ length }, (_, at) => keyAt(from + at));
const clock = { nowUs: () => 0, defer: (then: () => void) => void setImmediate(then), at: () => () => undefined };
const builder = new ImageBuilder({ crypto: nodeCrypto, view: viewOfSize(4), clock, busy: () => false });

/** A state on disk, and the base that `Checkpoints` would keep for it. */
class Replica {
  base: Image | null = null;
  read = 0;
  storage!: Awaited<ReturnType<typeof openStorage>>;
  #directory = "";

  static async start(): Promise<Replica> {
    const replica = new Replica();
    const root = await temporary();
    onTestFinished(async () => {
      await replica.storage.close();
      await rm(root, { recursive: true, force: true });
    });
    replica.#directory = join(root, "data");
    await prepareDirectory({ directory: replica.#directory, clusterId: CLUSTER_ID });
    await replica.open();
    await replica.write(run(0, KEYS), 2_000);
    return replica;
  }

  async open(): Promise<void> {
    this.storage = await openStorage({ directory: this.#directory, founding: FOUNDING });
  }

  /** Deletes the keys if `bytes` is null. */
  write(keys: readonly string[], bytes: number | null): Promise<void> {
    const { state } = this.storage;
    const changes = new Map(keys.map((key) => [key, bytes === null ? null : Buffer.alloc(bytes, below(256))]));
    return state.write({ changes, applied: { ...state.applied, instance: state.applied.instance + 1 } });
  }

  async check(snapshot: StateSnapshot): Promise<void> {
    const replica = this;
    async function* chunks(range: { from: string; to: string }) {
      for await (const entries of snapshot.chunks(range)) {
        replica.read += entries.length;
        yield entries;
      }
    }
    this.read = 0;
    const image = (await builder.build({ ...snapshot, chunks }, { base: this.base })) as Image;
    const { writes: _, isWhollyRead: __, ...full } = (await builder.build(snapshot)) as Image;
    expect(image).toMatchObject(full);
    this.base = image;
    image.writes?.ranges.divide(startsOf(image));
    await snapshot.close();
  }

  async checkpoint(): Promise<void> {
    await this.check(await this.storage.state.snapshot());
  }
}

it("reads only the chunks that have changed", async () => {
  const replica = await Replica.start();
  await replica.checkpoint();
  expect(replica.read).toBe(KEYS);
  await replica.checkpoint();
  expect(replica.read).toBe(0);
  await replica.write([keyAt(KEYS / 2), keyAt(KEYS)], 2_000);
  await replica.checkpoint();
  expect(replica.read).toBeGreaterThan(0);
  expect(replica.read).toBeLessThan(KEYS / 2);
});

it("gives the same image after any writes, compactions, restarts and transfers, also out of order", async () => {
  const [replica, donor] = [await Replica.start(), await Replica.start()];
  const first = (): string | undefined => replica.base?.firstKeys[below(replica.base.firstKeys.length)];
  const change = (): Promise<void> =>
    [
      () => replica.write([keyAt(below(2 * KEYS))], below(3) === 0 ? 300_000 : below(3_000)),
      () => replica.write(run(below(KEYS), below(1_000)), below(4_000)),
      () => replica.write(run(0, below(KEYS)), null),
      () => replica.write(run(below(KEYS), 2 * KEYS), null),
      () => replica.write([first() ?? "a"], null),
      () => replica.write([`${first()}x`, "a"], 1),
      () => replica.storage.state.remove(run(below(KEYS), 3)),
    ][below(7)]?.() as Promise<void>;
  for (let step = 0; step < searched(600, 48); step++) {
    const waiting: StateSnapshot[] = [];
    for (let count = 1 + below(2); count > 0; count--) {
      await change();
      waiting.splice(below(2), 0, await replica.storage.state.snapshot());
    }
    if (below(2) === 0) await change();
    for (const snapshot of waiting) await replica.check(snapshot);
    if (step % 16 === 7) {
      await change();
      await replica.storage.close();
      await replica.open();
    }
    if (step % 16 !== 15) continue;
    // After a transfer, the base would be that of another state.
    await donor.checkpoint();
    replica.base = donor.base;
  }
});
