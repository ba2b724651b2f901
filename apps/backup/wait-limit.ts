/**
 * How long one save waits for a plan, over all of its searches (docs/internals/snapshot-format.md, "Saving"). f members
 * cannot extend it.
 */

/** The default while there is no sign that waiting will help. */
const UNPROMISING_MS = 120_000;
/**
 * The default while a quorum works. A member takes one requested checkpoint in four times the duration of the last, so
 * a save may have to wait for five of them, and each takes longer with the size of the state.
 */
const PROMISING = { ms: 600_000, msPerByte: 3_000 / 1_000_000 };

export class WaitLimit {
  /** The time that the save has spent without a plan. */
  waitedMs = 0;
  readonly #limitMs: number | undefined;
  #unpromisingMs = 0;

  constructor(limitMs: number | undefined) {
    this.#limitMs = limitMs;
  }

  add(ms: number, { isPromising }: { readonly isPromising: boolean }): void {
    this.waitedMs += ms;
    if (!isPromising) this.#unpromisingMs += ms;
  }

  /** `credibleBytes` is a size of the state that f members cannot inflate. */
  isOver(credibleBytes: number): boolean {
    if (this.#limitMs !== undefined) return this.waitedMs >= this.#limitMs;
    return this.#unpromisingMs >= UNPROMISING_MS || this.waitedMs >= PROMISING.ms + PROMISING.msPerByte * credibleBytes;
  }
}
