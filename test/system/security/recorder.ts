/**
 * Records everything that goes over the TCP connections that this process opens. Every connection is opened by one
 * process, so the recordings of all processes together cover the whole network.
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { openSync, writeSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";

/** Writes two files for each connection: N.sent and N.received. Returns the function that ends the recording. */
export function record(folder: string): () => void {
  let connections = 0;
  const onSocket = (message: unknown): void => {
    const { socket } = message as { socket: Socket };
    const name = join(folder, `${process.pid}-${connections++}`);
    const [sent, received] = [openSync(`${name}.sent`, "w"), openSync(`${name}.received`, "w")];
    socket.on("data", (chunk: Uint8Array) => writeSync(received, chunk));
    recordOnread(socket, (chunk) => writeSync(received, chunk));
    const write = socket.write.bind(socket) as (...all: unknown[]) => boolean;
    const recording = (chunk: Uint8Array | string, ...rest: unknown[]): boolean => {
      writeSync(sent, Buffer.from(chunk as string));
      return write(chunk, ...rest);
    };
    // Node.js puts its own function back when the socket connects. This setter ignores that.
    Object.defineProperty(socket, "write", { get: () => recording, set: () => {} });
  };
  subscribe("net.client.socket", onSocket);
  return () => void unsubscribe("net.client.socket", onSocket);
}

type Onread = (length: number, buffer: Uint8Array) => unknown;

/**
 * A socket with the option `onread` has no "data" events. Node.js keeps the callback of this option under a private
 * symbol.
 */
function recordOnread(socket: Socket, take: (chunk: Uint8Array) => void): void {
  const key = Object.getOwnPropertySymbols(socket).find(({ description }) => description === "kBufferCb");
  const fields = socket as unknown as Record<symbol, Onread | null>;
  const callback = key && fields[key];
  if (!callback) return;
  fields[key] = (length, buffer) => {
    take(buffer.subarray(0, length));
    return callback(length, buffer);
  };
}

/** Programs that get this file with `node --import` find the folder here. */
const { QUORATE_RECORDING } = process.env;
if (QUORATE_RECORDING !== undefined) record(QUORATE_RECORDING);
