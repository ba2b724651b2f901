/** Runs one cell of the grid. It is also copied into released trees, so it may use only what their simulators have. */
import type { Kv } from "../../../client/kv/kv.ts";
import { connectPlainly } from "../service/crowd.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { type Cell, CLUSTERS, computeInstanceS, countClients, DISKS, LINKS, LOADS } from "./grid.ts";

export interface Figures {
  /** The puts that succeeded while the load lasted. */
  readonly answered: number;
  /** The longest time without a decision meanwhile. */
  readonly gapS: number;
  readonly leaderChanges: number;
  /** Between replicas. */
  readonly sentMB: number;
  /** From the end of the load until a new put succeeds; at most half the length of the load. */
  readonly recoveryS: number;
}

export interface Task {
  readonly cell: Cell;
  readonly seed: number;
}

/** The load lasts for `LOAD_S_MIN` and the time of this many instances. */
const INSTANCES = 10;
const LOAD_S_MIN = 60;
/**
 * In every cell, one patient client spreads this many small puts over that time. No loop is faster than half of that.
 */
const STEADY_PUTS = 60;
const PAUSE_US = 30 * SECOND_US;
const RESTART_US = 5 * SECOND_US;
/** Distances do not change suddenly, so the replicas get time to measure a long one. */
const MEASURING_US = 70 * SECOND_US;
const PATIENT = { timeoutMs: 3_600_000 };

export class CellRun {
  readonly world: FaultFreeWorld;
  readonly #cell: Cell;
  readonly #loadUs: number;
  #loaded = true;
  #answered = 0;

  constructor({ cell, seed }: Task) {
    this.world = new FaultFreeWorld({ seed, ...CLUSTERS[cell.cluster] });
    this.#cell = cell;
    this.#loadUs = (LOAD_S_MIN + INSTANCES * computeInstanceS(cell)) * SECOND_US;
  }

  measure(): Promise<Figures> {
    return this.world.play(PATIENT.timeoutMs / 1_000, () => this.#play());
  }

  async #play(): Promise<Figures> {
    const { world } = this;
    const { scheduler } = world;
    const [steady, late, ...clients] = await this.#prepare();
    const { highestRegency } = world;
    let [decided, decidedUs, gapUs, sentBytes] = [world.decided, world.nowUs, 0, 0];
    world.links.onSent = (_from, _to, { length }) => {
      sentBytes += length;
    };
    world.effectWatchers.push((_, effect) => {
      if (effect.type !== "decide" || effect.decision.instance <= decided) return;
      gapUs = Math.max(gapUs, world.nowUs - decidedUs);
      [decided, decidedUs] = [effect.decision.instance, world.nowUs];
    });
    for (let at = 0; at < STEADY_PUTS; at++)
      scheduler.after((at * this.#loadUs) / STEADY_PUTS, () => void this.#put(steady, "v", PATIENT));
    const eventUs = this.#loadUs / 6;
    for (const kv of clients) this.#startLoad(kv, eventUs - 3 * SECOND_US);
    scheduler.after(eventUs, () => this.#startEvent());
    await scheduler.sleep(this.#loadUs);
    this.#loaded = false;
    const [endUs, answered] = [world.nowUs, this.#answered];
    const gapS = Math.max(gapUs, endUs - decidedUs) / SECOND_US;
    await this.#put(late, "v", { timeoutMs: Math.ceil(this.#loadUs / 2_000) });
    const leaderChanges = world.highestRegency - highestRegency;
    return { answered, gapS, leaderChanges, sentMB: sentBytes / 1e6, recoveryS: (world.nowUs - endUs) / SECOND_US };
  }

  async #prepare(): Promise<[Kv<string>, Kv<string>, ...Kv<string>[]]> {
    const { world } = this;
    const { machines, network, scheduler } = world;
    const { n, f } = world.options;
    const { delayS, mbit, lossRate } = LINKS[this.#cell.links];
    const { syncS, all } = DISKS[this.#cell.disks];
    const connect = (at: number): Promise<Kv<string>> => connectPlainly(world, `${at}`, world.transport(at % 8));
    const loading = Array.from({ length: countClients(this.#cell) }, (_, at) => connect(at + 2));
    const clients = await Promise.all([connect(0), connect(1), ...loading]);
    await Promise.all(clients.map((kv) => kv.put("first", "1")));
    network.distanceUs = (from, to) => (from < n && to < n ? delayS * SECOND_US : 1_000);
    await scheduler.sleep(delayS >= LINKS.lossy.delayS ? MEASURING_US : SECOND_US);
    network.lossRate = lossRate;
    if (mbit !== null) for (const { number } of machines) network.bandwidth.limit(number, mbit);
    for (const machine of machines.slice(all ? 0 : -(f + 1)))
      machine.diskUs = { min: 0.95 * syncS * SECOND_US, max: 1.05 * syncS * SECOND_US };
    return clients;
  }

  async #put(kv: Kv<string>, value: string, options = {}): Promise<void> {
    await kv.put("k", value, options).then(
      () => this.#answered++,
      () => undefined,
    );
  }

  /**
   * Bursts have the SDK's default timeout. Retrying callers give up after a twelfth of the run, which is 5 s in a fast
   * cell.
   */
  #startLoad(kv: Kv<string>, burstUs: number): void {
    const { scheduler } = this.world;
    const load = LOADS[this.#cell.load];
    const value = "v".repeat(load.valueBytes);
    const repeat = async (leastUs: number, options = {}): Promise<void> => {
      while (this.#loaded) await Promise.all([this.#put(kv, value, options), scheduler.sleep(leastUs)]);
    };
    const spread = (count: number, fromUs: number, start: () => unknown, seconds = 1): void => {
      for (let left = count; left > 0; left--)
        scheduler.after(fromUs + scheduler.between(0, seconds * SECOND_US), start);
    };
    if (load.type === "burst") spread(load.puts, burstUs, () => this.#put(kv, value), load.seconds);
    else if (load.type === "retries")
      spread(load.callers, 0, () => repeat(SECOND_US, { timeoutMs: Math.ceil(this.#loadUs / 12_000) }));
    else spread(1, 0, () => repeat((2 * this.#loadUs) / STEADY_PUTS, PATIENT));
  }

  #startEvent(): void {
    const { machines, scheduler } = this.world;
    const { event } = this.#cell;
    if (event === "crash") {
      const leader = machines[machines[0]?.replica?.core.leader ?? 0];
      leader?.crash({ keep: "all", linger: true });
      scheduler.after(RESTART_US, () => leader?.start());
    } else if (event !== "none") {
      for (const machine of machines.slice(event === "twoPause" ? -2 : 0)) {
        machine.pause();
        scheduler.after(PAUSE_US, () => machine.resume());
      }
    }
  }
}
