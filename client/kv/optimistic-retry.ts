/**
 * The retry loop of `Kv.update` and `Kv.transact`, with exponential backoff. No error is ever retried.
 *
 * Pauses are multiples of a *slot*, the usual duration of an attempt, because callers conflict if their attempts
 * overlap. The slot at most doubles from one attempt to the next, so one stalled attempt hardly changes it.
 */

import { aborted, pause, withAnySignal } from "../base/cancelling.ts";
import type { CallBudget } from "./call-budget.ts";

const FIRST_SLOT_MS_MAX = 250;
const PAUSE_SLOTS_MAX = 64;
export const PAUSE_MS_MAX = 20_000;

/**
 * Repeats `attempt` while it returns null, which means that it lost a conflict and wrote nothing.
 * @throws QuorateError TIMEOUT; ABORTED or CLOSED during a pause
 */
export async function retryOnConflict<R extends object>(
  budget: CallBudget,
  closing: AbortSignal,
  attempt: () => Promise<R | null>,
): Promise<R> {
  const { clock } = budget;
  for (let slotMsMax = FIRST_SLOT_MS_MAX; ;) {
    const begunAt = clock.monotonicMs();
    const result = await attempt();
    if (result !== null) return result;
    budget.conflicts++;
    const attemptMs = clock.monotonicMs() - begunAt;
    const slotMs = Math.min(attemptMs, slotMsMax);
    // A coarse clock can measure 0, which would never double.
    slotMsMax = 2 * Math.max(1, slotMs);
    const spareMs = Math.max(0, budget.leftMs - 2 * attemptMs) / 2;
    const windowMs = Math.min(slotMs * Math.min(PAUSE_SLOTS_MAX, 2 ** budget.conflicts), PAUSE_MS_MAX, spareMs);
    // Jitter keeps conflicting clients from retrying together.
    await sleep(budget, closing, clock.random() * windowMs);
    if (!budget.allowsWrite) throw budget.timedOut({ outcome: "not-executed" });
  }
}

async function sleep(budget: CallBudget, closing: AbortSignal, ms: number): Promise<void> {
  const { clock, signal } = budget;
  const begunAt = clock.monotonicMs();
  await withAnySignal([signal, closing], (either) => pause(clock, ms, either));
  budget.pausedMs += clock.monotonicMs() - begunAt;
  if (closing.aborted) throw closing.reason;
  if (signal?.aborted) throw aborted(signal);
}
