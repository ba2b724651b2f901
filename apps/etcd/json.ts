/**
 * Serves etcd's API as JSON (`POST /v3/kv/range` and others) over HTTP/1.1, HTTP/2 and WebSocket. Requests with an
 * `Origin` header are refused, because any web page can make a browser call a server on the user's machine.
 */
import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import type { Http2ServerRequest, Http2ServerResponse } from "node:http2";
import type { Duplex, Writable } from "node:stream";
import { createWebSocketStream, WebSocketServer } from "ws";
import type { Clock, Scheduled } from "../../client/base/ports.ts";
import { addressOf, drained, type StreamCall, startDeadline, timeoutMsOf } from "./calls.ts";
import { clientGone, deadlineExceeded, EtcdError, etcdErrorOf, status } from "./errors.ts";
import { JSON_BYTES_MAX, jsonOf, requestsIn } from "./json-messages.ts";
import type { Monitoring, Page } from "./monitoring.ts";
import { type Route, type Routes, routeOf } from "./routes.ts";

type Request = IncomingMessage | Http2ServerRequest;
type Response = Writable & {
  readonly headersSent: boolean;
  writeHead(code: number, headers: Readonly<Record<string, string>>): unknown;
};

const PATHS: Readonly<Record<string, readonly [service: string, call: string]>> = {
  "/v3/kv/range": ["etcdserverpb.KV", "Range"],
  "/v3/kv/put": ["etcdserverpb.KV", "Put"],
  "/v3/kv/deleterange": ["etcdserverpb.KV", "DeleteRange"],
  "/v3/kv/txn": ["etcdserverpb.KV", "Txn"],
  "/v3/kv/compaction": ["etcdserverpb.KV", "Compact"],
  "/v3/watch": ["etcdserverpb.Watch", "Watch"],
  "/v3/lease/grant": ["etcdserverpb.Lease", "LeaseGrant"],
  "/v3/lease/revoke": ["etcdserverpb.Lease", "LeaseRevoke"],
  "/v3/kv/lease/revoke": ["etcdserverpb.Lease", "LeaseRevoke"],
  "/v3/lease/keepalive": ["etcdserverpb.Lease", "LeaseKeepAlive"],
  "/v3/lease/timetolive": ["etcdserverpb.Lease", "LeaseTimeToLive"],
  "/v3/kv/lease/timetolive": ["etcdserverpb.Lease", "LeaseTimeToLive"],
  "/v3/lease/leases": ["etcdserverpb.Lease", "LeaseLeases"],
  "/v3/kv/lease/leases": ["etcdserverpb.Lease", "LeaseLeases"],
  "/v3/cluster/member/list": ["etcdserverpb.Cluster", "MemberList"],
  "/v3/maintenance/alarm": ["etcdserverpb.Maintenance", "Alarm"],
  "/v3/maintenance/status": ["etcdserverpb.Maintenance", "Status"],
  "/v3/maintenance/defragment": ["etcdserverpb.Maintenance", "Defragment"],
  "/v3/maintenance/hash": ["etcdserverpb.Maintenance", "Hash"],
  "/v3/maintenance/hashkv": ["etcdserverpb.Maintenance", "HashKV"],
  "/v3/maintenance/transfer-leadership": ["etcdserverpb.Maintenance", "MoveLeader"],
  "/v3/auth/status": ["etcdserverpb.Auth", "AuthStatus"],
  "/v3/auth/authenticate": ["etcdserverpb.Auth", "Authenticate"],
  "/v3/auth/user/list": ["etcdserverpb.Auth", "UserList"],
  "/v3/auth/role/list": ["etcdserverpb.Auth", "RoleList"],
  "/v3/lock/lock": ["v3lockpb.Lock", "Lock"],
  "/v3/lock/unlock": ["v3lockpb.Lock", "Unlock"],
  "/v3/election/campaign": ["v3electionpb.Election", "Campaign"],
  "/v3/election/proclaim": ["v3electionpb.Election", "Proclaim"],
  "/v3/election/leader": ["v3electionpb.Election", "Leader"],
  "/v3/election/observe": ["v3electionpb.Election", "Observe"],
  "/v3/election/resign": ["v3electionpb.Election", "Resign"],
  // Not served, but listed so that their callers get the reason (routes.ts).
  "/v3/cluster/member/add": ["etcdserverpb.Cluster", "MemberAdd"],
  "/v3/cluster/member/remove": ["etcdserverpb.Cluster", "MemberRemove"],
  "/v3/cluster/member/update": ["etcdserverpb.Cluster", "MemberUpdate"],
  "/v3/cluster/member/promote": ["etcdserverpb.Cluster", "MemberPromote"],
  "/v3/maintenance/snapshot": ["etcdserverpb.Maintenance", "Snapshot"],
  "/v3/maintenance/downgrade": ["etcdserverpb.Maintenance", "Downgrade"],
  "/v3/auth/enable": ["etcdserverpb.Auth", "AuthEnable"],
  "/v3/auth/disable": ["etcdserverpb.Auth", "AuthDisable"],
  "/v3/auth/user/add": ["etcdserverpb.Auth", "UserAdd"],
  "/v3/auth/user/get": ["etcdserverpb.Auth", "UserGet"],
  "/v3/auth/user/delete": ["etcdserverpb.Auth", "UserDelete"],
  "/v3/auth/user/changepw": ["etcdserverpb.Auth", "UserChangePassword"],
  "/v3/auth/user/grant": ["etcdserverpb.Auth", "UserGrantRole"],
  "/v3/auth/user/revoke": ["etcdserverpb.Auth", "UserRevokeRole"],
  "/v3/auth/role/add": ["etcdserverpb.Auth", "RoleAdd"],
  "/v3/auth/role/get": ["etcdserverpb.Auth", "RoleGet"],
  "/v3/auth/role/delete": ["etcdserverpb.Auth", "RoleDelete"],
  "/v3/auth/role/grant": ["etcdserverpb.Auth", "RoleGrantPermission"],
  "/v3/auth/role/revoke": ["etcdserverpb.Auth", "RoleRevokePermission"],
};

