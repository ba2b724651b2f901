/** A calm world whose hosts stand at sites, and the latencies of puts there, in round trips. */
import type { Kv } from "../../../client/kv/kv.ts";
import type { ConsensusOptions } from "../../../server/consensus/state/contract.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { FaultFreeWorld } from "./fault-free-world.ts";

export interface Distances {
  readonly mode?: "bft" | "cft";
  /** Between two members, and between a client and a member, unless `clientRttMs` says otherwise. */
  readonly rttMs: number;
  readonly clientRttMs?: (member: number, client: number) => number;
  readonly seed?: number;
  readonly consensus?: Partial<ConsensusOptions>;
}

const JITTER_US = 100;

export class DistantWorld extends FaultFreeWorld {
  /** How many messages of each type the replicas have sent; a broadcast counts once. */
  readonly sent = new Map<string, number>();
  readonly #rttUs: number;

  constructor({ mode = "bft", rttMs, clientRttMs = () => rttMs, seed = 1, consensus }: Distances) {
    super({ mode, n: mode === "bft" ? 4 : 3, seed, consensus: { ...RELEASE_CONSENSUS, ...consensus } });
    this.#rttUs = rttMs * 1_000;
    const clients = this.endpointOf(0);
    const { network } = this;
    network.distanceUs = (from, to) => {
      const [low, high] = [Math.min(from, to), Math.max(from, to)];
      return 500 * (high < clients ? rttMs : clientRttMs(low, high - clients));
    };
    network.arrivalUs = (from, to) => this.nowUs + network.distanceUs(from, to) + this.scheduler.exponential(JITTER_US);
    for (const machine of this.machines) machine.diskUs = { min: 300, max: 1_000 };
    this.onEffects = (_, effects) => {
      for (const effect of effects) {
        if (effect.type !== "send" && effect.type !== "broadcast") continue;
        this.sent.set(effect.message.type, (this.sent.get(effect.message.type) ?? 0) + 1);
      }
    };
  }

  sessions(count: number): Promise<Kv<string>[]> {
    return Promise.all(Array.from({ length: count }, (_, at) => this.connect("distant", at % 8)));
  }

  async roundTrips(call: () => Promise<unknown>): Promise<number> {
    const sinceUs = this.nowUs;
    await call();
    return (this.nowUs - sinceUs) / this.#rttUs;
  }

  /** Each caller begins at another time, and puts `times` in a row. The mean of the second half. */
  async closedLoop(callers: readonly Kv<string>[], times: number): Promise<number> {
    const taken: number[] = [];
    const loop = async (kv: Kv<string>, at: number): Promise<void> => {
      await this.scheduler.sleep(this.scheduler.random.next() * 3 * this.#rttUs);
      for (let count = 0; count < times; count++) taken.push(await this.roundTrips(() => kv.put(`w/${at}`, "v")));
    };
    await Promise.all(callers.map(loop));
    return mean(taken.slice(taken.length / 2));
  }

  /** The mean of `count` puts that begin at random times. */
  async randomArrivals(sessions: readonly Kv<string>[], load: { perSecond: number; count: number }): Promise<number> {
    const puts: Promise<number>[] = [];
    while (puts.length < load.count) {
      await this.scheduler.sleep(this.scheduler.exponential(1_000_000 / load.perSecond));
      const kv = this.scheduler.random.pick(sessions);
      puts.push(this.roundTrips(() => kv.put("w", "v")));
    }
    return mean(await Promise.all(puts));
  }
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
