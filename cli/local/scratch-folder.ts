/** A temporary folder for one task. It is deleted afterwards, even after a signal or an early exit. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

export async function inScratchFolder<T>(
  parent: string,
  prefix: string,
  use: (folder: string) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(join(parent, prefix));
  // Retried, because unfinished writes may still create files there.
  const remove = (): void => rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  const stop = (signal: NodeJS.Signals): void => {
    remove();
    release();
    // Windows delivers SIGHUP when the console closes, but cannot send it.
    process.kill(process.pid, process.platform === "win32" ? "SIGTERM" : signal);
  };
  const release = (): void => {
    process.off("exit", remove);
    for (const signal of SIGNALS) process.off(signal, stop);
  };
  process.on("exit", remove);
  for (const signal of SIGNALS) process.on(signal, stop);
  try {
    return await use(folder);
  } finally {
    release();
    remove();
  }
}
