/** Observes which replicas a test's watch chooses as its sender. */
import { onTestFinished, vi } from "vitest";
import { Watches } from "../../../../client/watch/watches.ts";

/** Returns a list that grows by the position of each new sender. */
export function recordSenders(onSender?: (position: number) => void): number[] {
  const senders: number[] = [];
  const { send } = Watches.prototype;
  const spy = vi.spyOn(Watches.prototype, "send").mockImplementation(function (this: Watches, request, to) {
    if (to.sender !== senders.at(-1)) {
      senders.push(to.sender);
      onSender?.(to.sender);
    }
    send.call(this, request, to);
  });
  onTestFinished(() => spy.mockRestore());
  return senders;
}
