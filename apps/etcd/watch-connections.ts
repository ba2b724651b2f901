/** Spreads the watches of etcd's clients over as many connections as they need; one can have 1,024 watches. */
import type { ServiceProxy } from "../../client/session/service-proxy.ts";
import type { Wanted } from "../../client/watch/stream.ts";
import type { Subscription } from "../../client/watch/watches.ts";
import { WATCH_RANGES_MAX } from "../../protocol/base/limits.ts";

/** Watches per connection: half of its limit. The rest is reserved for lock waiters and restarting watches. */
const WATCHES_MAX = WATCH_RANGES_MAX / 2;

export interface Connection {
  readonly service: Pick<ServiceProxy, "watch">;
  close(): Promise<void>;
}

/** A slot for one watch on a connection. */
export interface WatchSlot {
  /** Close the subscription before you open the next. */
  watch(wanted: Wanted, after: number): Subscription;
  release(): void;
}

interface Shared {
  readonly connection: Promise<Connection>;
  watches: number;
}

export class WatchConnections {
  readonly #open: () => Promise<Connection>;
  readonly #connections: Shared[];

  /** `close` leaves `first` open. */
  constructor(first: Connection, open: () => Promise<Connection>) {
    this.#open = open;
    this.#connections = [{ connection: Promise.resolve(first), watches: 0 }];
  }

  /** @throws what `open` throws */
  async take(): Promise<WatchSlot> {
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
