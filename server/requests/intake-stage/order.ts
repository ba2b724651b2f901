/**
 * A reorder buffer: reports each connection's outcomes in the order of its requests. It also bounds the waiting
 * requests, in total and per account.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert, isRejection } from "../../../protocol/base/errors.ts";
import { packIfCrowded } from "../../../protocol/ordering/packed-request.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { ClientConnection } from "../../network/base/contract.ts";
import { hasRoom, intakeLimits } from "../queue-limits.ts";
import type { Outcome } from "./contract.ts";

const LIMITS = intakeLimits();

export interface QueuedRequest {
  readonly connection: ClientConnection;
  readonly bytes: number;
  /** 0 until the request is decoded, and has to wait. */
  commands: number;
  outcome: Outcome | null;
  next: QueuedRequest | null;
}

interface Line {
  head: QueuedRequest;
  tail: QueuedRequest;
}

interface Load {
  requests: number;
  bytes: number;
}

export class ConnectionOrder {
  readonly #lines = new Map<ClientConnection, Line>();
  readonly #clients = new Map<Digest, Load>();
  readonly #total: Load = { requests: 0, bytes: 0 };
  #commands = 0;
  readonly #release: (connection: ClientConnection, outcome: Outcome) => boolean;

  /** If `release` returns false, the connection is closed, and its queued requests are dropped. */
  constructor(release: (connection: ClientConnection, outcome: Outcome) => boolean) {
    this.#release = release;
  }

  get waiting(): number {
    return this.#total.requests;
  }

  room(account: Digest, bytes: number): boolean {
    return hasRoom(LIMITS, bytes, this.#total, this.#clients.get(account));
  }

  waits(connection: ClientConnection): boolean {
    return this.#lines.size > 0 && this.#lines.has(connection);
  }

  join(connection: ClientConnection, bytes: number): QueuedRequest {
    const place: QueuedRequest = { connection, bytes, commands: 0, outcome: null, next: null };
    const line = this.#lines.get(connection);
    if (line) {
      line.tail.next = place;
      line.tail = place;
    } else this.#lines.set(connection, { head: place, tail: place });
    const { account } = connection;
    const load = this.#clients.get(account);
    if (load) {
      load.requests++;
      load.bytes += bytes;
    } else this.#clients.set(account, { requests: 1, bytes });
    this.#total.requests++;
    this.#total.bytes += bytes;
    return place;
  }

  /** Counts a decoded request that waits for its signature check, or for earlier requests. */
  hold(place: QueuedRequest, request: Request): void {
    if (place.commands > 0) return;
    place.commands = request.commands.length;
    this.#commands += place.commands;
    packIfCrowded(request, this.#commands);
  }

  /** Records the outcome, and releases all of the connection's outcomes that are not waiting for an earlier one. */
  settle(place: QueuedRequest, outcome: Outcome): void {
    assert(place.outcome === null, "a request has one outcome");
    place.outcome = outcome;
    const { connection } = place;
    const line = this.#lines.get(connection);
    if (!line) return;
    if (place !== line.head && !isRejection(outcome)) this.hold(place, outcome.request);
    let head: QueuedRequest | null = line.head;
    while (head?.outcome) {
      this.#leave(head);
      const { outcome: settled, next }: QueuedRequest = head;
      if (next) line.head = next;
      else this.#lines.delete(connection);
      if (settled && !this.#release(connection, settled)) {
        this.#letGo(connection, next);
        return;
      }
      head = next;
    }
  }

  #letGo(connection: ClientConnection, first: QueuedRequest | null): void {
    for (let place = first; place; place = place.next) this.#leave(place);
    this.#lines.delete(connection);
  }

  #leave({ connection: { account }, bytes, commands }: QueuedRequest): void {
    const load = this.#clients.get(account);
    assert(load, "every waiting request is counted");
    load.requests--;
    load.bytes -= bytes;
    if (load.requests === 0) this.#clients.delete(account);
    this.#total.requests--;
    this.#total.bytes -= bytes;
    this.#commands -= commands;
  }
}
