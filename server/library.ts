/**
 * The public interface of the server (docs/guides/own-service.md). `Replica` runs one replica in this process. `serve`
 * does so as the process's main task, with signals, logs and an exit code. `kv-server` is `serve` with the
 * key-value service.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { useSmallPool } from "../platform/buffer-pool.ts";
import { addSources, listFrames } from "../platform/stack-sources.ts";
import { QuorateError } from "../protocol/base/errors.ts";
import { isLevelUnknown } from "../protocol/base/levels.ts";
import type { ReplicaStatus } from "../protocol/status.ts";
import { loadServerConfig, type ServerConfig } from "./config.ts";
import { AddressWait } from "./network/base/address-wait.ts";
import { eraseKeys, RETIRED_SUFFIX } from "./ports/erase-keys.ts";
import { standardError } from "./ports/log-output.ts";
import type { DriverLogger } from "./ports/logger.ts";
import { ThrottledLogger } from "./ports/throttled-logger.ts";
import { NEEDS_OPERATOR, START_AGAIN } from "./process/exit-code.ts";
import { openLogger } from "./process/open-logger.ts";
import { type RunningServer, startServer } from "./process/server.ts";
import { stopRequest } from "./process/stop-request.ts";
import { type Replier, RequestHooks, type RequestVerifier } from "./requests/request-hooks.ts";
import type { ServiceFactory } from "./service/contract.ts";

const READY_POLL_MS = 50;
/** How long the process waits at exit for its last log lines to be written. */
const LAST_LINES_MS = 1_000;

/** Options of `Replica.start` and `serve`. */
export interface ReplicaOptions {
  /** The path of the replica's node.yaml, or the result of `loadServerConfig`. */
  readonly config: string | ServerConfig;
  /**
   * The service that is replicated. It must be the same on every replica, and so must everything else that influences a
   * result.
   */
  readonly service: ServiceFactory;
  /** Refuses requests before they are ordered. By default no request is refused. */
  readonly verifier?: RequestVerifier | undefined;
  /** Decides for each reply whether this replica sends it. By default every reply is sent. */
  readonly replier?: Replier | undefined;
  /** The logger. Defaults to JSON lines on stderr, with the `logLevel` of node.yaml. */
  readonly logger?: DriverLogger | undefined;
  /** Aborts a start that waits for an address or a name that this machine does not have yet. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * One running replica.
 *
 * @example
 * ```ts
 * const replica = await Replica.start({ config: ".kv/replica-0/node.yaml", service: (state) => new Counter(state) });
 * await replica.ready();
 * console.log((await replica.status()).state); // "voting"
 * await replica.stop();
 * ```
 */
export class Replica implements AsyncDisposable {
  readonly #server: RunningServer;
  readonly #config: ServerConfig;
  #stopped = false;
  #failure: { readonly error: unknown } | null = null;

  private constructor(server: RunningServer, config: ServerConfig) {
    this.#server = server;
    this.#config = config;
    void server.failed.then((error) => {
      this.#failure = { error: addSources(error) };
    });
  }

  /**
   * Opens the data directory and listens. `ready` and `status` tell whether the replica votes yet. If this machine does
   * not have the address yet, it waits for the address without a timeout. Sets `Buffer.poolSize` to 8 KiB, which
   * the replica's memory bounds assume.
   * @throws QuorateError CONFIG_*, KEY_FILE_*, REPLICA_RETIRED, STORAGE_*, CLUSTER_MISMATCH, PORT_IN_USE,
   * SNAPSHOT_INVALID, ABORTED
   */
  static async start(options: ReplicaOptions): Promise<Replica> {
    useSmallPool();
    const { service, verifier, replier, signal } = options;
    const config = typeof options.config === "string" ? loadServerConfig(options.config) : options.config;
    const logger = options.logger ?? openLogger({ level: config.logLevel, replica: config.replica });
    const hooks = new RequestHooks({ verifier, replier, logger: new ThrottledLogger(logger) });
    const waiting = new AddressWait(logger, { signal });
    return new Replica(await startServer(config, logger, { service, hooks }, {}, waiting), config);
  }

  /** The id of this replica in the cluster file. */
  get id(): number {
    return this.#config.replica;
  }

  /** Where this replica listens: the URLs `clients` (ws:) and `http` (admin), and `peers` as `host:port`. */
  get addresses(): RunningServer["addresses"] {
    return this.#server.addresses;
  }

  /**
   * Resolves with the reason when this replica can no longer keep its guarantees. The caller should then exit the
   * process.
   */
  get failed(): Promise<unknown> {
    return this.#server.failed;
  }

