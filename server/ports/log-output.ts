/**
 * Writes log lines to stderr. Guarantees:
 * 1. Writing never blocks: otherwise a reader that stops would stop the replica.
 * 2. Unread lines are kept up to a limit. Further lines are dropped and counted.
 * 3. A line that was begun is completed, and no failed write crashes the process.
 */
import { constants, fstatSync, openSync, writeSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";

const WAITING_BYTES_MAX = 1024 * 1024;
const RETRY_MS = 50;

export class LogOutput {
  linesLost = 0;
  readonly #file: number;
  readonly #waitingBytesMax: number;
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  /** True if the first queued line is partly written. */
  #begun = false;
  #reported = 0;
  #retry: NodeJS.Timeout | null = null;

  /** `file` is a descriptor that must never block: see `nonBlocking`. */
  constructor(file: number, waitingBytesMax = WAITING_BYTES_MAX) {
    this.#file = file;
    this.#waitingBytesMax = waitingBytesMax;
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.#waitingBytes + bytes.length > this.#waitingBytesMax) {
      this.linesLost++;
      return;
    }
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    if (this.#retry === null) this.#flush();
  }

  /**
   * The number of lines dropped since the last call; 0 while the queue is not empty, because a report could not be
   * written yet.
   */
  takeLost(): number {
    if (this.#waitingBytes > 0) return 0;
    const lost = this.linesLost - this.#reported;
    this.#reported = this.linesLost;
    return lost;
  }

  /** Resolves when everything is written, or after `timeoutMs`. */
  async drained(timeoutMs: number): Promise<void> {
    const untilMs = performance.now() + timeoutMs;
    while (this.#waitingBytes > 0 && performance.now() < untilMs) await pause(RETRY_MS);
  }

  #flush(): void {
    this.#retry = null;
    try {
      for (let line = this.#waiting[0]; line; line = this.#waiting[0]) this.#written(line, writeSync(this.#file, line));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EAGAIN") {
        this.#retry = setTimeout(() => this.#flush(), RETRY_MS).unref();
        return;
      }
      // The reader is gone, or stderr is a file on a full disk. The waiting lines are dropped, except a partly written
      // one. The next `write` tries again.
      const begun = this.#waiting.splice(0, this.#begun ? 1 : 0);
      this.linesLost += this.#waiting.length;
      this.#waiting = begun;
      this.#waitingBytes = begun[0]?.length ?? 0;
    }
  }

  #written(line: Uint8Array, bytes: number): void {
    this.#waitingBytes -= bytes;
    this.#begun = bytes < line.length;
    if (this.#begun) this.#waiting[0] = line.subarray(bytes);
    else this.#waiting.shift();
  }
}

/** A descriptor of stderr whose writes fail with EAGAIN instead of waiting for a reader. */
function nonBlocking(): number {
  const stderr = 2;
  if (fstatSync(stderr).isFile()) return stderr;
  try {
    // Reopen stderr, so that O_NONBLOCK does not affect other programs that share the pipe or terminal.
    return openSync(`/dev/fd/${stderr}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    // Reopening fails for a socket (as under systemd) or another user's pipe. Accessing `process.stderr` makes it
    // non-blocking.
    void process.stderr;
    return stderr;
  }
}

let shared: LogOutput | null = null;

export function standardError(): LogOutput {
  shared ??= new LogOutput(nonBlocking());
  return shared;
}
