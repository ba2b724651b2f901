/**
 * Rate-limits repeated log lines, so that no peer or client can flood the log. Lines are grouped by message and
 * replica. The last suppressed line is written at the end of each period, so the log always shows the latest state.
 */
import type { DriverLogger, Log } from "./logger.ts";

const PERIOD_MS = 60_000;
const LINES_PER_PERIOD = 10;

type Detail = Readonly<Record<string, unknown>>;

interface Line {
  readonly level: keyof DriverLogger;
  readonly detail: Detail;
  readonly message: string;
}

export class ThrottledLogger implements DriverLogger {
  readonly debug?: Log;
  /** Not limited, because a trace with gaps would mislead. */
  readonly trace?: Log;
  readonly #inner: DriverLogger;
  readonly #counts = new Map<string, number>();
  /** The last suppressed line of each kind, oldest first. */
  readonly #suppressed = new Map<string, Line>();
  #timer: NodeJS.Timeout | null = null;

  constructor(inner: DriverLogger) {
    this.#inner = inner;
    if (inner.debug) this.debug = (detail, message) => this.#write({ level: "debug", detail, message });
    if (inner.trace) this.trace = inner.trace.bind(inner);
  }

  readonly info = (detail: Detail, message: string): void => this.#write({ level: "info", detail, message });
  readonly warn = (detail: Detail, message: string): void => this.#write({ level: "warn", detail, message });
  readonly error = (detail: Detail, message: string): void => this.#write({ level: "error", detail, message });

  flush(): void {
    if (this.#timer) clearTimeout(this.#timer);
    this.#timer = null;
    for (const [kind, { level, detail, message }] of this.#suppressed) {
      const suppressed = (this.#counts.get(kind) ?? 0) - LINES_PER_PERIOD - 1;
      this.#inner[level]?.({ ...detail, suppressed }, message);
    }
    this.#suppressed.clear();
    this.#counts.clear();
  }

  #write(line: Line): void {
    const { level, detail, message } = line;
    const kind = `${message} ${detail.peer}`;
    const count = (this.#counts.get(kind) ?? 0) + 1;
    this.#counts.set(kind, count);
    this.#timer ??= setTimeout(() => this.flush(), PERIOD_MS).unref();
    if (count <= LINES_PER_PERIOD) {
      this.#inner[level]?.(detail, message);
      return;
    }
    this.#suppressed.delete(kind);
    this.#suppressed.set(kind, line);
  }
}
