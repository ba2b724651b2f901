/**
 * The buffer of proven log during a transfer (protocol section 6). Its *base* is the last instance of the state on
 * which the log will be executed.
 *
 * Invariants
 * 1. It contains only proven batches, and each instance once.
 * 2. When full, it takes only the batches directly above the base, because execution waits for them.
 */

import type { Digest } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import type { ProvenBatch, Range, Segment } from "./segments.ts";

/** Memory overhead of a buffered batch. */
const BATCH_OVERHEAD_BYTES = 256;

/** Consecutive batches in the buffer. `previous` is the history digest below the first. */
interface Run extends Range {
  readonly previous: Digest;
  readonly batches: readonly ProvenBatch[];
  readonly bytes: number;
}

/** The part of a segment that is within the range. */
function runOf({ from, previous, batches }: Segment, range: Range): Run | null {
  const start = Math.max(0, range.from - from);
  const inside = batches.slice(start, Math.max(start, range.to + 1 - from));
  const [first] = inside;
  if (!first) return null;
  const bytes = inside.reduce((sum, batch) => sum + batch.bytes.length + BATCH_OVERHEAD_BYTES, 0);
  const below = start === 0 ? previous : (batches[start - 1] as ProvenBatch).digest;
  const to = first.instance + inside.length - 1;
  return { from: first.instance, to, previous: below, batches: inside, bytes };
}

export class ProvenLog {
  readonly #bytesMax: number;
  /** Ascending, without overlap. */
  #runs: Run[] = [];
  #base = 0;
  #baseDigest: Digest | null = null;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get base(): number {
    return this.#base;
  }

  /** The history digest at `base`; null until it is proven. */
  get baseDigest(): Digest | null {
    return this.#baseDigest;
  }

  get full(): boolean {
    return this.bytes >= this.#bytesMax;
  }

  get size(): number {
    return this.#runs.reduce((sum, run) => sum + run.batches.length, 0);
  }

  get bytes(): number {
    return this.#runs.reduce((sum, run) => sum + run.bytes, 0);
  }

  /** The end of the gapless log above `base`; `base` itself if the next batch is missing. */
  get through(): number {
    let through = this.#base;
    for (const run of this.#runs) {
      if (run.from !== through + 1) break;
      through = run.to;
    }
    return through;
  }

  /** The batch directly above `base`. */
  get first(): ProvenBatch | null {
    const [run] = this.#runs;
    return run?.from === this.#base + 1 ? (run.batches[0] ?? null) : null;
  }

  /** Makes `instance` the base, and drops the batches up to it. */
  rebase(instance: number): void {
    // The base moves back if the next donor's checkpoint is older, and its digest may then be unknown again.
    if (instance !== this.#base) this.#baseDigest = this.#digestOf(instance);
    this.#base = instance;
    this.#trim();
  }

  /** True if the segment supplied a missing batch, or the history digest of the base. */
  add(segment: Segment): boolean {
    const { from, previous, batches } = segment;
    const baseDigest = from - 1 === this.#base ? previous : batches[this.#base - from]?.digest;
    const news = this.#baseDigest === null && baseDigest !== undefined;
    if (news) this.#baseDigest = baseDigest;
    // Answers of different members can overlap, so only the first part that is still missing is taken.
    let start = Math.max(from, this.#base + 1);
    for (const run of this.#runs) if (run.from <= start && start <= run.to) start = run.to + 1;
    const next = this.#runs.find((run) => run.from >= start);
    const run = runOf(segment, { from: start, to: next ? next.from - 1 : Number.MAX_SAFE_INTEGER - 1 });
    // Exempting every run that extends the gapless log would let the buffer grow without bound during a long fetch.
    if (!run || (this.full && run.from !== this.#base + 1)) return news;
    assert(
      this.#runs.every(({ from, to }) => to < run.from || from > run.to),
      "each instance is buffered once",
    );
    this.#runs = [...this.#runs, run].sort((a, b) => a.from - b.from);
    return true;
  }

  /**
   * Removes the next batches up to and including `to`: at most `bytesMax` bytes, but at least one batch if available.
   */
  take(to: number, bytesMax: number): ProvenBatch[] {
    const taken: ProvenBatch[] = [];
    let bytes = 0;
    const end = Math.min(to, this.through);
    for (const batch of this.#runs.flatMap((run) => (run.from <= end ? run.batches : []))) {
      if (batch.instance > end || (taken.length > 0 && bytes + batch.bytes.length > bytesMax)) break;
      assert(batch.instance === this.#base + taken.length + 1, "the log is executed without a gap");
      taken.push(batch);
      bytes += batch.bytes.length;
    }
    const last = taken.at(-1);
    if (last) this.rebase(last.instance);
    return taken;
  }

  /** The first range above `base` that is neither buffered nor `taken`: at most `count` instances, none above `to`. */
  gap(to: number, count: number, taken: readonly Range[]): Range | null {
    const covered: Range[] = [...this.#runs, ...taken].sort((a, b) => a.from - b.from);
    let from = this.#base + 1;
    for (const range of covered) {
      if (range.from > from) break;
      from = Math.max(from, range.to + 1);
    }
    const next = covered.find((range) => range.from > from);
    const end = Math.min(to, from + count - 1, next ? next.from - 1 : to);
    return from <= end ? { from, to: end } : null;
  }

  #digestOf(instance: number): Digest | null {
    for (const run of this.#runs) {
      if (run.from - 1 === instance) return run.previous;
      const found = run.batches[instance - run.from];
      if (found) return found.digest;
    }
    return null;
  }

  #trim(): void {
    const above = { from: this.#base + 1, to: Number.MAX_SAFE_INTEGER - 1 };
    this.#runs = this.#runs.flatMap((run) => (run.from > this.#base ? [run] : (runOf(run, above) ?? [])));
  }
}
