/**
 * Decides whether a request may join the queue (protocol section 8, "Admission").
 *
 * Invariants
 * 1. An account's first few requests are *assured*: what other accounts and members have queued cannot keep them out.
 * 2. What members forward never takes the room of clients.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import {
  PENDING_PER_CLIENT_MAX,
  QUEUE_CLIENTS_ASSURED,
  QUEUE_SMALL_ASSURED,
  ROUND_COST,
} from "../../../protocol/base/limits.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { spaceReportIn } from "../../../protocol/ordering/space-report.ts";
import { SMALL_BYTES } from "../deadlines/timing.ts";
import type { Admission } from "./admission.ts";
import type { ClientQueue } from "./client-queue.ts";
import { type ClientSource, type Forwarder, NO_FILL, type Quotas, type Source } from "./quotas.ts";

export interface Wanted {
  readonly client: Digest;
  readonly bytes: number;
  readonly cost: number;
  readonly lot: number;
  /** True for a session's only unfinished request. */
  readonly lone?: boolean;
  /** Pending bytes that fit in memory. An account's first may go up to twice this limit. */
  readonly bytesMax?: number | undefined;
  /** Requests that fit in the heap, including decided ones that wait for execution. Assured ones may exceed this. */
  readonly countMax?: number | undefined;
}

/**
 * Maximum pending requests of a throttled client, from itself and from members, because its debts are waived for old
 * ones.
 */
const DEBTOR_PENDING_MAX = 64;

/** Among this many accounts, an assured request is admitted even if memory is short. */
const MEMORY_CLIENTS_ASSURED = 16;

interface Parts {
  readonly clients: ReadonlyMap<Digest, ClientQueue>;
  readonly admission: Admission;
  readonly quotas: Quotas;
  readonly debts: { owes(account: Digest): boolean };
  readonly unseen: { readonly bytes: number };
  /** The number of requests that are decided, but not executed. */
  unexecuted(): number;
}

export class Room {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** A debtor's limit is its own, so hitting it does not mean that the queue is crowded. */
  judge(account: Digest, wanted: Wanted, source: ClientSource): "fits" | "crowded" | "debtor" {
    const { quotas, admission, unseen } = this.#parts;
    const queue = this.#competingQueue(account, wanted.client);
    const own = queue?.fills[source] ?? NO_FILL;
    if (source === "client" && this.#isDebtorFull(account, own.count)) return "debtor";
    const assured = source === "client" ? this.isAssured(account, wanted) : own.count === 0;
    const bytesMax = (wanted.bytesMax ?? Infinity) * (assured || own.count === 0 ? 2 : 1);
    const inMemory = quotas.sentBytes + unseen.bytes + wanted.bytes <= bytesMax;
    if (!inMemory && !(assured && quotas.clients < MEMORY_CLIENTS_ASSURED)) return "crowded";
    if (!assured && quotas.sentCount + this.#parts.unexecuted() >= (wanted.countMax ?? Infinity)) return "crowded";
    // Ordinary requests stop at the plain totals, so the doubled ones leave room for assured requests (invariant 1).
    if (!quotas.fits(source, wanted.bytes, own, assured ? 2 : 1)) return "crowded";
    // RESOLVEs and statements are never shed: under overload, clients and administrators still depend on them.
    if (assured || source !== "client") return "fits";
    const { cost, count } = own;
    const { lot, lone = false } = wanted;
    const total = quotas.fills.client.cost;
    const clients = quotas.clients + (count > 0 ? 0 : 1);
    const shed = queue?.shed ?? 0;
    return admission.admits({ wanted: wanted.cost, lot, lone, cost, count, shed, total, clients }) ? "fits" : "crowded";
  }

  /** Among many accounts only a cheap first request is assured, so that a crowd still gets BUSY instead of timeouts. */
  isAssured(account: Digest, { client, bytes, cost }: Pick<Wanted, "client" | "bytes" | "cost">): boolean {
    const queue = this.#competingQueue(account, client);
    const all = queue?.fills.client.count ?? 0;
    const large = queue?.sentLarge ?? 0;
    if (this.#parts.quotas.clients - (all > 0 ? 1 : 0) >= QUEUE_CLIENTS_ASSURED) return all === 0 && cost <= ROUND_COST;
    return bytes < SMALL_BYTES ? all - large < QUEUE_SMALL_ASSURED : large === 0;
  }

  /**
   * The quota to charge a forwarded request to, or null if it does not fit. An urgent request has a further quota: a
   * correct member has admitted it, and it will be confirmed.
   */
  forForwarded(account: Digest, request: Request, forwarder: Forwarder, urgent: boolean): Source | null {
    const { clients, quotas } = this.#parts;
    const { replica = NO_FILL, urgent: own = NO_FILL } = clients.get(account)?.fills ?? {};
    const { length } = request.bytes;
    // A correct member has at most one unsettled space report, which may exceed every limit.
    if (replica.count <= PENDING_PER_CLIENT_MAX && spaceReportIn(request) !== null) return "replica";
    const fits = quotas.fitsMember(forwarder, length) && quotas.fits("replica", length, replica, 1);
    if (fits && !this.#isDebtorFull(account, replica.count)) return "replica";
    return urgent && quotas.fits("urgent", length, own, own.count < QUEUE_SMALL_ASSURED ? 2 : 1) ? "urgent" : null;
  }

  /** The main client's only request does not compete with the clients that it added, which it may be revoking. */
  #competingQueue(account: Digest, client: Digest): ClientQueue | undefined {
    const queue = this.#parts.clients.get(account);
    return account === client && queue?.ownCount === 0 ? undefined : queue;
  }

  #isDebtorFull(account: Digest, count: number): boolean {
    return count >= DEBTOR_PENDING_MAX && this.#parts.debts.owes(account);
  }
}
