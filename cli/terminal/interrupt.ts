/**
 * Signal handling for long-running commands, as in `kv-server` (server/process/stop-request.ts). SIGINT and SIGTERM
 * request a graceful stop, and a second one exits at once. SIGHUP stops the command only if its terminal was closed.
 * SIGUSR1 and SIGUSR2 are ignored.
 */
import { onAbort } from "../../client/base/cancelling.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { EXIT_AT_ONCE, terminalWatch } from "../../server/process/stop-request.ts";
import { noteInterruption } from "./exit.ts";

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP", "SIGUSR1", "SIGUSR2"] as const;

export interface Signals {
  /** Aborts with the name of the signal as its reason. */
  readonly asked: AbortSignal;
  /** While set, this handler receives all signals instead. */
  diverted: ((signal: NodeJS.Signals) => void) | null;
}

/** Returns null if `use` was interrupted and threw ABORTED. */
export async function interruptible<T>(use: (signals: Signals) => Promise<T>): Promise<T | null> {
  const stop = new AbortController();
  const signals: Signals = { asked: stop.signal, diverted: null };
  const terminalClosed = terminalWatch();
  const handlers = SIGNALS.map((signal) => {
    const handle = (): void => {
      const isPlea = signal === "SIGINT" || signal === "SIGTERM";
      const ends = isPlea || (signal === "SIGHUP" && terminalClosed());
      if (signals.diverted) signals.diverted(signal);
      else if (isPlea && stop.signal.aborted) process.exit(EXIT_AT_ONCE);
      else if (ends) {
        noteInterruption();
        stop.abort(signal);
      }
    };
    process.on(signal, handle);
    return () => process.off(signal, handle);
  });
  try {
    return await use(signals);
  } catch (error) {
    if (stop.signal.aborted && hasCode(error, "ABORTED")) return null;
    throw error;
  } finally {
    for (const remove of handlers) remove();
  }
}

export function whenAsked(asked: AbortSignal): Promise<void> {
  return new Promise((resolve) => void onAbort(asked, resolve));
}
