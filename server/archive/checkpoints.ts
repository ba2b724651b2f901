/**
 * Takes the checkpoints of this replica (protocol section 6). This module decides when a checkpoint is taken and which ones are
 * offered, signs their roots, and removes the part of the log that is not needed any more.
 *
 * A checkpoint begins with a snapshot of the state after exactly one instance. For this, the group of changes that is written to disk ends
 * with that instance. The image of the snapshot is computed in the background, one image at a time. When the image is complete, the replica
 * signs, stores and announces its root, and deletes old parts of the log. The log always contains all instances after the second-newest
 * completed checkpoint, unless `renew` has shortened it, and after every checkpoint that this replica offers.
 */
import { type Digest, hex } from "../../protocol/base/bytes.ts";
import { assert, decoded, isRejection } from "../../protocol/base/errors.ts";
import { CHUNKS_MAX, COMMON_ROOT_PERIODS, LOG_BYTES_MAX, OFFERED_CHECKPOINTS_MAX } from "../../protocol/base/limits.ts";
import type { Crypto, Signer } from "../../protocol/crypto/contract.ts";
import { type ImageHeader, rootStatement } from "../../protocol/ordering/image.ts";
import type { SignedRoot } from "../../protocol/ordering/messages.ts";
import { positionOf, type ReplicaId, type View } from "../../protocol/ordering/view.ts";
import type { Journal, StateSnapshot, StateStore } from "../../storage/base/contract.ts";
import { HeldImage, HeldImages } from "./checkpoint-images.ts";
import { decodeRoots, encodeRoots, logNeededFrom, type OwnRoot, type RootKind, withRoot } from "./checkpoint-roots.ts";
import { type Image, ImageBuilder } from "./image-builder.ts";
import type { PaceClock } from "./pause.ts";

const NOTE = "roots";
/**
 * The time from the start of a replica to its first checkpoint. After a start, and in a new view, the replica has no checkpoint to offer,
 * so it takes one soon. Each member waits `START_STEP_US` longer than the member before it, so that they do not all compute at the same
 * time. If another replica needs a checkpoint earlier, that replica requests one.
 */
const START_US = 2_000_000;
const START_STEP_US = 2_000_000;
/** The shortest time between two checkpoints that other replicas request. */
const REQUEST_SPACING_US = 5_000_000;
/** The time between two requested checkpoints is also at least this many times as long as the computation of the last checkpoint. */
const REQUEST_SPACING_FACTOR = 4;
/** The shortest time between two checkpoints that are taken because the log is large. */
const LOG_SPACING_US = 30_000_000;
/**
 * At most this many snapshots may exist at the same time without a complete image. Two are enough for a checkpoint and, right after it, a
 * common root (see `RootKind`).
 */
const UNDER_WAY_MAX = 2;
/** How many records are removed from the log in one write. The number is limited because new records must wait for this write. */
const TRUNCATED_AT_ONCE_MAX = 4_096;
/** If the log is larger than this, it is truncated even if another replica is still fetching an older checkpoint. */
const PINNED_LOG_BYTES_MAX = 2 * LOG_BYTES_MAX;

export interface CheckpointsPort {
  /** Returns the number of the last executed instance. */
  executed(): number;
  /** Takes a snapshot of the state after the last executed instance. Returns false if that is not possible yet. See `WriteBehind.cut`. */
  cut(then: (snapshot: StateSnapshot) => void): boolean;
  /** Returns true if there are clients' requests to serve. */
  busy(): boolean;
  /** Announces a new root to all other replicas, and compares it with their roots. The root is already signed and stored. */
  announce(root: SignedRoot): void;
  /** Called when an image is complete. */
  completed?(checkpoint: { instance: number; root: Digest; bytes: number; chunks: number; seconds: number }): void;
  /** Called when the storage failed or is damaged (QuorateError). */
  failed(error: unknown): void;
}

export interface CheckpointsParts {
  readonly crypto: Crypto;
  readonly view: View;
  /** The first view of the cluster. This view is needed to compute a root. */
  readonly genesis: View;
  readonly self: ReplicaId;
  readonly signer: Signer;
  readonly journal: Journal;
  readonly state: StateStore;
  readonly period: number;
  /** This replica computes no root at an instance below this one, because its state is perhaps wrong there (decision 021). */
  readonly settledFrom: number;
  readonly clock: PaceClock;
  readonly port: CheckpointsPort;
}

export interface CheckpointStatus {
  readonly newest: {
    readonly instance: number;
    readonly root: string;
    readonly bytes: number;
    readonly chunks: number;
  } | null;
  readonly computing: boolean;
  readonly period: number;
}

