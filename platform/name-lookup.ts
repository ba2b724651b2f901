/**
 * Keeps an unresponsive name server from blocking the lookups of other names (protocol section 8). `getaddrinfo` cannot
 * be cancelled, and libuv runs only two at a time by default. So dials of the same name share one lookup, only one
 * lookup runs in this process, and lookups that wait too long run in a child process.
 */
import type { LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";

export interface NameQuery {
  readonly host: string;
  readonly family: number | "IPv4" | "IPv6";
  readonly hints: number;
}

/** Resolves with at least one address, or rejects with the error of `dns.lookup`. Never throws. */
export type Resolve = (query: NameQuery) => Promise<LookupAddress[]>;

/**
 * How long a lookup is queued before it moves to a child process. Rarely reached with a working resolver, and far below
 * the handshake timeout.
 */
export const QUEUE_WAIT_MS = 250;

/** The `lookup` option of node:net, with one call of `resolve` in flight for each query. Answers are not cached. */
export function sharedLookup(resolve: Resolve): LookupFunction {
  const inFlight = new Map<string, Promise<LookupAddress[]>>();
  return (host, { family = 0, hints = 0, all }, callback) => {
    const key = `${family} ${hints} ${host}`;
    const answer = inFlight.get(key) ?? resolve({ host, family, hints }).finally(() => inFlight.delete(key));
    inFlight.set(key, answer);
    answer.then(
      (addresses) => {
        const { address, family: found } = addresses[0] as LookupAddress;
        if (all) callback(null, [...addresses]);
        else callback(null, address, found);
      },
      (error: NodeJS.ErrnoException) => callback(error, []),
    );
  };
}

/** Runs one query at a time with `resolve`. A query that has waited for `QUEUE_WAIT_MS` goes to `overflow`. */
export function oneAtATime(resolve: Resolve, overflow: Resolve): Resolve {
  const waiting = new Set<() => void>();
  let busy = false;
  const run: Resolve = (query) => {
    busy = true;
    return resolve(query).finally(() => {
      busy = false;
      const [next] = waiting;
      next?.();
    });
  };
  return (query) => {
    if (!busy) return run(query);
    return new Promise((settle) => {
      const start = (how: Resolve): void => {
        waiting.delete(proceed);
        clearTimeout(timer);
        settle(how(query));
      };
      const proceed = (): void => start(run);
      const timer = setTimeout(() => start(overflow), QUEUE_WAIT_MS);
      waiting.add(proceed);
    });
  };
}

/** A lookup that takes longer than this is slow. Allows for `QUEUE_WAIT_MS` and for starting the child process. */
export const SLOW_LOOKUP_MS = 1_000;

/**
 * Reports whether the lookup of a name is slow, for callers of `fetch`, which cannot use `sharedLookup`. A verdict
 * lasts until `SLOW_LOOKUP_MS` after its lookup has ended. A quick error is not slow: a proxy may know the name.
 */
export function slowNames(lookUp: (host: string) => Promise<unknown>): (host: string) => Promise<boolean> {
  const verdicts = new Map<string, Promise<boolean>>();
  const judge = (host: string): Promise<boolean> =>
    new Promise((settle) => {
      const timer = setTimeout(settle, SLOW_LOOKUP_MS, true);
      const ended = (): void => {
        clearTimeout(timer);
        settle(false);
        setTimeout(() => verdicts.delete(host), SLOW_LOOKUP_MS).unref();
      };
      lookUp(host).then(ended, ended);
    });
  return (host) => {
    const verdict = verdicts.get(host) ?? judge(host);
    verdicts.set(host, verdict);
    return verdict;
  };
}
