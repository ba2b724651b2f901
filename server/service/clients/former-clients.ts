/**
 * *Former clients*, which were evicted from the client table, from level 1 on (protocol section 3, "Client eviction").
 * A long-standing client can become *regular*: regular clients have their own list, so short-lived clients cannot push
 * them out.
 *
 * Invariants:
 * 1. A remembered client can open none of its old sessions, except that it may resume the newest at sequence number
 *    `next`.
 * 2. Before a client is forgotten, `forget` raises the floor of the client table to its newest session, so these stay
 *    closed.
 * 3. No client is forgotten while its newest session is ahead of agreed time. So the floor is never ahead of agreed
 *    time.
 *
 *   c client -> watermark u53, lastMs u53, sinceMs u53, next (a sequence bound; 0: it cannot continue its session), u8 regular
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import { CLIENT_SPACE, type ReplicatedState } from "../state.ts";
import { readSequenceBound, writeSequenceBound } from "./client-records.ts";
import { Ranking } from "./ranking.ts";

/** These limits must be the same on every replica. */
export interface FormerClientLimits {
  readonly formerClientsMax: number;
  readonly regularClientsMax: number;
  /** A client can become regular if its first and last use are this far apart. */
  readonly regularAfterMs: number;
  /** After this idle time, another client may take a regular client's place. */
  readonly regularIdleMsMax: number;
  readonly clientIdleMsMax: number;
}

export interface Former {
  readonly id: Digest;
  /** The number of the client's newest session. */
  readonly watermark: number;
  readonly lastMs: number;
  readonly sinceMs: number;
  /** The sequence number at which the client may resume its newest session; 0 if it cannot. */
  readonly next: number;
  /** A client stays regular when it returns to the client table. */
  readonly regular: boolean;
}

type Remembered = { -readonly [Field in keyof Former]: Former[Field] };

/**
 * The size of an evicted client's record. Active clients use the same key format, so the length tells the two apart.
 */
export const FORMER_BYTES = 33;

export class FormerClients {
  readonly #limits: FormerClientLimits;
  /** Raises the client table's floor (invariant 2). */
  readonly #forget: (session: number) => void;
  readonly #clients = new Map<Digest, Remembered>();
  readonly #regular = new Ranking<Remembered>();
  /** Ranked by newest session. The lowest is forgotten first, so that the floor rises as little as possible. */
  readonly #others = new Ranking<Remembered>();
  readonly #changed = new Set<Digest>();
  /** The number of regular clients, including those in the client table. */
  #places = 0;

  constructor(limits: FormerClientLimits, forget: (session: number) => void) {
    this.#limits = limits;
    this.#forget = forget;
  }

  get size(): number {
    return this.#clients.size;
  }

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

  /** Removes a client that returns to the table. A regular client keeps its slot. */
  take(id: Digest): Former | undefined {
    const former = this.#clients.get(id);
    if (former) this.#remove(former);
    return former;
  }

  /** Counts a regular client that was loaded into the table. */
  occupy(): void {
    this.#places++;
  }

  /** Frees the slot of a regular client that was removed from the table. */
  release(): void {
    this.#places--;
  }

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

  /** The keys of clients that are back in the table (`isClient`) are not deleted, because the table reuses them. */
  writeChanges(state: ReplicatedState, isClient: (id: Digest) => boolean): void {
    for (const id of this.#changed) {
      const former = this.#clients.get(id);
      if (former) state.set(CLIENT_SPACE + id, bytesOfFormer(former));
      else if (!isClient(id)) state.delete(CLIENT_SPACE + id);
    }
    this.#changed.clear();
  }

  /** @throws Malformed */
  load(id: Digest, value: Uint8Array): void {
    const reader = new Reader(value);
    const times = { watermark: reader.u53(), lastMs: reader.u53(), sinceMs: reader.u53() };
    const next = readSequenceBound(reader);
    const regular = reader.u8();
    reader.end();
    if (regular > 1) throw new Malformed("STORED_FORMER");
    this.#insert({ id, ...times, next, regular: regular === 1 });
    if (regular === 1) this.#places++;
  }

  /** Whether the client becomes regular. If all slots are taken, it may replace a long-idle client. */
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

/** The bytes are valid until the next call. */
function bytesOfFormer({ watermark, lastMs, sinceMs, next, regular }: Remembered): Uint8Array {
  writer.reset().u53(watermark).u53(lastMs).u53(sinceMs);
  return writeSequenceBound(writer, next)
    .u8(regular ? 1 : 0)
    .view();
}
