/**
 * Runs `kv snapshot save` against simulated replicas. Its files are real, so virtual time passes only while every save
 * waits for a timer or a member; that keeps a seed's schedule independent of the disk.
 */
import { setTimeout as pause } from "node:timers/promises";
import { AdminClient } from "../../../apps/backup/admin-client.ts";
import { type Doubt, type SaveOptions, saveSnapshot } from "../../../apps/backup/save.ts";
import type { ViewChain } from "../../../protocol/membership/view-chain.ts";
import type { SnapshotSummary } from "../../../server/snapshot/verify.ts";
import { Stall, Violation } from "../contract.ts";
import { identityOf } from "../crypto.ts";
import type { World } from "../world.ts";
import { type Behaviour, simulatedPorts } from "./member-ports.ts";

const FOLLOW_US = 100_000;
const SAVE_US_MAX = 3_600_000_000;

export interface SimulatedSave extends Behaviour, Pick<SaveOptions, "path" | "orderBatch" | "waitMs" | "askStatus"> {
  /** The save fails after more troubles, each of which may have cost a download. */
  readonly troublesMax: number;
  /** The views that `kv` knows at the start; by default all. */
  readonly chain?: ViewChain;
  /** No member tells `kv` of a newer view. */
  readonly staysBehind?: boolean;
  readonly startsAfterUs?: number;
  readonly onStart?: () => void;
}

export interface Saved {
  readonly summary: SnapshotSummary;
  readonly doubt: Doubt | null;
  /** The lines that the save has reported, and one for its doubt. */
  readonly troubles: string[];
}

export async function simulateSave(world: World, options: SimulatedSave): Promise<Saved> {
  const [saved] = await simulateSaves(world, [options]);
  return saved as Saved;
}

export async function simulateSaves(world: World, saves: readonly SimulatedSave[]): Promise<Saved[]> {
  const running = new Set<Set<unknown>>();
  const results = saves.map((options) => {
    const waits = new Set<unknown>();
    running.add(waits);
    return save(world, options, waits).finally(() => running.delete(waits));
  });
  void Promise.allSettled(results);
  const allWait = (): boolean => running.size > 0 && [...running].every(({ size }) => size > 0);
  for (const untilUs = world.nowUs + SAVE_US_MAX; running.size > 0;) {
    if (world.nowUs >= untilUs) throw new Stall("a backup does not end");
    await (allWait() ? world.run({ untilUs, done: () => !allWait() }) : pause(0));
  }
  return await Promise.all(results);
}

/** `waits` has what the save is waiting for in virtual time. */
async function save(world: World, options: SimulatedSave, waits: Set<unknown>): Promise<Saved> {
  const { troublesMax, path, startsAfterUs, onStart } = options;
  const { crypto, cluster, file: clusterFile } = world;
  const awaited = <T>(promise: Promise<T>): Promise<T> => {
    waits.add(promise);
    return promise.finally(() => waits.delete(promise));
  };
  if (startsAfterUs) await awaited(world.scheduler.sleep(startsAfterUs));
  onStart?.();
  const clock: SaveOptions["clock"] = {
    monotonicMs: world.clock.monotonicMs,
    after(delayMs, run) {
      const timer = world.clock.after(delayMs, () => waits.delete(timer) && run());
      waits.add(timer);
      return { cancel: () => waits.delete(timer) };
    },
  };
  const { chain = world.chain } = options;
  const troubles: string[] = [];
  const onTrouble = (line: string): void => {
    troubles.push(line);
    if (troubles.filter((each) => !each.startsWith("still ")).length > troublesMax)
      throw new Violation("work", `a backup fails again and again: ${line}`);
  };
  const keys = identityOf("client backup");
  const ask = simulatedPorts(world, options);
  const asker = { cluster: cluster.id, keys, sign: crypto.signer(keys.signSeed) };
  const { summary, doubt } = await saveSnapshot({
    crypto,
    clusterFile,
    chain,
    client: new AdminClient({ ...asker, timeoutMs: 10_000, ask, clock }),
    clock,
    path,
    orderBatch: () => awaited(options.orderBatch()),
    onTrouble,
    fresh: true,
    waitMs: options.waitMs,
    ...(options.askStatus && { askStatus: options.askStatus }),
    follow: () => awaited(world.scheduler.sleep(FOLLOW_US)).then(() => (options.staysBehind ? chain : world.chain)),
    onPhase() {},
  });
  if (doubt !== null) troubles.push(`warning: ${doubt}`);
  return { summary, doubt, troubles };
}
