/** The formula for the longest wait (protocol section 5, "The longest wait"). The guarantees quote its results for the defaults. */
import { REQUEST_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { type BackstopSettings, backstopUs, type Place } from "./backstop.ts";
import { TIMES_T } from "./timing.ts";

/** The client's wait for the leader; for a large request also that for its upload grants (protocol section 3). */
const CLIENT_US = { small: 1_000_000, large: 35_000_000 };
/** In T: a leader change and the request's instance, or the catch-up of a replica whose reply the client needs. */
const FINISH = 5;

export interface Faults {
  readonly f: number;
  readonly rotates: boolean;
}

export function longestWaitUs(settings: BackstopSettings, place: Omit<Place, "rank">, { f, rotates }: Faults): number {
  const { requestTimeoutUs, usPerByte } = settings;
  const transferUsMax = REQUEST_BYTES_MAX * usPerByte;
  const clientUs = place.small ? CLIENT_US.small : CLIENT_US.large;
  // Each faulty member can delay a lagging follower's fetch of a large request.
  const confirmationUs = TIMES_T.forwardAll * requestTimeoutUs + (place.small ? 0 : f * transferUsMax);
  // Under rotating leaders, each one can also be the synchronizer of another regency.
  const syncUs = rotates ? f * (transferUsMax + (TIMES_T.sync + TIMES_T.decision) * requestTimeoutUs) : 0;
  return clientUs + confirmationUs + (2 ** f - 1) * backstopUs(settings, place) + syncUs + FINISH * requestTimeoutUs;
}
