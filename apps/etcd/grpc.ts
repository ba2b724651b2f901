/** Serves the calls of services.ts as gRPC. Other streams of the same HTTP/2 connection may carry JSON. */
import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import type { Type } from "protobufjs";
import type { Clock, Scheduled } from "../../client/base/ports.ts";
import { REQUEST_BYTES_MAX } from "../../protocol/base/limits.ts";
import { addressOf, type Call, drained, startDeadline, timeoutMsOf } from "./calls.ts";
import { partsOf } from "./encoded-entries.ts";
import { clientGone, deadlineExceeded, EtcdError, etcdErrorOf, status } from "./errors.ts";
import { ENCODINGS, FrameReader, frameOf } from "./grpc-frames.ts";
import { limitProtobufParts } from "./request-parts.ts";
import { type Route, type Routes, routeOf } from "./routes.ts";

const HEADERS = { ":status": 200, "content-type": "application/grpc", "grpc-accept-encoding": ENCODINGS.join() };

export function isGrpc(headers: IncomingHttpHeaders): boolean {
  return /^application\/grpc($|[+;])/.test(headers["content-type"] ?? "");
}

export function grpcListener(routes: Routes, listening: string, clock: Clock) {
  return (stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void => {
    const call = new GrpcCall(stream, headers, listening);
    call.serve(routes, clock).then(
      () => call.end(null),
      (error: unknown) => call.end(etcdErrorOf(error)),
    );
  };
}

class GrpcCall implements Call {
  readonly requiresLeader: boolean;
  readonly token: string | undefined;
  readonly #stream: ServerHttp2Stream;
  readonly #headers: IncomingHttpHeaders;
  readonly #listening: string;
  /** Created on demand, because most calls need no signal. */
  #over: AbortController | null = null;
  #deadline: Scheduled | null = null;
  #expiry: EtcdError | null = null;

  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, listening: string) {
    this.requiresLeader = headers.hasleader === "true";
    this.token = (headers.token ?? headers.authorization)?.toString();
    this.#stream = stream;
    this.#headers = headers;
    this.#listening = listening;
  }

  get signal(): AbortSignal {
    if (this.#over) return this.#over.signal;
    const over = new AbortController();
    if (this.#isOver) over.abort(this.#expiry ?? clientGone());
    else this.#stream.once("close", () => over.abort(clientGone()));
    this.#over = over;
    return over.signal;
  }

  get address(): string {
    return addressOf(this.#headers[":authority"], this.#listening);
  }

  get #isOver(): boolean {
    return this.#stream.destroyed || this.#stream.closed || this.#stream.writableEnded;
  }

  async serve(routes: Routes, clock: Clock): Promise<void> {
    const route = routeOf(routes, this.#headers[":path"] ?? "");
    const { handler, request } = route;
    const frames = new FrameReader(REQUEST_BYTES_MAX, this.#headers["grpc-encoding"]?.toString() || undefined);
    const timeoutMs = timeoutMsOf(this.#headers["grpc-timeout"], status.INTERNAL);
    if (timeoutMs !== null) this.#deadline = startDeadline(clock, timeoutMs, () => this.#expire());
    if (this.#expiry) return;
    if (!handler.streams) {
      const message = await this.#onlyMessage(frames);
      if (!this.#expiry) this.#write(route, await handler.answer(decoded(request, message), this));
      return;
    }
    const { signal, address, requiresLeader, token } = this;
    const send = async (answer: object): Promise<void> => {
      if (!this.#write(route, answer)) await drained(this.#stream, signal);
    };
    await handler.answer(this.#requests(request, frames), { signal, address, requiresLeader, token, send });
  }

  /** Answers at once, because a handler may ignore its signal. */
  #expire(): void {
    this.#expiry = deadlineExceeded();
    this.end(this.#expiry);
    this.#over?.abort(this.#expiry);
  }

  end(error: EtcdError | null): void {
    this.#deadline?.cancel();
    if (this.#isOver) return;
    const stream = this.#stream;
    const outcome = error
      ? { "grpc-status": error.code, "grpc-message": escaped(error.details) }
      : { "grpc-status": status.OK };
    const sendTrailers = (): void => {
      stream.sendTrailers(outcome);
      stopRequest(stream);
    };
    if (stream.headersSent) stream.once("wantTrailers", sendTrailers).end();
    else {
      stream.respond({ ...HEADERS, ...outcome }, { endStream: true });
      stopRequest(stream);
    }
    // Discard unread requests; otherwise the stream would never close.
    stream.removeAllListeners("readable").resume();
  }

  /** False if the caller should wait for the stream to drain. */
  #write({ response }: Route, answer: object): boolean {
    if (this.#isOver) return true;
    if (!this.#stream.headersSent) this.#stream.respond(HEADERS, { waitForTrailers: true });
    const [start, ...rest] = partsOf(response, answer);
    let hasRoom = this.#stream.write(frameOf(start, rest));
    for (const part of rest) hasRoom = this.#stream.write(part);
    return hasRoom;
  }

  #onlyMessage(frames: FrameReader): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const stream = this.#stream;
      const ended = (): void => reject(new EtcdError(status.INTERNAL, "grpc: the call has no request"));
      const take = (chunk: Buffer): void => {
        try {
          const [message] = frames.push(chunk);
          if (!message) return;
          resolve(message);
        } catch (error) {
          reject(error);
        }
        stream.off("data", take).off("end", ended).off("close", ended);
      };
      stream.on("data", take).on("end", ended).on("close", ended);
    });
  }

  async *#requests(type: Type, frames: FrameReader): AsyncGenerator<never> {
    // Without `destroyOnReturn: false`, no answer could be sent after the client's last request.
    for await (const chunk of this.#stream.iterator({ destroyOnReturn: false })) {
      for (const message of frames.push(chunk)) yield decoded(type, message);
    }
  }
}

/**
 * After the status, resets a stream on which the client is still sending, with NO_ERROR (RFC 9113, section 8.1). It
 * waits for the next pass of the event loop, in which Node.js sends trailers.
 */
function stopRequest(stream: ServerHttp2Stream): void {
  if (stream.readableEnded) return;
  setImmediate(() => {
    if (!stream.closed && !stream.state.remoteClose) stream.close();
  });
}

function decoded(type: Type, message: Buffer): never {
  try {
    limitProtobufParts(type, message);
    return type.decode(message) as never;
  } catch (error) {
    if (error instanceof EtcdError) throw error;
    throw new EtcdError(status.INTERNAL, `grpc: the request is not a valid ${type.name}: ${(error as Error).message}`);
  }
}

function escaped(text: string): string {
  return text.replace(/[^ -$&-~]+/g, (part) => Buffer.from(part).toString("hex").replace(/../g, "%$&"));
}
