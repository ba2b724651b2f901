/**
 * The HTTP/2 server. A client may cancel any number of calls without losing its connection.
 *
 * By default, Node.js closes a connection after 1,000 RST_STREAM frames, to defend public servers against rapid resets.
 * gRPC sends one for each cancelled call and expired deadline, and this server's clients are trusted anyway.
 */
import {
  constants,
  createServer,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { Clock } from "../../client/base/ports.ts";
import { awaitFirstCall } from "./first-call.ts";
import { FrameFilter } from "./frame-filter.ts";

type StreamListener = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

/** The start of the preface. All other connections use HTTP/1.1. */
const HTTP2_BEGINS = "PRI * HTTP/2";
const UNLIMITED = 2 ** 32 - 1;
/** Fits the largest request. HTTP/2's default window would allow only 64 KiB per round trip. */
const WINDOW_BYTES = 2 * 1024 * 1024;
const OPTIONS = {
  settings: { initialWindowSize: WINDOW_BYTES },
  // Without this, Node.js refuses further calls on a connection while 10 MB of responses are queued.
  maxSessionMemory: Number.MAX_SAFE_INTEGER,
  streamResetBurst: UNLIMITED,
  streamResetRate: UNLIMITED,
};
const [MAJOR = 0, MINOR = 0] = process.versions.node.split(".").map(Number);
const HAS_RESET_OPTIONS = MAJOR > 22 || (MAJOR === 22 && MINOR >= 10);

/** How long accepted calls may go on after GOAWAY. Watches never end, so they delay a stop by this much. */
const GRACE_MS = 1_000;

/** The open connections, for a graceful stop. */
export class Http2Sessions {
  readonly #open = new Set<ServerHttp2Session>();
  /** Set once the server stops. */
  #onAllClosed: (() => void) | null = null;

  add(session: ServerHttp2Session): void {
    this.#open.add(session);
    session.once("close", () => {
      this.#open.delete(session);
      if (this.#open.size === 0) this.#onAllClosed?.();
    });
    if (this.#onAllClosed) session.close();
  }

  /**
   * Sends GOAWAY, which tells clients what they may repeat elsewhere, and refuses further calls. The caller must then
   * destroy the remaining sockets. Resetting their streams instead would look like a cancellation, which ends a watch.
   */
  async close(clock: Clock): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = clock.after(GRACE_MS, resolve);
      this.#onAllClosed = () => {
        timer.cancel();
        resolve();
      };
      if (this.#open.size === 0) this.#onAllClosed();
      for (const session of this.#open) session.close();
    });
  }
}

/** Reads until the protocol is clear. `serve` gets the socket paused, with all bytes unread. */
export function detectHttp2(socket: Duplex, serve: (isHttp2: boolean) => void): void {
  let bytes = Buffer.alloc(0);
  const read = (chunk: Buffer): void => {
    bytes = Buffer.concat([bytes, chunk]);
    const begin = bytes.toString("latin1", 0, HTTP2_BEGINS.length);
    if (begin !== HTTP2_BEGINS && HTTP2_BEGINS.startsWith(begin)) return;
    socket.off("data", read).pause().unshift(bytes);
    serve(begin === HTTP2_BEGINS);
  };
  socket.on("data", read);
}

/** Serves one connection. The socket must be paused, with the client's preface unread. */
export function serveHttp2(socket: Socket, onStream: StreamListener, pingMs: number, sessions: Http2Sessions): void {
  const server = createServer(OPTIONS);
  server.on("stream", (stream: ServerHttp2Stream, headers) => {
    stream.on("error", () => undefined);
    onStream(stream, headers);
  });
  server.on("session", (session) => {
    session.setLocalWindowSize(2 * WINDOW_BYTES);
    const timer = setInterval(() => session.destroyed || session.ping(() => undefined), pingMs);
    session.once("close", () => clearInterval(timer));
    sessions.add(session);
  });
  const serve = (needsFilter: boolean): void =>
    void server.emit("connection", needsFilter ? filterFrames(socket, server) : socket);
  if (HAS_RESET_OPTIONS) awaitFirstCall(socket, serve);
  else serve(true);
}

/**
 * Repairs the client's `:authority`. Hides its resets from Node.js, whose limit may be fixed, and closes those streams
 * here.
 */
function filterFrames(socket: Socket, server: ReturnType<typeof createServer>): Duplex {
  const open = new Map<number, ServerHttp2Stream>();
  /** Streams that were reset before the server had read their headers. */
  const early = new Set<number>();
  let newest = 0;
  server.on("stream", (stream: ServerHttp2Stream) => {
    const id = stream.id ?? 0;
    newest = id;
    if (early.delete(id)) return cancel(stream);
    open.set(id, stream);
    stream.once("close", () => open.delete(id));
  });
  const filter = new FrameFilter((id) => {
    const stream = open.get(id);
    if (stream) cancel(stream);
    else if (id > newest) early.add(id);
  });
  const filtered = new Duplex({
    read: () => void socket.resume(),
    write: (chunk: Buffer, _, done) => void socket.write(chunk, done),
    writev: (all, done) => void socket.write(Buffer.concat(all.map(({ chunk }) => chunk)), done),
    final: (done) => void socket.end(done),
    destroy(error, done) {
      socket.destroy();
      done(error);
    },
  });
  socket.on("data", (chunk: Buffer) => {
    const kept = filter.push(chunk);
    if (kept.length > 0 && !filtered.push(kept)) socket.pause();
  });
  socket.once("close", () => filtered.destroy());
  return filtered;
}

/** Cancels and destroys the stream. `close` alone would wait until the client has read all responses. */
function cancel(stream: ServerHttp2Stream): void {
  stream.close(constants.NGHTTP2_CANCEL);
  stream.destroy();
}
