/** The `Clock` of a real process. It works in Node and in browsers, so it has no node: imports. */
import type { Clock } from "./ports.ts";

const immediate = (globalThis as { setImmediate?: (run: () => void) => unknown }).setImmediate;

/**
 * The longest delay of a timer, about 24 days. A timer with a longer delay would run immediately, so longer delays are reduced to this
 * value.
 */
const DELAY_MS_MAX = 2 ** 31 - 1;

/**
 * Browsers have no `setImmediate`. So this process sends a message to itself. The message arrives in the next task, without the minimum
 * delay of 4 ms that `setTimeout` has.
 */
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
