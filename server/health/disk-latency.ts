/**
 * The alarms DISK_STALLED and DISK_SLOW. Operations are timed while they run, because they may never finish. Time is
 * counted in timer ticks, so a suspended process raises no false alarm.
 */
import { utimes } from "node:fs/promises";
import { syncPath } from "../../platform/sync.ts";
import type { Alarm } from "../../protocol/status.ts";
import type { DiskObserver, DiskOperation, StoreName } from "../../storage/base/byte-store.ts";
import type { DriverLogger } from "../ports/logger.ts";

const TICK_MS = 1_000;
/**
 * The stall threshold for a journal write or a sync, which are small. Other operations may have to wait for a
 * compaction.
 */
const STALLED_TICKS = 10;
const STALLED_TICKS_OTHER = 30;
/** The disk is slow after `SLOW_TIMES` consecutive journal writes or syncs of this length. */
const SLOW_TICKS = 2;
const SLOW_TIMES = 3;
/** A tick this late indicates CPU starvation, which also makes disk operations look slow. */
const TICK_LATE_MS = 200;
/** Without journal writes, the data directory is synced this often. */
const PROBE_TICKS = 5;
const JOURNAL_LATE_MS = 500;

interface Running {
  readonly operation: DiskOperation;
  readonly store: StoreName | null;
  readonly tick: number;
  readonly sinceMs: number;
}

export interface DiskLatencyParts {
  readonly dataDir: string;
  readonly logger: DriverLogger;
  readonly probe?: (dataDir: string) => Promise<void>;
}

export class DiskLatency implements DiskObserver {
  readonly #parts: DiskLatencyParts;
  readonly #running = new Set<Running>();
  readonly #timer = setInterval(() => this.#tick(), TICK_MS).unref();
  #ticks = 0;
  #tickMs = performance.now();
  #lateTick = 0;
  #syncedTick = 0;
  #probing = false;
  #slowTimes = 0;
  #alarm: Alarm | null = null;

  constructor(parts: DiskLatencyParts) {
    this.#parts = parts;
  }

  get alarm(): Alarm | null {
    return this.#alarm;
  }

  get stalled(): boolean {
    return this.#alarm?.code === "DISK_STALLED";
  }

  /** Whether a journal sync is overdue. A timeout may then be this replica's own fault. */
  get journalIsLate(): boolean {
    const lateMs = performance.now() - JOURNAL_LATE_MS;
    return this.stalled || this.#running.values().some((running) => isSync(running) && running.sinceMs < lateMs);
  }

  during<T>(operation: DiskOperation, store: StoreName | null, work: Promise<T>): Promise<T> {
    const running: Running = { operation, store, tick: this.#ticks, sinceMs: performance.now() };
    this.#running.add(running);
    const ended = (): void => {
      this.#running.delete(running);
      if (!isSync(running)) return;
      this.#syncedTick = this.#ticks;
      if (this.#ticks - running.tick < SLOW_TICKS) this.#slowTimes = 0;
      else if (this.#lateTick <= running.tick) this.#slowTimes++;
    };
    work.then(ended, ended);
    return work;
  }

  blocking<T>(store: StoreName, read: () => T): T {
    const sinceMs = performance.now();
    const value = read();
    const seconds = Math.floor((performance.now() - sinceMs) / 1_000);
    const { logger, dataDir } = this.#parts;
    if (seconds > 0) logger.warn({ store, seconds }, `a read from the disk under ${dataDir} blocked this replica`);
    return value;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #tick(): void {
    this.#ticks++;
    const nowMs = performance.now();
    if (nowMs - this.#tickMs > TICK_MS + TICK_LATE_MS) this.#lateTick = this.#ticks;
    this.#tickMs = nowMs;
    if (!this.#probing && this.#ticks - this.#syncedTick >= PROBE_TICKS) void this.probe();
    const { logger, dataDir } = this.#parts;
    const before = this.#alarm;
    const found = this.#problem();
    this.#alarm = found && { ...found, sinceMs: before?.code === found.code ? before.sinceMs : Date.now() };
    if (found?.code === before?.code) return;
    if (found) logger[this.stalled ? "error" : "warn"]({ code: found.code }, found.detail);
    else logger.info({}, `the disk under ${dataDir} is responding normally again`);
  }

  #problem(): Omit<Alarm, "sinceMs"> | null {
    const disk = `the disk under ${this.#parts.dataDir.slice(-400)}`;
    for (const running of this.#running) {
      const seconds = this.#ticks - running.tick;
      if (seconds <= (isSync(running) ? STALLED_TICKS : STALLED_TICKS_OTHER)) continue;
      const what = `a ${running.operation} of the ${running.store ? `${running.store} store` : "data directory"}`;
      const todo = "check the device, its mount and the kernel log; the replica resumes when the disk responds";
      return { code: "DISK_STALLED", detail: `${disk} has not completed ${what} for ${seconds - 1} s: ${todo}` };
    }
    if (this.#slowTimes < SLOW_TIMES) return null;
    const todo = "check the device, its I/O limits, and what else uses it";
    return { code: "DISK_SLOW", detail: `${disk} takes more than 1 s for each sync: ${todo}` };
  }

  /** Syncs the data directory. Never rejects. */
  async probe(): Promise<void> {
    const { dataDir, probe = touchAndSync } = this.#parts;
    this.#probing = true;
    // Even an error shows that the disk responds. The stores report the errors that matter.
    await this.during("sync", null, probe(dataDir)).catch(() => undefined);
    this.#probing = false;
  }
}

function isSync({ operation, store }: Running): boolean {
  return operation === "sync" || (operation === "write" && store === "journal");
}

/** Touches the directory first, because a sync without changes may not reach the device. */
async function touchAndSync(directory: string): Promise<void> {
  const now = new Date();
  await utimes(directory, now, now).catch(() => undefined);
  await syncPath(directory);
}
