/** Virtual time for one kind of timer, in tests whose sockets stay real. */
import { onTestFinished, vi } from "vitest";

/** Call it before the timers are set. They then fire only through `vi.advanceTimersByTime`. */
export function fakeTimers(kind: "Interval" | "Timeout", ...clocks: "performance"[]): void {
  vi.useFakeTimers({ toFake: [`set${kind}`, `clear${kind}`, ...clocks], shouldClearNativeTimers: true });
  onTestFinished(() => void vi.useRealTimers());
}
