/**
 * Decides when disk space is reclaimed (protocol section 6, "Reclaiming space"). Deleted data stays in the log, in the
 * files that the newest checkpoint pins, and in LevelDB's tables. A *pass* frees all three. It rewrites the
 * whole state, so it runs only when triggered, and only if it frees enough.
 */
import { DISK_RESERVE_BYTES } from "../../protocol/base/limits.ts";
import type { Storage } from "../../storage/base/contract.ts";
import type { ServiceSpaceUse } from "../service/store-extension.ts";
import { fetchUsMax } from "./checkpoint-images.ts";
import type { Checkpoints } from "./checkpoints.ts";
import type { PaceClock } from "./pause.ts";

const MIB = 1024 * 1024;
/**
 * Space is reclaimed only if the state shrank by this fraction and at least as much can be freed. This bounds the cost
 * per freed byte.
 */
const SHARE = 1 / 8;
const FREED_BYTES_MIN = 4 * MIB;
/**
 * Reclaiming space keeps this much log for lagging replicas, plus `SHARE` of the state, and everything from the last
 * `CHECKS_KEPT` checks.
 */
const LOG_BYTES_KEPT = 2 * MIB;
const CHECKS_KEPT = 10;
/** At startup, space is reclaimed if the reclaimable bytes exceed this plus four times the state's size. */
const START_WASTE_BYTES = 64 * MIB;
const PAUSE_US_MIN = 5_000_000;
const PAUSE_TIMES = 4;
/**
 * On a low disk, checkpoints are dropped once free space has fallen by this fraction and is below the default reserve.
 */
const RELEASE_SHARE = 1 / 8;

export interface ReclaimParts {
  readonly storage: Pick<Storage, "journal" | "diskUse" | "shrink">;
  readonly checkpoints: Pick<Checkpoints, "renew" | "release" | "status"> & {
    readonly images: { readonly inUse: boolean };
  };
  readonly executor: { readonly space: ServiceSpaceUse | null; readonly applied: { readonly instance: number } };
  readonly bandwidthMbitMin: number;
  readonly clock: Pick<PaceClock, "nowUs">;
}

export class Reclaim {
  readonly #parts: ReclaimParts;
  /** The last executed instance at each recent check, oldest first. */
  readonly #executed: number[] = [];
  #space: ServiceSpaceUse | null = null;
  #peakBytes = 0;
  #compactions = 0;
  /** The bytes beyond the expected size that the last pass could not free. */
  #leftBytes = 0;
  #leftOf = 0;
  #judgedStart = false;
  #waitsSinceUs: number | null = null;
  /** True if the last pass could not replace the checkpoint, or lacked the space to compact everything. */
  #unfinished = false;
  /** The value of `#executed[0]` when space was last reclaimed. */
  #passedAt = -1;
  /** True while deciding whether to reclaim space, and while reclaiming it. Stays true after a failure. */
  #active = false;
  #notBeforeUs = 0;
  /** The peak free space since the disk became low or checkpoints were last dropped. */
  #mostFreeBytes = 0;

  constructor(parts: ReclaimParts) {
    this.#parts = parts;
  }

  /** Estimates the disk space that deleting the history would free. */
  freeable(diskBytes: number): number {
    const space = this.#measured();
    const waste = space ? this.#waste(diskBytes, space.currentBytes) : 0;
    return waste >= Math.max(FREED_BYTES_MIN, (space?.currentBytes ?? 0) * SHARE) ? waste : 0;
  }

