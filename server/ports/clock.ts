/** The clock and timers of a replica; the simulator has its own. `nowUs` is monotonic. */
export interface Clock {
  nowUs(): number;
  wallMs(): number;
  /** Runs `callback` after the inputs that have already arrived. */
  defer(callback: () => void): void;
  /** Runs `callback` at the time `us` or soon after. Returns a function that cancels it. */
  at(us: number, callback: () => void): () => void;
}

export const realClock: Clock = {
  nowUs: () => Math.floor(performance.now() * 1000),
  wallMs: () => Date.now(),
  defer(callback) {
    setImmediate(callback);
  },
  at(us, callback) {
    const timer = setTimeout(callback, Math.max(0, Math.ceil((us - performance.now() * 1000) / 1000)));
    return () => clearTimeout(timer);
  },
};
