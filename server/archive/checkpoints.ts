/**
 * Takes checkpoints, signs their roots, and truncates the log (protocol section 6).
 *
 * The schedules of the members are staggered, so that at most one computes a scheduled checkpoint at a time. Once in
 * `COMMON_ROOT_PERIODS` periods, and at intervals of agreed time (timed-roots.ts), all compute a root at the same
 * instance, to compare them.
 *
 * A checkpoint begins with a snapshot of the state after exactly one instance. Its image is computed in the background,
 * one at a time. The log always has all instances after the second-newest completed checkpoint, unless `renew` has
 * shortened it, and after every checkpoint that is offered.
 */
import { type Digest, hex } from "../../protocol/base/bytes.ts";
import { assert, decoded, isRejection } from "../../protocol/base/errors.ts";
import { CHUNKS_MAX, COMMON_ROOT_PERIODS, LOG_BYTES_MAX, OFFERED_CHECKPOINTS_MAX } from "../../protocol/base/limits.ts";
import type { Crypto, Signer } from "../../protocol/crypto/contract.ts";
import { type ImageHeader, rootStatement } from "../../protocol/ordering/image.ts";
import type { SignedRoot } from "../../protocol/ordering/messages.ts";
import { positionOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { CheckpointStatus } from "../../protocol/status.ts";
import type { Journal, StateSnapshot, StateStore } from "../../storage/base/contract.ts";
import { HeldImage, HeldImages } from "./checkpoint-images.ts";
import { decodeRoots, encodeRoots, logNeededFrom, type OwnRoot, type RootKind, withRoot } from "./checkpoint-roots.ts";
import { type Image, ImageBuilder, startsOf } from "./image-builder.ts";
import { LIGHT_DUTY, QUARTER_DUTY } from "./pacer.ts";
import type { PaceClock } from "./pause.ts";
import type { StateSize } from "./timed-roots.ts";

const NOTE = "roots";
/**
 * Delay before the first checkpoint after startup or a membership change, unless a peer requests one earlier. The
 * schedules of the members are staggered by `START_STEP_US`, so that they do not all compute at once.
 */
const START_US = 2_000_000;
const START_STEP_US = 2_000_000;
/**
 * The mean interval between requested checkpoints. After a pause, `REQUESTS_IN_A_ROW` may follow each other at once, as
 * for several backups. Each waits at least `REQUEST_SPACING_FACTOR` times the last checkpoint's duration.
 */
const REQUEST_SPACING_US = 5_000_000;
const REQUESTS_IN_A_ROW = 4;
const REQUEST_SPACING_FACTOR = 4;
/** The minimum interval between checkpoints triggered by log size. */
const LOG_SPACING_US = 30_000_000;
/**
 * The maximum number of snapshots whose root is still being computed. Two allow a checkpoint directly followed by a
 * root comparison.
 */
const UNDER_WAY_MAX = 2;
/** The maximum number of records removed from the log in one write; new records must wait for that write. */
const TRUNCATED_AT_ONCE_MAX = 4_096;
/** A larger log is truncated even if a replica still fetches an older checkpoint. */
const PINNED_LOG_BYTES_MAX = 2 * LOG_BYTES_MAX;

export interface CheckpointsPort {
  executed(): number;
  /** See `WriteBehind.cut`. False if no snapshot is possible yet. */
  cut(then: (snapshot: StateSnapshot) => void): boolean;
  busy(): boolean;
  /** Whether requests wait at this moment. */
  hasRequests(): boolean;
  /** Broadcasts a root that is signed and stored, and compares it with those of the others. */
  announce(root: SignedRoot, isWhollyRead: boolean): void;
  completed?(checkpoint: { instance: number; root: Digest; bytes: number; chunks: number; seconds: number }): void;
  failed(error: unknown): void;
}

export interface CheckpointsParts {
  readonly crypto: Crypto;
  readonly view: View;
  /** The cluster's first view, which is part of every root. */
  readonly genesis: View;
  readonly self: ReplicaId;
  readonly signer: Signer;
  readonly journal: Journal;
  readonly state: StateStore;
  readonly period: number;
  /** No root is computed below this instance, where the state may be wrong (decision 021). */
  readonly settledFrom: number;
  readonly bandwidthMbitMin: number;
  readonly clock: PaceClock;
  readonly port: CheckpointsPort;
}

export class Checkpoints {
  readonly images: HeldImages;
  /** The size of the state at the last root that this process has computed. */
  lastSize: StateSize = { bytes: 0, entries: 0 };
  /** The last instance whose root this process has computed without reusing a chunk. */
  whollyReadAt = 0;
  readonly #parts: CheckpointsParts;
  readonly #builder: ImageBuilder;
  /** Timed roots are slow on purpose, so no checkpoint may queue behind one. */
  readonly #timedBuilder: ImageBuilder;
  #timedUnderWay = false;
  /** The image that was completed last. Only checkpoints build on it, so that other roots find damage. */
  #base: Image | null = null;
  #raisedLevelAt = 0;
  readonly #position: number;
  #roots: OwnRoot[] = [];
  /** Snapshots that were requested and have no complete image yet. */
  #underWay = 0;
  #checkpointUnderWay: RootKind | null = null;
  /**
   * A scheduled checkpoint waits for a requested one. If it were skipped, requests could keep the log from being
   * truncated.
   */
  #postponed = false;
  /** The future instance at which each member, or null for any client, has last requested a checkpoint. */
  readonly #appointments = new Map<ReplicaId | null, number>();
  #startDue = false;
  #cancelStart: (() => void) | null = null;
  #requestedUs = Number.NEGATIVE_INFINITY;
  /** When the requests so far would have ended, had they kept the mean interval. */
  #requestsEndUs = Number.NEGATIVE_INFINITY;
  #forLogUs = Number.NEGATIVE_INFINITY;
  #lastTookUs = 0;
  #truncating: Promise<void> | null = null;
  /** The log below this instance may be truncated; set by `renew`. */
  #unneededBelow = 0;
  /** Blocks requested checkpoints during a compaction, when a snapshot would double the state's disk usage. */
  #renewing = false;
  #closed = false;

  /** Reads the roots stored before the start. @throws QuorateError STORAGE_DAMAGED */
  constructor(parts: CheckpointsParts) {
    this.#parts = parts;
    const { crypto, view, clock, port, state } = parts;
    this.#position = positionOf(view, parts.self);
    const building = { crypto, view: parts.genesis, clock, busy: () => port.busy() };
    this.#builder = new ImageBuilder(building);
    this.#timedBuilder = new ImageBuilder({ ...building, duty: LIGHT_DUTY });
    this.images = new HeldImages(clock, () => this.#truncate(), parts.bandwidthMbitMin);
    const note = state.note(NOTE);
    const roots = note ? decoded(() => decodeRoots(note)) : [];
    // An unreadable list need not stop the replica: without roots, the log is only kept until there are new ones.
    this.#roots = isRejection(roots) ? [] : roots.map((root) => ({ ...root, signature: this.#signatureOf(root) }));
  }

  start(): void {
    const { clock } = this.#parts;
    this.#cancelStart = clock.at(clock.nowUs() + START_US + this.#position * START_STEP_US, () => {
      this.#startDue = true;
      this.#takeFirst();
    });
  }

  /**
   * Must run before the next instance executes. After a level upgrade all replicas compare roots, because a bug in an
   * earlier release may have left a deleted key in a state (decision 050).
   */
  executed(instance: number, raisedLevel = false): void {
    const { view, period } = this.#parts;
    const at = { instance, position: this.#position, n: view.n, period };
    if (raisedLevel) this.#raisedLevelAt = instance;
    if (checkpointDue(at)) this.#takeScheduled();
    else if (raisedLevel || commonRootDue(at)) this.#take("common");
    else if (this.#postponed) this.#takeScheduled();
    else if (this.#startDue) this.#takeFirst();
    else this.#takeForLog();
    if (this.#appointments.size > 0) this.#keepAppointments(instance);
  }

  /** An appointment is only a request that arrives at the right moment, so all limits on requests apply to it. */
  #keepAppointments(instance: number): void {
    for (const [asker, at] of this.#appointments) {
      if (at <= instance) this.requested(at, asker);
    }
  }

  /**
   * Computes a root at the instance just executed. It neither takes a checkpoint's place nor counts toward its limits.
   */
  takeTimedRoot(): void {
    const { port, settledFrom } = this.#parts;
    if (this.#closed || this.#timedUnderWay || this.#renewing || port.executed() < settledFrom) return;
    this.#timedUnderWay = port.cut((snapshot) => {
      this.#computeTimed(snapshot).catch(this.#failed);
    });
  }

  /**
   * Handles a FETCH_OFFER's request for a checkpoint at `rootsFrom` or later. Takes one if there is none, subject to
   * the rate limit.
   */
  requested(rootsFrom: number, asker: ReplicaId | null = null): void {
    const { clock, port } = this.#parts;
    // 0 asks only for an offer, as every replica does at its start.
    if (rootsFrom === 0) return;
    if (rootsFrom > port.executed()) {
      // The asker names a future instance so that all members take the same checkpoint, and confirm each other's.
      this.#appointments.set(asker, rootsFrom);
      return;
    }
    // The asker's appointment is either due, or replaced because the cluster has stopped short of it.
    this.#appointments.delete(asker);
    const { newest } = this.images;
    // A common root does not do: it has no checkpoint, and in an idle cluster no log can prove its instance.
    if (newest && newest.instance >= rootsFrom) return;
    const nowUs = clock.nowUs();
    const allowedUs = Math.max(
      this.#requestedUs + REQUEST_SPACING_FACTOR * this.#lastTookUs,
      this.#requestsEndUs - (REQUESTS_IN_A_ROW - 1) * REQUEST_SPACING_US,
    );
    // Without this limit, a faulty member could keep this replica computing all the time. It does not apply while there
    // is no checkpoint, because the asker would have nothing to fetch.
    if ((newest && nowUs < allowedUs) || !this.#take("requested")) return;
    this.#requestedUs = nowUs;
    // Those that the limit did not apply to must not add up to a long wait.
    const endUs = Math.max(nowUs, this.#requestsEndUs) + REQUEST_SPACING_US;
    this.#requestsEndUs = Math.min(endUs, nowUs + REQUESTS_IN_A_ROW * REQUEST_SPACING_US);
  }

  /**
   * Drops all checkpoints, which pin old state files, and the log below `keptFrom`. Then awaits `meanwhile` and starts
   * a new checkpoint; returns false if it cannot. Must not be called while a checkpoint is in progress.
   */
  async renew(keptFrom: number, meanwhile: () => Promise<void>): Promise<boolean> {
    this.#renewing = true;
    // Its snapshot pins old files, too.
    this.#timedBuilder.cancel();
    this.#unneededBelow = Math.min(keptFrom, this.#parts.state.applied.instance);
    this.images.close();
    this.#truncate();
    while (this.#truncating) await this.#truncating;
    // The replica may have stopped during the truncation, and `meanwhile` needs the open stores.
    if (this.#closed) return false;
    await meanwhile();
    this.#renewing = false;
    // If none can be taken now, `executed` tries again, or this replica would have nothing to offer for a long time.
    this.#startDue = !this.#take("requested");
    return !this.#startDue;
  }

  /** Drops all checkpoints, including unfinished ones, to free the obsolete files that they pin. */
  release(): void {
    this.#builder.cancel();
    this.#timedBuilder.cancel();
    this.images.close();
  }

  /** Newest first. */
  offers(): ImageHeader[] {
    const headers = this.images.all.map((held) => held.image.header);
    return headers.filter((header) => header.chunks <= CHUNKS_MAX).slice(0, OFFERED_CHECKPOINTS_MAX);
  }

  roots(): SignedRoot[] {
    return this.#roots.map(({ instance, root, signature }) => ({ instance, root, signature }));
  }

  get computesTimedRoot(): boolean {
    return this.#timedUnderWay;
  }

  get status(): CheckpointStatus {
    const held = this.images.newest;
    const { period } = this.#parts;
    const computing = this.#underWay > 0;
    if (!held) return { newest: null, computing, period };
    const { instance, bytes, chunks } = held.image.header;
    return { newest: { instance, root: hex(held.image.root), bytes, chunks }, computing, period };
  }

  /** Must be called before the storage is closed. Each snapshot is closed as soon as nothing reads from it. */
  close(): void {
    this.#closed = true;
    this.#cancelStart?.();
    this.#builder.stop();
    this.#timedBuilder.stop();
    this.images.close();
  }

  // ---- when a checkpoint is taken

  #takeScheduled(): void {
    this.#postponed = !this.#take("checkpoint") && this.#checkpointUnderWay === "requested";
  }

  #takeFirst(): void {
    // Checkpoints do not survive a restart, so one is needed soon, but any kind will do. Otherwise `executed` retries.
    if (this.images.newest || this.#checkpointUnderWay || this.#take("requested")) this.#startDue = false;
  }

  #takeForLog(): void {
    const { journal, clock } = this.#parts;
    // The schedule counts instances, so with large batches the log could fill the disk before a checkpoint is due.
    if (journal.logBytes <= LOG_BYTES_MAX) return;
    const spacingUs = Math.max(LOG_SPACING_US, this.#lastTookUs);
    // The log stays too long until a second checkpoint is complete, so every instance would trigger another one.
    if (clock.nowUs() < this.#forLogUs + spacingUs) return;
    if (this.#take("checkpoint")) this.#forLogUs = clock.nowUs();
  }

  /** Requests a snapshot at the current instance and computes its root. False if none is taken. */
  #take(kind: RootKind): boolean {
    const { port, settledFrom } = this.#parts;
    const instance = port.executed();
    // Below `settledFrom`, a correct replica could sign a false root.
    if (this.#closed || instance === 0 || instance < settledFrom || this.#underWay >= UNDER_WAY_MAX) return false;
    if (kind === "requested" && this.#renewing) return false;
    // A common root can be compared only at this very instance, so a running checkpoint must not suppress it.
    if (kind !== "common") {
      if (this.#checkpointUnderWay || this.images.newest?.instance === instance) return false;
      this.#checkpointUnderWay = kind;
    }
    this.#underWay += 1;
    const taken = port.cut((snapshot) => {
      this.#compute(kind, snapshot).catch(this.#failed);
    });
    if (!taken) this.#over(kind);
    return taken;
  }

  #over(kind: RootKind): void {
    this.#underWay -= 1;
    if (kind !== "common") this.#checkpointUnderWay = null;
  }

  // ---- how a checkpoint is taken

  async #compute(kind: RootKind, snapshot: StateSnapshot): Promise<void> {
    const { clock, port } = this.#parts;
    const sinceUs = clock.nowUs();
    let held = false;
    try {
      // All members take a requested checkpoint at once, and somebody waits for it. So it uses the gaps between
      // requests.
      const pace = kind === "requested" ? { clock, busy: () => port.hasRequests(), duty: QUARTER_DUTY } : undefined;
      const base = kind === "common" || snapshot.applied.instance === this.#raisedLevelAt ? null : this.#base;
      const image = this.#closed ? null : await this.#builder.build(snapshot, { pace, base });
      // There is no image if the build was cancelled, as by `release`.
      if (!image || this.#closed) return;
      this.#lastTookUs = clock.nowUs() - sinceUs;
      // A common root is only compared. Nobody fetches its snapshot, which would keep obsolete files on disk.
      if (kind !== "common") {
        this.images.add(new HeldImage(image, snapshot, this.#failed));
        held = true;
      }
      await this.#record(kind, image);
      const { instance, bytes, chunks } = image.header;
      if (!this.#closed)
        port.completed?.({ instance, root: image.root, bytes, chunks, seconds: this.#lastTookUs / 1_000_000 });
    } finally {
      this.#over(kind);
      if (!held) await snapshot.close();
    }
  }

  async #computeTimed(snapshot: StateSnapshot): Promise<void> {
    try {
      const image = await this.#timedBuilder.build(snapshot);
      if (image && !this.#closed) await this.#record("common", image);
    } finally {
      this.#timedUnderWay = false;
      await snapshot.close();
    }
  }

  /** The root is stored before the log is truncated, so a crash cannot lose both. */
  async #record(kind: RootKind, image: Image): Promise<void> {
    const { state, port } = this.#parts;
    const { header, root, entries, isWhollyRead } = image;
    this.#base = image;
    image.writes?.ranges.divide(startsOf(image));
    const { instance, bytes } = header;
    this.lastSize = { bytes, entries };
    if (isWhollyRead) this.whollyReadAt = Math.max(this.whollyReadAt, instance);
    const signature = this.#signatureOf({ instance, root });
    this.#roots = withRoot(this.#roots, { kind, instance, root, signature });
    await state.writeNote(NOTE, encodeRoots(this.#roots));
    if (this.#closed) return;
    port.announce({ instance, root, signature }, isWhollyRead);
    this.#truncate();
  }

  /** Always signs with the current view and key, even for a root stored under earlier ones. */
  #signatureOf({ instance, root }: { readonly instance: number; readonly root: Digest }): Uint8Array {
    const { view, signer } = this.#parts;
    return signer(rootStatement(view.cluster, { view: view.id, instance, root }));
  }

  #truncate(): void {
    const { journal } = this.#parts;
    // A running truncation calls this again when it ends.
    if (this.#closed || this.#truncating) return;
    const to = this.#truncatableTo();
    if (to <= journal.base.instance + 1) return;
    this.#truncating = journal.truncate(Math.min(to, journal.base.instance + 1 + TRUNCATED_AT_ONCE_MAX)).then(
      () => {
        this.#truncating = null;
        this.#truncate();
      },
      (error: unknown) => {
        this.#truncating = null;
        this.#failed(error);
      },
    );
  }

  readonly #failed = (error: unknown): void => {
    // Work that was running at shutdown can fail merely because the storage is closed.
    if (!this.#closed) this.#parts.port.failed(error);
  };

  /** The oldest instance that must stay in the log. Never beyond the state on disk: a restart replays from there. */
  #truncatableTo(): number {
    const { journal, state } = this.#parts;
    const tooLong = journal.logBytes > LOG_BYTES_MAX;
    // Requested checkpoints shorten only an oversized log, or a faulty member could request them until no log is left.
    const scheduled = logNeededFrom(this.#roots, (kind) => kind === "checkpoint" || (tooLong && kind === "requested"));
    const neededFrom = Math.max(scheduled ?? 0, this.#unneededBelow);
    // A receiver needs the log after the checkpoint that it fetches, but must not be able to fill this disk.
    const pinned = journal.logBytes > PINNED_LOG_BYTES_MAX ? null : this.images.oldestPinned;
    return Math.min(neededFrom, state.applied.instance, journal.last, pinned ? pinned.instance + 1 : neededFrom);
  }
}

/**
 * The minimum checkpoint period. With a shorter one, a member's checkpoint could fall on the instance at which all
 * members compare roots.
 */
export function leastPeriod(n: number): number {
  return 2 * n;
}

/** Whether this member's scheduled checkpoint is due. `position` is its index among the `n` members, from 0. */
export function checkpointDue(at: { instance: number; position: number; n: number; period: number }): boolean {
  const { instance, position, n, period } = at;
  assert(period >= leastPeriod(n), "a checkpoint period is at least two instances per member");
  return instance % period === Math.floor((period * (position + 1)) / n) - 1;
}

export function commonRootDue({ instance, period }: { instance: number; period: number }): boolean {
  return instance > 0 && instance % (COMMON_ROOT_PERIODS * period) === 0;
}
