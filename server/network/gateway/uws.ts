/**
 * Loads uWebSockets.js where its binary runs, and declares the part of its interface that is used here. Every server listens with
 * `LIBUS_LISTEN_EXCLUSIVE_PORT`. Without this option, a second process could share the port and receive half of the connections.
 */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { type ListenOptions, listenError, listening } from "../base/listening.ts";

/** One WebSocket. Each ArrayBuffer that a handler receives is valid only until the handler returns. Copy the data to keep it. */
export interface UwsSocket<Data> {
  /**
   * Returns 1 if the message was sent, 0 if it was buffered, and 2 if it was dropped because more than `maxBackpressure` bytes are
   * buffered. Throws once the socket is closed.
   */
  send(message: Uint8Array, isBinary: boolean, compress: boolean): number;
  getBufferedAmount(): number;
  /**
   * Calls the given function, and sends all frames of this function in one write. If this write cannot send everything, up to 16 KiB stay
   * buffered. Only the result of the next `send` shows this.
   */
  cork(send: () => void): void;
  /** Sends a close frame after the buffered data. Calls the close handler immediately. */
  end(code: number, reason: string): void;
  getRemoteAddressAsText(): ArrayBuffer;
  getUserData(): Data;
}

export interface UwsResponse {
  writeStatus(status: string): UwsResponse;
  writeHeader(name: string, value: string): UwsResponse;
  end(body?: string | Uint8Array, closeConnection?: boolean): UwsResponse;
  upgrade<Data>(data: Data, key: string, protocol: string, extensions: string, context: unknown): void;
  /** Closes the connection immediately. */
  close(): UwsResponse;
}

export interface UwsRequest {
  getHeader(lowerCaseName: string): string;
}

export interface UwsBehavior<Data> {
  readonly maxPayloadLength: number;
  readonly maxBackpressure: number;
  readonly idleTimeout: number;
  readonly sendPingsAutomatically: boolean;
  readonly compression: number;
  upgrade(response: UwsResponse, request: UwsRequest, context: unknown): void;
  open(socket: UwsSocket<Data>): void;
  message(socket: UwsSocket<Data>, message: ArrayBuffer, isBinary: boolean): void;
  drain(socket: UwsSocket<Data>): void;
  close(socket: UwsSocket<Data>, code: number, reason: ArrayBuffer): void;
}

export interface UwsApp {
  any(pattern: string, handler: (response: UwsResponse, request: UwsRequest) => void): UwsApp;
  ws<Data>(pattern: string, behavior: UwsBehavior<Data>): UwsApp;
  /** `change` is 1 when a connection opens and -1 when it closes. If a connection became a WebSocket, there is no call when it closes. */
  filter(seen: (response: UwsResponse, change: number) => void): UwsApp;
  listen(host: string, port: number, options: number, listening: (socket: object | false) => void): UwsApp;
  /** Closes the listening socket and every connection immediately. */
  close(): UwsApp;
}

export interface Uws {
  App(): UwsApp;
  us_socket_local_port(socket: unknown): number;
  us_listen_socket_close(socket: unknown): void;
  readonly LIBUS_LISTEN_EXCLUSIVE_PORT: number;
  readonly DISABLED: number;
}

/** The server library for the gateway. "auto" uses uWebSockets.js where its binary loads. */
export type Implementation = "uws" | "ws" | "auto";

/**
 * Returns the path of the uWebSockets.js binary in a package for servers. Such a package contains the binary for each version of Node.js in
 * `dist` (build/pack-server.ts).
 */
function packedBinary(): string {
  const { platform, arch, versions } = process;
  return fileURLToPath(new URL(`../../../uws/uws_${platform}_${arch}_${versions.modules}.node`, import.meta.url));
}

/**
 * Loads the binary that is packed with this program. If there is none, loads the installed package uWebSockets.js. @throws Error when
 * neither runs here
 */
export async function loadUws(): Promise<Uws> {
  const packed = packedBinary();
  return createRequire(packed)(existsSync(packed) ? packed : "uWebSockets.js") as Uws;
}

/** Returns in one line why "auto" uses the fallback (ws and node:http) on this machine. Returns null if uWebSockets.js runs here. */
export async function whyNoUws(): Promise<string | null> {
  try {
    await loadUws();
    return null;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "MODULE_NOT_FOUND") return "it is not installed";
    const lines = String(error instanceof Error ? error.message : error).split("\n");
    // The error message of uWebSockets.js begins with the supported platforms. Its last line names the problem.
    return lines.findLast((line) => line.trim() !== "")?.trim() ?? "unknown";
  }
}

/**
 * Returns the library, or null if the caller must use the fallback. @throws Error if `implementation` is "uws" and the library cannot be
 * loaded
 */
export async function uwsFor(implementation: Implementation): Promise<Uws | null> {
  if (implementation === "ws") return null;
  try {
    return await loadUws();
  } catch (error) {
    if (implementation === "uws") throw error;
    return null;
  }
}

export interface UwsListener {
  readonly port: number;
  /** Accepts no more connections. Open ones stay open. */
  stop(): void;
}

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export async function listenUws(uws: Uws, app: UwsApp, options: ListenOptions): Promise<UwsListener> {
  const { host, port } = options.listen;
  const token = listenToken(app, { host, port, flags: uws.LIBUS_LISTEN_EXCLUSIVE_PORT });
  if (token === null) throw await whyNot(options);
  let open = true;
  return {
    port: uws.us_socket_local_port(token),
    stop() {
      if (open) uws.us_listen_socket_close(token);
      open = false;
    },
  };
}

/**
 * Closes every new connection while `max` connections are open, and calls `turnedAway`. The caller must call the returned function when a
 * WebSocket is closed, because uWebSockets.js does not report this to the function in `filter`.
 */
export function boundConnections(app: UwsApp, max: number, turnedAway: () => void): () => void {
  let open = 0;
  const seen = (response: UwsResponse, change: number): void => {
    open += change;
    if (change < 0 || open <= max) return;
    response.close();
    turnedAway();
  };
  app.filter(seen);
  return () => {
    open--;
  };
}

/** Returns the listening socket, or null if listening failed. uWebSockets.js calls back immediately and gives no reason for a failure. */
function listenToken(app: UwsApp, at: { host: string; port: number; flags: number }): object | null {
  let token: object | null = null;
  app.listen(at.host, at.port, at.flags, (socket) => {
    if (socket !== false) token = socket;
  });
  return token;
}

/**
 * Returns the reason why the server cannot listen at this address. To find the reason, this function tries to listen there with node:net.
 */
async function whyNot(options: ListenOptions): Promise<unknown> {
  const probe = createServer();
  try {
    await listening(probe, options);
    return listenError({ ...options, cause: { code: "EADDRINUSE" } });
  } catch (error) {
    return error;
  } finally {
    probe.close();
  }
}
