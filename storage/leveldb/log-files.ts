/**
 * Tracks LevelDB's log files, which hold the writes that are not in a table yet (docs/internals/formats.md, "Lost log
 * files"). Cleanup jobs mistake them for diagnostic logs, and LevelDB does not notice their loss.
 *
 * Invariant: the log file that the *marker* names has no writes, so its loss is harmless. The marker is written on a
 * best-effort basis, but its removal is synced before the next write.
 */
import { open, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { syncPath } from "../../platform/sync.ts";
import { HEADER_BYTES } from "./log-format.ts";

/** No pattern for log files should match this name. */
const MARKER = "FLUSHED";

export function logName(number: number): string {
  return `${String(number).padStart(6, "0")}.log`;
}

/** The numbers of the log files, oldest first. */
export async function listLogs(directory: string): Promise<number[]> {
  const names = (await readdir(directory)).filter((name) => /^\d+\.log$/.test(name));
  return names.map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b);
}

export async function isMarkedEmpty(directory: string, log: number): Promise<boolean> {
  return (await readFile(join(directory, MARKER), "latin1").catch(() => null)) === logName(log);
}

/** False also after a truncation that more writes followed: LevelDB keeps its offset, which leaves a hole. */
async function beginsWithRecord(path: string): Promise<boolean> {
  const file = await open(path, "r");
  try {
    const { buffer } = await file.read(Buffer.alloc(HEADER_BYTES), 0, HEADER_BYTES, 0);
    return buffer.some((byte) => byte !== 0);
  } finally {
    await file.close();
  }
}

/** The log files of an open store. All its writes and flushes must go through here. */
export class LogFiles {
  readonly #directory: string;
  /** Settles when the marker is written. Null if there is no marker to remove. */
  #marking: Promise<void> | null = null;
  /** Whether the current log file is known to have received a write. */
  #hasWrites = false;
  readonly #writes = { begun: 0, ended: 0 };
  readonly #flushes = { begun: 0, ended: 0 };
  #closed = false;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** LevelDB must have just opened the store, which begins a new log file. */
  static async track(directory: string): Promise<LogFiles> {
    const logs = new LogFiles(directory);
    await logs.#markIfEmpty([]);
    return logs;
  }

  /** `run` must write at least one change. */
  async write(run: () => Promise<void>): Promise<void> {
    this.#writes.begun++;
    try {
      if (this.#marking) await this.#unmark();
      await run();
      this.#hasWrites = true;
    } finally {
      this.#writes.ended++;
    }
  }

  /** `run` makes LevelDB begin a new log file, and may fail silently. */
  async flush(run: () => Promise<void>): Promise<void> {
    this.#flushes.begun++;
    try {
      const before = await listLogs(this.#directory).catch(() => null);
      await run();
      if (before) await this.#markIfEmpty(before);
      else this.#hasWrites = false;
    } finally {
      this.#flushes.ended++;
    }
  }

  /** Whether the current log file was deleted, renamed or emptied. False if that cannot be determined now. */
  async isLost(): Promise<boolean> {
    try {
      // A single check could miss both files while LevelDB switches to a new one.
      return (await this.#seemsLost()) && (await this.#seemsLost());
    } catch {
      return false;
    }
  }

  /** Must precede the release of the store's lock: the next owner would not remove a marker that appears later. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#marking;
  }

  async #seemsLost(): Promise<boolean> {
    const { ended } = this.#flushes;
    const logs = await listLogs(this.#directory);
    if (logs.length === 0) return true;
    if (!this.#hasWrites) return false;
    for (const log of logs) if (await beginsWithRecord(join(this.#directory, logName(log)))) return false;
    // An overlapping flush explains an empty file.
    return this.#flushes.begun === ended;
  }

  async #markIfEmpty(before: readonly number[]): Promise<void> {
    const { ended } = this.#writes;
    try {
      const newest = (await listLogs(this.#directory)).at(-1);
      // The flush failed, so an empty file may be a truncated one.
      if (newest === undefined || before.includes(newest)) return;
      const name = logName(newest);
      if ((await stat(join(this.#directory, name))).size > 0 || this.#writes.ended > ended) return;
      this.#hasWrites = false;
      // A running write is already past the marker's removal.
      if (this.#writes.begun > ended || this.#closed) return;
      const mark = (): Promise<void> => writeFile(join(this.#directory, MARKER), name, { mode: 0o600 });
      this.#marking = (this.#marking ?? Promise.resolve()).then(mark).catch(() => undefined);
      await this.#marking;
    } catch {
      // The file may be empty, which must not raise an alarm.
      this.#hasWrites = false;
    }
  }

  async #unmark(): Promise<void> {
    await this.#marking;
    await rm(join(this.#directory, MARKER), { force: true });
    await syncPath(this.#directory);
    this.#marking = null;
  }
}