  /**
   * Drops checkpoints on a low disk: they pin the tables that LevelDB replaces, so compactions alone could fill the
   * disk. Call after each measurement of the free space.
   */
  guard(low: boolean, freeBytes: number): void {
    this.#mostFreeBytes = low ? Math.max(this.#mostFreeBytes, freeBytes) : 0;
    if (freeBytes >= Math.min(DISK_RESERVE_BYTES, this.#mostFreeBytes * (1 - RELEASE_SHARE))) return;
    this.#mostFreeBytes = freeBytes;
    this.#parts.checkpoints.release();
  }

  /**
   * Runs a pass if one is due. Call once a second. `low`: the disk is nearly full.
   * @throws QuorateError for storage errors
   */
  async check(low: boolean): Promise<void> {
    const { executor, clock } = this.#parts;
    if (this.#executed.push(executor.applied.instance) > CHECKS_KEPT) this.#executed.shift();
    const before = this.#space;
    const space = this.#measured();
    this.#space = space;
    if (!space) return;
    const { storedBytes } = space;
    this.#peakBytes = Math.max(this.#peakBytes, storedBytes);
    const shrinks = before === null || storedBytes < before.storedBytes * (1 - SHARE / 16);
    if (shrinks || this.#executed.length < CHECKS_KEPT || this.#active || clock.nowUs() < this.#notBeforeUs) return;
    this.#active = true;
    await this.#judge(space, low);
    this.#active = false;
  }

  async #judge({ storedBytes, compactions }: ServiceSpaceUse, low: boolean): Promise<void> {
    const isPressed = low && this.#executed[0] !== this.#passedAt;
    const isWanted = this.#unfinished || compactions > this.#compactions;
    const hasReason = isPressed || isWanted || storedBytes < this.#peakBytes * (1 - SHARE);
    // On a low disk, keep only the minimum log, so that deleting keys frees more space than concurrent writes use.
    const logBytes = low && (isWanted || storedBytes < this.#peakBytes) ? LOG_BYTES_KEPT : logKept(storedBytes);
    if (!hasReason && this.#judgedStart) return;
    // On a low disk, forget how much the last attempt failed to free: a wrong estimate could prevent reclaiming space.
    if (low && isWanted) this.#leftBytes = 0;
    const waste = this.#waste(await this.#diskBytes(), storedBytes, logBytes);
    const worthwhile = hasReason
      ? Math.max(FREED_BYTES_MIN, low ? 0 : storedBytes * SHARE)
      : START_WASTE_BYTES + 4 * storedBytes;
    if (waste >= worthwhile && this.#mustWait(storedBytes, low)) return;
    this.#waitsSinceUs = null;
    this.#judgedStart = true;
    this.#unfinished = false;
    this.#compactions = compactions;
    this.#peakBytes = storedBytes;
    if (waste >= worthwhile) await this.#pass({ storedBytes, logBytes, low });
  }

  #mustWait(storedBytes: number, low: boolean): boolean {
    const { checkpoints, clock } = this.#parts;
    this.#waitsSinceUs ??= clock.nowUs();
    const mayWait = !low && clock.nowUs() < this.#waitsSinceUs + fetchUsMax(storedBytes, this.#parts.bandwidthMbitMin);
    return checkpoints.status.computing || (mayWait && checkpoints.images.inUse);
  }

  async #pass({ storedBytes, logBytes, low }: { storedBytes: number; logBytes: number; low: boolean }): Promise<void> {
    const { storage, checkpoints, clock } = this.#parts;
    const sinceUs = clock.nowUs();
    this.#passedAt = this.#executed[0] ?? 0;
    const keptFrom = Math.min(storage.journal.tailFrom(logBytes), this.#passedAt);
    let shrunk = false;
    let leftBytes = 0;
    const renewed = await checkpoints.renew(keptFrom, async () => {
      shrunk = await storage.shrink(low);
      // Measure before the new checkpoint, whose hard links would distort the file sizes.
      const diskBytes = await this.#diskBytes();
      leftBytes = diskBytes - storage.journal.logBytes - Math.max(storedBytes, this.#measured()?.storedBytes ?? 0);
    });
    this.#unfinished = !renewed || !shrunk;
    this.#leftBytes = this.#unfinished ? 0 : Math.min(Math.max(0, leftBytes), storedBytes);
    this.#leftOf = storedBytes;
    this.#notBeforeUs = clock.nowUs() + Math.max(PAUSE_US_MIN, PAUSE_TIMES * (clock.nowUs() - sinceUs));
  }

  /** For a service that does not report its size, uses the size of the newest checkpoint. */
  #measured(): ServiceSpaceUse | null {
    const { executor, checkpoints } = this.#parts;
    const bytes = checkpoints.status.newest?.bytes;
    return (
      executor.space ??
      (bytes === undefined ? this.#space : { storedBytes: bytes, currentBytes: bytes, compactions: 0 })
    );
  }

  async #diskBytes(): Promise<number> {
    const { journalBytes, stateBytes } = await this.#parts.storage.diskUse();
    return journalBytes + stateBytes;
  }

  #waste(diskBytes: number, neededBytes: number, logBytes = logKept(neededBytes)): number {
    const log = Math.min(this.#parts.storage.journal.logBytes, logBytes);
    const left = neededBytes >= this.#leftOf ? this.#leftBytes : (this.#leftBytes * neededBytes) / this.#leftOf;
    return Math.max(0, Math.floor(diskBytes - neededBytes - log - left));
  }
}

function logKept(stateBytes: number): number {
  return LOG_BYTES_KEPT + stateBytes * SHARE;
}
