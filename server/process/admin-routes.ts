/** Assembles what answers admin requests (status, snapshots and governance), and the check of who may ask. */

import { clientIdOf } from "../../protocol/crypto/identity.ts";
import type { ServerConfig } from "../config.ts";
import { ballotFiles } from "../governance/ballot-files.ts";
import { BallotStore } from "../governance/ballot-store.ts";
import { proposalCounter } from "../governance/pending-proposals.ts";
import { proposersIn } from "../governance/reads.ts";
import { governanceRoutes } from "../governance/routes.ts";
import type { Monitor } from "../health/monitor.ts";
import { Health } from "../health/status.ts";
import type { Answering } from "../network/admin/admin.ts";
import { AdminAccess } from "../network/admin/admin-access.ts";
import { serverCrypto } from "../ports/sodium.ts";
import { SnapshotAccess, type SnapshotSource } from "../snapshot/access.ts";
import type { Host } from "./host.ts";
import { hostNamesOf } from "./listen-at.ts";
import type { ProcessParts } from "./process-parts.ts";

/** The host must have started. */
export function createAdminRoutes(
  config: ServerConfig,
  parts: ProcessParts,
  host: Host,
  monitor: Monitor,
): { health: Health; answering: Answering } {
  const { cluster, replica: self, dataDir } = config;
  const { logger, keys, disk, duplicates, reachability, connections, voters, evidence, certificate } = parts;
  const toldMs = (): number | null => host.replica?.core.time.nowMs ?? null;
  const asked = { crypto: serverCrypto, replica: self, nowMs: () => Date.now(), toldMs };
  const access = new SnapshotAccess({
    ...asked,
    cluster,
    source: sourceOf(host),
    mayRead: (client) => host.mayReadAll(client),
    hasState: () => host.replica !== null && host.replica.executedInstance > 0,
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
  const chain = () => host.views.chain;
  const voting = { crypto: serverCrypto, cluster: cluster.id, chain, nowMs: () => host.clusterMs };
  const proposers = () => proposersIn(host.readable, asked.nowMs());
  const ballots = new BallotStore({ ...voting, proposers, files: ballotFiles(dataDir), logger });
  const countProposals = proposalCounter(ballots, voting);
  const governance = governanceRoutes({
    ...asked,
    readable: () => host.readable,
    ballots,
    oversees: (caller) =>
      host.views.administers(caller.signKey) ||
      host.views.isMember(caller.signKey) ||
      host.mayReadAll(clientIdOf(serverCrypto, caller)),
  });
  const health = new Health({ ...parts, host, monitor, alarming, config, access, keys, governance, countProposals });
  const answering: Answering = {
    routes: health,
    access: new AdminAccess({
      ...asked,
      cluster: cluster.id,
      keys: () => keys.current,
      access: config.admin?.access ?? "local",
      token: config.admin?.token ?? null,
      hostNames: () => hostNamesOf(config, chain().newest),
      knows: (caller) => host.knows(caller),
    }),
    onError: (error) => logger.warn({ error: String(error) }, "an admin request failed"),
  };
  return { health, answering };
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
