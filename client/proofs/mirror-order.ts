/**
 * The order in which a reader asks its mirrors (protocol section 3, "Slow sources"). A mirror chooses where a page
 * ends, so it is judged by the verified entries of all its answers, and not by whether each came within the timeout.
 */
import type { ProvenPage } from "../../protocol/proofs/proof-check.ts";
import { PAGE_BYTES_MAX } from "../../protocol/proofs/proof-write.ts";
import { SourceRates } from "../base/source-rates.ts";

/** The time allowed for a full page: this share of the timeout, up to the maximum. */
const PAGE_TIMEOUT_SHARE = 1 / 10;
const PAGE_MS_MAX = 1_000;
/** A mirror is measured when it lags by the time of this many pages. */
const BEHIND_PAGES = 2;
/** A mirror has passed its trial after this many timely pages, which outweigh the timeout that a new trial may cost. */
const PASSED_PAGES = 1 / PAGE_TIMEOUT_SHARE;

export class MirrorOrder {
  readonly #given: readonly string[];
  readonly #pageMs: number;
  readonly #rates = new SourceRates<string>();
  #urls: readonly string[];
  #trial: string | null = null;
  /** What the first mirror has taken and delivered since it was last on time or measured. */
  #tookMs = 0;
  #pages = 0;
  /** What it has delivered on time since it came first. */
  #timelyPages = 0;
  #abortedAt = Number.NEGATIVE_INFINITY;

  constructor(urls: readonly string[], timeoutMs: number) {
    this.#given = urls;
    this.#urls = urls;
    this.#pageMs = Math.min(PAGE_MS_MAX, PAGE_TIMEOUT_SHARE * timeoutMs);
  }

  /** Each change of the order makes a new array. */
  get urls(): readonly string[] {
    return this.#urls;
  }

  /** The mirror that has replaced a slow one, until a read succeeds. */
  get trial(): string | null {
    return this.#trial;
  }

  /**
   * Records an accepted answer to a read that began with `order`. Returns the mirror's lag if it is slow, or else 0.
   */
  record(url: string, read: { order: readonly string[]; pages: number; tookMs: number; now: number }): number {
    // Otherwise late answers to concurrent reads would bring back the mirror that was just left.
    if (read.order !== this.#urls) return 0;
    this.#trial = null;
    this.#prefer(url);
    this.#tookMs += read.tookMs;
    this.#pages += read.pages;
    const lagMs = this.#lagMs;
    if (lagMs <= 0) this.#timelyPages += this.#pages;
    // Otherwise one failure of a fast mirror would hand the reader back to a slow one, for ever longer.
    if (this.#timelyPages >= PASSED_PAGES) this.#rates.forget(url);
    // Quick answers earn no credit for trickling later.
    if (lagMs <= 0) this.#restart();
    if (lagMs < BEHIND_PAGES * this.#pageMs) return 0;
    const next = this.#rates.choose(this.#given, { current: url, rate: this.#pages / this.#tookMs, now: read.now });
    if (next !== url) this.#trial = next;
    this.#prefer(next);
    this.#restart();
    return Math.ceil(lagMs);
  }

  /**
   * Records a read that its caller gave up. If the caller's deadline is shorter than the timeout, no read ever gets
   * past a mirror that hangs, so that one goes to the end of the order.
   */
  recordAbort(read: { order: readonly string[]; since: number; now: number }): void {
    const [first, next, ...rest] = this.#urls;
    if (read.order !== this.#urls || first === undefined || next === undefined) return;
    // Overlapping waits count once. Otherwise cancelling many young reads together would look like a hung mirror.
    this.#tookMs += read.now - Math.max(read.since, this.#abortedAt);
    this.#abortedAt = read.now;
    if (this.#trial === null && this.#lagMs < BEHIND_PAGES * this.#pageMs) return;
    this.#reorder([next, ...rest, first]);
    this.#trial = next;
  }

  get #lagMs(): number {
    return this.#tookMs - this.#pages * this.#pageMs;
  }

  #prefer(url: string): void {
    if (url !== this.#urls[0]) this.#reorder([url, ...this.#urls.filter((other) => other !== url)]);
  }

  #reorder(urls: readonly string[]): void {
    this.#urls = urls;
    this.#timelyPages = 0;
    this.#restart();
  }

  #restart(): void {
    this.#tookMs = 0;
    this.#pages = 0;
  }
}

/** How much of a request for `limit` entries the page answers, from 0 to 1. Padding in the proof counts for nothing. */
export function fullnessOf({ entries, next }: ProvenPage, limit: number): number {
  if (next === null) return 1;
  const bytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  return Math.min(1, Math.max(entries.length / limit, bytes / PAGE_BYTES_MAX));
}
