/**
 * Runs `kv snapshot save` against simulated replicas. Its files are real, so virtual time passes only while it waits
 * for a timer or a member; that keeps a seed's schedule independent of the disk.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { AdminClient } from "../../../cli/snapshot/admin-client.ts";
import { type SaveOptions, saveSnapshot } from "../../../cli/snapshot/save.ts";
import { EMPTY } from "../../../protocol/base/bytes.ts";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { SnapshotSource } from "../../../server/snapshot/access.ts";
import type { SnapshotSummary } from "../../../server/snapshot/verify.ts";
import { Stall, Violation } from "../contract.ts";
import type { World } from "../world.ts";

const SAVE_US_MAX = 3_600_000_000;

export interface SimulatedSave extends Pick<SaveOptions, "path" | "orderBatch"> {
  /** What the save gets instead of a member's answer; null if the request fails. */
  readonly rewrite?: (member: number, message: Message) => Message | null;
  readonly delayUs?: (member: number, message: Message) => number;
  /**
   * While the cluster moves, the members take the requested checkpoint at different instances, as older releases do.
   */
  readonly staggered?: boolean;
  /** The save fails after more troubles, each of which may have cost a download. */
  readonly troublesMax: number;
}

export async function simulateSave(
  world: World,
  options: SimulatedSave,
): Promise<{ summary: SnapshotSummary; troubles: string[] }> {
  const { rewrite = (_, message) => message, delayUs = () => 20_000, troublesMax, path } = options;
  const waits = new Set<unknown>();
  const awaited = <T>(promise: Promise<T>): Promise<T> => {
    waits.add(promise);
    return promise.finally(() => waits.delete(promise));
  };
  const ask = async (id: number, read: (source: SnapshotSource) => Promise<Message | null>) => {
    await world.scheduler.sleep(1_000);
    const source = world.machines[id]?.replica?.snapshotSource;
    const told = source && (await read(source));
    const value = told ? rewrite(id, told) : null;
    if (value) await world.scheduler.sleep(delayUs(id, value));
    return { value, problem: value ? null : "is not responding" };
  };
  const decidedBefore = world.decided;
  const place = { view: 0, regency: 0 };
  const client = {
    offer: ({ id }, from) =>
      ask(id, (source) =>
        source.offer(from > 0 && options.staggered && world.decided > decidedBefore ? from + id : from),
      ),
    manifest: ({ id }, at) =>
      ask(
        id,
        async (source) =>
          (await source.manifest({ instance: at.instance, root: at.root })) ?? {
            ...place,
            ...at,
            type: "MANIFEST",
            manifest: EMPTY,
          },
      ),
    chunk: ({ id }, at, index) =>
      ask(
        id,
        async (source) =>
          (await source.chunk({ instance: at.instance, root: at.root }, index)) ?? {
            ...place,
            ...at,
            type: "CHUNK",
            index,
            chunk: EMPTY,
          },
      ),
    history: ({ id }, range) => awaited(ask(id, (source) => source.history(range))),
  } as AdminClient;
  const clock: SaveOptions["clock"] = {
    monotonicMs: world.clock.monotonicMs,
    after(delayMs, run) {
      const timer = world.clock.after(delayMs, () => waits.delete(timer) && run());
      waits.add(timer);
      return { cancel: () => waits.delete(timer) };
    },
  };
  const troubles: string[] = [];
  const onTrouble = (line: string): void => {
    if (troubles.push(line) > troublesMax) throw new Violation("work", `a backup fails again and again: ${line}`);
  };
  const { crypto, file: clusterFile, chain } = world;
  const orderBatch = () => awaited(options.orderBatch());
  let over = false;
  const saving = saveSnapshot({
    crypto,
    clusterFile,
    chain,
    client,
    clock,
    path,
    orderBatch,
    onTrouble,
    fresh: true,
    waitMs: 120_000,
    onPhase() {},
  });
  void Promise.allSettled([saving]).then(() => {
    over = true;
  });
  for (const untilUs = world.nowUs + SAVE_US_MAX; !over; ) {
    if (world.nowUs >= untilUs) throw new Stall("a backup does not end");
    await (waits.size > 0 ? world.run({ untilUs, done: () => waits.size === 0 }) : pause(0));
  }
  return { summary: await saving, troubles };
}
