/**
 * Bounds the number and bytes of pending requests (protocol section 8). Each `Source` has its own limits, so that no
 * kind of request can crowd out another.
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

  /** `own` is what the client already has pending from this source. */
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
