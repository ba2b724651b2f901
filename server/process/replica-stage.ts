/**
 * The stage in which a replica runs (protocol section 6), on the state in the data directory or that of the view that
 * just ended. However it ends, the links, the gateway and the intake are closed.
 */
import type { Cluster } from "../../protocol/membership/cluster.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Storage } from "../../storage/base/contract.ts";
import { type Forgotten, regenciesIn, type Start, startInView } from "../consensus/agreement/restart.ts";
import type { ConsensusOptions } from "../consensus/state/contract.ts";
import type { DiskWatch } from "../health/disk-watch.ts";
import type { Stage } from "../health/host-view.ts";
import { removalsUpTo, retireWhenDone } from "../membership/retirement.ts";
import type { Views } from "../membership/views.ts";
import type { Gateway, TimedLinks } from "../network/base/contract.ts";
import { Trees } from "../proofs/trees.ts";
import { Driver } from "../replica/driver.ts";
import { type Recovered, recover } from "../replica/recover.ts";
import { settledFrom } from "../replica/settled.ts";
import { inThreadStage } from "../requests/intake-stage/in-thread.ts";
import type { HostParts, Kept, Peers, StageEnding } from "./host-contract.ts";
import type { Interruption } from "./interruption.ts";
import { fetchLinks } from "./link-search.ts";
import type { Rollback } from "./rollback.ts";
import { forgottenIn } from "./unfinished-recovery.ts";

/** How long the missing log may be unavailable before a checkpoint is requested again. Doubles with every attempt. */
const OUT_OF_REACH_MS = 5_000;
const OUT_OF_REACH_MS_MAX = 60_000;

export interface ReplicaStageOptions {
  readonly parts: HostParts;
  readonly views: Views;
  readonly storage: Storage;
  /** The state kept from the view that just ended; null if the state must be loaded from the directory. */
  readonly kept: Kept | null;
  readonly rollback: Rollback;
  readonly disk: DiskWatch;
  readonly keepsOtherHistory: () => boolean;
  readonly transfersWithoutCheckpoint: number;
  readonly peersOf: (view: View) => Peers;
  readonly interruption: Interruption;
  /** Called when the replica cannot run yet, and asks the members for view links. */
  readonly asking: () => void;
  readonly running: (stage: Extract<Stage, { type: "replica" }>) => void;
}

export async function replicaStage(options: ReplicaStageOptions): Promise<StageEnding> {
  const { parts, views, storage, kept, transfersWithoutCheckpoint, interruption } = options;
  const { clock, garbage, heap, self } = parts;
  const trees = kept?.trees ?? new Trees(parts.crypto, parts.mirrored ?? []);
  const recovered = await (kept ? continued(kept, storage) : opened(options, trees));
  const { executor } = recovered;
  const { view } = executor;
  const reached = Math.max(view.id, storage.journal.atOpen.regency.view);
  if (views.chain.newest.id < reached && !(await linksFetched(options, view, reached))) return { type: "stopped" };
  await views.store(storage.state);
  await views.copyToJournal(storage);
  if (views.chain.newest.id > view.id + 1 && transfersWithoutCheckpoint === 0) {
    return { type: "transfer", reason: "the newest view has different members than this replica's view" };
  }
  const forgotten = await forgottenIn(view, { journal: storage.journal, chain: views.chain, self });
  const start = startIn(parts, recovered, forgotten);
  const replica = driverOf(options, recovered, start, trees);
  parts.incarnated?.(replica, executor, start);
  replica.space.diskLow = options.disk.low;
  heap?.guard(replica, replica.heldBytes);
  let links: TimedLinks | null = null;
  let gateway: Gateway | null = null;
  try {
    links = await parts.openLinks(
      {
        onMessage: (from, message, bytes) => {
          if (replica.core.behind) garbage?.passed(bytes);
          heap?.passed(bytes);
          replica.onMessage(from, message);
        },
        onProgress: (from, progress) => {
          if (from === replica.core.leader) replica.intake.bodies.arrives(progress);
          replica.input({ type: "progress", from, progress });
        },
        onConnected: (peer) => replica.onConnected(peer),
        onDisconnected: (peer) => replica.input({ type: "disconnected", peer }),
      },
      options.peersOf(view),
    );
    gateway = await parts.openGateway(replica, view);
    if (interruption.stopped) {
      // The host was stopped during startup. Stop the replica here, because the links may already have given it work.
      await replica.stop(0);
      return { type: "stopped" };
    }
    replica.run(links, gateway);
    options.running({ type: "replica", replica, executor, storage, links, gateway });
    const removal = removalsUpTo(views.chain, view).get(self);
    if (removal) retireWhenDone(replica, view, removal, clock);
    const ending = await replica.ended;
    if (ending.type !== "view") return ending;
    return { type: "view", kept: { executor, trees, cautiousUntilUs: replica.core.cautiousUntilUs } };
  } finally {
    await gateway?.close();
    await links?.close();
    await replica.intake.close();
  }
}

