/**
 * Keeps a mirror's keys in sync with the newest signed tree head (protocol section 12, "Mirrors"). It starts a watch,
 * loads the prefix, and then fetches a head at each interval. Guarantees:
 * 1. Its requests depend on the clock and on the cluster, never on readers.
 * 2. The served head never regresses, and is served through any failure.
 * 3. If the watch ends, or the keys do not match a head, the prefix is reloaded.
 * 4. A slow load or watch is reported. The client chooses the replicas (protocol section 3, "Slow sources").
 */

import { pause } from "../../client/base/cancelling.ts";
import type { Clock } from "../../client/base/ports.ts";
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { LeafEntry } from "../../protocol/proofs/proof-write.ts";
import type { Head, MirroredKeys } from "./mirrored-keys.ts";

const SECOND_MS = 1_000;
/** Lagging replicas sign tree heads only at multiples of this interval. */
const COMMON_HEAD_MS = 8_000;
/** Extra delay at the start of an interval, to let the agreed time catch up. */
const MARGIN_MS = 30;
/** Minimum pause between two heads, even if the agreed time stalls. */
const PAUSE_MS_MIN = 250;
/** After this much silence, the watch has probably delivered all changes of a head. */
const QUIET_MS = 20;
/** Changes are queued for at most about this long, because any newly fetched tree head includes all older ones. */
const WAITING_MS_MAX = 30_000;
/** A load, or a wait for the changes of a head, is reported after this long. */
const BEHIND_MS = 10_000;

export interface KeyChange {
  readonly key: string;
  readonly revision: number;
  readonly timeMs: number;
  /** Null for a deletion. */
  readonly entry: LeafEntry | null;
}

export interface LoadedPage {
  readonly entries: readonly (readonly [key: string, entry: LeafEntry])[];
  readonly revision: number;
  readonly continuation: string | null;
}

/** The cluster operations that a mirror needs for its prefix. */
export interface Source {
  now(signal: AbortSignal): Promise<{ readonly revision: number; readonly timeMs: number }>;
  /** Reads a page at the newest revision. */
  page(continuation: string | undefined, signal: AbortSignal): Promise<LoadedPage>;
  /** A number means that all changes up to that revision have been yielded. */
  changes(after: number, signal: AbortSignal): AsyncIterable<KeyChange | number>;
  head(timeMs: number, signal: AbortSignal): Promise<Omit<Head, "madeAt">>;
}

export interface FollowerOptions {
  readonly source: Source;
  readonly keys: MirroredKeys;
  readonly clock: Clock;
  /** The interval between heads, a multiple of one second. */
  readonly everyMs: number;
  /** `isLate`: the mirror is still behind, although it has reached this head. */
  onHead(head: Head, isLate?: boolean): void;
  /** Reports a problem. The follower retries unless this throws. */
  onProblem(problem: QuorateError): void;
}

/** Runs until `signal` aborts. @throws QuorateError MEMORY_FULL; what `onProblem` throws */
export async function follow(options: FollowerOptions, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const problem = await new Following(options).run(signal);
    if (signal.aborted) return;
    options.onProblem(problem);
    await pause(options.clock, SECOND_MS, signal);
  }
}

/** One watch and its initial load. */
class Following {
  readonly #options: FollowerOptions;
  readonly #stop = new AbortController();
  /** Changes that are not staged yet, oldest first. */
  readonly #waiting: KeyChange[] = [];
  #received = 0;
  /** All changes up to this revision were received. */
  #watched = 0;
  /** The local keys include changes up to this revision, so they cannot match an older tree head. */
  #floor = 0;
  #loaded = false;
  #ended: QuorateError | null = null;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  async run(asked: AbortSignal): Promise<QuorateError> {
    const end = (): void => this.#end(new QuorateError("ABORTED", "the mirror is stopping"));
    asked.addEventListener("abort", end);
    try {
      // Fetch a tree head first, so that a prefix that replicas do not sign is reported before the long initial load.
      await this.#again(() => this.#fetchHead());
      const { revision } = await this.#again(() => this.#options.source.now(this.#stop.signal));
      this.#watched = revision;
      await Promise.all([this.#watch(revision), this.#load().then(() => this.#serve())]);
    } catch (error) {
      if (error !== this.#ended) throw error;
    } finally {
      asked.removeEventListener("abort", end);
      end();
    }
    return this.#ended as QuorateError;
  }

  #end(why: QuorateError): void {
    this.#ended ??= why;
    this.#stop.abort();
  }

  async #pause(ms: number): Promise<void> {
    await pause(this.#options.clock, ms, this.#stop.signal);
    if (this.#ended) throw this.#ended;
  }

  async #again<T>(call: () => Promise<T>): Promise<T> {
    for (; ; await this.#pause(SECOND_MS)) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        if (!this.#ended) this.#options.onProblem(error);
      }
    }
  }

