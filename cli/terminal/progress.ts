/** A line of status or progress on stderr, redrawn in place. Nothing is shown unless stderr is a terminal. */

import { type Io, writeErr } from "./io.ts";
import { formatDurationMs, oneLine, printableText } from "./text.ts";

const REDRAW_MS = 200;

export interface ProgressState {
  readonly count: number;
  /** From 0 to 1; null if the total is unknown. */
  readonly share: number | null;
}

export interface Progress {
  /** Throttled; `read` is called only when the line is drawn. */
  update(read: () => ProgressState): void;
  end(): void;
}

/** With `sinceMs`, the first line is delayed as if one had been drawn at that time. */
export function lineOn(io: Io, now: () => number = () => performance.now(), sinceMs = -Infinity): StatusLine {
  const { stderr } = io;
  let drawnMs = sinceMs;
  let drawn = false;
  if (!stderr.isTTY) return { draw: () => {}, erase: () => {} };
  return {
    draw(read) {
      if (now() - drawnMs < REDRAW_MS) return;
      drawnMs = now();
      drawn = true;
      stderr.write(`\r\x1b[K${read().slice(0, (stderr.columns || 80) - 1)}`);
    },
    erase() {
      if (drawn) eraseLine(io);
      drawn = false;
    },
  };
}

export interface StatusLine {
  /** Throttled; `read` is called only when the line is drawn. */
  draw(read: () => string): void;
  erase(): void;
}

/** Shows why a command is waiting: one line for each new reason, and its detail redrawn in place. */
export function waitingLines(io: Io): { say(text: string, detail: string | null): void; erase(): void } {
  const line = lineOn(io);
  let said = "";
  return {
    say(text, detail) {
      if (text !== said || detail === null) line.erase();
      if (text !== said) writeErr(io, `kv: ${oneLine(text)}\n`);
      said = text;
      if (detail !== null) line.draw(() => printableText(detail));
    },
    erase: line.erase,
  };
}

export function progressOn(io: Io, options: { label: string; unit: string; now?: () => number }): Progress {
  const now = options.now ?? (() => performance.now());
  const startMs = now();
  const line = lineOn(io, now, startMs);
  return {
    update: (read) => line.draw(() => progressLine({ ...options, ...read(), elapsedMs: now() - startMs })),
    end: line.erase,
  };
}

/** For example `imported 12000 records · 34% · 4000 records/s · 5.8 s left`. */
export function progressLine(state: ProgressState & { label: string; unit: string; elapsedMs: number }): string {
  const { label, unit, count, share, elapsedMs } = state;
  const rate = elapsedMs > 0 ? Math.round((count * 1_000) / elapsedMs) : 0;
  const parts = [`${label} ${count} ${unit}`];
  if (share !== null) parts.push(`${Math.floor(share * 100)}%`);
  parts.push(`${rate} ${unit}/s`);
  if (share !== null && share > 0) parts.push(`${formatDurationMs((elapsedMs * (1 - share)) / share)} left`);
  return parts.join(" · ");
}

export function eraseLine({ stderr }: Io): void {
  if (stderr.isTTY) stderr.write("\r\x1b[K");
}
