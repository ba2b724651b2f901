/**
 * Pairs of correct programs of a simulated world that have one key, and draw the same session number. Both try to
 * create the same key with the same command. At most one may be told that it has, by the reply or by `outcome()`. Some
 * lose their connection before they ask.
 */
import { UnknownOutcomeError } from "../../client/base/errors.ts";
import type { Clock } from "../../client/base/ports.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { SessionNumbers } from "../../client/requests/session-opening.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { clientIdOf } from "../../protocol/crypto/identity.ts";
import { Violation } from "./contract.ts";
import { identityOf } from "./crypto.ts";
import { reportedKv } from "./reported-kv.ts";
import type { World } from "./world.ts";

export const NAMESAKE_ENDPOINTS = 2;
const NAME = "client 0";
const PAUSE_US = 300_000;
const DEADLINE_MS = 20_000;

/** Gives the number of its namesake first. */
export class CollidingNumbers extends SessionNumbers {
  #first: number | null;

  constructor(first: number) {
    super();
    this.#first = first;
  }

  override next(clock: Clock, floor?: number, correctionMs?: number): number {
    const number = this.#first ?? super.next(clock, floor, correctionMs);
    this.#first = null;
    return number;
  }
}

interface Attempt {
  readonly session: number;
  readonly key: string;
  readonly deadlineMs: number | undefined;
}

export class Namesakes {
  readonly #world: World;
  /** The first of their endpoints, counted like clients. */
  readonly #endpoint: number;
  #stopped = false;

  constructor(world: World, endpoint: number) {
    this.#world = world;
    this.#endpoint = endpoint;
  }

  start(): void {
    this.#act().catch((error: unknown) => this.#world.scheduler.fail(error));
  }

  stop(): void {
    this.#stopped = true;
  }

  async #act(): Promise<void> {
    const { scheduler, trace, clock } = this.#world;
    for (let round = 0; !this.#stopped; round++) {
      const deadlineMs = scheduler.random.chance(0.5) ? Math.floor(clock.wallMs()) + DEADLINE_MS : undefined;
      const attempt = { session: new SessionNumbers().next(clock), key: `n/${round}`, deadlineMs };
      const results = await Promise.all([0, 1].map((at) => this.#compete(this.#endpoint + at, attempt)));
      const winners = results.filter((won) => won).length;
      if (winners > 1)
        throw new Violation("one-winner", `two programs in one session have both created ${attempt.key}`);
      trace.count(`namesakes: ${winners} winners`);
      await scheduler.sleep(scheduler.exponential(PAUSE_US));
    }
  }

  async #compete(endpoint: number, { session, key, deadlineMs }: Attempt): Promise<boolean> {
    const { scheduler, crypto, clock, observer, trace } = this.#world;
    const client = clientIdOf(crypto, identityOf(NAME));
    const timeoutMs = scheduler.random.pick([1, 5, 2_000]);
    let kv: Kv<string> | undefined;
    try {
      kv = await this.#open(endpoint, new CollidingNumbers(session));
      try {
        const reported = reportedKv(kv, { client, clock, observer, nowUs: () => scheduler.nowUs });
        await reported.put(key, "mine", { ifAbsent: true, deadlineMs, timeoutMs });
        return true;
      } catch (error) {
        if (!(error instanceof UnknownOutcomeError)) throw error;
        if (scheduler.random.chance(0.5)) {
          await kv.close();
          kv = await this.#open(endpoint, new SessionNumbers());
        }
        const outcome = await kv.outcome(error.requestId);
        trace.count(`namesakes: outcome ${outcome.type}`);
        return outcome.type === "replied" && outcome.result?.type === "written";
      }
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      trace.count(`namesakes: ${error.code}`);
      return false;
    } finally {
      await kv?.close();
    }
  }

  #open(endpoint: number, sessionNumbers: SessionNumbers): Promise<Kv<string>> {
    const { file: cluster, crypto, clock, options } = this.#world;
    const ends = { cluster, identity: identityOf(NAME), crypto, transport: this.#world.transport(endpoint), clock };
    return this.#world.open({ ...ends, sessionNumbers, signed: options.signedRequests });
  }
}