/** HTTP status for each gRPC status, as in etcd; 500 for all others. */
const HTTP_STATUS: Readonly<Record<number, number>> = {
  [status.INVALID_ARGUMENT]: 400,
  [status.FAILED_PRECONDITION]: 400,
  [status.OUT_OF_RANGE]: 400,
  [status.UNAUTHENTICATED]: 401,
  [status.PERMISSION_DENIED]: 403,
  [status.NOT_FOUND]: 404,
  [status.RESOURCE_EXHAUSTED]: 429,
  [status.UNIMPLEMENTED]: 501,
  [status.UNAVAILABLE]: 503,
  [status.DEADLINE_EXCEEDED]: 504,
};

const JSON_TYPE = { "content-type": "application/json" };

export class JsonServer {
  readonly #routes: Routes;
  readonly #monitoring: Monitoring;
  readonly #listening: string;
  readonly #clock: Clock;
  readonly #webSockets = new WebSocketServer({ noServer: true, maxPayload: JSON_BYTES_MAX });

  constructor(routes: Routes, monitoring: Monitoring, listening: string, clock: Clock) {
    this.#routes = routes;
    this.#monitoring = monitoring;
    this.#listening = listening;
    this.#clock = clock;
  }

  readonly request = async (request: Request, given: ServerResponse | Http2ServerResponse): Promise<void> => {
    const response: Response = given;
    // Must precede the first `await`, because the client may have disconnected by then.
    const over = new AbortController();
    const call = this.#callOf(request, response, over);
    try {
      const { path, query } = targetOf(request);
      const page = await this.#monitoring.page(path, query);
      if (page) return end(response, page);
      const route = this.#routeOf(path);
      if (request.method !== "POST")
        return end(response, { code: 405, body: { error: "use POST", message: "use POST" } });
      const body = request.iterator({ destroyOnReturn: false });
      // A unary response has a Content-Length, which simple clients need.
      const sendWhole = async (json: object): Promise<void> => {
        if (!over.signal.aborted) end(response, { code: 200, body: json });
      };
      const send = route.handler.streams ? call.send : sendWhole;
      await this.#untilDeadline(request, over, () => answer(route, body, { ...call, send }));
      if (!response.writableEnded) response.end();
    } catch (error) {
      if (response.headersSent) response.end(streamFailure(error));
      else end(response, failure(error));
    } finally {
      request.removeAllListeners("readable").resume();
    }
  };

