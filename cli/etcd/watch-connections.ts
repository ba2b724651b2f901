/**
 * The connections for the watches of etcd's clients. One connection to the cluster can have 1,024 watches, so the API server opens further
 * connections when it needs them.
 */
import type { ServiceProxy } from "../../client/session/service-proxy.ts";
import type { Wanted } from "../../client/watch/stream.ts";
import type { Subscription } from "../../client/watch/watches.ts";
import { WATCH_RANGES_MAX } from "../../protocol/base/limits.ts";

/** Half of the watches of a connection remain free, for waiting locks and for watches that begin again. */
const WATCHES_MAX = WATCH_RANGES_MAX / 2;

/** The part of a `Kv` that watches need. */
export interface Connection {
  readonly service: Pick<ServiceProxy, "watch">;
  close(): Promise<void>;
}

/** A place for one watch on a connection. Each connection has a limited number of places. */
export interface WatchPlace {
  /** Begins the watch. Close it before you begin it again. */
  watch(wanted: Wanted, after: number): Subscription;
  /** Another watch can then use this place. */
  release(): void;
}

interface Shared {
  readonly connection: Promise<Connection>;
  watches: number;
}

export class WatchConnections {
  readonly #open: () => Promise<Connection>;
  readonly #connections: Shared[];

  /** `first` is the connection for the first watches. The method `close` does not close it. */
  constructor(first: Connection, open: () => Promise<Connection>) {
    this.#open = open;
    this.#connections = [{ connection: Promise.resolve(first), watches: 0 }];
  }

  /** @throws QuorateError: the errors of `open` */
  async take(): Promise<WatchPlace> {
    let shared = this.#connections.find(({ watches }) => watches < WATCHES_MAX);
    if (!shared) {
      shared = { connection: this.#open(), watches: 0 };
      this.#connections.push(shared);
    }
    const used = shared;
    used.watches++;
    const release = (): void => {
      used.watches--;
    };
    try {
      const { service } = await used.connection;
      return { watch: (wanted, after) => service.watch(wanted, after), release };
    } catch (error) {
      // The next watch tries again with a new connection.
      const at = this.#connections.indexOf(used);
      if (at >= 0) this.#connections.splice(at, 1);
      throw error;
    }
  }

  async close(): Promise<void> {
    const [, ...own] = this.#connections;
    await Promise.allSettled(own.map(async ({ connection }) => (await connection).close()));
  }
}
