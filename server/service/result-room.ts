/** Bounds the results of one batch, because all are hashed in one pass of the event loop (protocol section 8). */
import type { Digest } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import { BatchReserves } from "./batch-reserves.ts";

/** Once a batch's results reach this size, the service refuses large ones, except within an account's reserve. */
export const BATCH_RESULTS_BYTES_MAX = 32 * 1024 * 1024;

/** Create one for each batch. */
export class ResultRoom {
  readonly #reserves: BatchReserves;
  readonly #accountOf: (client: Digest) => Digest;
  /** By account, the results that were charged while the batch was more than half full. */
  readonly #lateBytes = new Map<Digest, number>();
  readonly #level: number;
  #leftBytes = BATCH_RESULTS_BYTES_MAX;

  constructor(level: number, accountOf: (client: Digest) => Digest) {
    this.#level = level;
    this.#reserves = new BatchReserves(level);
    this.#accountOf = accountOf;
  }

  /** The room for the results of this client's next request. */
  bytesFor(client: Digest): number {
    if (this.#isAmple) return this.#leftBytes;
    const account = this.#accountOf(client);
    const reservedBytes = this.#reserves.claim(account) * BATCH_RESULTS_BYTES_MAX - (this.#lateBytes.get(account) ?? 0);
    return Math.max(this.#leftBytes, reservedBytes);
  }

  /** A RESOLVE needs no reserve, because gateways answer one of a large result without ordering it. */
  get bytesForResolve(): number {
    return this.#level < SINCE.accountShares ? Number.POSITIVE_INFINITY : Math.max(LARGE_RESULT_BYTES, this.#leftBytes);
  }

  /** Only for an executed request: the leader could use up a reserve by replaying the account's old ones. */
  charge(client: Digest, bytes: number): void {
    if (this.#isAmple) return;
    const account = this.#accountOf(client);
    this.#lateBytes.set(account, (this.#lateBytes.get(account) ?? 0) + bytes);
  }

  /** For every answer, after `charge`. */
  add(bytes: number): void {
    this.#leftBytes -= bytes;
  }

  get #isAmple(): boolean {
    return 2 * this.#leftBytes >= BATCH_RESULTS_BYTES_MAX;
  }
}
