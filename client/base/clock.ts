/** The `Clock` of a real process, in Node and in browsers. */
import type { Clock } from "./ports.ts";

const immediate = (globalThis as { setImmediate?: (run: () => void) => unknown }).setImmediate;

/** About 24 days. A timer with a longer delay would run at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/** Browsers have no `setImmediate`. A message to oneself arrives in the next task, without the 4 ms of `setTimeout`. */
function messageTurns(): (run: () => void) => void {
  const waiting: (() => void)[] = [];
  const channel = new MessageChannel();
  channel.port1.addEventListener("message", () => waiting.shift()?.());
  channel.port1.start();
  return (run) => {
    waiting.push(run);
    channel.port2.postMessage(0);
  };
}

export function systemClock(): Clock {
  const turnEnd = immediate ?? messageTurns();
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    after(delayMs, run) {
      let cancelled = false;
      // After a blocked event loop, timers come before the sockets are read. But an answer that has arrived must count.
      const timer = setTimeout(() => turnEnd(() => cancelled || run()), Math.min(delayMs, DELAY_MS_MAX));
      return {
        cancel() {
          cancelled = true;
          clearTimeout(timer);
        },
      };
    },
    turnEnd,
    random: () => Math.random(),
  };
}