  /** Over a WebSocket, each message is one request or one response. */
  readonly upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
    try {
      const route = this.#routeOf(targetOf(request).path);
      this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => {
        const stream = createWebSocketStream(webSocket, { decodeStrings: false }).on("error", () => undefined);
        webSocket.once("close", () => stream.destroy());
        const over = new AbortController();
        const call = this.#callOf(request, stream, over);
        this.#untilDeadline(request, over, () => answer(route, stream.iterator({ destroyOnReturn: false }), call)).then(
          () => stream.end(),
          (error: unknown) => stream.end(streamFailure(error)),
        );
      });
    } catch (error) {
      const { code, body } = failure(error);
      socket.end(`HTTP/1.1 ${code} ${STATUS_CODES[code]}\r\nconnection: close\r\n\r\n${JSON.stringify(body)}`);
    }
  };

  /** @throws EtcdError */
  #routeOf(path: string): Route {
    const names = PATHS[path.replace(/^\/v3(alpha|beta)\//, "/v3/")];
    if (!Array.isArray(names)) throw new EtcdError(status.NOT_FOUND, "Not Found");
    return routeOf(this.#routes, `/${names.join("/")}`);
  }

  /** Rejects at the deadline, even if the handler ignores its signal. */
  async #untilDeadline({ headers }: Request, over: AbortController, serve: () => Promise<void>): Promise<void> {
    const timeoutMs = timeoutMsOf(headers["grpc-timeout"], status.INVALID_ARGUMENT);
    if (timeoutMs === null) return await serve();
    let deadline: Scheduled | undefined;
    await new Promise<void>((resolve, reject) => {
      deadline = startDeadline(this.#clock, timeoutMs, () => {
        const expiry = deadlineExceeded();
        reject(expiry);
        over.abort(expiry);
      });
      if (!over.signal.aborted) serve().then(resolve, reject);
      else reject(over.signal.reason);
    }).finally(() => deadline?.cancel());
  }

  #callOf({ headers }: Request, output: Writable | Response, over: AbortController): StreamCall<object> {
    output.once("close", () => over.abort(clientGone()));
    const { signal } = over;
    return {
      signal,
      address: addressOf((headers[":authority"] as string | undefined) ?? headers.host, this.#listening),
      requiresLeader: headers["grpc-metadata-hasleader"] === "true",
      token: headers.authorization,
      async send(json) {
        if (signal.aborted || output.writableEnded) return;
        if ("writeHead" in output && !output.headersSent) output.writeHead(200, JSON_TYPE);
        if (!output.write(`${JSON.stringify(json)}\n`)) await drained(output, signal);
      },
    };
  }
}

/** @throws EtcdError if a web page has sent the request */
function targetOf({ url = "", headers }: Request): { readonly path: string; readonly query: URLSearchParams } {
  if (headers.origin !== undefined) {
    throw new EtcdError(
      status.PERMISSION_DENIED,
      "this API server refuses requests from web pages (the Origin header is set)",
    );
  }
  const [path = "", query] = url.split("?", 2);
  return { path, query: new URLSearchParams(query) };
}

async function answer(route: Route, body: AsyncIterable<Uint8Array>, call: StreamCall<object>): Promise<void> {
  const { handler, request, response } = route;
  const requests = requestsIn(request, body);
  if (handler.streams) {
    return handler.answer(requests, { ...call, send: (each) => call.send({ result: jsonOf(response, each) }) });
  }
  for await (const first of requests) {
    // The body has arrived after the deadline, so the client was told that the call has failed.
    if (call.signal.reason?.code === status.DEADLINE_EXCEEDED) return;
    return call.send(jsonOf(response, await handler.answer(first, call)));
  }
}

function end(response: Response, { code, body }: Page): void {
  const isText = typeof body === "string";
  const text = isText ? body : JSON.stringify(body);
  const type = isText ? { "content-type": "text/plain; charset=utf-8" } : JSON_TYPE;
  response.writeHead(code, { ...type, "content-length": String(Buffer.byteLength(text)) });
  response.end(text);
}

function failure(error: unknown): { readonly code: number; readonly body: object } {
  const { code, details } = etcdErrorOf(error);
  return { code: HTTP_STATUS[code] ?? 500, body: { error: details, message: details, code } };
}

/** The last line of a stream that fails. etcd 3.5 names the status `grpc_code`, and later releases name it `code`. */
function streamFailure(error: unknown): string {
  const { code, body } = failure(error);
  const more = { grpc_code: etcdErrorOf(error).code, http_code: code, http_status: STATUS_CODES[code] };
  return `${JSON.stringify({ error: { ...body, ...more } })}\n`;
}
