/**
 * An HTTP server for anonymous readers. It limits connections, their idle time and the request size; bounded-http.ts
 * limits the work and memory for responses.
 */
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { createBoundedServer } from "../../platform/bounded-http.ts";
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
    if (request.method === "OPTIONS") {
      response.writeHead(204, [...ALWAYS, ...PREFLIGHT]).end();
      return;
    }
    const { status, type, keepSeconds, body } = answerTo(request);
    const caching = keepSeconds > 0 ? `public, max-age=${keepSeconds}` : "no-store";
    const headers = ["Content-Type", type, "Content-Length", `${body.length}`, "Cache-Control", caching, ...ALWAYS];
    response.writeHead(status, status === 405 ? [...headers, "Allow", METHODS] : headers).end(body);
  };

  const limits = {
    maxHeaderSize: REQUEST_BYTES_MAX,
    headersTimeout: REQUEST_MS_MAX,
    requestTimeout: REQUEST_MS_MAX,
    connectionsCheckingInterval: REQUEST_MS_MAX / 2,
    keepAliveTimeout: IDLE_MS_MAX,
  };
  const server = createBoundedServer(limits, { sliceMs: SLICE_MS, bodyBytesMax: 0, unsentBytesMax }, respond);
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
