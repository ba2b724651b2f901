/** A member whose address cannot be dialled counts as unreachable, so that the client continues with the others. */
import type { Channel, ChannelEvents } from "../base/ports.ts";

/** Returns a channel that closes asynchronously, like one whose connection was refused. */
export function failedChannel(events: ChannelEvents, reason: string): Channel {
  queueMicrotask(() => events.onClosed({ code: 0, reason }));
  return { queuedBytes: 0, send: () => undefined, close: () => undefined };
}
