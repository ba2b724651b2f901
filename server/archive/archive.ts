/**
 * The data that a replica keeps for the others, and its integrity checks (protocol section 6): serves the log and
 * checkpoints, compares roots with the other members, and scrubs the disk.
 */

import type { Crypto, Signer } from "../../protocol/crypto/contract.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import { certificateChecksAt } from "../../protocol/ordering/certificate.ts";
import type { Certificate, Message, MessageOf, SignedRoot } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { Alarm, CheckpointStatus } from "../../protocol/status.ts";
import type { StateSnapshot, Storage } from "../../storage/base/contract.ts";
import type { ConsensusOptions, ImageRequest, OfferFacts } from "../consensus/state/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { BatchOutcome, Executor } from "../service/executor.ts";
import type { SnapshotSource } from "../snapshot/access.ts";
import { Checkpoints } from "./checkpoints.ts";
import { type Collector, collected } from "./collected.ts";
import { ImageServer } from "./image-server.ts";
import { LogServer, type LogServerPort } from "./log-server.ts";
import { Reclaim } from "./reclaim.ts";
import { Roots } from "./roots.ts";
import { Scrub, type ScrubProgress } from "./scrub.ts";
import { SplitWatch } from "./split-watch.ts";
import { isTimedRootDue, type StateSize } from "./timed-roots.ts";

/**
 * How many recent state roots are resent to a peer when it connects, because it missed announcements while it was down.
 */
const ROOTS_REPEATED = 4;
/** The replica counts as busy with clients for this long after it executed a request. */
const BUSY_US = 1_000_000;

export interface ArchiveParts {
  readonly crypto: Crypto;
  readonly cluster: { readonly view: View };
  readonly views: { readonly chain: ViewChain };
  readonly self: ReplicaId;
  readonly signer: Signer;
  readonly storage: Storage;
  readonly executor: Pick<Executor, "applied" | "space" | "revision">;
  readonly checkpointPeriod: number;
  readonly settledFrom: number;
  readonly options: Pick<ConsensusOptions, "bandwidthMbitMin">;
  readonly garbage?: Collector | undefined;
  readonly clock: Clock;
  readonly verifier: Verifier;
  readonly observer: DriverObserver;
}

export interface ArchivingReplica {
  readonly audience: Pick<LogServerPort, "lastFor">;
  place(): { readonly view: number; readonly regency: number };
  /** See `WriteBehind.cut`. If this returns false, `then` is never called. */
  cut(then: (snapshot: StateSnapshot) => void): boolean;
  send(to: ReplicaId, message: Message): void;
  broadcast(message: Message): void;
  queuedBytes(to: ReplicaId): number;
  /** Whether requests wait to be ordered or executed. */
  hasRequests(): boolean;
  /** Called when a quorum of other replicas agrees on a state that differs from ours. */
  leave(ending: { readonly type: "repair"; readonly store: "state"; readonly reason: string }): void;
  failed(error: unknown): void;
}

export interface ArchiveStatus {
  readonly checkpoints: CheckpointStatus;
  readonly log: { readonly first: number; readonly last: number; readonly bytes: number };
  readonly scrub: ScrubProgress;
}

export class Archive {
  readonly log: LogServer;
  readonly reclaim: Reclaim;
  readonly #parts: ArchiveParts;
  readonly #replica: ArchivingReplica;
  readonly #checkpoints: Checkpoints;
  readonly #images: ImageServer;
  readonly #roots: Roots;
  readonly #splits: SplitWatch;
  readonly #scrub: Scrub;
  /** The agreed time of the last executed batch. */
  #executedMs: number;
  #busyUntilUs = 0;
  #closed = false;