  /**
   * Resolves once this replica has recovered, votes together with a quorum and is not far behind. `/readyz` checks the
   * same.
   * @throws QuorateError ABORTED, CLOSED; and the error that `failed` resolves with
   */
  async ready(options: { readonly signal?: AbortSignal | undefined } = {}): Promise<void> {
    const { signal } = options;
    while (!this.#server.health.readyz().ok) {
      if (this.#failure) throw this.#failure.error;
      if (this.#stopped) throw new QuorateError("CLOSED", "the replica was stopped before it was ready");
      if (signal?.aborted) throw new QuorateError("ABORTED", "aborted by the caller's signal", {}, signal.reason);
      await sleep(READY_POLL_MS);
    }
  }

  /**
   * Resolves with the number of a view that lacks this replica, once it is removed and its data is no longer needed.
   * The caller should then stop it and call `eraseKeys`.
   */
  get retired(): Promise<number> {
    return this.#server.retired;
  }

  /**
   * Erases this replica's secret keys from the disk, so that nobody can sign for it, and leaves a text file that says
   * so.
   */
  eraseKeys(): void {
    eraseKeys(this.#config.keyPath);
  }

  /** Returns this replica's status. */
  status(): Promise<ReplicaStatus> {
    return this.#server.health.status();
  }

  /**
   * Stops cleanly: waits a moment for pending requests, journals what the next start must send again, and closes
   * everything.
   */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#server.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

/**
 * Runs a replica until SIGTERM or SIGINT. A second signal exits the process immediately. Writes JSON logs to stderr
 * (readable lines on a terminal), and one ready line to stdout.
 *
 * Resolves with the exit code:
 * - 0 after a clean stop. This includes a replica that was removed from the cluster; its secret keys are erased then.
 * - 1 when the replica could no longer keep its guarantees.
 * - 2 when the cluster is at a level that this release does not support, or started with a different version of the
 *   cluster file.
 * @throws QuorateError as `Replica.start`
 * @example
 * ```ts
 * process.exit(await serve({ config: "node.yaml", service: (state) => new Counter(state) }));
 * ```
 */
export async function serve(options: ReplicaOptions): Promise<number> {
  // The reader of stdout may exit after the ready line. A later write must not crash this process.
  process.stdout.on("error", () => undefined);
  const code = await run(options);
  await standardError().drained(LAST_LINES_MS);
  return code;
}

async function run(options: ReplicaOptions): Promise<number> {
  const config = typeof options.config === "string" ? loadServerConfig(options.config) : options.config;
  const logger = options.logger ?? openLogger({ level: config.logLevel, replica: config.replica });
  const asked = new AbortController();
  const stopping = stopRequest(logger).finally(() => asked.abort());
  const signal = options.signal ? AbortSignal.any([options.signal, asked.signal]) : asked.signal;
  const replica = await Replica.start({ ...options, config, logger, signal }).catch((error: unknown) => {
    if (asked.signal.aborted && error instanceof QuorateError && error.code === "ABORTED") return null;
    throw error;
  });
  if (!replica) return 0;
  const { clients, peers, http } = replica.addresses;
  process.stdout.write(`ready replica=${replica.id} clients=${clients} peers=${peers} http=${http}\n`);
  const retired = replica.retired.then((view) => ({ view }));
  const ended = await Promise.race([stopping, retired, replica.failed.then((error) => ({ error }))]);
  if (typeof ended === "object" && "error" in ended) {
    const { error } = ended;
    const code = error instanceof QuorateError ? { code: error.code } : {};
    logger.error(
      { ...code, error: String(error), stack: listFrames(error) },
      "halted: this replica cannot continue safely",
    );
    return isLevelUnknown(error) || code.code === "CLUSTER_MISMATCH" ? NEEDS_OPERATOR : START_AGAIN;
  }
  logger.info({ signal: typeof ended === "string" ? ended : "retired" }, "stopping");
  await replica.stop();
  if (typeof ended === "object") {
    const keys = keysErased(replica, config, { logger, view: ended.view });
    process.stdout.write(`retired replica=${replica.id}: no longer a member; ${keys}\n`);
  }
  logger.info({}, "stopped");
  return 0;
}

/** Erases the keys, and returns a message with the outcome. `view` is a view without this replica. */
function keysErased(
  replica: Replica,
  { keyPath }: ServerConfig,
  { logger, view }: { logger: DriverLogger; view: number },
): string {
  const removed = `removed from the cluster, not a member of view ${view}`;
  try {
    replica.eraseKeys();
    logger.info({ view }, `${removed}; secret keys erased, ${keyPath}${RETIRED_SUFFIX} remains`);
    return "its secret keys were erased";
  } catch (error) {
    const todo = `its secret keys could not be erased; destroy ${keyPath} yourself`;
    logger.error({ view, error: String(error) }, `${removed}; ${todo}`);
    return todo;
  }
}
