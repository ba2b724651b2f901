/** One replica with all its real parts: host, links, gateway and admin HTTP. library.ts is the public interface. */

import { ConnectionAlarm } from "../../files/connection-alarm.ts";
import { diskSpace } from "../../files/disk-space.ts";
import { GcTrigger } from "../../files/gc-trigger.ts";
import { socketBudget } from "../../files/socket-budget.ts";
import { isLoopback } from "../../files/this-machine.ts";
import { latin1, utf8 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import { clientIdOf } from "../../protocol/crypto/identity.ts";
import { isChartered } from "../../protocol/governance/charter.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { voteEvidenceText } from "../../protocol/proofs/vote-evidence.ts";
import { openStorage } from "../../storage/directory/on-disk.ts";
import type { ListenAddresses, ServerConfig } from "../config.ts";
import { ballotFiles } from "../governance/ballot-files.ts";
import { BallotStore } from "../governance/ballot-store.ts";
import { proposalCounter } from "../governance/pending-proposals.ts";
import { governanceRoutes } from "../governance/routes.ts";
import { Contact } from "../health/contact.ts";
import { DiskLatency } from "../health/disk-latency.ts";
import { DuplicateReplicas } from "../health/duplicate-replicas.ts";
import { EvidenceFiles } from "../health/evidence-files.ts";
import { FoundingWatch } from "../health/founding-watch.ts";
import { LogNames } from "../health/log-names.ts";
import { Monitor } from "../health/monitor.ts";
import { PlainClients } from "../health/plain-clients.ts";
import { Reachability } from "../health/reachability.ts";
import { Settings, surroundingsOf } from "../health/settings.ts";
import { Health } from "../health/status.ts";
import { Voters } from "../health/voters.ts";
import { type Answering, answerAtClientPort } from "../network/admin/admin.ts";
import { AdminAccess } from "../network/admin/admin-access.ts";
import { Metrics } from "../network/admin/metrics.ts";
import { AddressWait } from "../network/base/address-wait.ts";
import type { Gateway, Links } from "../network/base/contract.ts";
import { FaultLog } from "../network/base/fault-log.ts";
import { Certificate } from "../network/gateway/certificate.ts";
import { type GatewayOptions, openGateway } from "../network/gateway/gateway.ts";
import { openTcpLinks, type TcpLinksOptions } from "../network/links/tcp-links.ts";
import { realClock } from "../ports/clock.ts";
import type { DriverLogger } from "../ports/logger.ts";
import { serverCrypto } from "../ports/sodium.ts";
import { ThrottledLogger } from "../ports/throttled-logger.ts";
import { threadPoolVerifier } from "../ports/verifier.ts";
import { Heap, V8 } from "../replica/heap.ts";
import { ProcessMemory } from "../replica/process-memory.ts";
import { workerStage } from "../requests/intake-stage/worker-stage.ts";
import { RequestHooks } from "../requests/request-hooks.ts";
import type { ServiceFactory } from "../service/contract.ts";
import { kvService } from "../service/kv-service.ts";
import { SnapshotAccess, type SnapshotSource } from "../snapshot/access.ts";
import { readCharter } from "../snapshot/charter-state.ts";
import { foundOrigin } from "../snapshot/founding.ts";
import { AdminEndpoint } from "./admin-endpoint.ts";
import { gatewayOptions, unreadBytesMax } from "./client-port.ts";
import { consensusOptions } from "./consensus-options.ts";
import { refuseUnusable } from "./data-place.ts";
import { explainingEdits } from "./founded-with.ts";
import { readFoundingUpgrades } from "./founding-upgrades.ts";
import { Host } from "./host.ts";
import { listenAt } from "./listen-at.ts";
import { observerOf, type Reporting } from "./observer.ts";
import { ReplicaKeys } from "./replica-keys.ts";
import { linksOptions } from "./replica-links.ts";

/** How long a clean stop waits for pending requests. */
const DRAIN_MS = 1_000;
const OPEN_TO_ALL =
  "anyone who can reach the admin port can read the status and metrics; set `admin: { access: local }` in node.yaml to prevent that, " +
  "or `admin: { access: all }` to allow it";
/** The free space required to resume writing after the disk was full. */
const SPACE_BYTES_MIN = 64 * 1024 * 1024;

export interface RunningServer {
  readonly host: Host;
  readonly health: Health;
  readonly addresses: { readonly clients: string; readonly peers: string; readonly http: string };
  /** Resolves when the replica can no longer keep its guarantees. */
  readonly failed: Promise<unknown>;
  /** Resolves with a view without this replica, once its data is no longer needed. The caller should then erase its keys. */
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

/** Parts that a test may replace with ones that misbehave. */
export interface ServerParts {
  readonly openLinks: (options: TcpLinksOptions) => Promise<Links & { readonly port: number }>;
  readonly openGateway: (options: GatewayOptions) => Promise<Gateway>;
}

const REAL_PARTS: ServerParts = { openLinks: openTcpLinks, openGateway };

/**
 * `parts` is for tests and cannot be set by configuration. `waiting` waits for addresses that this machine does not have yet; ending it aborts the start.
 * @throws QuorateError for storage and ports (STORAGE_*, CLUSTER_MISMATCH, PORT_IN_USE, CONFIG_INVALID)
 */
export async function startServer(
  config: ServerConfig,
  output: DriverLogger,
  application: Application,
  parts: Partial<ServerParts> = {},
  waiting = new AddressWait(output),
): Promise<RunningServer> {
  const { cluster, replica: self, dataDir, workers } = config;
  const charter = readCharter(serverCrypto, config);
  const hasSnapshot = isChartered(cluster) ? charter && "snapshot" in charter : cluster.origin;
  if (hasSnapshot && application.service !== kvService) {
    const why = "only the key-value store can start from a snapshot; create the cluster without --from-snapshot";
    throw new QuorateError("CONFIG_INVALID", why);
  }
  const logNames = new LogNames();
  const logger = new ThrottledLogger(logNames.logger(output));
  refuseUnusable(dataDir);
  const network = { ...REAL_PARTS, ...parts };
  const memory = new ProcessMemory();
  const heap = new Heap(V8, memory);
  const settings = new Settings(
    config,
    await surroundingsOf(config, { heapBytes: heap.bytesMax, memoryBytes: memory.limitBytes }),
    logger,
  );
  const metrics = new Metrics();
  const count = (fault: Parameters<Metrics["countRejected"]>[0]): void => metrics.countRejected(fault);
  const faults = new FaultLog({ logger, count, now: () => performance.now() });
  const reporting: Reporting = { faults, metrics, logger };
  let fail: (error: unknown) => void = () => undefined;
  const failed = new Promise<unknown>((resolve) => {
    fail = resolve;
  });
  const keys = new ReplicaKeys(config, logger);
  let retire: (view: number) => void = () => undefined;
  const retired = new Promise<number>((resolve) => {
    retire = resolve;
  });
  let admin: AdminEndpoint | null = null;
  // The client port opens before the routes exist, so they are supplied through a promise.
  let answerWith: (answering: Answering) => void = () => undefined;
  const routed = new Promise<Answering>((resolve) => {
    answerWith = resolve;
  });
  const sealed = async (message: Uint8Array) => answerAtClientPort(await routed, message);
  const duplicates = new DuplicateReplicas(self, logger);
  const reachability = new Reachability(logger);
  const founding = new FoundingWatch(self, fail);
  const contact = new Contact(logger);
  const voters = new Voters(config, contact);
  const connections = new ConnectionAlarm(logger, socketBudget(), () => Date.now());
  const plainClients = new PlainClients(() => Date.now());
  const evidence = new EvidenceFiles({ dataDir, logger, wallMs: () => Date.now() });
  const certificate = config.tls && new Certificate(config.tls, { logger, nowMs: () => Date.now() });
  const disk = new DiskLatency({ dataDir, logger });
  const listenIn = (view: View): ListenAddresses => listenAt(config, host.views.chain, view);
  const host: Host = new Host({
    cluster,
    self,
    identityOf: (view) => keys.of(view),
    crypto: serverCrypto,
    openStorage: (founding) =>
      explainingEdits(
        config,
        openStorage({ directory: dataDir, founding, observer: disk, reserveBytes: config.diskReserveBytes }),
      ),
    openLinks: async (listener, peers) => {
      const listen = listenIn(peers.view);
      await admin?.move(adminOf(listen));
      const options = linksOptions(config, listener, {
        ...reporting,
        ...peers,
        views: host.views,
        listen,
        keys,
        founding,
        voters,
        contact,
        duplicates,
        reachability,
      });
      const links = await waiting.until(() => network.openLinks(options));
      return Object.assign(links, { roundTripMs: (peer: number) => voters.roundTrips.leastMs(peer) });
    },
    openGateway: (replica, view) => {
      const reports = { faults, connections, plainClients };
      const limits = { queuesBytesMax: unreadBytesMax(memory.limitBytes) };
      const peers = () => (host.stage.type === "replica" ? host.stage.links.connected() : []);
      const executor = () => (host.stage.type === "replica" ? host.stage.executor : null);
      const at = {
        ...reports,
        executor,
        view,
        views: host.views,
        listen: listenIn(view),
        keys,
        certificate,
        peers,
        sealed,
      };
      return waiting.until(() => network.openGateway({ ...gatewayOptions(config, replica, at), limits }));
    },
    service: application.service,
    hooks: application.hooks ?? new RequestHooks({ logger }),
    options: consensusOptions(config),
    checkpointPeriod: config.checkpointPeriod,
    mirrored: config.mirrored?.map((prefix) => latin1(utf8(prefix))),
    foundingUpgrades: readFoundingUpgrades(serverCrypto, dataDir, cluster),
    clock: realClock,
    verifier: threadPoolVerifier,
    ...(workers > 0
      ? { openIntakeStage: (parts) => workerStage({ workers, boxSecret: keys.current.boxSecret })(parts) }
      : {}),
    logger,
    observer: observerOf(reporting, disk, (found) =>
      evidence.add(found, voteEvidenceText(cluster.genesis, host.views.chain, found)),
    ),
    incarnated: (_, executor) => logNames.use(executor.governed.names, host.views),
    hasSpace: () => hasSpace(dataDir),
    heap,
    garbage: new GcTrigger(),
    found: (storage) => foundOrigin({ directory: dataDir, cluster, charter, crypto: serverCrypto, storage, logger }),
    retired: () => retire(host.views.chain.newest.id),
    fatal: fail,
  });
  const monitor = new Monitor({
    host,
    founding,
    voters,
    contact,
    evidence,
    config,
    heapBytes: heap.bytesMax,
    disk,
    settings,
    logger,
  });
  const stop = async (drainMs: number): Promise<void> => {
    await host.stop(drainMs);
    monitor.close();
    await evidence.close();
    heap.close();
    certificate?.close();
    await admin?.close();
    disk.close();
    logger.flush();
  };
  try {
    await host.start();
    const toldMs = (): number | null => host.replica?.core.time.nowMs ?? null;
    const asked = { crypto: serverCrypto, replica: self, nowMs: () => Date.now(), toldMs };
    const access = new SnapshotAccess({
      ...asked,
      cluster,
      source: sourceOf(host),
      mayRead: (client) => host.mayReadAll(client),
    });
    const alarming = [
      disk,
      duplicates,
      reachability,
      connections,
      voters,
      evidence,
      ...(certificate ? [certificate] : []),
    ];
    const watched = {
      host,
      metrics,
      monitor,
      voters,
      evidence,
      heap,
      disk,
      settings,
      alarming,
      plainClients,
      logNames,
    };
    const chain = () => host.views.chain;
    const ballots = new BallotStore({ ...asked, cluster: cluster.id, files: ballotFiles(dataDir), chain, logger });
    const countProposals = proposalCounter(ballots, { ...asked, cluster: cluster.id, chain });
    const governance = governanceRoutes({
      ...asked,
      readable: () => host.readable,
      ballots,
      oversees: (caller) => host.views.administers(caller.signKey) || host.mayReadAll(clientIdOf(serverCrypto, caller)),
    });
    const health = new Health({ ...watched, config, access, keys, governance, countProposals });
    const adminAt = adminOf(listenIn(host.views.chain.newest));
    if (!config.admin && !isLoopback(adminAt.host)) logger.warn({}, OPEN_TO_ALL);
    const answering: Answering = {
      routes: health,
      access: new AdminAccess({
        ...asked,
        cluster: cluster.id,
        keys: () => keys.current,
        access: config.admin?.access ?? "all",
        token: config.admin?.token ?? null,
        mustEncrypt: () => host.clientsMustEncrypt,
        knows: (caller) => host.knows(caller),
      }),
      onError: (error) => logger.warn({ error: String(error) }, "an admin request failed"),
    };
    answerWith(answering);
    const endpoint = await AdminEndpoint.open(
      {
        ...answering,
        setting: `adminPort of replica ${self}`,
        logger,
        onFull: () => connections.turnedAway("admin"),
      },
      adminAt,
    );
    admin = endpoint;
    await monitor.start();
    const error = await waiting.orEnded(Promise.race([founding.started, failed]));
    if (error) throw error;
    let stopping: Promise<void> | null = null;
    return {
      host,
      health,
      failed,
      retired,
      get addresses() {
        const { host: at, clientPort, peerPort } = listenIn(host.views.chain.newest);
        return { clients: `ws://${hostPort(at, clientPort)}/`, peers: hostPort(at, peerPort), http: endpoint.url };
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

/** Returns true if the free space cannot be read, so that the next write attempt decides. */
async function hasSpace(directory: string): Promise<boolean> {
  try {
    const { bavail, bsize } = await diskSpace(directory);
    return bavail * bsize >= SPACE_BYTES_MIN;
  } catch {
    return true;
  }
}

/** A snapshot source that delegates to the currently running replica, if any. */
function sourceOf(host: Host): SnapshotSource {
  return {
    offer: async (rootsFrom) => (await host.replica?.snapshotSource.offer(rootsFrom)) ?? null,
    manifest: async (checkpoint) => (await host.replica?.snapshotSource.manifest(checkpoint)) ?? null,
    chunk: async (checkpoint, index) => (await host.replica?.snapshotSource.chunk(checkpoint, index)) ?? null,
    history: async (range) => (await host.replica?.snapshotSource.history(range)) ?? null,
  };
}

function adminOf({ adminHost, adminPort }: ListenAddresses): { host: string; port: number } {
  return { host: adminHost, port: adminPort };
}
