/**
 * Reads a connection up to its first call, to learn whether it needs the `FrameFilter`, which costs CPU time (decision
 * 108).
 *
 * gRPC clients send no call before the server's SETTINGS, so this sends an empty one. Node.js never sees its
 * acknowledgement.
 */
import type { Socket } from "node:net";
import { HEADER_BYTES, HEADERS, PREFACE_BYTES, repairHeaders } from "./frame-filter.ts";

const SETTINGS = 4;
const ACK = 1;
const EMPTY_SETTINGS = Buffer.from([0, 0, 0, SETTINGS, 0, 0, 0, 0, 0]);
/** A client that makes no call may be waiting for the answer to its own SETTINGS or PING. */
const SILENCE_MS = 100;
/** Flow control allows a client 64 KiB of data meanwhile; the rest is for the headers of many calls. */
const READ_BYTES_MAX = 1024 * 1024;

/** `serve` gets the socket paused, with all other bytes unread. It is not called if the client never acknowledges. */
export function awaitFirstCall(socket: Socket, serve: (needsFilter: boolean) => void, silenceMs = SILENCE_MS): void {
  let bytes = Buffer.alloc(0);
  let at = PREFACE_BYTES;
  let needsFilter: boolean | undefined;
  /** Runs from the acknowledgement on. */
  let timer: NodeJS.Timeout | undefined;
  const finish = (): void => {
    clearTimeout(timer);
    if (socket.destroyed) return;
    socket.off("data", read).pause().unshift(bytes);
    serve(needsFilter ?? true);
  };
  const read = (chunk: Buffer): void => {
    bytes = Buffer.concat([bytes, chunk]);
    while (at + HEADER_BYTES <= bytes.length) {
      const end = at + HEADER_BYTES + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      if (bytes[at + 3] === HEADERS) needsFilter ??= repairHeaders(bytes.subarray(at, end)) !== null;
      if (!timer && bytes[at + 3] === SETTINGS && bytes.readUInt8(at + 4) & ACK) {
        bytes = Buffer.concat([bytes.subarray(0, at), bytes.subarray(end)]);
        timer = setTimeout(finish, silenceMs);
      } else at = end;
    }
    if (timer && needsFilter !== undefined) finish();
    else if (bytes.length > READ_BYTES_MAX) socket.destroy();
  };
  socket.write(EMPTY_SETTINGS);
  socket.on("data", read).resume();
}
