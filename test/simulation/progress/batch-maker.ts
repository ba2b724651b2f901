/**
 * Decides what a faulty leader proposes: it keeps requests of correct clients out of its queue, and adds forged ones to
 * its batches.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { BATCH_BYTES_MAX, BATCH_STATEMENTS_MAX } from "../../../protocol/base/limits.ts";
import { standsAlone } from "../../../protocol/ordering/administration.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { decodeStoreCommand } from "../../../protocol/store/store-commands.ts";
import type { Driver } from "../../../server/replica/driver.ts";
import type { FaultFreeWorld } from "../service/fault-free-world.ts";
import { VICTIMS } from "./accounts.ts";
import type { Enveloped, Forger } from "./forger.ts";
import { type Forgery, fillsResults, isBuilt } from "./forgery.ts";
import type { Policy, RequestClass } from "./policy.ts";

const LARGE_BYTES = 1_400;
/** Leaves room for the headers. */
const FILLED_BYTES_MAX = BATCH_BYTES_MAX - 64 * 1024;

function classOf({ kind, bytes, commands }: Request): RequestClass {
  if (kind === "administer") return "statement";
  if (bytes.length >= LARGE_BYTES) return "large";
  const types = kind === "ordered" ? commands.map((command) => decodeStoreCommand(command).type) : [];
  if (types.includes("keepLeases")) return "renewal";
  return types.includes("get") ? "read" : "small";
}

/** Whether the batch stays well-formed with this request. */
function fits(batch: readonly Enveloped[], { request }: Enveloped): boolean {
  const requests = [request, ...batch.map((each) => each.request)];
  if (batch.some((each) => each.request.key === request.key) || (batch.length > 0 && requests.some(standsAlone)))
    return false;
  const bytes = requests.reduce((sum, each) => sum + each.bytes.length, 0);
  return (
    bytes <= FILLED_BYTES_MAX && requests.filter(({ kind }) => kind === "administer").length <= BATCH_STATEMENTS_MAX
  );
}

export class BatchMaker {
  ignoredRequests = 0;
  /** The forged requests in its newest batch. */
  forgedDigests: readonly Digest[] = [];
  readonly #world: FaultFreeWorld;
  readonly #policy: Policy;
  readonly #forger: Forger;
  readonly #held = new Map<string, "held" | "released">();
  readonly #nextUs = new Map<Forgery, number>();
  #begun = false;

  constructor(world: FaultFreeWorld, policy: Policy, forger: Forger) {
    this.#world = world;
    this.#policy = policy;
    this.#forger = forger;
  }

  begin(): void {
    this.#begun = true;
  }

  corrupt(replica: Driver): void {
    const { queue } = replica.core;
    const [add, take] = [queue.add.bind(queue), queue.take.bind(queue)];
    queue.add = (request, envelope, replier, ...rest) => {
      this.#forger.remember(request, envelope);
      if (!this.#ignores(request)) return add(request, envelope, replier, ...rest);
      this.ignoredRequests++;
      this.#hold(request, () => replica.input({ type: "request", request, envelope, replier }));
      return false;
    };
    // The proposer looks up each chosen request once, so that lookup must lie too.
    const authentic = queue.authentic.bind(queue);
    let forged: ReturnType<typeof take> = [];
    queue.authentic = (digest) => (forged[0]?.request.digest === digest ? forged.shift() : authentic(digest));
    queue.take = (...given) => {
      const taken = take(...given);
      // A batch needs nothing else from an entry.
      forged = [...(this.#forge(taken) as typeof taken)];
      return [...forged, ...taken];
    };
  }

  /** It no longer ignores this request. */
  release({ key }: Request): void {
    this.#held.set(key, "released");
  }

  #ignores(request: Request): boolean {
    const { ignores, ignoredClasses } = this.#policy;
    if (!this.#begun || ignores === "none" || !VICTIMS.has(request.client)) return false;
    if (this.#held.get(request.key) === "released" || !ignoredClasses.includes(classOf(request))) return false;
    return ignores === "all" || request.sequence % 3 === 0;
  }

  #hold({ key }: Request, serve: () => void): void {
    const { servesAfterMs } = this.#policy;
    if (servesAfterMs === null || this.#held.has(key)) return;
    this.#held.set(key, "held");
    this.#world.scheduler.after(servesAfterMs * 1_000, () => {
      this.#held.set(key, "released");
      serve();
    });
  }

  #forge(taken: readonly Enveloped[]): Enveloped[] {
    const { nowUs } = this.#world;
    const batch = [...taken];
    const hasRead = (): boolean =>
      taken.some(({ request }) => VICTIMS.has(request.client) && classOf(request) === "read");
    for (const forgery of this.#begun ? this.#policy.forgeries : []) {
      const { route, validFor, peers, everyMs } = forgery;
      if (route !== "batch" || nowUs < (this.#nextUs.get(forgery) ?? 0)) continue;
      // Large results take much real time, so they are spent where they can do harm.
      if (fillsResults(forgery) && !hasRead()) continue;
      this.#nextUs.set(forgery, nowUs + everyMs * 1_000);
      for (const next of this.#forger.make(forgery, validFor === "receiver" ? peers : validFor)) {
        if (fits(batch, next)) batch.push(next);
        else if (isBuilt(forgery)) break;
      }
    }
    const forged = batch.slice(taken.length);
    this.forgedDigests = forged.map(({ request }) => request.digest);
    return forged;
  }
}
