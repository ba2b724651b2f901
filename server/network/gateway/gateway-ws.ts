/**
 * A WebSocket server (carrier.ts) on ws and node:http. It bounds what the sessions cannot see: unfinished messages,
 * fragments, pings and pongs, and whatever arrives after a connection's end.
 */

import { createServer, type IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { type WebSocket, WebSocketServer } from "ws";
import { shouldUpgradeCallback } from "../../../platform/websocket-upgrade.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { listening } from "../base/listening.ts";
import type { Carrier, GatewayServer, GatewayServerOptions, Receiver } from "./carrier.ts";
import type { Pem } from "./certificate.ts";
import { LingerBudget } from "./linger-budget.ts";
import { acceptTls } from "./tls-detection.ts";
import { type Holder, heldBytes, STRANGERS_UNFINISHED_BYTES_MAX, UnfinishedMessages } from "./unfinished-messages.ts";

const SEND = { binary: true, compress: false, fin: true } as const;
/** How long clients have to read the close frame before their connections are cut. */
const GOODBYE_MS = 100;
const IDLE_CHECKS = 6;
/** Larger frames are not joined, because the copy would cost more than it saves. */
const JOINED_BYTES_MAX = 16 * 1024;
/**
 * The first byte of a final, binary frame, and the largest length that fits into the second (RFC 6455, section 5.2).
 */
const FINAL_BINARY = 0x82;
const SHORT_BYTES_MAX = 125;
const HEADER_BYTES_MAX = 4;
/** What Go's gorilla/websocket sends by default. Chromium's fragments are larger. */
const FRAGMENT_BYTES = 4 * 1024;
/**
 * Enough for the largest message and an empty last fragment. Each takes heap and time, even if it has one byte.
 */
export const FRAGMENTS_MAX: number = Math.ceil(CLIENT_FRAME_BYTES_MAX / FRAGMENT_BYTES) + 1;
/** Pings and pongs between two checks for idle connections. */
const CONTROL_FRAMES_MAX = 64;

/**
 * Joins frames with their WebSocket headers. `ws` would write each header separately, which adds a tenth to the cost of
 * a read.
 */
function joined(frames: readonly Uint8Array[]): Uint8Array {
  let bytes = 0;
  for (const { length } of frames) bytes += length + (length > SHORT_BYTES_MAX ? HEADER_BYTES_MAX : 2);
  const out = Buffer.allocUnsafe(bytes);
  let at = 0;
  for (const frame of frames) {
    out[at++] = FINAL_BINARY;
    out[at++] = Math.min(frame.length, SHORT_BYTES_MAX + 1);
    if (frame.length > SHORT_BYTES_MAX) at = out.writeUInt16BE(frame.length, at);
    out.set(frame, at);
    at += frame.length;
  }
  return out;
}

class WsCarrier implements Carrier {
  readonly remote: string;
  /** The socket's byte count at the last check, and the number of consecutive checks without new bytes. */
  readBytes = 0;
  silentChecks = 0;
  controlFrames = 0;
  readonly stream: Socket;
  readonly socket: WebSocket;
  readonly #queueBytesMax: number;
  readonly #linger: LingerBudget;
  /** Frames for the next write, which is delayed while `#holding` is above 0. */
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  #holding = 0;

  constructor(socket: WebSocket, options: { stream: Socket; queueBytesMax: number; linger: LingerBudget }) {
    this.#linger = options.linger;
    this.socket = socket;
    this.stream = options.stream;
    this.remote = options.stream.remoteAddress ?? "unknown";
    this.#queueBytesMax = options.queueBytesMax;
    // As in uWebSockets.js, the immediate answers to the frames of one read are sent in one write.
    this.stream.prependListener("data", () => this.#holding++).on("data", () => this.#release());
  }

  get queuedBytes(): number {
    return this.stream.writableLength;
  }

  send(frame: Uint8Array): boolean {
    if (this.#heldBytes + frame.length > JOINED_BYTES_MAX) this.#write();
    const waiting = this.queuedBytes;
    if (waiting > 0 && waiting + this.#heldBytes + frame.length > this.#queueBytesMax) return false;
    if (frame.length > JOINED_BYTES_MAX) {
      this.socket.send(frame, SEND);
      return true;
    }
    this.#held.push(frame);
    this.#heldBytes += frame.length;
    if (this.#holding === 0) this.#write();
    return true;
  }

  readonly together = (send: () => void): void => {
    this.#holding++;
    try {
      send();
    } finally {
      this.#release();
    }
  };

  #release(): void {
    if (--this.#holding === 0) this.#write();
  }

  /** Without compression, `ws` writes at once too, so the order of frames is kept. */
  #write(): void {
    const frames = this.#held;
    if (frames.length === 0) return;
    this.#held = [];
    this.#heldBytes = 0;
    if (this.socket.readyState === this.socket.OPEN) this.stream.write(joined(frames));
  }

  end(code: number, reason: string): void {
    this.#write();
    if (this.#linger.admit(this.queuedBytes)) {
      this.socket.close(code, reason);
      // `ws` would parse all that arrives until the client closes too. A reset could lose the close frame.
      this.stream.removeAllListeners("data").resume().end();
    } else this.socket.terminate();
  }
}

/** Passes a connection's messages to its session, and charges what is not a whole message until the socket closes. */
function receive(
  carrier: WsCarrier,
  session: Receiver,
  budgets: Record<"strangers" | "clients", UnfinishedMessages>,
): void {
  const { socket, stream } = carrier;
  let budget: UnfinishedMessages | null = null;
  const cut = (fault: string): void => {
    session.gone(fault);
    socket.terminate();
  };
  const holder: Holder = {
    // A stranger's account is only a claim.
    get account() {
      return session.authenticated ? session.account : "";
    },
    evict: () => cut("TOO_SLOW"),
  };
  const release = (): void => {
    budget?.release(holder);
    budget = null;
  };
  const control = (): void => {
    if (++carrier.controlFrames > CONTROL_FRAMES_MAX) cut("FLOOD");
  };
  socket.on("ping", control).on("pong", control).on("close", release);
  socket.on("message", (data: Buffer, isBinary: boolean) => {
    // The next message is a new one, and so the last to be evicted for its age.
    release();
    session.received(data, isBinary);
  });
  // Runs after `ws` has parsed the read, also if the read ended the connection.
  stream.on("data", () => {
    const bytes = heldBytes(socket);
    if (bytes === 0) return release();
    const due = session.authenticated ? budgets.clients : budgets.strangers;
    if (due !== budget) release();
    budget = due;
    due.hold(holder, bytes);
  });
}

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export async function openWsGateway(
  options: GatewayServerOptions & {
    /** Makes the port accept TLS, too. Returns the current certificate, or null. */
    readonly tls?: (() => Pem | null) | undefined;
  },
): Promise<GatewayServer> {
  const { sessions } = options;
  const { limits } = sessions;
  const carriers = new Set<WsCarrier>();
  const linger = new LingerBudget();
  const budgets = {
    strangers: new UnfinishedMessages(STRANGERS_UNFINISHED_BYTES_MAX),
    clients: new UnfinishedMessages(limits.queuesBytesMax),
  };
  const server = createServer({
    shouldUpgradeCallback,
    headersTimeout: limits.handshakeMs,
    requestTimeout: limits.handshakeMs,
    connectionsCheckingInterval: Math.ceil(limits.handshakeMs / 10),
  });
  server.maxConnections = options.socketsMax;
  server.on("drop", () => sessions.full());
  server.on("request", (_request, response) => {
    response.writeHead(426, { Upgrade: "websocket", Connection: "close" }).end("WebSocket only\n");
  });
  const webSockets = new WebSocketServer({
    noServer: true,
    maxPayload: limits.frameBytesMax,
    maxFragments: FRAGMENTS_MAX,
    perMessageDeflate: false,
    clientTracking: false,
    skipUTF8Validation: true,
  });
  const accept = (socket: WebSocket, request: IncomingMessage): void => {
    const carrier = new WsCarrier(socket, { stream: request.socket, queueBytesMax: limits.queueBytesMax, linger });
    carriers.add(carrier);
    const session = sessions.open(carrier);
    receive(carrier, session, budgets);
    socket.on("error", (error: Error & { code?: string }) => session.gone(faultOf(error.code)));
    socket.on("close", () => {
      carriers.delete(carrier);
      session.gone(null);
    });
  };
  const { tls: pemOf } = options;
  const closeSilent = pemOf && acceptTls(server, { pemOf, firstByteMs: limits.handshakeMs });
  server.on("upgrade", (request, socket, head) => webSockets.handleUpgrade(request, socket, head, accept));
  const port = await listening(server, options);
  // The server keeps running if it cannot accept a connection (too many open files).
  server.on("error", () => sessions.fault("ACCEPT_FAILED", "unknown"));
  const watch = setInterval(() => dropIdle(carriers), limits.idleMs / IDLE_CHECKS);
  return {
    port,
    async close() {
      clearInterval(watch);
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      sessions.close();
      const cut = setTimeout(() => {
        for (const carrier of carriers) carrier.socket.terminate();
        server.closeAllConnections();
        closeSilent?.();
      }, GOODBYE_MS);
      await closed;
      clearTimeout(cut);
    },
  };
}

/**
 * Pings a client after half of `idleMs` of silence, and disconnects it after `idleMs`. Partial frames count as
 * activity.
 */
function dropIdle(carriers: ReadonlySet<WsCarrier>): void {
  for (const carrier of carriers) {
    const { bytesRead } = carrier.stream;
    carrier.silentChecks = bytesRead === carrier.readBytes ? carrier.silentChecks + 1 : 0;
    carrier.readBytes = bytesRead;
    carrier.controlFrames = 0;
    if (carrier.silentChecks === IDLE_CHECKS / 2) carrier.socket.ping();
    else if (carrier.silentChecks >= IDLE_CHECKS) carrier.socket.terminate();
  }
}

function faultOf(code: string | undefined): string | null {
  if (code === "WS_ERR_UNSUPPORTED_MESSAGE_LENGTH") return "FRAME_TOO_LARGE";
  return code?.startsWith("WS_ERR_") ? "WEBSOCKET_PROTOCOL" : null;
}
