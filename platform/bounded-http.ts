/**
 * Bounds what anonymous callers can make an HTTP server do. The server itself must limit its connections. Guarantees:
 * 1. A connection has one response in progress. Node.js alone would start on all pipelined requests at once.
 * 2. Responses are started in short time slices, in request order, so that the rest of the process keeps running.
 * 3. Memory for unsent responses is bounded: the connections with the oldest ones are closed.
 * 4. A request body is bounded in bytes and in chunks.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { concat, EMPTY } from "../protocol/base/bytes.ts";

const PIPELINED_MAX = 32;
/** Even a chunk of one byte costs a callback and a buffer object, so a limit on bytes is not enough. */
const BODY_CHUNKS_MAX = 256;

export interface HttpBounds {
  /** How long responses are started in one iteration of the event loop. With 0, only one is. */
  readonly sliceMs: number;
  /** A larger body counts as empty. */
  readonly bodyBytesMax: number;
  readonly unsentBytesMax: number;
}

/** Must have ended the response when it returns or resolves, and must not fail. */
type Respond = (request: IncomingMessage, response: ServerResponse, body: Uint8Array) => void | Promise<void>;

export function boundRequests(bounds: HttpBounds, respond: Respond): RequestListener {
  const schedule = createScheduler(bounds.sliceMs);
  const countUnsent = boundUnsent(bounds.unsentBytesMax);
  const pipelined = new WeakMap<Socket, number>();

  const enqueue = (request: IncomingMessage, response: ServerResponse, body: Uint8Array): void => {
    const { socket } = request;
    const run = async (): Promise<void> => {
      await respond(request, response, body);
      countUnsent(socket, response);
    };
    if (response.socket !== null) {
      schedule({ socket, run });
      return;
    }
    // A pipelined response gets the socket when the previous one has been sent.
    const waiting = (pipelined.get(socket) ?? 0) + 1;
    pipelined.set(socket, waiting);
    response.once("socket", () => {
      pipelined.set(socket, (pipelined.get(socket) ?? 1) - 1);
      schedule({ socket, run });
    });
    if (waiting > PIPELINED_MAX) socket.destroy();
  };
  return (request, response) => readBody(request, bounds.bodyBytesMax, (body) => enqueue(request, response, body));
}

function readBody(request: IncomingMessage, bytesMax: number, then: (body: Uint8Array) => void): void {
  const kept: Uint8Array[] = [];
  let bytes = 0;
  let chunks = 0;
  request.on("data", (chunk: Uint8Array) => {
    bytes += chunk.length;
    if (++chunks > BODY_CHUNKS_MAX) request.socket.destroy();
    else if (bytes <= bytesMax) kept.push(chunk);
  });
  request.on("end", () => {
    // The request may now wait, and must not hold on to its chunks meanwhile.
    const parts = kept.splice(0);
    then(bytes > 0 && bytes <= bytesMax ? concat(parts) : EMPTY);
  });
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
