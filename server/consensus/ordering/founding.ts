/**
 * The UPGRADEs that a new cluster's leader proposes before anything else (protocol section 9). They are not in the
 * queue, so no leader is blamed for them. After `leadersMax` leader changes they are given up, and the level stays.
 */

import { EMPTY } from "../../../protocol/base/bytes.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Request } from "../../../protocol/ordering/request.ts";

/** `envelopes` are in the order of `requests`. */
export interface Taken {
  readonly batch: Uint8Array;
  readonly requests: readonly Request[];
  readonly envelopes: Uint8Array[];
}

export class Founding {
  #left: readonly Request[];
  #leadersLeft: number;

  /** `upgrades` are proposed only as long as nothing else is decided. */
  constructor(upgrades: readonly Request[], leadersMax: number) {
    this.#left = upgrades;
    this.#leadersLeft = leadersMax;
  }

  get waits(): boolean {
    return this.#left.length > 0;
  }

  /** An UPGRADE carries its own signatures, and needs no envelope. */
  take(at: { readonly instance: number; readonly timestampMs: number }): Taken | null {
    const [next] = this.#left;
    if (!next) return null;
    const batch = encodeBatch({ ...at, requests: [next.bytes], upgrades: true });
    return { batch, requests: [next], envelopes: [EMPTY] };
  }

  decided(requests: readonly Request[]): void {
    const [next, ...rest] = this.#left;
    this.#left = next && requests[0]?.digest === next.digest ? rest : [];
  }

  leaderChanged(): void {
    if (--this.#leadersLeft <= 0) this.#left = [];
  }
}
