/** Connects the gateway, the port for clients, with the running replica (replica/driver.ts) for one view. */

import type { ConnectionAlarm } from "../../platform/connection-alarm.ts";
import { CONNECTION_QUEUE_BYTES_MAX, CONNECTIONS_QUEUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { encodeAddressList } from "../../protocol/membership/address-list.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { ServerConfig } from "../config.ts";
import type { FaultLog } from "../network/base/fault-log.ts";
import type { Certificate } from "../network/gateway/certificate.ts";
import type { GatewayOptions } from "../network/gateway/gateway.ts";
import { serverCrypto } from "../ports/sodium.ts";
import type { Driver } from "../replica/driver.ts";
import { CONNECTIONS_IN_FULL_HEAP } from "../replica/heap.ts";
import type { Executor } from "../service/executor.ts";
import type { AtView } from "./replica-links.ts";

/** The memory limit for replies that clients have not read yet. */
export function unreadBytesMax(memoryBytes: number): number {
  return Math.min(CONNECTIONS_QUEUE_BYTES_MAX, Math.max(2 * CONNECTION_QUEUE_BYTES_MAX, memoryBytes / 16));
}

export function gatewayOptions(
  config: ServerConfig,
  replica: Driver,
  at: AtView & {
    readonly faults: FaultLog;
    readonly connections: ConnectionAlarm;
    readonly certificate: Certificate | null;
    readonly executor: () => Executor | null;
    readonly peers: () => readonly ReplicaId[];
    readonly sealed: (message: Uint8Array) => Promise<Uint8Array | null>;
  },
): GatewayOptions {
  const { faults, view, views, listen, keys, connections, certificate } = at;
  const { cluster, replica: self } = config;
  const list = config.addresses?.list;
  const addresses = list ? encodeAddressList(list) : null;
  return {
    crypto: serverCrypto,
    cluster: cluster.id,
    view: view.id,
    replica: self,
    identity: keys.of(view),
    listen: { host: listen.host, port: listen.clientPort },
    ...(certificate ? { tls: () => certificate.pem } : {}),
    ...(config.workers > 0 ? { thread: { failed: (error) => replica.halt(error) } } : {}),
    events: {
      admit: (client) => replica.readiness.admits(client),
      hasExpired: (client) => at.executor()?.governed.parties.hasExpired(client, replica.core.time.nowMs) ?? false,
      accountOf: replica.core.queue.accounts.of,
      // Members are allowed too, because `kv recover` uses a replica's key.
      administers: (signKey) => views.administers(signKey) || views.isMember(signKey),
      timeMs: () => replica.core.time.nowMs,
      onAuthenticated: (connection, keys) => replica.authenticity.keyring.connected(connection, keys),
      onRepeat: (connection, repeat) => replica.guard(() => replica.intake.repeat(connection, repeat)),
      onUpload: (connection, upload) => replica.guard(() => replica.intake.grants.ask(connection, upload)),
      onRequest: (connection, envelope, request) => replica.onRequest(connection, envelope, request),
      links: (fromView) => views.encodedFrom(fromView),
      addresses: () => addresses,
      serves: () => {
        const peers = at.peers();
        const linked = view.members.filter(({ id }) => id === self || peers.includes(id));
        return replica.readiness.answersReads && linked.length >= view.quorum;
      },
      sealed: at.sealed,
      collector: () => replica.leaderHint.current,
      onClosed: (connection) => replica.onClosed(connection),
      onFault: (fault) => faults.report({ source: "gateway", from: null, ...fault }),
      connectionsInHeap: () =>
        (replica.heapRoom?.freeBytes ?? 0) < 0 ? CONNECTIONS_IN_FULL_HEAP : Number.POSITIVE_INFINITY,
      onFull: () => connections.turnedAway("clients"),
    },
  };
}
