/**
 * The `Clock` of a real process, in Node and in browsers, and the grace period after a late timer. A late timer shows
 * that the program was blocked: by a long computation, a debugger, or a suspended machine.
 */
import { startInBackground } from "./background.ts";
import type { Clock, Scheduled } from "./ports.ts";

const immediate = (globalThis as { setImmediate?: (run: () => void) => unknown }).setImmediate;

/** About 24 days. A timer with a longer delay would run at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/** Browsers lack `setImmediate`. A `MessageChannel` avoids the 4 ms delay of `setTimeout`. */
function deferByMessage(): (run: () => void) => void {
  // jsdom has no `MessageChannel`.
  if (typeof MessageChannel === "undefined") return (run) => void setTimeout(run);
  const waiting: (() => void)[] = [];
  let channel: InstanceType<typeof MessageChannel> | undefined;
  return (run) => {
    // Opened here, so that its listener has the context of the background.
    if (!channel) {
      channel = new MessageChannel();
      channel.port1.addEventListener("message", () => waiting.shift()?.());
      channel.port1.start();
    }
    waiting.push(run);
    channel.port2.postMessage(0);
  };
}

/** Its callbacks belong to no caller (background.ts). */
export function systemClock(): Clock {
  const defer = immediate ?? deferByMessage();
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    after(delayMs, run) {
      let cancelled = false;
      let timer: ReturnType<typeof setTimeout> | undefined;
      startInBackground(() => {
        if (cancelled) return;
        // Defer by one pass of the event loop: after a blocked event loop, timers fire before received answers are
        // read.
        timer = setTimeout(() => defer(() => cancelled || run()), Math.min(delayMs, DELAY_MS_MAX));
      });
      return {
        cancel() {
          cancelled = true;
          clearTimeout(timer);
        },
      };
    },
    turnEnd: (run) => startInBackground(() => defer(run)),
    random: () => Math.random(),
  };
}

const BLOCKED_MS_MIN = 250;
const GRACE_MS_MAX = 2_000;

/** Extra time after a late timer, because the program could not send or receive meanwhile. */
export function graceMs(lateMs: number): number {
  return lateMs < BLOCKED_MS_MIN ? 0 : Math.min(lateMs, GRACE_MS_MAX);
}

export function blockedText(lateMs: number): string {
  return `this program was suspended, or its event loop was blocked, for at least ${(lateMs / 1_000).toFixed(1)} s`;
}

/** Like `clock.after`, but adds one grace period if the timer fires late. */
export function afterAwake(clock: Clock, delayMs: number, run: () => void): Scheduled {
  const dueAt = clock.monotonicMs() + delayMs;
  let timer = clock.after(delayMs, () => {
    const moreMs = graceMs(clock.monotonicMs() - dueAt);
    if (moreMs > 0) timer = clock.after(moreMs, run);
    else run();
  });
  return { cancel: () => timer.cancel() };
}
