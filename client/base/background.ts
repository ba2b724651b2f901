/**
 * Starts work that belongs to no caller. It runs in the asynchronous context in which this module was loaded, so it
 * inherits no trace and no store of an `AsyncLocalStorage`. A promise's callback has the context in which it was
 * registered, in every runtime that has contexts.
 *
 * The system clock starts every timer here. Work that outlives its call, or that several calls share, must start here
 * too.
 */

let starts: (() => void)[] = [];
let wake = (): void => undefined;

function awaitWork(): void {
  void new Promise<void>((resolve) => {
    wake = resolve;
  }).then(() => {
    const due = starts;
    starts = [];
    // First, because the work may change the context of this callback.
    awaitWork();
    for (const start of due) start();
  });
}
awaitWork();

/** Calls `start`, which must not throw, in a microtask. */
export function startInBackground(start: () => void): void {
  starts.push(start);
  wake();
}

/**
 * Like `startInBackground`, for work with a result. A handler of the returned promise has the caller's context again.
 */
export function inBackground<R>(work: () => R | Promise<R>): Promise<R> {
  return new Promise((resolve) => startInBackground(() => resolve((async () => await work())())));
}
