/**
 * Clients of a simulated world that come once each, under a new identity, and prove their request to some replicas
 * only. What they want is ordered or not; it must harm nobody (protocol section 4, "Vouching").
 */

import type { Transport } from "../../client/base/ports.ts";
import { SessionNumbers } from "../../client/requests/session-opening.ts";
import { isRejection, QuorateError } from "../../protocol/base/errors.ts";
import { decodeClientFrame } from "../../protocol/gateway/client-frames.ts";
import { altered } from "./altered-transport.ts";
import { identityOf } from "./crypto.ts";
import { spoiled } from "./mallory.ts";
import type { World } from "./world.ts";

/** Endpoints that a world must have to spare for them: so many come at a time. */
export const STRANGERS_AT_ONCE = 2;
const TIMEOUT_MS = 700;
const PAUSE_US = 300_000;

export class Strangers {
  readonly #world: World;
  /** The first of their endpoints, counted like clients. */
  readonly #endpoint: number;
  #count = 0;
  #stopped = false;

  constructor(world: World, endpoint: number) {
    this.#world = world;
    this.#endpoint = endpoint;
  }

  start(): void {
    for (let at = 0; at < STRANGERS_AT_ONCE; at++) {
      this.#act(this.#endpoint + at).catch((error: unknown) => this.#world.scheduler.fail(error));
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  async #act(endpoint: number): Promise<void> {
    const { scheduler, trace } = this.#world;
    while (!this.#stopped) {
      await scheduler.sleep(scheduler.exponential(PAUSE_US));
      if (this.#stopped) return;
      try {
        await this.#come(endpoint);
        trace.count("stranger: served");
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        trace.count(`stranger: ${error.code}`);
      }
    }
  }

  async #come(endpoint: number): Promise<void> {
    const { scheduler, clock, file, crypto, options, machines } = this.#world;
    const { random } = scheduler;
    const known = new Set(machines.map(({ self }) => self).filter(() => random.chance(0.4)));
    const kv = await this.#world.open({
      cluster: file,
      identity: identityOf(`client stranger ${++this.#count}`),
      crypto,
      transport: provingTo(known, this.#world.transport(endpoint)),
      clock,
      sessionNumbers: new SessionNumbers(),
      timeoutMs: TIMEOUT_MS,
      signed: options.signedRequests,
    });
    try {
      await kv.put(`s/${random.below(3)}`, "stranger");
    } finally {
      await kv.close();
    }
  }
}

/** Requests go to these replicas alone, and no MAC for another one is good. */
export function provingTo(known: ReadonlySet<number>, transport: Transport): Transport {
  return altered(transport, (frame, { id }) => {
    const decoded = decodeClientFrame(frame);
    if (isRejection(decoded) || decoded.type !== "REQUEST") return [frame];
    return known.has(id) ? [spoiled(decoded, (position) => !known.has(position))] : [];
  });
}