export class Checkpoints {
  readonly images: HeldImages;
  readonly #parts: CheckpointsParts;
  readonly #builder: ImageBuilder;
  readonly #position: number;
  #roots: OwnRoot[] = [];
  /** How many snapshots were requested and do not have a complete image yet. */
  #underWay = 0;
  #checkpointUnderWay = false;
  #startDue = false;
  #cancelStart: (() => void) | null = null;
  #requestedUs = Number.NEGATIVE_INFINITY;
  #forLogUs = Number.NEGATIVE_INFINITY;
  #lastTookUs = 0;
  #truncating: Promise<void> | null = null;
  /** `renew` has given up the log below this instance. */
  #unneededBelow = 0;
  /** A snapshot during a compaction would double the space of the state. So nobody can request one then. */
  #renewing = false;
  #closed = false;

  /** Reads the stored roots, which this replica computed before it was started. @throws QuorateError STORAGE_DAMAGED */
  constructor(parts: CheckpointsParts) {
    this.#parts = parts;
    const { crypto, view, clock, port, state } = parts;
    this.#position = positionOf(view, parts.self);
    this.#builder = new ImageBuilder({ crypto, view: parts.genesis, clock, busy: () => port.busy() });
    this.images = new HeldImages(clock, () => this.#truncate());
    const note = state.note(NOTE);
    const roots = note ? decoded(() => decodeRoots(note)) : [];
    this.#roots = isRejection(roots) ? [] : roots.map((root) => ({ ...root, signature: this.#signatureOf(root) }));
  }

  /** Starts the timer for the first checkpoint after the start of this replica. */
  start(): void {
    const { clock } = this.#parts;
    this.#cancelStart = clock.at(clock.nowUs() + START_US + this.#position * START_STEP_US, () => {
      this.#startDue = true;
      this.#takeFirst();
    });
  }

  /**
   * Call this after each instance, before the next one is executed. If the instance raised the level, every replica computes a root of its
   * state, and the roots are compared. The reason: because of an error in an earlier release, the state of a replica perhaps still contains
   * a deleted key (decision 050).
   */
  executed(instance: number, raisedLevel = false): void {
    const { view, period } = this.#parts;
    const at = { instance, position: this.#position, n: view.n, period };
    if (checkpointDue(at)) this.#take("checkpoint");
    else if (raisedLevel || commonRootDue(at)) this.#take("common");
    else if (this.#startDue) this.#takeFirst();
    else this.#takeForLog();
  }

  /**
   * Call this if another replica has asked with FETCH_OFFER for a root of the instance `rootsFrom` or of a later instance. If this replica
   * has no such root, it takes a checkpoint. But it takes none if it took the last requested checkpoint only a short time ago.
   */
  requested(rootsFrom: number): void {
    const { clock, port } = this.#parts;
    if (rootsFrom === 0 || rootsFrom > port.executed()) return;
    const { newest } = this.images;
    if (newest && this.#roots.some((root) => root.instance >= rootsFrom)) return;
    const spacingUs = Math.max(REQUEST_SPACING_US, REQUEST_SPACING_FACTOR * this.#lastTookUs);
    if (newest && clock.nowUs() < this.#requestedUs + spacingUs) return;
    if (this.#take("requested")) this.#requestedUs = clock.nowUs();
  }

  /**
   * Drops all checkpoints, which hold on to the files of an old state, and the log below `keptFrom`. Then waits for `meanwhile`, and takes
   * a new checkpoint. Returns false if none could begin. Call it only while no checkpoint is being computed.
   */
  async renew(keptFrom: number, meanwhile: () => Promise<void>): Promise<boolean> {
    this.#renewing = true;
    this.#unneededBelow = Math.min(keptFrom, this.#parts.state.applied.instance);
    this.images.close();
    this.#truncate();
    while (this.#truncating) await this.#truncating;
    if (this.#closed) return false;
    await meanwhile();
    this.#renewing = false;
    this.#startDue = !this.#take("requested");
    return !this.#startDue;
  }

  /** Returns the checkpoints that other replicas can fetch, newest first. */
  offers(): ImageHeader[] {
    const headers = this.images.all.map((held) => held.image.header);
    return headers.filter((header) => header.chunks <= CHUNKS_MAX).slice(0, OFFERED_CHECKPOINTS_MAX);
  }

  /** Returns the roots of this replica's own states, newest first. */
  roots(): SignedRoot[] {
    return this.#roots.map(({ instance, root, signature }) => ({ instance, root, signature }));
  }

  get status(): CheckpointStatus {
    const held = this.images.newest;
    const { period } = this.#parts;
    const computing = this.#underWay > 0;
    if (!held) return { newest: null, computing, period };
    const { instance, bytes, chunks } = held.image.header;
    return { newest: { instance, root: hex(held.image.root), bytes, chunks }, computing, period };
  }

  /**
   * Call this before the storage closes. After this call, no new checkpoint begins, and every snapshot is closed as soon as nothing reads
   * from it.
   */
  close(): void {
    this.#closed = true;
    this.#cancelStart?.();
    this.#builder.stop();
    this.images.close();
  }

  // ---- when a checkpoint is taken

  #takeFirst(): void {
    if (this.images.newest || this.#checkpointUnderWay || this.#take("requested")) this.#startDue = false;
  }

  #takeForLog(): void {
    const { journal, clock } = this.#parts;
    if (journal.logBytes <= LOG_BYTES_MAX) return;
    const spacingUs = Math.max(LOG_SPACING_US, this.#lastTookUs);
    if (clock.nowUs() < this.#forLogUs + spacingUs) return;
    if (this.#take("checkpoint")) this.#forLogUs = clock.nowUs();
  }

  /**
   * Requests a snapshot at the current instance, and computes its root. Returns false if no snapshot is taken, for example because there
   * are already `UNDER_WAY_MAX` snapshots without a complete image.
   */
  #take(kind: RootKind): boolean {
    const { port, settledFrom } = this.#parts;
    const instance = port.executed();
    if (this.#closed || instance === 0 || instance < settledFrom || this.#underWay >= UNDER_WAY_MAX) return false;
    if (kind === "requested" && this.#renewing) return false;
    if (kind !== "common") {
      if (this.#checkpointUnderWay || this.images.newest?.instance === instance) return false;
      this.#checkpointUnderWay = true;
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
    if (kind !== "common") this.#checkpointUnderWay = false;
  }

  // ---- how a checkpoint is taken

  async #compute(kind: RootKind, snapshot: StateSnapshot): Promise<void> {
    const { clock } = this.#parts;
    const sinceUs = clock.nowUs();
    let held = false;
    try {
      const image = this.#closed ? null : await this.#builder.build(snapshot);
      if (!image || this.#closed) return;
      this.#lastTookUs = clock.nowUs() - sinceUs;
      if (kind !== "common") {
        this.images.add(new HeldImage(image, snapshot, this.#failed));
        held = true;
      }
      await this.#record(kind, image);
    } finally {
      this.#over(kind);
      if (!held) await snapshot.close();
    }
  }

  /**
   * Signs and stores the root, then announces it, and then truncates the log. The root is stored before the log is truncated. So after a
   * crash, this replica has either the new root or the old part of the log.
   */
  async #record(kind: RootKind, { header, root }: Image): Promise<void> {
    const { state, port } = this.#parts;
    const { instance, bytes, chunks } = header;
    const signature = this.#signatureOf({ instance, root });
    this.#roots = withRoot(this.#roots, { kind, instance, root, signature });
    await state.writeNote(NOTE, encodeRoots(this.#roots));
    if (this.#closed) return;
    port.completed?.({ instance, root, bytes, chunks, seconds: this.#lastTookUs / 1_000_000 });
    port.announce({ instance, root, signature });
    this.#truncate();
  }

  /** Signs a root for the current view, with the current key. */
  #signatureOf({ instance, root }: { readonly instance: number; readonly root: Digest }): Uint8Array {
    const { view, signer } = this.#parts;
    return signer(rootStatement(view.cluster, { view: view.id, instance, root }));
  }

  #truncate(): void {
    const { journal } = this.#parts;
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
    if (!this.#closed) this.#parts.port.failed(error);
  };

  /**
   * Returns the oldest instance that must stay in the log. The result is never above the last instance
   * whose changes are in the state on disk, because a restart executes the later instances from the log.
   */
  #truncatableTo(): number {
    const { journal, state } = this.#parts;
    const tooLong = journal.logBytes > LOG_BYTES_MAX;
    const scheduled = logNeededFrom(this.#roots, (kind) => kind === "checkpoint" || (tooLong && kind === "requested"));
    const neededFrom = Math.max(scheduled ?? 0, this.#unneededBelow);
    const pinned = journal.logBytes > PINNED_LOG_BYTES_MAX ? null : this.images.oldestPinned;
    return Math.min(neededFrom, state.applied.instance, journal.last, pinned ? pinned.instance + 1 : neededFrom);
  }
}

/**
 * Returns the shortest allowed checkpoint period, in instances. If a period had fewer than two instances per member, a member might have to
 * take a checkpoint at the instance at which all members compute a root.
 */
export function leastPeriod(n: number): number {
  return 2 * n;
}

/** Returns whether the member at `position` (from 0) of n takes a checkpoint after this instance. */
export function checkpointDue(at: { instance: number; position: number; n: number; period: number }): boolean {
  const { instance, position, n, period } = at;
  assert(period >= leastPeriod(n), "a checkpoint period is at least two instances per member");
  return instance % period === Math.floor((period * (position + 1)) / n) - 1;
}

/** Returns whether every member computes the root of the state after this instance. */
export function commonRootDue({ instance, period }: { instance: number; period: number }): boolean {
  return instance > 0 && instance % (COMMON_ROOT_PERIODS * period) === 0;
}
