/** One replica with all its real parts: host, links, gateway and admin HTTP. library.ts is the public interface. */

import { isLoopback } from "../../platform/this-machine.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import { isChartered } from "../../protocol/governance/charter.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { ListenAddresses, ServerConfig } from "../config.ts";
import { Monitor } from "../health/monitor.ts";
import type { Health } from "../health/status.ts";
import { type Answering, answerAtClientPort } from "../network/admin/admin.ts";
import { AddressWait } from "../network/base/address-wait.ts";
import { openGateway } from "../network/gateway/gateway.ts";
import { openTcpLinks } from "../network/links/tcp-links.ts";
import type { DriverLogger } from "../ports/logger.ts";
import { serverCrypto } from "../ports/sodium.ts";
import { RequestHooks } from "../requests/request-hooks.ts";
import type { ServiceFactory } from "../service/contract.ts";
import { kvService } from "../service/kv-service.ts";
import { readCharter } from "../snapshot/charter-state.ts";
import { AdminEndpoint } from "./admin-endpoint.ts";
import { createAdminRoutes } from "./admin-routes.ts";
import { markService, refuseOtherService, type ServiceKind } from "./data-place.ts";
import type { Host } from "./host.ts";
import { listenAt } from "./listen-at.ts";
import { OwnPorts } from "./own-ports.ts";
import { openProcessParts, type ProcessParts } from "./process-parts.ts";
import { createHost, type ServerParts } from "./real-host.ts";

/** How long a clean stop waits for pending requests. */
const DRAIN_MS = 1_000;

export interface RunningServer {
  readonly host: Host;
  readonly health: Health;
  readonly addresses: { readonly clients: string; readonly peers: string; readonly http: string };
  /** Resolves when the replica can no longer keep its guarantees. */
  readonly failed: Promise<unknown>;
  /**
   * Resolves with a view without this replica, once its data is no longer needed. The caller should then erase its
   * keys.
   */
  readonly retired: Promise<number>;
  /**
   * Waits a moment for pending requests, journals the messages that the next start must send again, and closes
   * everything.
   */
  stop(): Promise<void>;
}

export interface Application {
  readonly service: ServiceFactory;
  readonly hooks?: RequestHooks;
}

const REAL_PARTS: ServerParts = { openLinks: openTcpLinks, openGateway };

/**
 * `parts` is for tests and cannot be set by configuration. `waiting` waits for addresses that this machine does not
 * have yet; ending it aborts the start.
 * @throws QuorateError for storage and ports (STORAGE_*, CLUSTER_MISMATCH, PORT_IN_USE, CONFIG_INVALID)
 */
export async function startServer(
  config: ServerConfig,
  output: DriverLogger,
  application: Application,
  parts: Partial<ServerParts> = {},
  waiting = new AddressWait(output),
): Promise<RunningServer> {
  const kind = application.service === kvService ? "store" : "custom";
  const charter = await checkStart(config, kind);
  const failed = Promise.withResolvers<unknown>();
  const retired = Promise.withResolvers<number>();
  // The client port opens before the routes exist.
  const routed = Promise.withResolvers<Answering>();
  let routes: Answering | null = null;
  const shared = await openProcessParts(config, output, failed.resolve);
  const { logger, heap, metrics, founding, portAlarm } = shared;
  let admin: AdminEndpoint | null = null;
  const ports = new OwnPorts(config, logger, portAlarm, () => host.views.chain);
  const host: Host = createHost(config, shared, {
    ...REAL_PARTS,
    ...parts,
    service: application.service,
    hooks: application.hooks ?? new RequestHooks({ logger }),
    charter,
    waiting,
    ports,
    moveAdminPort: (listen) => admin?.move(adminOf(listen)),
    // Once the routes exist this must not wait, because the gateway measures how long the call blocks.
    sealed: async (message) => answerAtClientPort(routes ?? (await routed.promise), message),
    retired: retired.resolve,
    fatal: failed.resolve,
  });
  const monitor = new Monitor({ ...shared, host, config, heapBytes: heap.bytesMax });
  const stop = async (drainMs: number): Promise<void> => {
    await host.stop(drainMs);
    monitor.close();
    await closeParts(shared, admin);
  };
  try {
    await host.start();
    await markService(config.dataDir, kind);
    requireDurablePlatform(host.views.chain.newest.members);
    const { health, answering } = createAdminRoutes(config, shared, host, monitor);
    routes = answering;
    routed.resolve(answering);
    const endpoint = await openAdminPort(config, shared, { answering, ports, view: host.views.chain.newest });
    admin = endpoint;
    await monitor.start();
    const error = await waiting.orEnded(Promise.race([founding.started, failed.promise]));
    if (error) throw error;
    let stopping: Promise<void> | null = null;
    return {
      host,
      health,
      failed: failed.promise,
      retired: retired.promise,
      get addresses() {
        return addressesOf(listenAt(config, host.views.chain, host.views.chain.newest), endpoint);
      },
      stop() {
        waiting.end();
        stopping ??= stop(DRAIN_MS).then(() => metrics.close());
        return stopping;
      },
    };
  } catch (error) {
    await stop(0);
    throw error;
  }
}

