/**
 * Decides which clients must wait because their commands caused much work or had large results (protocol section 8, "Work and
 * results"). This cost is known only after the execution. So the client pays afterwards: it has *debts*, and batches take none of its
 * requests for the time in which the replicas could do as much for every client, but at least `DEBT_TIMES_MIN` times as much.
 *
 * Invariants
 *  1. If there is only one client, it never waits. No client waits for longer than `DEBT_MS_MAX`.
 *  2. If a client's work and results in a batch cost at most `RESULTS_FREE_COST`, they cause no debts.
 *  3. How long a client waits depends on the executed requests and on the timestamps of their batches. So all replicas compute nearly the
 *     same wait. Only its beginning differs, because each replica executes the batch at a different time. If the lengths differed much, a
 *     replica could blame the leader because the client waits for longer at the leader.
 *  4. The memory is bounded by the number of clients in recent batches plus the number of clients with debts.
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

/** Results smaller than this cost nothing extra: the cost of the request covers them. */
const SMALL_RESULT_BYTES = 4 * 1024;

/** An executed batch: its requests, the cost of their results, and its timestamp. */
export interface ExecutedBatch {
  readonly requests: readonly Request[];
  readonly costs: ResultCosts;
  readonly timestampMs: number;
}

/** The cost of the work and the results of one batch, for each client that had any. */
export type ResultCosts = ReadonlyMap<Digest, number>;

export const NO_COSTS: ResultCosts = new Map();

/** An answer to a request, and the instance that executed it. */
interface Answered {
  readonly request: Pick<Request, "client" | "kind">;
  readonly instance: number;
  readonly result: Uint8Array | null;
}

/**
 * Returns the cost of the results that the instance `executed` really produced. A leader may order a request again that was executed
 * earlier. Such a request is answered with the stored result, which costs nothing. `work` is added.
 */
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

/**
 * The time that a client with debts must wait, and the end of this wait. `paidMs` is the end in timestamps of batches, and `paidUs` is the
 * end on this replica's clock.
 */
interface Debt {
  readonly waitMs: number;
  readonly paidMs: number;
  readonly paidUs: number;
}

/**
 * The weight of each client in the computation of a wait: 1 if the client is served regularly, less if it is served only rarely. `all` is
 * the sum of all weights.
 */
interface Presence {
  readonly of: ReadonlyMap<Digest, number>;
  readonly all: number;
}

export class Debts {
  readonly #debtors = new Map<Digest, Debt>();
  /** The clients that had requests in recent batches. */
  #late: { readonly timestampMs: number; readonly clients: ReadonlySet<Digest> }[] = [];

  /** Returns true if no client has debts. */
  get none(): boolean {
    return this.#debtors.size === 0;
  }

  /** Call this when a batch was executed. Clients that got large results in this batch then have debts. */
  executed({ requests, costs, timestampMs }: ExecutedBatch, nowUs: number): void {
    this.#late.push({ timestampMs, clients: new Set(requests.map(({ client }) => client)) });
    if (this.#late.length > LATE_BATCHES) this.#late.shift();
    for (const [client, { paidMs, paidUs }] of this.#debtors) {
      if (paidMs <= timestampMs && paidUs <= nowUs) this.#debtors.delete(client);
    }
    let presence: Presence | null = null;
    for (const [client, cost] of costs) {
      if (cost <= RESULTS_FREE_COST) continue;
      presence ??= this.#presence(timestampMs);
      this.#charge(client, cost, { timestampMs, nowUs, others: presence.all - (presence.of.get(client) ?? 0) });
    }
  }

  #charge(client: Digest, cost: number, at: { timestampMs: number; nowUs: number; others: number }): void {
    const { timestampMs, nowUs, others } = at;
    // `others` is the sum of the weights of all other clients (`Presence`). If they send only rarely, it is below 1, and the wait is short.
    const shares = Math.max(others + Math.min(1, others), DEBT_TIMES_MIN * Math.min(1, others));
    const before = this.#debtors.get(client);
    // `left` is how much of the client's earlier wait is left. It is measured with batch timestamps and with this replica's clock. While
    // this replica catches up, the timestamps rise much faster than its clock. While agreed time is ahead of the clocks, they rise more
    // slowly. So the shorter one of the two times is used.
    const left = before ? Math.min(before.paidMs - timestampMs, (before.paidUs - nowUs) / 1_000) : 0;
    const waitMs = Math.min(DEBT_MS_MAX, Math.max(0, left) + (cost * shares) / RESULTS_PACE);
    // A wait of zero is recorded, too. So no leader is blamed for a delay of this client's requests before this moment (lateness.ts).
    this.#debtors.set(client, { waitMs, paidMs: timestampMs + waitMs, paidUs: nowUs + 1_000 * waitMs });
  }

  /** Returns the weights of the clients that had requests in recent batches. */
  #presence(timestampMs: number): Presence {
    const late = this.#late.filter((batch) => batch.timestampMs > timestampMs - LATE_MS);
    const times = new Map<Digest, number>();
    for (const { clients } of late) for (const each of clients) times.set(each, (times.get(each) ?? 0) + 1);
    const most = PRESENT_SHARE * late.length;
    let all = 0;
    const of = new Map<Digest, number>();
    for (const [client, count] of times) {
      const share = Math.min(1, count / most);
      of.set(client, share);
      all += share;
    }
    return { of, all };
  }

  /** Returns true if this client has debts, or had debts until the last batch. */
  owes(client: Digest): boolean {
    return (this.#debtors.get(client)?.waitMs ?? 0) > 0;
  }

  /** Returns when the wait of this client ends, which may be in the past. Returns -Infinity if the client got no large results recently. */
  paidUs(client: Digest): number {
    return this.#debtors.get(client)?.paidUs ?? Number.NEGATIVE_INFINITY;
  }
}
