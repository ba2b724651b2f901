/**
 * The completed checkpoints that other replicas can fetch, with their open snapshots (protocol section 6). These are the newest
 * checkpoint and the *pinned* ones. A pinned checkpoint is an older one that another replica (the receiver) is still fetching. A pin lasts
 * as long as the receiver makes progress. The pin ends if the receiver requests no new chunk for a minute, if two newer checkpoints are
 * pinned, or if the transfer is so slow that the receiver could never catch up.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { StateSnapshot } from "../../storage/base/contract.ts";
import type { Image } from "./image-builder.ts";
import type { PaceClock } from "./pause.ts";

const PIN_IDLE_US_MAX = 60_000_000;
const PINS_MAX = 2;
/**
 * If there is a newer checkpoint, a receiver still has at least this much time to fetch the older one. For a large checkpoint, the receiver
 * has additional time (see `PIN_BYTES_PER_SECOND_MIN`).
 */
const PIN_GRACE_US = 600_000_000;
/** A receiver has additional time for a large checkpoint: the size of the checkpoint divided by this rate. */
const PIN_BYTES_PER_SECOND_MIN = 1024 * 1024;

export class HeldImage {
  readonly image: Image;
  readonly snapshot: StateSnapshot;
  /** The time at which a replica last requested a new chunk of this checkpoint. */
  lastUsedUs = Number.NEGATIVE_INFINITY;
  supersededUs = Number.POSITIVE_INFINITY;
  /** For each replica that fetches this checkpoint, one byte per chunk: 1 if the replica has requested this chunk. */
  readonly #asked = new Map<ReplicaId, Uint8Array>();
  readonly #failed: (error: unknown) => void;
  #readers = 0;
  #dropped = false;

  constructor(image: Image, snapshot: StateSnapshot, failed: (error: unknown) => void) {
    this.image = image;
    this.snapshot = snapshot;
    this.#failed = failed;
  }

  get instance(): number {
    return this.image.header.instance;
  }

  /**
   * If there is a newer checkpoint, this one is kept only for the replicas that still fetch it. It is dropped at this time if they request
   * no new chunk any more.
   */
  get pinnedUntilUs(): number {
    const sinceUs = this.supersededUs + PIN_GRACE_US + (this.image.header.bytes / PIN_BYTES_PER_SECOND_MIN) * 1_000_000;
    return Math.min(this.lastUsedUs + PIN_IDLE_US_MAX, sinceUs);
  }

  /** Notes that this receiver requests this chunk. Returns true if it is the first request for it. */
  asks(receiver: ReplicaId, index: number): boolean {
    let asked = this.#asked.get(receiver);
    if (!asked) {
      asked = new Uint8Array(this.image.firstKeys.length);
      this.#asked.set(receiver, asked);
    }
    const first = asked[index] === 0;
    asked[index] = 1;
    return first;
  }

  /** Runs `work`, which reads from the snapshot. Keeps the snapshot open until `work` is done. */
  async reading<T>(work: () => Promise<T>): Promise<T> {
    this.#readers += 1;
    try {
      return await work();
    } finally {
      this.#readers -= 1;
      if (this.#dropped) this.drop();
    }
  }

  /** Closes the snapshot as soon as no chunk is being read from it. */
  drop(): void {
    this.#dropped = true;
    if (this.#readers === 0) this.snapshot.close().catch(this.#failed);
  }
}

export class HeldImages {
  readonly #clock: PaceClock;
  /** Called when an old checkpoint was dropped that other replicas were fetching. More of the log can then be removed. */
  readonly #unpinned: () => void;
  /** The checkpoints, newest first. */
  #held: HeldImage[] = [];
  #cancelTimer: (() => void) | null = null;

  constructor(clock: PaceClock, unpinned: () => void) {
    this.#clock = clock;
    this.#unpinned = unpinned;
  }

  get newest(): HeldImage | null {
    return this.#held[0] ?? null;
  }

  get all(): readonly HeldImage[] {
    return this.#held;
  }

  /** The oldest checkpoint that another replica is still fetching, although there is a newer one. Null if there is none. */
  get oldestPinned(): HeldImage | null {
    return this.#held.length > 1 ? (this.#held.at(-1) ?? null) : null;
  }

  find(instance: number, root: Digest): HeldImage | null {
    return this.#held.find((held) => held.instance === instance && held.image.root === root) ?? null;
  }

  /** Notes that a receiver requests a chunk. If `index` is null, it requests the manifest. */
  used(held: HeldImage, receiver: ReplicaId, index: number | null): void {
    if (index !== null && !held.asks(receiver, index)) return;
    held.lastUsedUs = this.#clock.nowUs();
  }

  /** Adds a checkpoint that is newer than all others. */
  add(held: HeldImage): void {
    const before = this.#held[0];
    if (before) before.supersededUs = this.#clock.nowUs();
    this.#held.unshift(held);
    this.#dropUnpinned();
  }

  /** True if another replica may be fetching a checkpoint. */
  get inUse(): boolean {
    return this.#held.some((held) => held.pinnedUntilUs > this.#clock.nowUs());
  }

  close(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    for (const held of this.#held.splice(0)) held.drop();
  }

  #dropUnpinned(): void {
    const nowUs = this.#clock.nowUs();
    const [newest, ...older] = this.#held;
    if (!newest) return;
    const pinned = older.filter((held) => held.pinnedUntilUs > nowUs).slice(0, PINS_MAX);
    this.#held = [newest, ...pinned];
    for (const held of older) if (!pinned.includes(held)) held.drop();
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    if (pinned.length === 0) return;
    const endsUs = Math.min(...pinned.map((held) => held.pinnedUntilUs));
    this.#cancelTimer = this.#clock.at(endsUs, () => {
      this.#dropUnpinned();
      this.#unpinned();
    });
  }
}
