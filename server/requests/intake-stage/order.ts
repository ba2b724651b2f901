/**
 * Reports the outcomes for each connection in the order of its requests, even if they were computed in another order. It also counts the
 * waiting requests, to limit them in total and per client.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import {
  INTAKE_BYTES_MAX,
  INTAKE_BYTES_PER_CLIENT_MAX,
  INTAKE_REQUESTS_MAX,
  INTAKE_REQUESTS_PER_CLIENT_MAX,
} from "../../../protocol/base/limits.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import type { Outcome } from "./contract.ts";

/** The place of one request in the queue (line) of its connection. */
export interface Place {
  readonly connection: ClientConnection;
  readonly bytes: number;
  outcome: Outcome | null;
  next: Place | null;
}

interface Line {
  head: Place;
  tail: Place;
}

interface Load {
  requests: number;
  bytes: number;
}

export class ConnectionOrder {
  readonly #lines = new Map<ClientConnection, Line>();
  readonly #clients = new Map<Digest, Load>();
  readonly #total: Load = { requests: 0, bytes: 0 };
  readonly #release: (connection: ClientConnection, outcome: Outcome) => boolean;

  /**
   * `release` is called with each outcome, in order. If `release` returns false, the connection is closed, and the rest of its queue is
   * dropped.
   */
  constructor(release: (connection: ClientConnection, outcome: Outcome) => boolean) {
    this.#release = release;
  }

  get waiting(): number {
    return this.#total.requests;
  }

  /**
   * Returns true if another request of this client may wait here. The requests of one client, and those of all clients together, are
   * limited.
   */
  room(client: Digest, bytes: number): boolean {
    const total = this.#total;
    if (total.requests >= INTAKE_REQUESTS_MAX || total.bytes + bytes > INTAKE_BYTES_MAX) return false;
    const load = this.#clients.get(client);
    if (!load) return true;
    return load.requests < INTAKE_REQUESTS_PER_CLIENT_MAX && load.bytes + bytes <= INTAKE_BYTES_PER_CLIENT_MAX;
  }

  /** Returns true if a request of this connection has no outcome yet. */
  waits(connection: ClientConnection): boolean {
    return this.#lines.size > 0 && this.#lines.has(connection);
  }

  /** Adds a request at the end of its connection's queue. Returns its place. */
  join(connection: ClientConnection, bytes: number): Place {
    const place: Place = { connection, bytes, outcome: null, next: null };
    const line = this.#lines.get(connection);
    if (line) {
      line.tail.next = place;
      line.tail = place;
    } else this.#lines.set(connection, { head: place, tail: place });
    const { client } = connection;
    const load = this.#clients.get(client);
    if (load) {
      load.requests++;
      load.bytes += bytes;
    } else this.#clients.set(client, { requests: 1, bytes });
    this.#total.requests++;
    this.#total.bytes += bytes;
    return place;
  }

  /**
   * Sets the outcome for a request. The outcome is reported as soon as all earlier requests of the connection have an outcome. Then later
   * outcomes that waited only for this outcome are reported, too.
   */
  settle(place: Place, outcome: Outcome): void {
    assert(place.outcome === null, "a request has one outcome");
    place.outcome = outcome;
    const { connection } = place;
    const line = this.#lines.get(connection);
    // There is nothing to do if the queue of this connection was dropped before.
    if (!line) return;
    let head: Place | null = line.head;
    while (head?.outcome) {
      this.#leave(head);
      const { outcome: settled, next }: Place = head;
      if (next) line.head = next;
      else this.#lines.delete(connection);
      if (settled && !this.#release(connection, settled)) {
        this.#letGo(connection, next);
        return;
      }
      head = next;
    }
  }

  #letGo(connection: ClientConnection, first: Place | null): void {
    for (let place = first; place; place = place.next) this.#leave(place);
    this.#lines.delete(connection);
  }

  #leave({ connection: { client }, bytes }: Place): void {
    const load = this.#clients.get(client);
    assert(load, "whoever waits is counted");
    load.requests--;
    load.bytes -= bytes;
    if (load.requests === 0) this.#clients.delete(client);
    this.#total.requests--;
    this.#total.bytes -= bytes;
  }
}
