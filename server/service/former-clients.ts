/**
 * Remembers *former clients*: clients that lost their place in the client table to other clients. They exist from level 1 on
 * (protocol section 3, "Eviction of clients"). This list is equal on every replica.
 *
 * Invariants:
 * 1. While a former client is remembered, its old sessions cannot be opened again. The only exception is its newest session, which the
 *    client may continue. In this session, no sequence below `next` is executed.
 * 2. Before a client is forgotten, `forget` is called with the number of its newest session. The floor of the client table then rises to
 *    this number, so none of the client's old sessions can be opened again.
 * 3. No client is forgotten while the number of its newest session is ahead of agreed time (the time of the last batch). So the floor is
 *    never ahead of agreed time.
 *
 *   c client -> watermark u53, lastMs u53, sinceMs u53, next u53 (0: it cannot continue its session), u8 regular
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { Malformed } from "../../protocol/base/errors.ts";
import { Reader, Writer } from "../../protocol/base/layout.ts";
import { Ranking } from "./ranking.ts";
import { CLIENT_SPACE, type ReplicatedState } from "./state.ts";

/** Limits that must be the same on every replica. */
export interface FormerClientLimits {
  /** Greatest number of former clients that are remembered, not counting the regular ones. */
  readonly formerClientsMax: number;
  /** Greatest number of regular clients. A regular client is remembered even if very many other clients use the cluster after it. */
  readonly regularClientsMax: number;
  /** A client can become a regular one if at least this much time lies between its first and its last use. */
  readonly regularAfterMs: number;
  /** If a regular client is unused for longer than this, another client may take its place among the regular clients. */
  readonly regularIdleMsMax: number;
  /** The replica forgets a former client that is unused for longer than this. */
  readonly clientIdleMsMax: number;
}

export interface Former {
  readonly id: Digest;
  /** The number of the client's newest session. */
  readonly watermark: number;
  readonly lastMs: number;
  readonly sinceMs: number;
  /** The next sequence that the client may use in its newest session, or 0 if it must open a new session. */
  readonly next: number;
  /** True if the client counts as a regular one. It stays a regular client when it returns to the client table. */
  readonly regular: boolean;
}

type Remembered = { -readonly [Field in keyof Former]: Former[Field] };

/**
 * The length of the stored record of a former client. The record of a client in the client table has another length, so the length shows
 * which kind of record it is.
 */
export const FORMER_BYTES = 33;

export class FormerClients {
  readonly #limits: FormerClientLimits;
  /**
   * Called before a client is forgotten, with the number of its newest session. The client table then refuses sessions up to this number.
   */
  readonly #forget: (session: number) => void;
  readonly #clients = new Map<Digest, Remembered>();
  /**
   * The *regular* former clients, sorted by last use. A client can become regular if it is used over a long time (`regularAfterMs`).
   * Regular clients are in a separate list, so that short-lived clients cannot take their places.
   */
  readonly #regular = new Ranking<Remembered>();
  /**
   * The former clients that are not regular, sorted by the number of their newest session. The one with the lowest number is forgotten
   * first, so that the floor rises as little as possible.
   */
  readonly #others = new Ranking<Remembered>();
  readonly #changed = new Set<Digest>();
  /** The number of all regular clients, including those that are in the client table. */
  #places = 0;

  constructor(limits: FormerClientLimits, forget: (session: number) => void) {
    this.#limits = limits;
    this.#forget = forget;
  }

  /**
   * True if there is no room for another former client that is not regular. If one more is added, the former client with the lowest session
   * number is forgotten.
   */
  get isFull(): boolean {
    return this.#others.size >= this.#limits.formerClientsMax;
  }

  get(id: Digest): Former | undefined {
    return this.#clients.get(id);
  }

  add(former: Former, nowMs: number): void {
    const { id, watermark, lastMs, sinceMs, next } = former;
    const regular = former.regular || this.#placeFor(former, nowMs);
    this.#insert({ id, watermark, lastMs, sinceMs, next, regular });
    this.#changed.add(id);
    this.#shrink(nowMs);
  }

