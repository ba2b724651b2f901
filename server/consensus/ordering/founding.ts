/**
 * What the leader of a new cluster proposes before anything else (protocol section 9): UPGRADEs, one after the other. They are not
 * in the request queue, so no leader is blamed if they cannot be decided. After `leadersMax` changes of the leader, these UPGRADEs are not
 * proposed any more, and the level in force stays the same.
 */

import { EMPTY } from "../../../protocol/base/bytes.ts";
import { encodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Request } from "../../../protocol/ordering/request.ts";

/** A batch, its requests, and their envelopes in the same order. */
export interface Taken {
  readonly batch: Uint8Array;
  readonly requests: readonly Request[];
  readonly envelopes: Uint8Array[];
}

export class Founding {
  #left: readonly Request[];
  #leadersLeft: number;

  /** `upgrades` are the UPGRADEs that are not decided yet. They are proposed only as long as nothing else is decided. */
  constructor(upgrades: readonly Request[], leadersMax: number) {
    this.#left = upgrades;
    this.#leadersLeft = leadersMax;
  }

  get waits(): boolean {
    return this.#left.length > 0;
  }

  /**
   * Returns the batch with the next UPGRADE for this instance and timestamp, or null if no UPGRADE waits. An UPGRADE is proven by its own
   * signatures and needs no envelope.
   */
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
