/** What a correct client sees beside a load, and the conditions that make loads hurt. */
import type { Kv } from "../../../client/kv/kv.ts";
import { op } from "../../../client/kv/operations.ts";
import { utf8 } from "../../../protocol/base/bytes.ts";
import { isRejection } from "../../../protocol/base/errors.ts";
import { encodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import { type FaultFreeWorld, SECOND_US } from "./fault-free-world.ts";

export interface Puts {
  readonly seconds: number;
  readonly pauseUs?: number;
  readonly valueBytes?: number;
}

export const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));

/** Makes one put after another. @throws the error of a put that fails */
export async function timePuts(
  world: FaultFreeWorld,
  kv: Kv<string>,
  { seconds, pauseUs = 100_000, valueBytes = 1 }: Puts,
): Promise<{ meanMs: number; longestMs: number }> {
  const untilUs = world.nowUs + seconds * SECOND_US;
  const tookMs: number[] = [];
  while (world.nowUs < untilUs) {
    const sinceUs = world.nowUs;
    await kv.put("p", "v".repeat(valueBytes));
    tookMs.push((world.nowUs - sinceUs) / 1_000);
    await world.scheduler.sleep(pauseUs);
  }
  return { meanMs: tookMs.reduce((a, b) => a + b) / tookMs.length, longestMs: Math.max(...tookMs) };
}

export function limitSites({ machines, network }: FaultFreeWorld, mbit: number): void {
  for (const { number } of machines) network.bandwidth.limit(number, mbit);
}

export function slowDisks({ machines }: FaultFreeWorld, us: number): void {
  for (const machine of machines) machine.diskUs = { min: us, max: us };
}

/** Admission learns the cluster's pace only from a backlog, which writers make that are out of step. */
export async function teachPace(world: FaultFreeWorld): Promise<Kv<string>> {
  slowDisks(world, 20_000);
  const writers = await Promise.all(times(3, (at) => world.connect(`early ${at}`, 2)));
  await Promise.all(
    writers.map((kv, at) => world.scheduler.sleep(at * 17_000).then(() => world.writeRate([kv], SECOND_US / 2))),
  );
  return writers[0] as Kv<string>;
}

export function cutFromLeader(world: FaultFreeWorld, endpoint: number): void {
  const client = world.endpointOf(endpoint);
  world.network.block(
    [
      [client, 0],
      [0, client],
    ],
    1_000,
  );
}

/** Stores the keys that `counts` counts, in thousands. */
export async function storeKeys(kv: Kv<string>, keys: number): Promise<void> {
  for (let from = 0; from < keys; from += 1_000) {
    await kv
      .txn()
      .do(...times(1_000, (at) => op.put(`a/${from + at}`, "")))
      .commit();
  }
}

/** A short command that causes much work. */
export function counts(length: number): Uint8Array {
  const count = Uint8Array.from(encodeStoreCommand({ type: "count", from: utf8("a/"), to: utf8("a0"), revision: 0 }));
  const success = times(length, () => count);
  return Uint8Array.from(encodeStoreCommand({ type: "txn", conditions: [], success, failure: [] }));
}

/** From now on, executing a request of over 400 bytes takes `us`. The result counts one replica's deferrals. */
export function slowExecution({ machines }: FaultFreeWorld, us: number): { deferred: number } {
  const seen = { deferred: 0 };
  for (const machine of machines) {
    const { executor } = machine;
    if (!executor) continue;
    const execute = executor.execute.bind(executor);
    executor.execute = (batch, digest) => {
      const outcome = execute(batch, digest);
      const slow = outcome.replies.filter(({ request, status }) => status === "OK" && request.bytes.length > 400);
      machine.spend(slow.length * us);
      if (machine.self === 1) seen.deferred += outcome.deferred?.size ?? 0;
      return outcome;
    };
  }
  return seen;
}

/** Counts the FORWARDs and ANNOUNCEs that replicas receive from now on. */
export function countForwards({ machines }: FaultFreeWorld): { forwards: number } {
  const seen = { forwards: 0 };
  for (const { replica } of machines) {
    if (!replica) continue;
    const onMessage = replica.onMessage.bind(replica);
    replica.onMessage = (from, message) => {
      if (!isRejection(message) && (message.type === "FORWARD" || message.type === "ANNOUNCE")) seen.forwards++;
      onMessage(from, message);
    };
  }
  return seen;
}
