/**
 * One run of the search for backups in crash mode, while some members lag, others are down, and up to f lose their
 * disks. A run fails if a file lacks an acknowledged write and counts as confirmed.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Kv } from "../../../client/kv/kv.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { Violation } from "../contract.ts";
import { failureOf } from "../failures.ts";
import type { Machine } from "../machine.ts";
import { type Random, seeded } from "../random.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { simulateSave } from "./backup.ts";
import type { Outcome } from "./run.ts";

const FATES = ["runs", "runs", "restarts", "is down", "is down", "loses its disk", "loses its disk"] as const;

export interface Losses {
  readonly f: number;
  /** How many members miss the last writes. */
  readonly lagging: number;
  /** What happens to each member that has the last writes. After f lost disks, the next member only restarts. */
  readonly fates: readonly (typeof FATES)[number][];
  /** Whether the members' fates strike before the backup begins, or during it. */
  readonly before: boolean;
  /** The members that are down return after this long. */
  readonly downSeconds: number;
}

function drawLosses(random: Random): Losses {
  const f = random.chance(0.3) ? 2 : 1;
  return {
    f,
    lagging: random.pick([0, 1, f, f]),
    fates: Array.from({ length: 2 * f + 1 }, () => random.pick(FATES)),
    before: random.chance(0.6),
    downSeconds: random.pick([2, 20, 10_000, 10_000]),
  };
}

export class LostDisksRun {
  readonly #random: Random;
  readonly #losses: Losses;
  readonly #world: FaultFreeWorld;
  readonly #story: string[] = [];
  /** Each write adds a key. */
  #acknowledged = 0;

  constructor(seed: number, fixed: Partial<Losses> = {}, listener?: (line: string) => void) {
    this.#random = seeded(seed ^ 0x6969_6969);
    this.#losses = { ...drawLosses(this.#random), ...fixed };
    const { f } = this.#losses;
    this.#world = new FaultFreeWorld({ seed, mode: "cft", n: 2 * f + 1, f, ...(listener && { listener }) });
  }

  async judge(): Promise<Outcome> {
    const folder = mkdtempSync(join(tmpdir(), "quorate-backups-"));
    try {
      await this.#backUp(await this.#world.play(600, () => this.#prepare()), join(folder, "backup"));
      return { failure: null, story: this.#story };
    } catch (error) {
      // Too few members may be left for any backup, and the command says so.
      const isRefused = error instanceof QuorateError && error.code === "QUORUM_UNAVAILABLE";
      if (isRefused) this.#story.push("crash mode: no backup");
      return { failure: isRefused ? null : failureOf(error), story: this.#story };
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  async #prepare(): Promise<Kv<string>> {
    const [world, random] = [this.#world, this.#random];
    const { lagging, before } = this.#losses;
    const kv = await world.connect("writer", 0);
    await world.scheduler.sleep(12 * SECOND_US);
    const [ahead, behind] = [
      world.machines.slice(0, world.view.n - lagging),
      world.machines.slice(world.view.n - lagging),
    ];
    const paths = behind.flatMap(({ self }) => ahead.map((other) => [self, other.self] as const));
    const heal = world.network.block([...paths, ...paths.map(([a, b]) => [b, a] as const)], 1_000);
    for (let left = 1 + random.below(20); left > 0; left--) {
      await kv.put(`${this.#acknowledged}`, "v");
      this.#acknowledged++;
    }
    world.scheduler.after(before ? 0 : random.below(100_000), () => {
      this.#strike(ahead);
      heal();
    });
    if (before) await world.scheduler.sleep(random.pick([100_000, 10 * SECOND_US]));
    return kv;
  }

  #strike(machines: readonly Machine[]): void {
    const { f, fates, downSeconds } = this.#losses;
    let lost = 0;
    for (const machine of machines) {
      const fate = fates[machine.self] ?? "runs";
      if (fate === "runs") continue;
      machine.crash({ keep: "none", linger: false });
      if (fate === "loses its disk" && lost++ < f) machine.disk.lose();
      this.#world.scheduler.after(fate === "is down" ? downSeconds * SECOND_US : 0, () => machine.start());
    }
    if (lost > 0) this.#story.push("crash mode: a backup beside a lost disk");
  }

  async #backUp(kv: Kv<string>, path: string): Promise<void> {
    const { summary, doubt } = await simulateSave(this.#world, {
      path,
      troublesMax: 4 * this.#world.view.n,
      orderBatch: async () => (await kv.delete("none", { timeoutMs: 5_000 }).catch(() => null)) !== null,
    });
    const required = this.#acknowledged;
    if (summary.entries < required && doubt === null)
      throw new Violation(
        "snapshot",
        `a backup has ${summary.entries} of ${required} acknowledged keys, and counts as confirmed`,
      );
    this.#story.push(`crash mode: a backup that is ${doubt ?? "confirmed"}`);
  }
}
