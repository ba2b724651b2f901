import type { Transport } from "../../client/base/ports.ts";
import { encodeParts, PART, PartJoiner, UPLOAD } from "../../protocol/gateway/large-requests.ts";
import type { Member } from "../../protocol/ordering/view.ts";

/**
 * A transport on which each frame of the client is replaced, before it is encrypted, by those that `alter` returns. It
 * sees parts joined.
 */
export function altered(
  transport: Transport,
  alter: (frame: Uint8Array, to: Member) => readonly Uint8Array[],
): Transport {
  return intercepted(transport, (bytes, whole, member) => {
    const frames = whole ? alter(whole, member) : [];
    return bytes[0] === PART ? frames.flatMap(encodeParts) : frames;
  });
}

/** Like `altered`, but changes nothing, and holds no part back. */
export function observed(transport: Transport, onFrame: (frame: Uint8Array) => void): Transport {
  return intercepted(transport, (bytes, whole) => {
    if (whole) onFrame(whole);
    return [bytes];
  });
}

/** `whole` is null for a part that does not complete its frame. */
function intercepted(
  transport: Transport,
  replace: (bytes: Uint8Array, whole: Uint8Array | null, to: Member) => readonly Uint8Array[],
): Transport {
  return {
    open(member, events) {
      const channel = transport.open(member, events);
      let joiner = new PartJoiner();
      return {
        send(bytes) {
          if (bytes[0] === UPLOAD) joiner = new PartJoiner();
          const frame = bytes[0] === PART ? joiner.add({ type: "PART", bytes: bytes.subarray(1) }) : bytes;
          for (const sent of replace(bytes, typeof frame === "string" ? null : frame, member)) channel.send(sent);
        },
        get queuedBytes() {
          return channel.queuedBytes;
        },
        close: () => channel.close(),
      };
    },
  };
}