/** Refuses a start that cannot succeed, before anything is opened. Returns the charter. */
async function checkStart(config: ServerConfig, kind: ServiceKind): Promise<ReturnType<typeof readCharter>> {
  const { cluster } = config;
  requireDurablePlatform(cluster.view.members);
  const charter = readCharter(serverCrypto, config);
  const hasSnapshot = isChartered(cluster) ? charter && "snapshot" in charter : cluster.origin;
  if (hasSnapshot && kind !== "store") {
    const why = "only the key-value store can start from a snapshot; create the cluster without --from-snapshot";
    throw new QuorateError("CONFIG_INVALID", why);
  }
  await refuseOtherService(config.dataDir, kind);
  return charter;
}

function openAdminPort(
  { replica }: ServerConfig,
  { logger, portAlarm, connections }: ProcessParts,
  { answering, ports, view }: { answering: Answering; ports: OwnPorts; view: View },
): Promise<AdminEndpoint> {
  const setting = `adminPort of replica ${replica}`;
  const options = { ...answering, setting, logger, portAlarm, onFull: () => connections.turnedAway("admin") };
  return ports.open("admin", view, (listen) => AdminEndpoint.open(options, adminOf(listen)));
}

async function closeParts(shared: ProcessParts, admin: AdminEndpoint | null): Promise<void> {
  await shared.evidence.close();
  shared.heap.close();
  shared.certificate?.close();
  await admin?.close();
  shared.disk.close();
  shared.logger.flush();
}

function addressesOf(
  { host, clientPort, peerPort }: ListenAddresses,
  admin: AdminEndpoint,
): RunningServer["addresses"] {
  return { clients: `ws://${hostPort(host, clientPort)}/`, peers: hostPort(host, peerPort), http: admin.url };
}

function adminOf({ adminHost, adminPort }: ListenAddresses): { host: string; port: number } {
  return { host: adminHost, port: adminPort };
}

/**
 * Keeps a production replica off a platform on which an acknowledged write would not survive a power failure. On macOS,
 * LevelDB's fsync does not flush the disk's cache. A cluster on loopback is for development.
 * @throws QuorateError CONFIG_INVALID
 */
export function requireDurablePlatform(
  members: readonly { readonly host: string }[],
  platform: NodeJS.Platform = process.platform,
): void {
  const remote = platform === "darwin" && members.find(({ host }) => !isLoopback(host));
  if (!remote) return;
  const why = "on macOS, a power failure can lose acknowledged writes, so all members must be on loopback";
  throw new QuorateError("CONFIG_INVALID", `${why}, but one is at ${remote.host}; run this replica on Linux`);
}
