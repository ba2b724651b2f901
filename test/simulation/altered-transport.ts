import type { Transport } from "../../client/base/ports.ts";
import type { Member } from "../../protocol/ordering/view.ts";

/** A transport on which each frame of the client is replaced, before it is encrypted, by those that `alter` returns. */
export function altered(
  transport: Transport,
  alter: (frame: Uint8Array, to: Member) => readonly Uint8Array[],
): Transport {
  return {
    open(member, events) {
      const channel = transport.open(member, events);
      return {
        send(frame) {
          for (const sent of alter(frame, member)) channel.send(sent);
        },
        get encrypted() {
          return channel.encrypted === true;
        },
        get encrypts() {
          return channel.encrypts === true;
        },
        get queuedBytes() {
          return channel.queuedBytes;
        },
        close: () => channel.close(),
      };
    },
  };
}
