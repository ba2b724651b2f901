/**
 * Chooses the source for a reader that is behind (protocol section 3, "Slow sources"). The reader cannot tell a slow
 * source from its own slow link, so it measures each source once, and then stays unless another was clearly faster.
 */

/** Smaller differences may be noise. Each switch back also halves a recorded rate, so switching comes to an end. */
const FASTER_TIMES = 2;
/**
 * The first interval after which the oldest rate expires. Otherwise a source could keep a reader at the rate of a past
 * congestion. Only one expires at a time, because each trial wastes the data in transit.
 */
const KEPT_MS = 60_000;
/** After this long without a measurement, the reader has recovered, and starts afresh. */
const RECOVERED_MS = 600_000;

export class SourceRates<Source> {
  /** Oldest first. */
  readonly #rates = new Map<Source, number>();
  #keptMs = KEPT_MS;
  #expiresAt = Number.NEGATIVE_INFINITY;
  #measuredAt = Number.NEGATIVE_INFINITY;

  /** Records the current source's rate of verified progress, and returns the source to use next, possibly the same. */
  choose(sources: readonly Source[], { current, rate, now }: { current: Source; rate: number; now: number }): Source {
    this.#rates.delete(current);
    this.#expire(now);
    let [best, bestRate] = [current, FASTER_TIMES * rate];
    const at = sources.indexOf(current);
    this.#rates.set(current, rate);
    // Start after the current source, so that all are tried even if the rates expire in between.
    for (const source of [...sources.slice(at + 1), ...sources.slice(0, at + 1)]) {
      const known = this.#rates.get(source) ?? Number.POSITIVE_INFINITY;
      if (known > bestRate) [best, bestRate] = [source, known];
    }
    // A source that fails before it is measured must not be chosen again and again.
    if (best !== current) this.#rates.set(best, 0);
    return best;
  }

  /** For a source that has kept up, and so was not measured: it is tried again when another one is slow. */
  forget(source: Source): void {
    this.#rates.delete(source);
  }

  #expire(now: number): void {
    const hasRecovered = now - this.#measuredAt >= RECOVERED_MS;
    this.#measuredAt = now;
    if (!hasRecovered && now < this.#expiresAt) return;
    const [oldest] = this.#rates.keys();
    if (hasRecovered) this.#rates.clear();
    else if (oldest !== undefined) this.#rates.delete(oldest);
    this.#keptMs = hasRecovered ? KEPT_MS : 2 * this.#keptMs;
    this.#expiresAt = now + this.#keptMs;
  }
}
