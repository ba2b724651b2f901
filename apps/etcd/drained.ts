/** Backpressure: waits until a stream can accept more data, or its client is gone. */
import type { Writable } from "node:stream";

export function drained(stream: Pick<Writable, "once" | "off">, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const ready = (): void => {
      stream.off("drain", ready);
      signal.removeEventListener("abort", ready);
      resolve();
    };
    stream.once("drain", ready);
    signal.addEventListener("abort", ready, { once: true });
  });
}
