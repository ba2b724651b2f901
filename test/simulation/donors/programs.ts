/** The correct programs of a run, and its `snapshotted` service. */
import type { Lease } from "../../../client/base/lease.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { encodeResult } from "../../../protocol/store/commands.ts";
import { snapshotted } from "../../../server/service/snapshotted.ts";
import type { Random } from "../random.ts";

const DAY = 86_400;
const SLOTS = 3;

/**
 * Answers every command like a put, and stores its instance in one of a few slots. It caches the highest value, which
 * is right for true snapshots, because values only grow.
 */
export const slotService = snapshotted(() => {
  let slots = new Array<number>(SLOTS + 1).fill(0);
  let highest = 0;
  return {
    execute(_command, { instance }) {
      slots[instance % SLOTS] = instance;
      highest = Math.max(highest, instance);
      if (instance % 7 === 0) slots[SLOTS] = highest;
      return new Uint8Array(encodeResult({ type: "written", createRevision: 1, modRevision: instance, version: 1 }));
    },
    query: () => null,
    snapshot: () => slots.reduce((writer, slot) => writer.u53(slot), new Writer(32)).finish(),
    install(snapshot) {
      const reader = new Reader(snapshot);
      slots = slots.map(() => reader.u53());
      highest = Math.max(...slots);
    },
  };
});

/**
 * Returns a function that makes one random call. Entries are overwritten and deleted often, so that the log can hide a
 * lie.
 */
export function storeProgram(random: Random, connect: () => Promise<Kv<string>>): () => Promise<unknown> {
  const leases: Lease[] = [];
  const calls: ((kv: Kv<string>, key: string) => Promise<unknown>)[] = [
    (kv, key) => kv.put(key, `${random.below(1_000)}`),
    (kv, key) =>
      kv.put(key, "first", { ifAbsent: true }).catch((error) => error.code === "CONFLICT" || Promise.reject(error)),
    (kv, key) => kv.delete(key),
    (kv, key) => kv.put(key, "expiring", { ttl: random.pick([5, DAY, DAY, DAY]) }),
    async (kv) => (leases.length > 0 ? leases.pop()?.release() : leases.push(await kv.lease(DAY))),
    async (kv, key) => kv.compact((await kv.put(key, "v")).revision),
  ];
  // Each run has its own mix, so that some concentrate on one feature.
  const mix = calls.flatMap((call) => new Array<typeof call>(random.pick([1, 1, 8])).fill(call));
  return async () => random.pick(mix)(await connect(), `key/${random.below(4)}`);
}
