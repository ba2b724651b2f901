/**
 * An HTTP server for anonymous readers. Guarantees:
 * 1. Responses are built in short time slices, in request order, so readers cannot starve the rest of the process.
 * 2. Memory for unsent responses is bounded: the connections with the oldest ones are closed.
 * 3. Connections, their idle time, and the request size are bounded.
 */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { limitConnections } from "../../platform/connection-alarm.ts";

export interface Answer {
  readonly status: number;
  readonly type: string;
  /** How long caches may keep the response; 0 means no-store. */
  readonly keepSeconds: number;
  readonly body: Uint8Array;
}

export interface PublicServer {
  readonly url: string;
  close(): Promise<void>;
}

export interface PublicOptions {
  readonly host: string;
  readonly port: number;
  /** `target` is the path with its query. */
  answer(target: string): Answer;
  /** Receives exceptions from `answer`, and errors of the listening socket. */
  onError(error: unknown): void;
  warn(text: string): void;
  readonly unsentBytesMax?: number;
}

const CONNECTIONS_MAX = 10_000;
/** The request size limit: enough for two percent-encoded keys of 4 KiB, and the headers. */
const REQUEST_BYTES_MAX = 32 * 1024;
const REQUEST_MS_MAX = 10_000;
/** Idle timeout between requests, and for a stalled response. */
const IDLE_MS_MAX = 30_000;
const PIPELINED_MAX = 32;
const UNSENT_BYTES_MAX = 128 * 1024 * 1024;
const SLICE_MS = 10;

const METHODS = "GET, HEAD, OPTIONS";
const ALWAYS = [
  ["Access-Control-Allow-Origin", "*"],
  ["X-Content-Type-Options", "nosniff"],
].flat();
const PREFLIGHT = [
  ["Allow", METHODS],
  ["Access-Control-Allow-Methods", METHODS],
  ["Access-Control-Allow-Headers", "*"],
  ["Access-Control-Max-Age", "86400"],
].flat();

export const TEXT = "text/plain; charset=utf-8";

export function refusal(status: number, why: string): Answer {
  return { status, type: TEXT, keepSeconds: 0, body: Buffer.from(`${why}\n`) };
}

/** @throws the error of `listen` */
export async function servePublic(options: PublicOptions): Promise<PublicServer> {
  const { host, port, answer, onError, unsentBytesMax = UNSENT_BYTES_MAX } = options;
  const inTurn = slices();
  const count = unsentBound(unsentBytesMax);
  const pipelined = new WeakMap<Socket, number>();

  const answerTo = ({ method, url = "" }: IncomingMessage): Answer => {
    if (method !== "GET" && method !== "HEAD") return refusal(405, `a mirror is read-only: use ${METHODS}`);
    try {
      return answer(url);
    } catch (error) {
      onError(error);
      return refusal(500, "internal error; see the mirror's log");
    }
  };
  const respond = (request: IncomingMessage, response: ServerResponse): void => {
    if (request.socket.destroyed) return;
    if (request.method === "OPTIONS") {
      response.writeHead(204, [...ALWAYS, ...PREFLIGHT]).end();
      return;
    }
    const { status, type, keepSeconds, body } = answerTo(request);
    const caching = keepSeconds > 0 ? `public, max-age=${keepSeconds}` : "no-store";
    const headers = ["Content-Type", type, "Content-Length", `${body.length}`, "Cache-Control", caching, ...ALWAYS];
    response.writeHead(status, status === 405 ? [...headers, "Allow", METHODS] : headers).end(body);
    count(request.socket, response);
  };

  const limits = {
    maxHeaderSize: REQUEST_BYTES_MAX,
    headersTimeout: REQUEST_MS_MAX,
    requestTimeout: REQUEST_MS_MAX,
    connectionsCheckingInterval: REQUEST_MS_MAX / 2,
    keepAliveTimeout: IDLE_MS_MAX,
  };
  const server = createServer(limits, (request, response) => {
    const run = (): void => inTurn(() => respond(request, response));
    if (response.socket !== null) return run();
    // A pipelined request waits for the previous response, so a connection buffers only one at a time.
    const { socket } = request;
    const waiting = (pipelined.get(socket) ?? 0) + 1;
    if (waiting > PIPELINED_MAX) return void socket.destroy();
    pipelined.set(socket, waiting);
    response.once("socket", () => {
      pipelined.set(socket, (pipelined.get(socket) ?? 1) - 1);
      queueMicrotask(run);
    });
  });
  limitConnections(server, options.warn, CONNECTIONS_MAX);
  server.timeout = IDLE_MS_MAX;
  await once(server.listen({ host, port, exclusive: true }), "listening");
  server.on("error", onError);
  return {
    url: `http://${host.includes(":") ? `[${host}]` : host}:${(server.address() as AddressInfo).port}/`,
    async close() {
      const closed = once(server.close(), "close");
      server.closeAllConnections();
      await closed;
    },
  };
}

/** Runs jobs in their order, for about `SLICE_MS` in each turn of the event loop. */
function slices(): (job: () => void) => void {
  const jobs: (() => void)[] = [];
  const work = (): void => {
    const end = performance.now() + SLICE_MS;
    let done = 0;
    do jobs[done++]?.();
    while (done < jobs.length && performance.now() < end);
    jobs.splice(0, done);
    if (jobs.length > 0) setImmediate(work);
  };
  return (job) => {
    if (jobs.push(job) === 1) setImmediate(work);
  };
}

/** Bounds unsent bytes. Call the returned function after each response. */
function unsentBound(bytesMax: number): (socket: Socket, response: ServerResponse) => void {
  const unsent = new Map<Socket, number>();
  let total = 0;
  const forget = (socket: Socket): void => {
    total -= unsent.get(socket) ?? 0;
    unsent.delete(socket);
  };
  return (socket, response) => {
    const bytes = socket.writableLength;
    if (bytes === 0) return;
    forget(socket);
    unsent.set(socket, bytes);
    total += bytes;
    response.once("close", () => forget(socket));
    for (const oldest of unsent.keys()) {
      if (total <= bytesMax) return;
      forget(oldest);
      oldest.destroy();
    }
  };
}
