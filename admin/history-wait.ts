/** Lets a long job wait for room in the history. */
import { hasCode } from "../protocol/base/errors.ts";

const HISTORY_PAUSE_MS = 5_000;

/**
 * Pauses and returns true after HISTORY_FULL. It clears within minutes, and a restarted command would only fill the
 * history again.
 */
export async function awaitsHistory(error: unknown, onWait?: (why: string) => void): Promise<boolean> {
  if (!hasCode(error, "HISTORY_FULL")) return false;
  onWait?.(error.message);
  await new Promise((resolve) => setTimeout(resolve, HISTORY_PAUSE_MS));
  return true;
}