async function opened({ parts, storage, views }: ReplicaStageOptions, trees: Trees): Promise<Recovered> {
  const listener = trees.isEmpty ? undefined : trees;
  const recovered = await recover({ ...parts, storage, listener }, views.chain);
  parts.garbage?.collect();
  return recovered;
}

async function continued({ executor }: Kept, { journal, state }: Storage): Promise<Recovered> {
  const { view, applied } = executor;
  const newest = await journal.read(journal.last);
  // An earlier process can have entered this view only if the end of the previous one was already in its journal.
  const { last, regency } = journal.atOpen;
  const returning = applied.instance <= last ? regenciesIn(view.id, regency) : null;
  const start = startInView({ lastDecided: applied, newest, hear: view.consulted, returning });
  return { executor, start, settledFrom: settledFrom(state), replayed: 0 };
}

/** Fetches the view links up to a view that the journal names. False if interrupted. */
function linksFetched(
  { parts, views, interruption, asking }: ReplicaStageOptions,
  view: View,
  upTo: number,
): Promise<boolean> {
  const { openLinks, clock, logger } = parts;
  logger.info({ view: upTo }, "requesting the membership changes that lead to this view from the other replicas");
  asking();
  return interruption.during((interrupted) => fetchLinks({ openLinks, clock, views, view, upTo, interrupted }));
}

function startIn(
  parts: HostParts,
  { executor, start: found, replayed, savedIndex }: Recovered,
  forgotten: Forgotten | null,
): Start {
  const { view } = executor;
  // The clean-stop record is for the view in which the replica stopped, but the stored state may be in an earlier view.
  const resend = found.resend.filter((message) => message.view === view.id);
  const start: Start = { ...found, forgotten, resend };
  const at = { instance: start.lastDecided.instance, replayed, clean: start.eraseCleanStop, savedIndex };
  parts.logger.info(at, "recovered from the data directory");
  if (forgotten)
    parts.logger.info(
      { ...forgotten },
      "the journal was lost; not voting until the other replicas confirm how far this one may have voted",
    );
  return start;
}

function driverOf(
  { parts, views, storage, kept, rollback, disk, transfersWithoutCheckpoint, keepsOtherHistory }: ReplicaStageOptions,
  { executor, settledFrom }: Recovered,
  start: Start,
  trees: Trees,
): Driver {
  const { self, identityOf, crypto, options, clock, verifier, logger, observer, checkpointPeriod } = parts;
  const { view } = executor;
  const cluster: Cluster = { ...parts.cluster, view };
  const replica: Driver = new Driver({
    hooks: parts.hooks,
    garbage: parts.garbage,
    heap: parts.heap,
    cluster,
    views,
    self,
    identity: identityOf(view),
    crypto,
    storage,
    executor,
    trees,
    start,
    settledFrom,
    options: transfersWithoutCheckpoint > 0 ? withoutCheckpoint(options, transfersWithoutCheckpoint) : options,
    checkpointPeriod,
    foundingUpgrades: parts.foundingUpgrades,
    clock,
    verifier,
    openIntakeStage: parts.openIntakeStage ?? inThreadStage,
    // Carry the remaining time in cautious mode over to the next view.
    cautiousUntilUs: kept?.cautiousUntilUs ?? Number.NEGATIVE_INFINITY,
    diskFull: (error) => {
      disk.filled(error, "serves only reads");
      disk.await(replica);
    },
    probeDisk: parts.probeDisk,
    keepsOtherHistory,
    rolledBack: () => rollback.found(),
    remembered: () => rollback.over(),
    logger,
    observer,
  });
  return replica;
}

/**
 * Backs off after `times` transfers found no checkpoint, so that the replica does not flap between log and transfer.
 * During a transfer it cannot take part in a leader change.
 */
function withoutCheckpoint(options: ConsensusOptions, times: number): ConsensusOptions {
  const outOfReachMs = Math.min(OUT_OF_REACH_MS_MAX, OUT_OF_REACH_MS * 2 ** (times - 1));
  return { ...options, emptyLagMax: Number.POSITIVE_INFINITY, outOfReachMs };
}
