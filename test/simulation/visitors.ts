/**
 * Short programs of a simulated world, several at a time: each connects, makes a few calls and ends. They share a few
 * identities, or each has a new one, so sessions and clients leave the client table while others still wait for
 * answers. They are correct, and all that they are told is judged. Where clients are listed, one of the identities has
 * rights for the visitors' keys alone.
 */
import type { Kv } from "../../client/kv/kv.ts";
import { SessionNumbers } from "../../client/requests/session-opening.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clientIdOf } from "../../protocol/crypto/identity.ts";
import { Violation } from "./contract.ts";
import { identityOf } from "./crypto.ts";
import { grantIn } from "./registrar.ts";
import { reportedKv } from "./reported-kv.ts";
import type { World } from "./world.ts";

/** Endpoints that a world must have to spare for them: so many come at a time. */
export const VISITORS_AT_ONCE = 4;
const NAME = "client visitor";
const PREFIX = "v/";
const PAUSE_US = 500_000;
const THINK_US = 100_000;
const CALLS_MAX = 2;

export class Visitors {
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
    for (let at = 0; at < VISITORS_AT_ONCE; at++) {
      this.#act(at).catch((error: unknown) => this.#world.scheduler.fail(error));
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  async #act(at: number): Promise<void> {
    const { scheduler, trace, options } = this.#world;
    let grants = options.rights === true && at === 0;
    while (!this.#stopped) {
      try {
        await (grants
          ? grantIn(this.#world, this.#endpoint, identityOf(NAME), [PREFIX])
          : this.#visit(this.#endpoint + at));
        trace.count(grants ? "visitor: granted" : "visitor: served");
        grants = false;
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        trace.count(`visitor: ${error.code}`);
      }
      await scheduler.sleep(scheduler.exponential(PAUSE_US));
    }
  }

  async #visit(endpoint: number): Promise<void> {
    const world = this.#world;
    const { scheduler, crypto, options, clock, observer } = world;
    const { random } = scheduler;
    const name = random.pick([NAME, NAME, "client 0", options.rights ? NAME : `${NAME} ${++this.#count}`]);
    const identity = identityOf(name);
    const ends = { cluster: world.file, identity, crypto, transport: world.transport(endpoint), clock };
    const connection = await world.open({
      ...ends,
      sessionNumbers: new SessionNumbers(),
      signed: options.signedRequests,
    });
    const client = clientIdOf(crypto, identity);
    const kv = reportedKv(connection, { client, clock, observer, nowUs: () => scheduler.nowUs });
    try {
      for (let left = 1 + random.below(CALLS_MAX); left > 0; left--) {
        await scheduler.sleep(scheduler.exponential(THINK_US));
        if (!this.#stopped) await this.#call(kv, options.rights === true && name === NAME);
      }
    } finally {
      await connection.close();
    }
  }

  async #call(kv: Kv<string>, limited: boolean): Promise<void> {
    const { random } = this.#world.scheduler;
    const key = `${PREFIX}${random.below(2)}`;
    if (random.chance(0.8)) await kv.put(key, `v${++this.#count}`);
    else if (!limited || random.chance(0.5)) await kv.get(key);
    else {
      await kv.get("k0");
      throw new Violation("rights", `a visitor with rights for "${PREFIX}" has read "k0"`);
    }
  }
}