  constructor(parts: ArchiveParts, replica: ArchivingReplica) {
    this.#parts = parts;
    this.#replica = replica;
    const { crypto, storage, executor, clock, observer } = parts;
    this.#executedMs = executor.applied.timestampMs;
    const { view } = parts.cluster;
    const { bandwidthMbitMin } = parts.options;
    const { journal, state } = storage;
    const busy = (): boolean => clock.nowUs() < this.#busyUntilUs;
    // Requests that cannot be ordered, perhaps for want of the recovering replica, must not slow its recovery.
    const hasRequests = (): boolean => busy() && replica.hasRequests();
    const failed = (error: unknown): void => replica.failed(error);
    const serving = {
      place: () => replica.place(),
      send: (to: ReplicaId, message: Message) => replica.send(to, message),
      queuedBytes: (to: ReplicaId) => replica.queuedBytes(to),
      holds: (certificate: Certificate) => this.#holds(certificate),
      busy,
      hasRequests,
      failed,
    };
    this.log = new LogServer(journal, { lastFor: (to) => replica.audience.lastFor(to), ...serving });
    this.#roots = this.#compareRoots();
    this.#checkpoints = new Checkpoints({
      ...parts,
      view,
      genesis: parts.views.chain.genesis,
      journal,
      state,
      period: parts.checkpointPeriod,
      bandwidthMbitMin,
      port: {
        executed: () => executor.applied.instance,
        cut: (then) => replica.cut((snapshot) => then(collected(snapshot, parts.garbage))),
        busy,
        hasRequests,
        announce: (root, isWhollyRead) => this.#announce(root, isWhollyRead),
        completed: (checkpoint) => observer.checkpoint(checkpoint),
        failed,
      },
    });
    this.#splits = this.#watchSplits();
    this.reclaim = new Reclaim({ storage, checkpoints: this.#checkpoints, executor, clock, bandwidthMbitMin });
    this.#images = new ImageServer({ images: this.#checkpoints.images, clock, port: serving });
    this.#scrub = new Scrub({
      crypto,
      cluster: view.cluster,
      journal,
      state,
      port: { clock, wallMs: () => clock.wallMs(), damaged: failed, failed },
    });
    for (const root of this.#checkpoints.roots()) this.#roots.ours(root);
  }

  #compareRoots(): Roots {
    const { cluster, self, verifier, clock, observer } = this.#parts;
    return new Roots({
      view: cluster.view,
      self,
      verifier,
      port: {
        wallMs: () => clock.wallMs(),
        misbehaved: (from, code) => observer.fault("message", from, code),
        mismatch: (from, instance) => observer.rootMismatch(from, instance),
        repair: ({ instance, replicas }) => {
          const reason = `replicas ${replicas.join(", ")} have a different state after instance ${instance}`;
          this.#replica.leave({ type: "repair", store: "state", reason });
        },
      },
    });
  }

  #watchSplits(): SplitWatch {
    return new SplitWatch({
      ...this.#parts,
      view: this.#parts.cluster.view,
      port: {
        measure: this.#measureState,
        hasRoot: (instance) => this.status.checkpoints.computing || this.#checkpoints.whollyReadAt === instance,
        takeRoot: () => this.#checkpoints.takeTimedRoot(),
        place: () => this.#replica.place(),
        broadcast: (message) => this.#replica.broadcast(message),
      },
    });
  }

  start(): void {
    this.#checkpoints.start();
    this.#scrub.start();
  }

  /** Reclaims disk space if that is due. Call once a second. */
  checkSpace(diskLow: boolean): void {
    if (this.#closed) return;
    this.reclaim.check(diskLow).catch((error: unknown) => {
      if (!this.#closed) this.#replica.failed(error);
    });
  }

  /** Compares the state with the other members'. Call once a second. Returns the alarm STATE_SPLIT if it is new. */
  checkSplit(): Alarm | null {
    return this.#closed ? null : this.#splits.check();
  }

  /** Must be called before the storage is closed. */
  close(): void {
    this.#closed = true;
    this.#scrub.stop();
    this.#images.close();
    this.#checkpoints.close();
  }

  #holds(certificate: Certificate): Promise<boolean> {
    const { views, verifier } = this.#parts;
    const checks = certificateChecksAt((instance) => views.chain.at(instance), certificate);
    if (checks === null || checks === "unknown") return Promise.resolve(false);
    return new Promise((resolve) => verifier(checks, (valid) => resolve(valid.every((ok) => ok))));
  }

  get alarms(): readonly Alarm[] {
    const { alarm } = this.#splits;
    return alarm ? [alarm, ...this.#roots.alarms()] : this.#roots.alarms();
  }

  get status(): ArchiveStatus {
    const { base, last, logBytes } = this.#parts.storage.journal;
    const log = { first: base.instance + 1, last, bytes: logBytes };
    const { status, computesTimedRoot } = this.#checkpoints;
    return {
      checkpoints: { ...status, computing: status.computing || computesTimedRoot, confirmed: this.#roots.confirmed },
      log,
      scrub: this.#scrub.progress,
    };
  }

  /** Must run before the next instance executes. `raised` is true if this instance upgraded the cluster's level. */
  executed(instance: number, { replies, raised }: Pick<BatchOutcome, "replies"> & { raised: boolean }): void {
    if (replies.length > 0) this.#busyUntilUs = this.#parts.clock.nowUs() + BUSY_US;
    this.#checkpoints.executed(instance, raised);
    const { timestampMs } = this.#parts.executor.applied;
    if (isTimedRootDue(this.#executedMs, timestampMs, this.#measureState)) this.#checkpoints.takeTimedRoot();
    this.#splits.executed(this.#executedMs, replies);
    this.#executedMs = timestampMs;
  }

  /** A service that does not report its size is measured by its last root. */
  readonly #measureState = (): StateSize => {
    const { space } = this.#parts.executor;
    return space ? { bytes: space.storedBytes, entries: space.entries ?? 0 } : this.#checkpoints.lastSize;
  };

  connected(peer: ReplicaId): void {
    for (const root of this.#checkpoints.roots().slice(0, ROOTS_REPEATED)) {
      this.#replica.send(peer, this.#rootMessage(root));
    }
  }

  // ---- requests and roots of other replicas

  offer(facts: OfferFacts, rootsFrom: number, asker: ReplicaId | null = null): MessageOf<"OFFER"> {
    this.#checkpoints.requested(rootsFrom, asker);
    const { base, last, logBytes } = this.#parts.storage.journal;
    const logFirst = last > base.instance ? base.instance + 1 : 0;
    const checkpoints = this.#checkpoints.offers();
    return { type: "OFFER", ...facts, logFirst, logBytes, checkpoints, roots: this.#checkpoints.roots() };
  }

  /** Call for each FETCH_OFFER, which a replica repeats throughout its transfer. */
  stillFetches(receiver: ReplicaId): void {
    this.#checkpoints.images.stillFetches(receiver);
  }

  serve(to: ReplicaId, request: ImageRequest): void {
    this.#images.request(to, request);
  }

  /** The checkpoints and log from which clients save a snapshot. */
  source(facts: () => OfferFacts): SnapshotSource {
    const { journal } = this.#parts.storage;
    const image = (request: ImageRequest) => this.#images.read(request);
    return {
      offer: async (rootsFrom) => {
        this.#checkpoints.images.keepOffered();
        return this.offer(facts(), rootsFrom);
      },
      manifest: async (checkpoint) => {
        const message = await image({ type: "FETCH_MANIFEST", ...this.#replica.place(), ...checkpoint });
        return message.type === "MANIFEST" && message.manifest.length > 0 ? message : null;
      },
      chunk: async (checkpoint, index) => {
        const message = await image({ type: "FETCH_CHUNK", ...this.#replica.place(), ...checkpoint, index });
        return message.type === "CHUNK" && message.chunk.length > 0 ? message : null;
      },
      history: async ({ from, to }) => {
        const upTo = Math.min(to, facts().decided, journal.last);
        const message = await this.log.segment(from, upTo);
        return message.batches.length > 0 ? message : null;
      },
    };
  }

  /** Returns this replica's newest root. Begins a checkpoint if there is none at the instance `from` or later. */
  requestRoot(from: number): SignedRoot | null {
    this.#checkpoints.requested(from, this.#parts.self);
    return this.#checkpoints.roots()[0] ?? null;
  }

  root(from: ReplicaId, { view, instance, root, signature }: MessageOf<"ROOT">): void {
    this.#roots.received(from, view, { instance, root, signature });
    this.#splits.root(from, { instance, root });
  }

  summary(from: ReplicaId, message: MessageOf<"SUMMARY">): void {
    this.#splits.summary(from, message);
  }

  #announce(root: SignedRoot, isWhollyRead: boolean): void {
    this.#splits.root(this.#parts.self, root);
    if (isWhollyRead) this.#roots.computed(root);
    else this.#roots.ours(root);
    this.#replica.broadcast(this.#rootMessage(root));
  }

  #rootMessage(root: SignedRoot): MessageOf<"ROOT"> {
    return { type: "ROOT", ...this.#replica.place(), ...root };
  }
}
