/**
 * The cost of work and large results is known only after execution, so clients pay afterwards (protocol section 8,
 * "Work and results"). A client with *debts* is left out of batches for as long as the same work would take for every
 * client, and at least `DEBT_TIMES_MIN` times as long as its own work took.
 *
 * Invariants
 * 1. A single client waits only for its `pausesMs`, and none waits longer than `DEBT_MS_MAX`.
 * 2. Up to `RESULTS_FREE_COST` in a batch causes no debts.
 * 3. The wait depends on executed requests and their timestamps, so all replicas compute nearly the same one. Otherwise
 *    a replica could blame the leader for a longer wait there.
 * 4. Memory is bounded by the clients of recent batches plus those with debts.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import {
  BYTES_PER_COST,
  DEBT_MS_MAX,
  DEBT_TIMES_MIN,
  LATE_BATCHES,
  LATE_MS,
  PRESENT_SHARE,
  RESULTS_FREE_COST,
  RESULTS_PACE,
} from "../../../protocol/base/limits.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { InputOf, ResultCosts } from "../state/contract.ts";

/** Smaller results are covered by the request's own cost. */
const SMALL_RESULT_BYTES = 4 * 1024;

export interface ExecutedBatch
  extends Pick<InputOf<"executed">, "timestampMs" | "costs" | "pausesMs" | "deferred" | "full"> {
  readonly requests: readonly Request[];
}

export const NO_COSTS: ResultCosts = new Map();

interface Answered {
  readonly request: Pick<Request, "client" | "kind">;
  readonly instance: number;
  readonly result: Uint8Array | null;
}

/** `work` plus the cost of the results. A duplicate is answered with its stored result, which costs nothing. */
export function resultCosts(
  replies: Iterable<Answered>,
  executed: number,
  work: ResultCosts | null = null,
): ResultCosts {
  let costs = work && new Map(work);
  for (const { request, instance, result } of replies) {
    if (!result || result.length < SMALL_RESULT_BYTES) continue;
    if (instance !== executed || request.kind !== "ordered") continue;
    costs ??= new Map();
    costs.set(request.client, (costs.get(request.client) ?? 0) + result.length / BYTES_PER_COST);
  }
  return costs ?? NO_COSTS;
}

/** When a client's throttling ends: `paidMs` in batch timestamps, `paidUs` on the monotonic clock. */
interface Debt {
  readonly waitMs: number;
  readonly paidMs: number;
  readonly paidUs: number;
}

/** The total weight of all clients but this one. A regularly served client weighs 1, and a rare one less. */
type WeightOfOthers = (client: Digest) => number;

export class Debts {
  readonly #debtors = new Map<Digest, Debt>();
  #late: { readonly timestampMs: number; readonly clients: ReadonlySet<Digest> }[] = [];

  get debtors(): ReadonlyMap<Digest, unknown> {
    return this.#debtors;
  }

  executed(batch: ExecutedBatch, nowUs: number, accountOf = (client: Digest) => client): void {
    const { requests, costs, pausesMs, timestampMs } = batch;
    this.#late.push({ timestampMs, clients: new Set(requests.map(({ client }) => accountOf(client))) });
    if (this.#late.length > LATE_BATCHES) this.#late.shift();
    for (const [client, { paidMs, paidUs }] of this.#debtors) {
      if (paidMs <= timestampMs && paidUs <= nowUs) this.#debtors.delete(client);
    }
    let weightOfOthers: WeightOfOthers | null = null;
    const owed = new Map<Digest, number>();
    for (const [client, cost] of costs) owed.set(accountOf(client), (owed.get(accountOf(client)) ?? 0) + cost);
    for (const [client, cost] of owed) {
      if (cost <= RESULTS_FREE_COST) continue;
      weightOfOthers ??= this.#weigh(timestampMs);
      const others = weightOfOthers(client);
      // Rarely active clients weigh less than 1, which shortens the wait.
      const shares = Math.max(others + Math.min(1, others), DEBT_TIMES_MIN * Math.min(1, others));
      this.#delay(client, (cost * shares) / RESULTS_PACE, { timestampMs, nowUs });
    }
    for (const [client, ms] of pausesMs ?? []) this.#delay(accountOf(client), ms, { timestampMs, nowUs });
  }

  #delay(client: Digest, ms: number, { timestampMs, nowUs }: { timestampMs: number; nowUs: number }): void {
    const before = this.#debtors.get(client);
    // Batch timestamps and the local clock can run at different speeds, so use the shorter remainder of the earlier
    // wait.
    const left = before ? Math.min(before.paidMs - timestampMs, (before.paidUs - nowUs) / 1_000) : 0;
    const waitMs = Math.min(DEBT_MS_MAX, Math.max(0, left) + ms);
    // A wait of zero is recorded too, so that no leader is blamed for earlier delays (confirmation.ts).
    this.#debtors.set(client, { waitMs, paidMs: timestampMs + waitMs, paidUs: nowUs + 1_000 * waitMs });
  }

  #weigh(timestampMs: number): WeightOfOthers {
    const late = this.#late.filter((batch) => batch.timestampMs > timestampMs - LATE_MS);
    const times = new Map<Digest, number>();
    for (const { clients } of late) for (const each of clients) times.set(each, (times.get(each) ?? 0) + 1);
    const most = PRESENT_SHARE * late.length;
    const weightOf = (count: number): number => Math.min(1, count / most);
    let all = 0;
    for (const count of times.values()) all += weightOf(count);
    return (client) => all - weightOf(times.get(client) ?? 0);
  }

  /** True while the client is throttled, and until the first batch after that. */
  owes(client: Digest): boolean {
    return (this.#debtors.get(client)?.waitMs ?? 0) > 0;
  }

  /** When the client's throttling ends or ended; -Infinity if it was not throttled recently. */
  paidUs(client: Digest): number {
    return this.#debtors.get(client)?.paidUs ?? Number.NEGATIVE_INFINITY;
  }
}
