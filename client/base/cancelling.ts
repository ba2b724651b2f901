/** Cancellation of waits by the caller (docs/internals/store.md, "Waiting"). */

import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { Clock } from "./ports.ts";

export function aborted(signal: AbortSignal | undefined): QuorateError {
  return new QuorateError("ABORTED", "aborted by the caller's signal", {}, signal?.reason);
}

/** One listener per signal, because Node warns of a leak above ten. */
const waits = new WeakMap<AbortSignal, { readonly all: Set<() => void>; readonly listener: () => void }>();

/** Calls `run` when the signal aborts, or at once if it already has. Returns a function that unregisters it. */
export function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal?.aborted) run();
  if (!signal || signal.aborted) return () => undefined;
  let known = waits.get(signal);
  if (!known) {
    const all = new Set<() => void>();
    const listener = (): void => {
      for (const each of all) each();
    };
    known = { all, listener };
    waits.set(signal, known);
    signal.addEventListener("abort", listener, { once: true });
  }
  const { all, listener } = known;
  const own = (): void => run();
  all.add(own);
  return () => {
    if (!all.delete(own) || all.size > 0) return;
    waits.delete(signal);
    signal.removeEventListener("abort", listener);
  };
}

/** Runs `work` with a signal that follows all of `signals`. Unlike `AbortSignal.any`, it leaves nothing in them. */
export async function withAnySignal<R>(
  signals: readonly (AbortSignal | undefined)[],
  work: (signal: AbortSignal) => Promise<R>,
): Promise<R> {
  const any = new AbortController();
  const forgets = signals.map((each) => onAbort(each, () => any.abort(each?.reason)));
  try {
    return await work(any.signal);
  } finally {
    for (const forget of forgets) forget();
  }
}

/**
 * Makes `return` and `throw` abort a pending `next`, which then reports the end. A plain generator would queue them
 * behind it, possibly forever.
 */
export function cancellable<T>(
  signal: AbortSignal | undefined,
  items: (signal: AbortSignal) => AsyncGenerator<T, void, undefined>,
): AsyncGenerator<T, void, undefined> {
  const stop = new AbortController();
  let cancelled = false;
  const generator = (async function* () {
    const forget = onAbort(signal, () => stop.abort(signal?.reason));
    try {
      yield* items(stop.signal);
    } catch (error) {
      // Ends a page that was being read ahead.
      stop.abort();
      if (!cancelled || !hasCode(error, "ABORTED")) throw error;
    } finally {
      forget();
    }
  })();
  const cancelling =
    <A, R>(end: (argument: A) => R) =>
    (argument: A): R => {
      cancelled = true;
      stop.abort();
      return end.call(generator, argument);
    };
  generator.return = cancelling(generator.return);
  generator.throw = cancelling(generator.throw);
  generator[Symbol.asyncDispose] = async () => void (await generator.return());
  return generator;
}

/** An abort ends the pause early, without an error: the caller's next request then rejects with ABORTED. */
export function pause(clock: Clock, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(ms, () => {
      forget();
      resolve();
    });
    const forget = onAbort(signal, () => {
      timer.cancel();
      resolve();
    });
  });
}

export interface WaitOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}
