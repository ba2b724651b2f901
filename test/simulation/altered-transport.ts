import type { Transport } from "../../client/base/ports.ts";
import { encodeParts, PART, PartJoiner } from "../../protocol/gateway/large-requests.ts";
import type { Member } from "../../protocol/ordering/view.ts";

/** A transport on which each frame of the client is replaced, before it is encrypted, by those that `alter` returns. It sees parts joined. */
export function altered(
  transport: Transport,
  alter: (frame: Uint8Array, to: Member) => readonly Uint8Array[],
): Transport {
  return {
    open(member, events) {
      const channel = transport.open(member, events);
      const joiner = new PartJoiner();
      return {
        send(bytes) {
          const split = bytes[0] === PART;
          const frame = split ? joiner.add({ type: "PART", bytes: bytes.subarray(1) }) : bytes;
          if (typeof frame === "string") return;
          const frames = alter(frame, member);
          for (const sent of split ? frames.flatMap(encodeParts) : frames) channel.send(sent);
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