  async #watch(after: number): Promise<void> {
    try {
      for await (const change of this.#options.source.changes(after, this.#stop.signal)) {
        if (typeof change === "number") {
          this.#watched = change;
          continue;
        }
        this.#watched = change.revision - 1;
        this.#received++;
        this.#waiting.push(change);
        // Bound the queue, which would otherwise grow without limit while no heads arrive.
        const oldestMs = this.#waiting[0]?.timeMs ?? change.timeMs;
        if (this.#loaded && change.timeMs - oldestMs > WAITING_MS_MAX + SECOND_MS) {
          this.#stageWhile(({ timeMs }) => timeMs < change.timeMs - WAITING_MS_MAX);
        }
      }
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#end(error);
    }
  }

  /**
   * Each page is read at the newest revision, so compaction cannot abort a long load. The watch started before the
   * first page, and replays every later change.
   */
  async #load(): Promise<void> {
    const { source, keys, clock } = this.#options;
    const since = clock.monotonicMs();
    keys.stageEmpty();
    for (let from: string | null | undefined; from !== null;) {
      const continuation: string | undefined = from;
      const page = await this.#again(() => source.page(continuation, this.#stop.signal));
      for (const [key, entry] of page.entries) keys.stage(key, entry);
      requireHeapRoom();
      this.#floor = Math.max(this.#floor, page.revision);
      from = page.continuation;
      if (from !== null) this.#reportLag(since, "the keys of the prefix");
    }
    this.#loaded = true;
  }

  /** Returns whether the wait was long enough to be reported. */
  #reportLag(since: number, awaited: string): boolean {
    const lagMs = this.#options.clock.monotonicMs() - since;
    if (lagMs < BEHIND_MS) return false;
    const what = `it has waited ${Math.floor(lagMs / SECOND_MS)} s for ${awaited}`;
    const message = `${what}; if this lasts, check its bandwidth to the replicas`;
    this.#options.onProblem(new QuorateError("STALE", message, { reason: "BEHIND" }));
    return true;
  }

  #stageWhile(isDue: (change: KeyChange) => boolean): void {
    const first = this.#waiting.findIndex((change) => !isDue(change));
    for (const { key, entry, revision } of this.#waiting.splice(0, first < 0 ? this.#waiting.length : first)) {
      this.#options.keys.stage(key, entry);
      this.#floor = Math.max(this.#floor, revision);
    }
  }

  async #serve(): Promise<never> {
    const { clock, everyMs, onHead } = this.#options;
    for (;;) {
      const { head, nowMs } = await this.#again(() => this.#fetchHead());
      const since = clock.monotonicMs();
      const adopted = await this.#reach(head, since);
      requireHeapRoom();
      if (adopted) onHead(head, clock.monotonicMs() - since >= BEHIND_MS);
      const stepMs = adopted ? everyMs : SECOND_MS;
      const nextMs = nowMs - (nowMs % stepMs) + stepMs + MARGIN_MS;
      await this.#pause(Math.max(head.madeAt + nextMs - head.timeMs - clock.monotonicMs(), PAUSE_MS_MIN));
    }
  }

  /** `nowMs` is the agreed time of the request. */
  async #fetchHead(): Promise<{ head: Head; nowMs: number }> {
    const { source, clock, keys } = this.#options;
    const { signal } = this.#stop;
    const { revision, timeMs } = await source.now(signal);
    const nowAt = clock.monotonicMs();
    if (keys.head !== null && revision < keys.head.revision) throw wentBack(revision, keys.head);
    const head = await source.head(timeMs - (timeMs % SECOND_MS), signal).catch((error: unknown) => {
      if (!(error instanceof QuorateError) || error.detail.reason !== "HEAD_GONE") throw error;
      return source.head(timeMs - (timeMs % COMMON_HEAD_MS), signal);
    });
    return { head: { ...head, madeAt: nowAt - (timeMs - head.timeMs) }, nowMs: timeMs };
  }

  /**
   * Returns false if the keys are already past this head. The watch skips revisions that changed only other keys, so
   * the roots are compared instead. A mismatch is expensive, so the comparison waits until changes stop arriving.
   */
  async #reach(head: Head, since: number): Promise<boolean> {
    const { keys } = this.#options;
    let isReported = false;
    if (keys.head !== null && (head.revision < keys.head.revision || head.timeMs < keys.head.timeMs)) return false;
    for (let seen = this.#received, tried = -1; head.revision >= this.#floor; await this.#pause(QUIET_MS)) {
      this.#stageWhile(({ revision }) => revision <= head.revision);
      const complete = this.#watched >= head.revision;
      if (complete || (seen === this.#received && tried !== seen)) {
        if (keys.adopt(head)) return true;
        if (complete) this.#end(otherRoot(head));
        tried = seen;
      }
      seen = this.#received;
      if (!isReported) isReported = this.#reportLag(since, `the changes up to revision ${head.revision}`);
    }
    return false;
  }
}

function otherRoot({ revision }: Head): QuorateError {
  const message = `the mirror's keys do not match the signed tree head at revision ${revision}; reloading them`;
  return new QuorateError("REFUSED", message, { reason: "OTHER_ROOT" });
}

function wentBack(revision: number, served: Head): QuorateError {
  const what = `the cluster is at revision ${revision}, although it has signed revision ${served.revision}`;
  const message = `${what}; save a response from this mirror as evidence, and restart the mirror if you accept the data loss`;
  return new QuorateError("REFUSED", message, { reason: "WENT_BACK" });
}