  /** Removes and returns a former client, because it returns to the client table. If it is a regular client, it stays one. */
  take(id: Digest): Former | undefined {
    const former = this.#clients.get(id);
    if (former) this.#remove(former);
    return former;
  }

  /** Counts one more regular client. Called when a regular client of the client table is loaded. */
  occupy(): void {
    this.#places++;
  }

  /** Counts one regular client less. Called when a regular client is removed from the client table. */
  release(): void {
    this.#places--;
  }

  /** Forgets former clients that were unused for too long. */
  dropIdle(nowMs: number): void {
    const { clientIdleMsMax } = this.#limits;
    for (
      let first = this.#regular.first;
      first && nowMs - first.lastMs > clientIdleMsMax;
      first = this.#regular.first
    ) {
      this.#drop(first);
    }
    const oldest = (nowMs - clientIdleMsMax) * 1000;
    for (let first = this.#others.first; first && first.watermark < oldest; first = this.#others.first)
      this.#drop(first);
  }

  /**
   * Writes all changes since the last call into the state. `isClient` returns true if a client is in the client table again. The key of
   * such a client must not be deleted, because the client's record in the table has the same key.
   */
  writeChanges(state: ReplicatedState, isClient: (id: Digest) => boolean): void {
    for (const id of this.#changed) {
      const former = this.#clients.get(id);
      if (former) state.set(CLIENT_SPACE + id, bytesOfFormer(former));
      else if (!isClient(id)) state.delete(CLIENT_SPACE + id);
    }
    this.#changed.clear();
  }

  /** Loads the stored record of a former client. @throws Malformed if its bytes are invalid */
  load(id: Digest, value: Uint8Array): void {
    const reader = new Reader(value);
    const times = { watermark: reader.u53(), lastMs: reader.u53(), sinceMs: reader.u53() };
    const next = reader.u53();
    const regular = reader.u8();
    reader.end();
    if (regular > 1) throw new Malformed("STORED_FORMER");
    this.#insert({ id, ...times, next, regular: regular === 1 });
    if (regular === 1) this.#places++;
  }

  /**
   * Returns true if this former client becomes a regular one. If there are already too many regular clients, it takes the place of a
   * regular client that was unused for too long.
   */
  #placeFor({ sinceMs, lastMs }: Former, nowMs: number): boolean {
    const { regularAfterMs, regularClientsMax, regularIdleMsMax } = this.#limits;
    if (sinceMs === 0 || lastMs - sinceMs < regularAfterMs) return false;
    if (this.#places < regularClientsMax) {
      this.#places++;
      return true;
    }
    const { first } = this.#regular;
    if (!first || nowMs - first.lastMs <= regularIdleMsMax) return false;
    this.#regular.delete(first.lastMs, first);
    first.regular = false;
    this.#others.add(first.watermark, first);
    this.#changed.add(first.id);
    return true;
  }

  #shrink(nowMs: number): void {
    while (this.#others.size > this.#limits.formerClientsMax) {
      const { first } = this.#others;
      if (!first || first.watermark > nowMs * 1000) return;
      this.#drop(first);
    }
  }

  #drop(former: Remembered): void {
    this.#forget(former.watermark);
    this.#remove(former);
    if (former.regular) this.#places--;
  }

  #insert(former: Remembered): void {
    this.#clients.set(former.id, former);
    if (former.regular) this.#regular.add(former.lastMs, former);
    else this.#others.add(former.watermark, former);
  }

  #remove(former: Remembered): void {
    this.#clients.delete(former.id);
    if (former.regular) this.#regular.delete(former.lastMs, former);
    else this.#others.delete(former.watermark, former);
    this.#changed.add(former.id);
  }
}

const writer = new Writer(FORMER_BYTES);

/** Encodes the record of a former client. The returned bytes are valid until the next call. */
function bytesOfFormer({ watermark, lastMs, sinceMs, next, regular }: Remembered): Uint8Array {
  return writer
    .reset()
    .u53(watermark)
    .u53(lastMs)
    .u53(sinceMs)
    .u53(next)
    .u8(regular ? 1 : 0)
    .view();
}
