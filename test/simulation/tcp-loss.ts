/** Packet loss as a program sees it through TCP: a lower rate, and pauses. */
import type { Random } from "./random.ts";

export interface LossyPath {
  readonly lossRate: number;
  readonly roundTripUs: number;
}

const SEGMENT_BYTES = 1_448;
/** Linux adds at least this to the round trip for its retransmission timeout. */
const TIMEOUT_MARGIN_US = 200_000;

/** Bytes per µs: Mathis et al., "The Macroscopic Behavior of the TCP Congestion Avoidance Algorithm", 1997. */
export function rateUnderLoss({ lossRate, roundTripUs }: LossyPath): number {
  return (SEGMENT_BYTES / roundTripUs) * Math.sqrt(1.5 / lossRate);
}

/**
 * A lost segment costs a round trip if later ones reveal the loss. The last one of a write costs a retransmission
 * timeout, and so does a lost retransmission, twice as long each time.
 */
export function lossPauseUs({ lossRate, roundTripUs }: LossyPath, bytes: number, random: Random): number {
  const earlier = Math.max(0, Math.ceil(bytes / SEGMENT_BYTES) - 1);
  const lostLast = random.chance(lossRate);
  if (!lostLast && random.chance((1 - lossRate) ** earlier)) return 0;
  let timeoutUs = roundTripUs + TIMEOUT_MARGIN_US;
  let pauseUs = lostLast ? timeoutUs : roundTripUs;
  while (random.chance(lossRate)) {
    timeoutUs *= 2;
    pauseUs += timeoutUs;
  }
  return pauseUs;
}
