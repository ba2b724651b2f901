/**
 * Bounds what anonymous callers can make an HTTP server do. The server itself must limit its connections. Guarantees:
 * 1. A connection has one response in progress. Node.js alone would start on all pipelined requests at once.
 * 2. Responses are started in short time slices, in request order, so that the rest of the process keeps running.
 * 3. Memory for unsent responses is bounded: the connections with the oldest ones are closed.
 * 4. Waiting requests are bounded in number, and their bodies in bytes and in chunks.
 */
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerOptions,
  type ServerResponse,
} from "node:http";
import type { Socket } from "node:net";
import { EMPTY } from "../protocol/base/bytes.ts";

const PIPELINED_MAX = 32;
/** How many chunks a connection may send between two responses, beyond one for each byte of the largest body. */
const EXTRA_CHUNKS_MAX = 256;

export interface HttpBounds {
  /** How long responses are started in one iteration of the event loop. With 0, only one is. */
  readonly sliceMs: number;
  /** A larger body counts as empty. */
  readonly bodyBytesMax: number;
  readonly unsentBytesMax: number;
  /** A connection may exceed `PIPELINED_MAX` while at most this many requests wait on all connections together. */
  readonly sharedPipelinedMax?: number;
}

/** Must have ended the response when it returns or resolves, and must not fail. */
type Respond = (request: IncomingMessage, response: ServerResponse, body: Uint8Array) => void | Promise<void>;

export function createBoundedServer(options: ServerOptions, bounds: HttpBounds, respond: Respond): Server {
  const listener = boundRequests(bounds, respond);
  // Node.js would itself answer a request with an unknown Expect header, outside all bounds. HTTP allows ignoring it.
  return createServer(options, listener).on("checkExpectation", listener);
}

function boundRequests(bounds: HttpBounds, respond: Respond): RequestListener {
  const schedule = createScheduler(bounds.sliceMs);
  const countUnsent = boundUnsent(bounds.unsentBytesMax);
  const countPipelined = boundPipelined(bounds.sharedPipelinedMax ?? 0);
  const chunksSinceResponse = new WeakMap<Socket, number>();

  // Every chunk costs time, also if its body is too large to be kept. Node.js may join those of the chunked encoding,
  // so there each byte counts as one.
  const countChunks = ({ socket, headers }: IncomingMessage, data: Uint8Array): void => {
    const added = headers["transfer-encoding"] === undefined ? 1 : data.length;
    const chunks = (chunksSinceResponse.get(socket) ?? 0) + added;
    chunksSinceResponse.set(socket, chunks);
    if (chunks > bounds.bodyBytesMax + EXTRA_CHUNKS_MAX) socket.destroy();
  };

  const enqueue = (request: IncomingMessage, response: ServerResponse, body: Uint8Array): void => {
    const { socket } = request;
    const run = async (): Promise<void> => {
      chunksSinceResponse.delete(socket);
      await respond(request, response, body);
      countUnsent(socket, response);
    };
    if (response.socket !== null) {
      schedule({ socket, run });
      return;
    }
    // A pipelined response gets the socket when the previous one has been sent.
    response.once("socket", () => schedule({ socket, run }));
    countPipelined(socket, response);
  };
  return (request, response) => {
    request.on("data", (data: Uint8Array) => countChunks(request, data));
    readBody(request, bounds.bodyBytesMax, (body) => enqueue(request, response, body));
  };
}

function readBody(request: IncomingMessage, bytesMax: number, then: (body: Uint8Array) => void): void {
  let kept: Uint8Array | undefined;
  let bytes = 0;
  request.on("data", (chunk: Uint8Array) => {
    bytes += chunk.length;
    if (bytes > bytesMax) return;
    // Copied, because a list of chunks could take a buffer object for each byte.
    kept ??= new Uint8Array(bytesMax);
    kept.set(chunk, bytes - chunk.length);
  });
  request.on("end", () => then(kept && bytes <= bytesMax ? kept.subarray(0, bytes) : EMPTY));
}

/** Call the returned function for each response that waits for an earlier one. */
function boundPipelined(sharedMax: number): (socket: Socket, response: ServerResponse) => void {
  const waiting = new WeakMap<Socket, number>();
  let total = 0;
  const add = (socket: Socket, count: number): number => {
    const own = (waiting.get(socket) ?? 0) + count;
    waiting.set(socket, own);
    total += count;
    return own;
  };
  return (socket, response) => {
    // The close may have been reported already, and nothing would then take this response off the total.
    if (socket.destroyed) return;
    if (!waiting.has(socket)) socket.once("close", () => add(socket, -(waiting.get(socket) ?? 0)));
    response.once("socket", () => {
      if (!socket.destroyed) add(socket, -1);
    });
    if (add(socket, 1) > PIPELINED_MAX && total > sharedMax) socket.destroy();
  };
}

interface Job {
  readonly socket: Socket;
  run(): Promise<void>;
}

/** Starts jobs in their order, for about `sliceMs` in each iteration of the event loop. */
function createScheduler(sliceMs: number): (job: Job) => void {
  const jobs: Job[] = [];
  const work = (): void => {
    const endMs = performance.now() + sliceMs;
    let done = 0;
    for (const { socket, run } of jobs) {
      done++;
      // Closed connections do not count towards the server's limit, so their jobs must not use up a slice.
      if (socket.destroyed) continue;
      void run();
      if (performance.now() >= endMs) break;
    }
    jobs.splice(0, done);
    if (jobs.length > 0) setImmediate(work);
  };
  return (job) => {
    if (jobs.push(job) === 1) setImmediate(work);
  };
}

/** Call the returned function after each response. */
function boundUnsent(bytesMax: number): (socket: Socket, response: ServerResponse) => void {
  const unsent = new Map<Socket, number>();
  let total = 0;
  const forget = (socket: Socket): void => {
    total -= unsent.get(socket) ?? 0;
    unsent.delete(socket);
  };
  return (socket, response) => {
    const bytes = socket.writableLength;
    if (bytes === 0 || socket.destroyed) return;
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
