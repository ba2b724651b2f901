/**
 * This file limits how many requests and bytes may be pending (protocol section 8). Requests from clients, forwarded requests,
 * RESOLVEs and statements (`Source` in client-queue.ts) have separate limits. The limits of one kind are its *room*, and requests of one
 * kind never take the room of another kind.
 */
import {
  FORWARDED_BYTES_PER_CLIENT_MAX,
  FORWARDED_BYTES_RESERVE,
  PENDING_BYTES_MAX,
  PENDING_BYTES_PER_CLIENT_MAX,
  PENDING_MAX,
  PENDING_PER_CLIENT_MAX,
  PENDING_STATEMENTS_MAX,
  RESERVED_BYTES_MAX,
  RESERVED_PER_CLIENT_MAX,
} from "../../../protocol/base/limits.ts";
import type { PendingRequest, Source } from "./client-queue.ts";

interface Fill {
  readonly count: number;
  readonly bytes: number;
}

/** Returns the limits for one kind of request: number and bytes for each client, then number and bytes for all clients together. */
function bounds(each: number, bytesEach: number, all: number, bytes: number) {
  return { each, bytesEach, all, bytes };
}

const BOUNDS: Readonly<Record<Source, ReturnType<typeof bounds>>> = {
  client: bounds(PENDING_PER_CLIENT_MAX, PENDING_BYTES_PER_CLIENT_MAX, PENDING_MAX, PENDING_BYTES_MAX),
  replica: bounds(PENDING_PER_CLIENT_MAX, FORWARDED_BYTES_PER_CLIENT_MAX, PENDING_MAX, FORWARDED_BYTES_RESERVE),
  reserved: bounds(RESERVED_PER_CLIENT_MAX, RESERVED_BYTES_MAX, PENDING_MAX, RESERVED_BYTES_MAX),
  statement: bounds(PENDING_STATEMENTS_MAX, RESERVED_BYTES_MAX, PENDING_STATEMENTS_MAX, RESERVED_BYTES_MAX),
};

export class QueueLimits {
  readonly #fills: Readonly<Record<Source, { count: number; bytes: number }>> = {
    client: { count: 0, bytes: 0 },
    replica: { count: 0, bytes: 0 },
    reserved: { count: 0, bytes: 0 },
    statement: { count: 0, bytes: 0 },
  };

  get bytes(): number {
    const { client, replica, reserved, statement } = this.#fills;
    return client.bytes + replica.bytes + reserved.bytes + statement.bytes;
  }

  /**
   * Returns true if there is room for a request of this size. `own` is the number and the size of the pending requests of the same kind
   * that its client already has.
   */
  fits(source: Source, bytes: number, own: Fill): boolean {
    const most = BOUNDS[source];
    const all = this.#fills[source];
    return (
      all.count < most.all &&
      all.bytes + bytes <= most.bytes &&
      own.count < most.each &&
      own.bytes + bytes <= most.bytesEach
    );
  }

  count({ source, request }: PendingRequest, sign: 1 | -1): void {
    const fill = this.#fills[source];
    fill.count += sign;
    fill.bytes += sign * request.bytes.length;
  }
}
