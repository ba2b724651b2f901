/**
 * An HTTP server for one user of this machine, on 127.0.0.1 only. Guarantees:
 * 1. Every request below `/api/` needs the token, which is new for each server. This keeps other local users out.
 * 2. A request must name the server as `127.0.0.1:PORT`, against DNS rebinding.
 * 3. A request from a page of another site is refused, even with the token.
 *
 * The token is not a cookie, because browsers send the cookies of 127.0.0.1 to all its ports.
 */
import { randomBytes } from "node:crypto";
import { createServer, type IncomingHttpHeaders, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { limitConnections } from "../../platform/connection-alarm.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hasToken } from "../../server/network/admin/admin-access.ts";

export const LOOPBACK = "127.0.0.1";
const TOKEN_BYTES = 32;
const BODY_BYTES_MAX = 1024 * 1024;
const REQUEST_MS_MAX = 10_000;

export interface GuardedRequest {
  readonly method: string;
  readonly path: string;
  readonly body: Uint8Array;
}

export interface GuardedAnswer {
  readonly status: number;
  readonly type: string;
  readonly body: string | Uint8Array;
}

export interface GuardedOptions {
  readonly port: number;
  /** Answers paths below `/api/`. An exception becomes a 500. */
  api(request: GuardedRequest): Promise<GuardedAnswer>;
  /** Serves all other paths without authentication, so it must not return secrets. */
  open?(path: string): GuardedAnswer | null;
  warn(text: string): void;
  readonly headers?: (port: number) => Readonly<Record<string, string>>;
}

export interface GuardedServer {
  readonly address: string;
  readonly port: number;
  readonly token: string;
  close(): Promise<void>;
}

export function text(status: number, body: string): GuardedAnswer {
  return { status, type: "text/plain; charset=utf-8", body: `${body}\n` };
}

export function json(value: unknown): GuardedAnswer {
  return { status: 200, type: "application/json; charset=utf-8", body: JSON.stringify(value) };
}

/** Why a request breaks guarantee 2 or 3, or null. */
export function foreign(headers: IncomingHttpHeaders, port: number): string | null {
  const own = `${LOOPBACK}:${port}`;
  if (headers.host !== own) return `use the address http://${own}/`;
  if (headers.origin !== undefined && headers.origin !== `http://${own}`)
    return "requests from other websites are not allowed";
  const site = headers["sec-fetch-site"];
  // "none": the user opened the address directly. A link on another site may open the page, but gets no token.
  const isNavigation = headers["sec-fetch-mode"] === "navigate" && headers["sec-fetch-dest"] === "document";
  if (site === undefined || site === "same-origin" || site === "none" || isNavigation) return null;
  return "requests from other websites are not allowed";
}

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID */
export async function openGuarded(options: GuardedOptions): Promise<GuardedServer> {
  const token = randomBytes(TOKEN_BYTES).toString("base64url");
  let port = options.port;
  const answerTo = async (request: GuardedRequest, headers: IncomingHttpHeaders): Promise<GuardedAnswer> => {
    const why = foreign(headers, port);
    if (why !== null) return text(403, why);
    try {
      if (!request.path.startsWith("/api/")) {
        if (request.method !== "GET") return text(405, "only GET is allowed");
        return options.open?.(request.path) ?? text(404, "not found");
      }
      if (!hasToken(headers.authorization ?? "", token)) return text(401, "the token is missing or wrong");
      return await options.api(request);
    } catch (error) {
      return text(500, (error as Error).message);
    }
  };
  const limits = { headersTimeout: REQUEST_MS_MAX, requestTimeout: REQUEST_MS_MAX };
  const server = createServer(limits, (request, response) => {
    const chunks: Uint8Array[] = [];
    let length = 0;
    // Only the API reads a body. Keeping a stranger's would let any local user fill this process's memory.
    const keepsBody = hasToken(request.headers.authorization ?? "", token);
    request.on("data", (chunk: Uint8Array) => {
      length += chunk.length;
      if (length > BODY_BYTES_MAX) request.destroy();
      else if (keepsBody) chunks.push(chunk);
    });
    request.on("end", async () => {
      const { method = "", url = "", headers } = request;
      const [path = ""] = url.split("?");
      const answer = await answerTo({ method, path, body: Buffer.concat(chunks) }, headers);
      const always = {
        "Content-Type": answer.type,
        "Cache-Control": "no-store",
        "X-Content-Type-Options": "nosniff",
        "Referrer-Policy": "no-referrer",
        "Cross-Origin-Resource-Policy": "same-origin",
      };
      response.writeHead(answer.status, { ...always, ...options.headers?.(port) }).end(answer.body);
    });
    request.on("error", () => response.destroy());
  });
  limitConnections(server, options.warn);
  const bound = await listen(server, port);
  port = bound.port;
  return {
    address: bound.address,
    port,
    token,
    async close() {
      const closed = new Promise<void>((resolve) => server.close(() => resolve()));
      server.closeAllConnections();
      await closed;
    },
  };
}

function listen(server: Server, port: number): Promise<AddressInfo> {
  return new Promise((resolve, reject) => {
    server.once("error", (cause: NodeJS.ErrnoException) => {
      const inUse = cause.code === "EADDRINUSE";
      const why = inUse ? `port ${port} is in use` : `cannot listen on ${LOOPBACK}:${port} (${cause.code})`;
      const code = inUse ? "PORT_IN_USE" : "CONFIG_INVALID";
      reject(new QuorateError(code, `${why}; choose another one with --port`, { port }, cause));
    });
    server.listen({ host: LOOPBACK, port, exclusive: true }, () => resolve(server.address() as AddressInfo));
  });
}
