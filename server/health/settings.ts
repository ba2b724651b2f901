/**
 * The effective settings, for the log and `/status`, and a warning for each setting that is overridden, ignored or
 * ineffective.
 */
import { readVariable } from "../../platform/environment.ts";
import { usableCores } from "../../platform/usable-cores.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { BATCH_BYTES_MAX, DISK_RESERVE_BYTES_MIN } from "../../protocol/base/limits.ts";
import type { Environment } from "../../protocol/config/setting-variables.ts";
import type { EffectiveSettings } from "../../protocol/status.ts";
import type { ServerConfig } from "../config.ts";
import { NOT_INSTALLED, whyNoUws } from "../network/gateway/uws.ts";
import type { DriverLogger } from "../ports/logger.ts";
import { heapFor } from "../replica/process-memory.ts";

const NO_UWS = "uWebSockets.js is not available here";
const MIB = 1024 * 1024;
/** Space reserved for a batch's header, which counts towards `BATCH_BYTES_MAX`. */
const BATCH_HEADER_BYTES = 1024;

export function batchBytesMax({ batch }: Pick<ServerConfig, "batch">): number {
  return Math.min(batch.bytesMax, BATCH_BYTES_MAX - BATCH_HEADER_BYTES);
}

export interface Surroundings {
  readonly heapBytes: number;
  readonly memoryBytes: number;
  readonly cores: number;
  readonly env: Environment;
  /** Why uWebSockets.js cannot be used, or null. */
  readonly noUws: string | null;
}

export async function surroundingsOf(
  { tls }: ServerConfig,
  sizes: Pick<Surroundings, "heapBytes" | "memoryBytes">,
): Promise<Surroundings> {
  const noUws = tls ? "tls is set" : await whyNoUws();
  return { ...sizes, cores: usableCores(), env: process.env, noUws };
}

/** Facts that are known only once the replica runs. `diskBytes` is infinite if the system does not report it. */
export interface Circumstances {
  readonly level: number;
  readonly diskBytes: number;
}

export class Settings {
  readonly #config: ServerConfig;
  readonly #surroundings: Surroundings;
  readonly #logger: DriverLogger;
  readonly #fixed: readonly string[];
  #changing: readonly string[] = [];

  constructor(config: ServerConfig, surroundings: Surroundings, logger: DriverLogger) {
    this.#config = config;
    this.#surroundings = surroundings;
    this.#logger = logger;
    this.#fixed = [...(config.warnings ?? []), ...processWarnings(config, surroundings)];
    const { warnings, ...settings } = this.status;
    logger.info({ settings }, "settings in effect");
    // Logged as info, because the fallback to ws needs no operator action.
    for (const warning of warnings) logger[warning.startsWith(NO_UWS) ? "info" : "warn"]({}, warning);
  }

  get status(): EffectiveSettings {
    const config = this.#config;
    const { heapBytes, memoryBytes, noUws } = this.#surroundings;
    return {
      requestTimeoutMs: config.requestTimeoutMs,
      bandwidthMbitMin: config.bandwidthMbitMin,
      checkpointPeriod: config.checkpointPeriod,
      diskReserveBytes: config.diskReserveBytes,
      batch: { requestsMax: config.batch.requestsMax, bytesMax: batchBytesMax(config) },
      workers: config.workers,
      logLevel: config.logLevel,
      adminAccess: config.admin?.access ?? "local",
      tls: config.tls !== null,
      gateway: noUws === null ? "uWebSockets.js" : "ws",
      heapBytes,
      memoryBytes,
      overrides: config.overrides ?? {},
      warnings: [...this.#fixed, ...this.#changing],
    };
  }

  check(circumstances: Circumstances): void {
    const warnings = runtimeWarnings(this.#config, circumstances);
    for (const warning of warnings) if (!this.#changing.includes(warning)) this.#logger.warn({}, warning);
    this.#changing = warnings;
  }
}

function mib(bytes: number): string {
  return `${Math.round(bytes / MIB)} MiB`;
}

function processWarnings({ workers, tls }: ServerConfig, surroundings: Surroundings): string[] {
  const { heapBytes, memoryBytes, cores, env, noUws } = surroundings;
  const warnings: string[] = [];
  // The library is optional, so only an installed one that does not load is worth a message.
  if (noUws !== null && noUws !== NOT_INSTALLED && !tls) warnings.push(`${NO_UWS} (${noUws}), so ws serves clients`);
  const wanted = readVariable(env, "QUORATE_HEAP_MIB");
  if (wanted && Number(wanted) * MIB !== heapBytes) {
    const why =
      "the variable applies only to the kv-server command, its minimum is 128, and --max-old-space-size-percentage overrides it";
    warnings.push(`the heap has ${mib(heapBytes)}, although QUORATE_HEAP_MIB is set to a different value: ${why}`);
  }
  if (heapBytes > heapFor(memoryBytes) + MIB) {
    const effect = "the replica may refuse new keys before the heap is full; give it more memory";
    warnings.push(`the heap of ${mib(heapBytes)} is too large for this replica's ${mib(memoryBytes)}: ${effect}`);
  }
  if (workers > 0 && workers >= cores) {
    const todo = `lower it to ${Math.max(0, cores - 2)}`;
    warnings.push(`workers: ${workers} needs free cores, but this process has ${cores}, so it may be slower; ${todo}`);
  }
  return warnings;
}

function runtimeWarnings({ mirrored = [], diskReserveBytes }: ServerConfig, { level, diskBytes }: Circumstances) {
  const warnings: string[] = [];
  if (mirrored.length > 0 && level < SINCE.receipts)
    warnings.push(
      `mirrored has no effect yet: tree heads are signed only at cluster level ${SINCE.receipts} or higher; raise the level with kv view upgrade`,
    );
  if (diskReserveBytes >= diskBytes)
    warnings.push(
      `diskReserveBytes exceeds the file system's ${mib(diskBytes)}, so disk space is always reported as low; lower it`,
    );
  else if (diskReserveBytes > 0 && diskBytes === Number.POSITIVE_INFINITY)
    warnings.push("diskReserveBytes has no effect: the file system does not report its free space");
  else if (diskReserveBytes > 0 && diskReserveBytes < DISK_RESERVE_BYTES_MIN)
    warnings.push(`diskReserveBytes is below the ${mib(DISK_RESERVE_BYTES_MIN)} that a compaction may need; raise it`);
  return warnings;
}
