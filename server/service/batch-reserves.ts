/**
 * Keeps a part of a batch's limit for each account (protocol section 8, "Work and results"). The leader chooses the
 * order of a batch, so without this it could put others' reads ahead of one account's commands every time.
 *
 * Invariant: at most `ACCOUNTS_MAX` accounts get a reserve in one batch, so all reserves together equal the limit.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { SINCE } from "../../protocol/base/levels.ts";

const ACCOUNTS_MAX = 16;

/** Create one for each batch. */
export class BatchReserves {
  readonly #accountsMax: number;
  readonly #accounts = new Set<Digest>();

  constructor(level: number) {
    this.#accountsMax = level >= SINCE.accountShares ? ACCOUNTS_MAX : 0;
  }

  /**
   * The part of a limit that this account may use whatever the others have used. It is 0 once too many others have
   * claimed theirs.
   */
  claim(account: Digest): number {
    if (this.#accounts.size < this.#accountsMax) this.#accounts.add(account);
    return this.#accounts.has(account) ? 1 / ACCOUNTS_MAX : 0;
  }
}
