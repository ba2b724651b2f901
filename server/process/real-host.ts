/** Gives the host (host.ts) the real disk, network, clock and threads. */

import { type DiskShortage, diskSpace, shortageOf, usableBytes } from "../../platform/disk-space.ts";
import { GcTrigger } from "../../platform/gc-trigger.ts";
import { latin1, utf8 } from "../../protocol/base/bytes.ts";
import { voteEvidenceText } from "../../protocol/proofs/vote-evidence.ts";
import { openStorage } from "../../storage/directory/on-disk.ts";
import type { ListenAddresses, ServerConfig } from "../config.ts";
import type { AddressWait } from "../network/base/address-wait.ts";
import type { Gateway, Links } from "../network/base/contract.ts";
import type { GatewayOptions } from "../network/gateway/gateway.ts";
import type { TcpLinksOptions } from "../network/links/tcp-links.ts";
import { realClock } from "../ports/clock.ts";
import { serverCrypto } from "../ports/sodium.ts";
import { threadPoolVerifier } from "../ports/verifier.ts";
import { adviseReplica } from "../replica/heap.ts";
import { workerStage } from "../requests/intake-stage/worker-stage.ts";
import type { readCharter } from "../snapshot/charter-state.ts";
import { foundOrigin } from "../snapshot/founding.ts";
import { gatewayOptions, unreadBytesMax } from "./client-port.ts";
import { consensusOptions } from "./consensus-options.ts";
import { openUnlessEdited } from "./founded-with.ts";
import { readFoundingUpgrades } from "./founding-upgrades.ts";
import { Host } from "./host.ts";
import type { HostParts } from "./host-contract.ts";
import { listenAt } from "./listen-at.ts";
import { observerOf } from "./observer.ts";
import type { OwnPorts } from "./own-ports.ts";
import type { ProcessParts } from "./process-parts.ts";
import { linksOptions } from "./replica-links.ts";

/** Parts that a test may replace with ones that misbehave. */
export interface ServerParts {
  readonly openLinks: (options: TcpLinksOptions) => Promise<Links & { readonly port: number }>;
  readonly openGateway: (options: GatewayOptions) => Promise<Gateway>;
}

interface Wiring extends ServerParts, Pick<HostParts, "service" | "hooks" | "fatal"> {
  readonly waiting: AddressWait;
  readonly ports: OwnPorts;
  readonly charter: ReturnType<typeof readCharter>;
  readonly moveAdminPort: (listen: ListenAddresses) => Promise<void> | undefined;
  /** Answers an admin request that arrives at the client port. */
  readonly sealed: (message: Uint8Array) => Promise<Uint8Array | null>;
  readonly retired: (view: number) => void;
}

export function createHost(config: ServerConfig, parts: ProcessParts, wiring: Wiring): Host {
  const { cluster, replica: self, dataDir, workers } = config;
  const { logger, logNames, keys, memory, heap, disk, evidence } = parts;
  const { service, hooks, charter, waiting, ports, sealed, fatal } = wiring;
  const host: Host = new Host({
    cluster,
    self,
    identityOf: (view) => keys.of(view),
    crypto: serverCrypto,
    openStorage: (founding) =>
      openUnlessEdited(config, () =>
        openStorage({ directory: dataDir, founding, observer: disk, reserveBytes: config.diskReserveBytes }),
      ),
    openLinks: async (listener, peers) => {
      await wiring.moveAdminPort(listenAt(config, host.views.chain, peers.view));
      const open = (listen: ListenAddresses): ReturnType<ServerParts["openLinks"]> =>
        wiring.openLinks(linksOptions(config, listener, { ...parts, ...peers, views: host.views, listen }));
      const links = await waiting.until(() => ports.open("peer", peers.view, open));
      return Object.assign(links, { roundTripMs: (peer: number) => parts.voters.roundTrips.leastMs(peer) });
    },
    openGateway: (replica, view) => {
      const limits = { queuesBytesMax: unreadBytesMax(memory.limitBytes) };
      const peers = () => (host.stage.type === "replica" ? host.stage.links.connected() : []);
      const executor = () => (host.stage.type === "replica" ? host.stage.executor : null);
      const at = { ...parts, executor, view, views: host.views, peers, sealed };
      const open = (listen: ListenAddresses, also: ListenAddresses | null): Promise<Gateway> => {
        const second = also ? { host: also.host, port: also.clientPort } : undefined;
        // While the port stays at an earlier address, the second one is that of the view.
        const onSecondOpen = (): void => parts.portAlarm.clear("client");
        return wiring.openGateway({
          ...gatewayOptions(config, replica, { ...at, listen }),
          limits,
          second,
          onSecondOpen,
        });
      };
      return waiting.until(() => ports.openForClients(view, open));
    },
    service,
    hooks,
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
    observer: observerOf(parts, disk, (found) =>
      evidence.add(found, voteEvidenceText(cluster.genesis, host.views.chain, found)),
    ),
    incarnated: (_, executor) => logNames.use(executor.governed.names, host.views),
    diskShortage: () => diskShortage(dataDir),
    diskFreeBytes: () => diskSpace(dataDir).then(usableBytes, () => 0),
    probeDisk: () => disk.probe(),
    heap,
    garbage: new GcTrigger(),
    found: (storage) =>
      foundOrigin({ directory: dataDir, cluster, charter, crypto: serverCrypto, storage, logger }).catch(adviseReplica),
    retired: () => wiring.retired(host.views.chain.newest.id),
    fatal,
  });
  return host;
}

/** Null also if the free space cannot be read, so that the next write attempt decides. */
async function diskShortage(directory: string): Promise<DiskShortage | null> {
  try {
    return shortageOf(await diskSpace(directory));
  } catch {
    return null;
  }
}
