/**
 * Lets an HTTP server accept connections with and without TLS on one port, with the same time limits. TLS begins with
 * the byte 22, and HTTP with a letter.
 */
import type { Server } from "node:http";
import type { Socket } from "node:net";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import type { Pem } from "./certificate.ts";

const TLS_HANDSHAKE = 22;

/**
 * Call before `server` listens. Closes TLS connections while `pemOf` returns null, and any connection that sends
 * nothing within `firstByteMs`. The returned function closes the connections that have sent nothing yet.
 */
export function acceptTls(
  server: Server,
  { pemOf, firstByteMs }: { pemOf: () => Pem | null; firstByteMs: number },
): () => void {
  const [serve] = server.listeners("connection") as [(socket: Socket) => void];
  const silent = new Set<Socket>();
  let last: { readonly pem: Pem; readonly context: SecureContext } | null = null;
  const contextOf = (): SecureContext | null => {
    const pem = pemOf();
    if (pem !== (last?.pem ?? null)) last = pem && { pem, context: createSecureContext(pem) };
    return last?.context ?? null;
  };
  const begin = (socket: Socket, first: number): void => {
    if (first !== TLS_HANDSHAKE) {
      serve.call(server, socket);
      return;
    }
    const secureContext = contextOf();
    if (secureContext) serve.call(server, new TLSSocket(socket, { isServer: true, secureContext }));
    else socket.destroy();
  };
  server.off("connection", serve);
  server.on("connection", (socket: Socket) => {
    // A "close" event follows each error.
    const ignore = (): void => undefined;
    const giveUp = (): void => void socket.destroy();
    const detect = (): void => {
      const bytes = socket.read(1) as Buffer | null;
      if (!bytes) return;
      socket.off("readable", detect).off("timeout", giveUp).off("end", giveUp).setTimeout(0);
      silent.delete(socket);
      socket.unshift(bytes);
      begin(socket, bytes[0] as number);
    };
    silent.add(socket);
    socket.on("close", () => silent.delete(socket)).on("error", ignore);
    socket.on("readable", detect).on("timeout", giveUp).on("end", giveUp).setTimeout(firstByteMs);
  });
  return () => {
    for (const socket of silent) socket.destroy();
  };
}
