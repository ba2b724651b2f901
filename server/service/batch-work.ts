/**
 * Bounds the work of a batch, from level 12 on (docs/internals/store.md, "Bounds of a batch"). A request beyond a bound
 * is *deferred*: it changes nothing, and must be ordered again.
 *
 * Invariants
 * 1. A request that begins is never cut short by this bound, so it gets the same results as in a batch of its own.
 * 2. The first request of a batch is never deferred.
 * 3. One account alone cannot get another's request deferred, whatever its requests cost.
 * 4. Only what all replicas count alike defers a request (found-work.ts).
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import {
  ACCOUNT_WORK_MAX,
  BATCH_WORK_MAX,
  BYTES_PER_COST,
  COMMAND_COST,
  PROPOSED_WORK_SHARE,
  REQUEST_COST,
} from "../../protocol/base/limits.ts";
import { countCommands, uncountedCommands } from "../../protocol/ordering/command-count.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import type { Answer } from "./clients/client-records.ts";
import type { FoundWork } from "./found-work.ts";

/** The account of all statements, since any key can send one. */
const STATEMENTS = "" as Digest;

interface Used {
  /** The part of `work` that the requests' bytes show. */
  cost: number;
  work: number;
  /** Work that may differ between replicas. */
  localWork: number;
}

/** Create one for each batch. */
export class BatchWork {
  readonly #applies: boolean;
  readonly #accountMax: number;
  readonly #batchMax: number;
  readonly #accountOf: (client: Digest) => Digest;
  readonly #used = new Map<Digest, Used>();
  /** The work of all accounts, and of the one with the most. Neither includes statements. */
  #total = 0;
  #most = 0;
  #hasDeferred = false;

  constructor(level: number, accountOf: (client: Digest) => Digest, accountMax = ACCOUNT_WORK_MAX) {
    this.#accountMax = accountMax;
    this.#batchMax = (accountMax / ACCOUNT_WORK_MAX) * BATCH_WORK_MAX;
    this.#applies = level >= SINCE.batchBounds;
    this.#accountOf = accountOf;
  }

  /**
   * The accounts that have reached their bound, each with the cost of such requests that a leader may propose without
   * reaching it again. Null unless the batch is *full*: it has reached a bound, even by refused or repeated requests,
   * which a client can make a correct leader propose. No result depends on it.
   */
  get full(): ReadonlyMap<Digest, number> | null {
    const full = new Map<Digest, number>();
    for (const [account, used] of this.#used) {
      const work = used.work + used.localWork;
      if (work < this.#accountMax) continue;
      full.set(account, (used.cost * PROPOSED_WORK_SHARE * this.#accountMax) / work);
    }
    return full.size > 0 || this.#hasDeferred ? full : null;
  }

  /** Null if the request is not counted. Ask before its execution, which may revoke its client. */
  accountOf(request: Request): Digest | null {
    if (!this.#applies) return null;
    return request.kind === "administer" ? STATEMENTS : this.#accountOf(request.client);
  }

  /**
   * A RESOLVE is never deferred, because it leaves no trace and is cheap. Statements have only their own bound, so that
   * no load delays a revocation.
   */
  defers({ kind }: Request, account: Digest): boolean {
    if (kind === "resolve") return false;
    const isBatchFull = account !== STATEMENTS && this.#total - this.#most >= this.#batchMax;
    const defers = isBatchFull || (this.#used.get(account)?.work ?? 0) >= this.#accountMax;
    this.#hasDeferred ||= defers;
    return defers;
  }

  /** For every request that is not deferred, even a duplicate or a refused one: its checks decode it. */
  count({ request, result }: Answer & { request: Request }, account: Digest, found: FoundWork): void {
    const { bytes, commands } = request;
    const parts = countCommands(commands) + uncountedCommands(commands);
    const cost = REQUEST_COST + parts * COMMAND_COST + bytes.length / BYTES_PER_COST;
    const work = cost + (result?.length ?? 0) / BYTES_PER_COST + found.work;
    let used = this.#used.get(account);
    if (!used) {
      used = { cost: 0, work: 0, localWork: 0 };
      this.#used.set(account, used);
    }
    used.cost += cost;
    used.work += work;
    used.localWork += found.localWork;
    if (account === STATEMENTS) return;
    this.#total += work;
    this.#most = Math.max(this.#most, used.work);
  }
}
