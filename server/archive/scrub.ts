/**
 * Slowly rereads the disk, so that damage is found while the other replicas can still repair it (protocol section 6). A
 * *pass* checks the journal's chain of history digests, then every entry of the state against its digest. It reads
 * small pieces with pauses between them, during which no read is open.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { batchDigestOf, historyDigest } from "../../protocol/ordering/batch.ts";
import { KEYS_END } from "../../protocol/ordering/image.ts";
import type { InstanceRecord, Journal, StateStore } from "../../storage/base/contract.ts";
import type { PaceClock } from "./pause.ts";

const HOUR_US = 3_600_000_000;
const RECORDS_PER_PIECE = 256;
const PAUSE_US_MIN = 10_000;

export interface ScrubPace {
  readonly pieceBytes: number;
  /** The maximum fraction of time that the scrub may use. */
  readonly share: number;
  readonly firstUs: number;
  readonly intervalUs: number;
}

export const SCRUB_PACE: ScrubPace = {
  pieceBytes: 1024 * 1024,
  share: 0.02,
  firstUs: 60_000_000,
  intervalUs: 6 * HOUR_US,
};

export interface ScrubPort {
  readonly clock: PaceClock;
  wallMs(): number;
  /** Receives STORAGE_DAMAGED, with the store in `detail.store`. Ends the scrub. */
  damaged(error: QuorateError): void;
  /** Receives any other error. Ends the scrub. */
  failed(error: unknown): void;
}

export interface ScrubProgress {
  /** The number of the current or last scrub pass, counted from 1. */
  readonly pass: number;
  /** Null between passes. */
  readonly store: "journal" | "state" | null;
  readonly lastCompletedMs: number | null;
}

/** The position at which the scrub's next read begins; null at the end. */
type Next<T> = { readonly next: T | null };

interface ScrubParts {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly journal: Journal;
  readonly state: StateStore;
  readonly port: ScrubPort;
  readonly pace?: Partial<ScrubPace> | undefined;
}

export class Scrub {
  readonly #parts: ScrubParts;
  readonly #pace: ScrubPace;
  #pass = 0;
  #store: ScrubProgress["store"] = null;
  #lastCompletedMs: number | null = null;
  #cancelPause: (() => void) | null = null;
  #stopped = false;

  constructor(parts: ScrubParts) {
    this.#parts = parts;
    this.#pace = { ...SCRUB_PACE, ...parts.pace };
  }

  get progress(): ScrubProgress {
    return { pass: this.#pass, store: this.#store, lastCompletedMs: this.#lastCompletedMs };
  }

  start(): void {
    this.#run().catch((error: unknown) => {
      if (this.#stopped) return;
      this.#stopped = true;
      if (error instanceof QuorateError && error.code === "STORAGE_DAMAGED") {
        this.#parts.port.damaged(withStore(error, this.#store ?? "state"));
      } else this.#parts.port.failed(error);
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelPause?.();
  }

  async #run(): Promise<void> {
    await this.#pause(this.#pace.firstUs);
    while (!this.#stopped) {
      this.#pass += 1;
      this.#store = "journal";
      await this.#pieces(this.#parts.journal.base, (from) => this.#journalPiece(from));
      this.#store = "state";
      await this.#pieces("", (from) => this.#statePiece(from));
      if (this.#stopped) return;
      this.#store = null;
      this.#lastCompletedMs = this.#parts.port.wallMs();
      await this.#pause(this.#pace.intervalUs);
    }
  }

  async #pieces<T>(from: T, read: (from: T) => Promise<Next<T>>): Promise<void> {
    const { clock } = this.#parts.port;
    let at: T | null = from;
    while (at !== null && !this.#stopped) {
      const sinceUs = clock.nowUs();
      at = (await read(at)).next;
      const workedUs = clock.nowUs() - sinceUs;
      await this.#pause(Math.max(PAUSE_US_MIN, workedUs / this.#pace.share - workedUs));
    }
  }

  /** Never resolves after `stop`. */
  #pause(us: number): Promise<void> {
    const { clock } = this.#parts.port;
    return new Promise((resolve) => {
      this.#cancelPause = clock.at(clock.nowUs() + us, resolve);
    });
  }

  /**
   * Checks the next part of the journal, up to the state's last instance. Records of later instances may still be
   * replaced.
   */
  async #journalPiece(after: HistoryPoint): Promise<Next<HistoryPoint>> {
    const { journal, state } = this.#parts;
    const { base } = journal;
    let at = after.instance < base.instance ? base : after;
    const to = Math.min(journal.last, state.applied.instance);
    if (at.instance >= to) return { next: null };
    const limits = { maxRecords: RECORDS_PER_PIECE, maxBytes: this.#pace.pieceBytes };
    const records = await journal.range({ from: at.instance + 1, to, ...limits });
    // `records` can be empty during a truncation, which removes records before it raises `base`. Lost records cause an
    // exception instead.
    for (const record of records) at = this.#checked(record, at);
    return { next: at };
  }

  #checked(record: InstanceRecord, before: HistoryPoint): HistoryPoint {
    const { crypto, cluster } = this.#parts;
    const { instance, digest, batch, batchDigest } = record;
    if (instance !== before.instance + 1) throw damagedJournal(before.instance + 1, "an instance is missing");
    if (batchDigestOf(crypto, batch) !== batchDigest)
      throw damagedJournal(instance, "a batch does not match its digest");
    const link = { cluster, instance, previous: before.digest, batchDigest };
    if (historyDigest(crypto, link) !== digest)
      throw damagedJournal(instance, "the history digests do not form a chain");
    return { instance, digest };
  }

  async #statePiece(from: string): Promise<Next<string>> {
    let bytes = 0;
    for await (const chunk of this.#parts.state.chunks({ from, to: KEYS_END })) {
      for (const [key, value] of chunk) {
        bytes += key.length + value.length;
        if (bytes >= this.#pace.pieceBytes) return { next: `${key}\0` };
      }
    }
    return { next: null };
  }
}

function damagedJournal(instance: number, why: string): QuorateError {
  return new QuorateError("STORAGE_DAMAGED", `the journal is damaged at instance ${instance}: ${why}`, {
    store: "journal",
    instance,
  });
}

function withStore(error: QuorateError, store: "journal" | "state"): QuorateError {
  if (error.detail.store !== undefined) return error;
  return new QuorateError("STORAGE_DAMAGED", error.message, { ...error.detail, store }, error.cause ?? error);
}
