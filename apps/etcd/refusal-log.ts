/**
 * Logs refusals whose cause the caller is not told. Callers cannot flood the log: it gets at most one line in
 * `EVERY_MS`.
 */

const EVERY_MS = 10_000;

export function refusalLog(warn: (text: string) => void, nowMs: () => number): (text: string) => void {
  let loggedMs = Number.NEGATIVE_INFINITY;
  let unlogged = 0;
  return (text) => {
    unlogged++;
    if (nowMs() < loggedMs + EVERY_MS) return;
    warn(unlogged > 1 ? `${text}, and ${unlogged - 1} others since the last message` : text);
    [loggedMs, unlogged] = [nowMs(), 0];
  };
}
