/**
 * Bounds a queue that all accounts share, so that a few of them cannot fill it (protocol section 8, "Fairness").
 *
 * Invariant: only accounts within their *share* use the second half of the queue. So it takes about 16 other accounts
 * to refuse one of those.
 */
import {
  CLIENT_FRAME_BYTES_MAX,
  INTAKE_BYTES_MAX,
  INTAKE_BYTES_PER_CLIENT_MAX,
  INTAKE_REQUESTS_MAX,
  INTAKE_REQUESTS_PER_CLIENT_MAX,
} from "../../protocol/base/limits.ts";

export interface Load {
  readonly requests: number;
  readonly bytes: number;
}

export interface QueueLimits {
  readonly total: Load;
  readonly account: Load;
}

/** A session's window of requests, and one request of the largest size. */
const SHARE: Load = { requests: 64, bytes: CLIENT_FRAME_BYTES_MAX };
const NOTHING: Load = { requests: 0, bytes: 0 };

/** For requests that wait to be authenticated or screened. The totals are lower if `heap` has less room. */
export function intakeLimits(heap?: {
  readonly pendingRequestsMax: number;
  readonly inFlightBytesMax: number;
}): QueueLimits {
  return {
    total: {
      requests: Math.min(INTAKE_REQUESTS_MAX, heap?.pendingRequestsMax ?? Infinity),
      bytes: Math.min(INTAKE_BYTES_MAX, 2 * (heap?.inFlightBytesMax ?? Infinity)),
    },
    account: { requests: INTAKE_REQUESTS_PER_CLIENT_MAX, bytes: INTAKE_BYTES_PER_CLIENT_MAX },
  };
}

/** Whether one more request of `bytes` fits, for an account that holds `own` of `total`. */
export function hasRoom(limits: QueueLimits, bytes: number, total: Load, own: Load = NOTHING): boolean {
  if (fits(own, bytes, SHARE)) return fits(total, bytes, limits.total);
  return fits(own, bytes, limits.account) && fits(total, bytes, limits.total, 1 / 2);
}

function fits(load: Load, bytes: number, limit: Load, part = 1): boolean {
  return load.requests < part * limit.requests && load.bytes + bytes <= part * limit.bytes;
}
