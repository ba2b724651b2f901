/**
 * Briefly connects to the cluster to refresh the stored views before a command contacts its members. Any replica can
 * supply the view links, since each carries its proof. Can also check whether the cluster orders requests.
 */
import { dirname, join } from "node:path";
import type { ChannelEvents, Transport } from "../../client/base/ports.ts";
import type { ViewStore } from "../../client/connections/view-follower.ts";
import { readConnectingKeyFile } from "../../client/files/identity-file.ts";
import { type ClusterChoice, knownView, viewStoreOf } from "../../client/files/known-cluster.ts";
import { fileExists } from "../../client/files/variable-files.ts";
import { NEVER_SENT } from "../../client/session/newest-view.ts";
import type { ServiceProxy } from "../../client/session/service-proxy.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import type { Address } from "../../protocol/membership/reconfiguration.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { DEFAULT_TIMEOUT_MS, type Globals } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";
import { networkOf } from "./session.ts";

const FOLLOW_MS = 2_000;
const POLL_MS = 10;

/** Saves newer views next to the cluster file. If no replica answers, the next request reports the problem. */
export async function followViews(globals: Globals, io: Io, cluster: ClusterChoice, views?: ViewStore): Promise<void> {
  const store = views ?? viewStoreOf(cluster);
  let known = await loadNewestView(cluster, store);
  for (;;) {
    await visit(globals, io, cluster, { views: store, timeoutMs: FOLLOW_MS }, hearQuorum);
    const newest = await loadNewestView(cluster, store);
    if (newest.id <= known.id) return;
    // The fastest member may have sent only some of its links, so ask the members of that view too.
    known = newest;
  }
}

/**
 * Waits until a quorum is connected, or no further member is expected. A correct member sends its view links before it
 * accepts the connection, but the first one to accept may be faulty or behind.
 */
async function hearQuorum(service: ServiceProxy): Promise<void> {
  for (let waitedMs = 0; waitedMs < FOLLOW_MS; waitedMs += POLL_MS) {
    const replicas = service.replicas();
    if (replicas.filter(({ connected }) => connected).length >= service.view.quorum) return;
    if (replicas.every(({ connected, fault }) => connected || fault !== null)) return;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

async function loadNewestView({ file }: ClusterChoice, views: ViewStore): Promise<View> {
  const { storedViews } = await import("../../client/connections/view-follower.ts");
  return (await storedViews(nodeCrypto, clusterOf(nodeCrypto, file).view, views)).chain.newest;
}

/**
 * An interrupted command may have moved or replaced the only member already. Its view link is then at the new address
 * alone.
 */
export async function followOnlyMember(
  globals: Globals,
  io: Io,
  cluster: ClusterChoice,
  to: Partial<Address>,
): Promise<void> {
  if ((await knownView(cluster)).n > 1) return;
  const network = await networkOf(io);
  const open: Transport["open"] = (member, events) =>
    network.transport.open(
      { ...member, host: to.host ?? member.host, clientPort: to.clientPort ?? member.clientPort },
      events,
    );
  await followViews(globals, { ...io, network: { ...network, transport: { open } } }, cluster);
}

/** Whether the cluster orders a request that changes nothing. */
export function orders(globals: Globals, io: Io, cluster: ClusterChoice, views?: ViewStore): Promise<boolean> {
  const options = { views, ordering: true, timeoutMs: globals.timeout ?? DEFAULT_TIMEOUT_MS };
  return visit(globals, io, cluster, options, (service, signal) => service.outcome(NEVER_SENT, { signal }));
}

/** Connects to one replica, or with `ordering` to a quorum, and calls `use`. False if that fails. */
export async function visit(
  globals: Globals,
  io: Io,
  cluster: ClusterChoice,
  options: { ordering?: boolean; timeoutMs: number; views?: ViewStore | undefined },
  use: (service: ServiceProxy, signal: AbortSignal) => Promise<unknown>,
): Promise<boolean> {
  const { ordering, timeoutMs, views = viewStoreOf(cluster) } = options;
  const { connectService, newIdentity } = await import("../../client/index.ts");
  const key = globals.identity ?? join(dirname(cluster.path), "client.key");
  const { n, blocking } = await loadNewestView(cluster, views);
  const hopeless = new AbortController();
  const { signal } = hopeless;
  const { transport } = await networkOf(io);
  try {
    const service = await connectService({
      cluster: cluster.file,
      identity: fileExists(key) ? await readConnectingKeyFile(key) : newIdentity(),
      views,
      transport: watched(transport, ordering ? blocking : n, () => hopeless.abort()),
      timeoutMs,
      consistency: ordering ? "linearizable" : "local",
      signal,
    });
    await use(service, signal).finally(() => service.close());
    return true;
  } catch (error) {
    if (error instanceof QuorateError) return false;
    throw error;
  }
}

/** Calls `hopeless` when the channels to `most` members have closed without receiving a frame. */
function watched(transport: Transport, most: number, hopeless: () => void): Transport {
  const failed = new Set<number>();
  const heard = new Set<number>();
  const watching = (replica: number, events: ChannelEvents): ChannelEvents => ({
    onFrame: (bytes) => {
      heard.add(replica);
      failed.delete(replica);
      events.onFrame(bytes);
    },
    onClosed: (closed) => {
      events.onClosed(closed);
      if (!heard.has(replica) && failed.add(replica).size >= most) hopeless();
    },
  });
  return { open: (member, events) => transport.open(member, watching(member.id, events)) };
}
