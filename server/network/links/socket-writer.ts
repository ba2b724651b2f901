/**
 * Writes frames to a socket in order, and keeps the memory of unsent ones close to their size (protocol section 2).
 *
 * A short frame is a slice of Node's buffer pool, and keeps the whole 8 KiB alive. If such frames waited in the
 * socket's own queue, a peer that stops reading could hold gigabytes before it reached the limit on queued bytes.
 */
import type { Writable } from "node:stream";
import { concat } from "../../../protocol/base/bytes.ts";

/** While the socket has this many unsent bytes, further frames wait in the backlog. */
const SOCKET_BYTES_MAX = 64 * 1024;
/** This many waiting parts are joined into one buffer. Flow control keeps most links below it, so they copy nothing. */
const LOOSE_PARTS_MAX = 256;

export class SocketWriter {
  readonly #socket: Writable;
  /** The backlog is `#joined`, followed by `#loose`. */
  readonly #joined: Uint8Array[] = [];
  readonly #loose: Uint8Array[] = [];
  #backlogBytes = 0;

  constructor(socket: Writable) {
    this.#socket = socket;
    socket.on("drain", () => this.#writeBacklog());
  }

  /** Bytes that the kernel has not accepted yet. */
  get unsentBytes(): number {
    return this.#socket.writableLength + this.#backlogBytes;
  }

  write(parts: readonly Uint8Array[]): void {
    // Without `writableNeedDrain`, no "drain" would follow, and the backlog would never be sent.
    const isFull = this.#socket.writableLength >= SOCKET_BYTES_MAX && this.#socket.writableNeedDrain;
    if (isFull || this.#backlogBytes > 0) this.#addToBacklog(parts);
    else this.#writeNow(parts);
  }

  #addToBacklog(parts: readonly Uint8Array[]): void {
    for (const part of parts) {
      this.#loose.push(part);
      this.#backlogBytes += part.length;
    }
    if (this.#loose.length >= LOOSE_PARTS_MAX) this.#joined.push(concat(this.#loose.splice(0)));
  }

  #writeBacklog(): void {
    this.#backlogBytes = 0;
    this.#writeNow([...this.#joined.splice(0), ...this.#loose.splice(0)]);
  }

  #writeNow(parts: readonly Uint8Array[]): void {
    if (parts.length > 1) this.#socket.cork();
    for (const part of parts) this.#socket.write(part);
    if (parts.length > 1) this.#socket.uncork();
  }
}
