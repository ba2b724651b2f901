/** A cluster as `kv init` makes it, on a network without faults, and programs that use it through the SDK. */

import type { Transport } from "../../../client/base/ports.ts";
import type { ViewStore } from "../../../client/connections/view-follower.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { AgreementChecker } from "../checkers/agreement.ts";
import { StateRootsChecker } from "../checkers/state-roots.ts";
import { Stall } from "../contract.ts";
import { identityOf } from "../crypto.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { World, type WorldOptions } from "../world.ts";

export const SECOND_US = 1_000_000;
const ENDPOINTS = 8;
const NO_WORK = {
  commands: 0,
  callers: 0,
  keys: 1,
  thinkUs: 0,
  burstMax: 1,
  readShare: 0,
  orderedReadShare: 0,
  timeoutMs: 0,
};

export class FaultFreeWorld extends World {
  readonly #numbers = new SessionNumbers();

  constructor(options: Partial<WorldOptions>) {
    super({
      seed: 1,
      n: 4,
      f: 1,
      clients: 0,
      extraEndpoints: ENDPOINTS,
      workload: NO_WORK,
      consensus: RELEASE_CONSENSUS,
      checkpointPeriod: 100_000,
      signedRequests: (options.rotation ?? 0) > 0,
      released: true,
      observers: ({ crypto, cluster: { id, genesis } }) => [
        new AgreementChecker({ crypto, cluster: id, genesis }),
        new StateRootsChecker(),
      ],
      ...options,
    });
  }

  /**
   * Starts the machines, and runs `program` once they are at the newest level.
   * @throws Stall if it needs more than `seconds`
   */
  async play<T>(seconds: number, program: () => Promise<T>): Promise<T> {
    this.start();
    const founded = (): boolean => this.machines.every(({ executor }) => executor?.level === LEVEL_NEWEST);
    await this.run({ untilUs: this.nowUs + 10 * SECOND_US, done: founded });
    let over = false;
    const result = program().finally(() => {
      over = true;
    });
    result.catch(() => undefined);
    await this.run({ untilUs: this.nowUs + seconds * SECOND_US, done: () => over });
    if (!over)
      throw new Stall(`not done after ${seconds} s; ${this.machines.map((one) => this.standing(one)).join("; ")}`);
    return result;
  }

  connect(
    name: string,
    endpoint: number,
    transport: Transport = this.transport(endpoint),
    more: { views?: ViewStore; timeoutMs?: number } = {},
  ): Promise<Kv<string>> {
    const { file: cluster, crypto, clock } = this;
    const identity = identityOf(`client ${name}`);
    return this.open({
      cluster,
      identity,
      crypto,
      transport: this.checked(transport),
      clock,
      sessionNumbers: this.#numbers,
      timeoutMs: 60_000,
      ...more,
    });
  }

  /** Each session writes one key again and again for this long. Returns the writes of all of them per second. */
  async writeRate(sessions: readonly Kv<string>[], us: number): Promise<number> {
    const sinceUs = this.nowUs;
    let writes = 0;
    const write = async (kv: Kv<string>, at: number): Promise<void> => {
      for (; this.nowUs < sinceUs + us; writes++) await kv.put(`w/${at}`, "v");
    };
    await Promise.all(sessions.map(write));
    return (writes * SECOND_US) / (this.nowUs - sinceUs);
  }
}
