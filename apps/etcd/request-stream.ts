/** Bounds what a stream's requests cost. A client can send millions at once, without waiting for a response. */
import { setImmediate } from "node:timers/promises";

/** A handler reads no further while this many requests of its stream await their response. */
export const UNANSWERED_MAX = 4_096;
const TURN_REQUESTS = 256;

/** Lets other calls run in between, and drops the requests that remain when the call is over. */
export async function* inTurns<T>(requests: AsyncIterable<T>, signal: AbortSignal): AsyncGenerator<T> {
  let count = 0;
  for await (const request of requests) {
    if (++count % TURN_REQUESTS === 0) await setImmediate();
    if (signal.aborted) return;
    yield request;
  }
}
