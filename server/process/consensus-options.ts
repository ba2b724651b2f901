/** The settings of a server's core: some from node.yaml, the others fixed. */

import { STATUS_INTERVAL_MS } from "../../protocol/base/limits.ts";
import { BANDWIDTH_MBIT_MIN } from "../../protocol/ordering/progress.ts";
import type { ServerConfig } from "../config.ts";
import type { ConsensusOptions } from "../consensus/state/contract.ts";
import { batchBytesMax } from "../health/settings.ts";

const BATCH_WAIT_US = 40_000;
/**
 * The latency of an instance above which larger batches save little, because an instance costs only about 1 ms of CPU
 * time.
 */
const FAR_US = 20_000;
const CLOCK_DRIFT_MS = 5_000;
const EXECUTION_LAG_MAX = 16;
/** An empty replica that is further behind fetches a checkpoint instead of the whole log. */
const EMPTY_LAG_MAX = 64;

export function consensusOptions(
  config: Pick<ServerConfig, "batch" | "requestTimeoutMs" | "bandwidthMbitMin">,
): ConsensusOptions {
  return {
    batchRequestsMax: config.batch.requestsMax,
    batchBytesMax: batchBytesMax(config),
    batchWaitUs: BATCH_WAIT_US,
    farUs: FAR_US,
    clockDriftMs: CLOCK_DRIFT_MS,
    requestTimeoutMs: config.requestTimeoutMs,
    bandwidthMbitMin: config.bandwidthMbitMin ?? BANDWIDTH_MBIT_MIN,
    statusIntervalMs: STATUS_INTERVAL_MS,
    executionLagMax: EXECUTION_LAG_MAX,
    emptyLagMax: EMPTY_LAG_MAX,
  };
}
