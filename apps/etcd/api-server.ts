/**
 * The API server: etcd's v3 API, as gRPC and JSON on one port, on the client's own machine (docs/guides/etcd-api.md).
 * Each call becomes calls of the SDK, so programs for etcd need to trust only their own machine.
 *
 * Its dependencies are large, so it is a separate bundle, loaded only by `kv etcd` and `kv import --from-etcd`.
 */

import { once } from "node:events";
import { createServer as createHttpServer, type Server } from "node:http";
import { Http2ServerRequest, Http2ServerResponse, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { systemClock } from "../../client/base/clock.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { limitConnections } from "../../platform/connection-alarm.ts";
import { shouldUpgradeCallback } from "../../platform/websocket-upgrade.ts";
import { hostPort } from "../../protocol/config/host-name.ts";
import type { MoveLeader } from "./administration.ts";
import { type TlsFiles, tlsServer } from "./certificates.ts";
import { grpcListener, isGrpc } from "./grpc.ts";
import { detectHttp2, Http2Sessions, serveHttp2 } from "./http2.ts";
import { JsonServer } from "./json.ts";
import { Leader } from "./leader.ts";
import { followPassword, Login, type User } from "./login.ts";
import { Monitoring } from "./monitoring.ts";
import { ownUserCheck } from "./own-user.ts";
import { type AskReplicas, Reports } from "./reports.ts";
import { routesOf } from "./routes.ts";
import { servicesOf } from "./services.ts";
import { Store } from "./store.ts";
import { listenOnPath } from "./unix-socket.ts";

export { collectLessOften } from "../../platform/garbage-limit.ts";
export { EtcdClient } from "./client.ts";

export interface ApiServerOptions {
  /** A TCP address, or the absolute path of a Unix socket. */
  readonly listen: { readonly host: string; readonly port: number } | { readonly path: string };
  /** Serves other users of this machine even without `user` or a client CA. */
  readonly allowAnyone?: boolean | undefined;
  /** What MemberList names. If unset, only this server. */
  readonly clientUrls?: readonly string[] | undefined;
  /** Opens another connection with the same client key; the API server closes it on shutdown. */
  readonly connect: () => Promise<Kv<unknown>>;
  readonly ask: AskReplicas;
  /** If unset, MoveLeader is refused. */
  readonly moveLeader?: MoveLeader | undefined;
  readonly tls?: TlsFiles | undefined;
  /** If unset, no call needs a login. */
  readonly user?: User | undefined;
  /** Reads `user` again, so that a new password needs no restart. */
  readonly readUser?: (() => User) | undefined;
  readonly warn: (text: string) => void;
}

export interface ApiServer {
  readonly url: string;
  close(): Promise<void>;
}

/**
 * Ping interval, which keeps connections open through proxies. Unanswered pings are ignored, so a busy client keeps its
 * watches; TCP keep-alive closes dead connections.
 */
const QUIET_MS = 10_000;

/** Closing the API server leaves `kv` open. @throws Error if the address cannot be used; QuorateError */
export async function serveEtcd(kv: Kv<unknown>, options: ApiServerOptions): Promise<ApiServer> {
  const { listen, tls, ask, warn, moveLeader } = options;
  const isPrivate = !options.allowAnyone && !options.user && tls?.ca === undefined;
  const isUnix = "path" in listen;
  // The mode of a Unix socket does this check.
  const admits = isPrivate && !isUnix ? ownUserCheck(warn) : async () => true;
  const clock = systemClock();
  const store = new Store(kv, options.connect, clock, warn);
  await store.compaction.firstRevision();
  const scheme = `${isUnix ? "unix" : "http"}${tls ? "s" : ""}`;
  const sockets = new Set<Socket>();
  let accept: (socket: Socket) => void = () => undefined;
  const track = (socket: Socket): void => {
    sockets.add(socket);
    socket.on("error", () => socket.destroy()).once("close", () => sockets.delete(socket));
  };
  const onSecure = (socket: Socket): void => {
    track(socket);
    accept(socket);
  };
  const secure = tls && tlsServer(tls, onSecure, warn);
  // Nothing is read from a peer before it is admitted, not even a TLS handshake.
  const tcp = { pauseOnConnect: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: QUIET_MS };
  const listener = createServer(tcp, async (socket) => {
    track(socket);
    if (!(await admits(socket)) || socket.destroyed) socket.destroy();
    else if (secure) secure.emit("connection", socket);
    else accept(socket.resume());
  });
  limitConnections(listener, warn);
  if (isUnix) await listenOnPath(listener, listen.path, { isPrivate });
  else await once(listener.listen(listen), "listening");
  // Node.js reports a failed accept here, and goes on listening.
  listener.on("error", () => undefined);
  const bound = listener.address() as AddressInfo;
  const address = isUnix ? listen.path : hostPort(bound.address, bound.port);
  const reports = new Reports(ask);
  const leader = new Leader(store, clock);
  const login = new Login(options.user);
  const clientUrls = (called: string): readonly string[] =>
    options.clientUrls ?? [`${scheme}://${isUnix ? address : called}`];
  const routes = routesOf(servicesOf({ store, clock, reports, login, clientUrls, moveLeader }), leader, store, login);
  const grpc = grpcListener(routes, address, clock);
  const json = new JsonServer(routes, new Monitoring({ store, reports, leader, routes }), address, clock);
  const sessions = new Http2Sessions();
  accept = dispatcher(grpc, json, sessions);
  const disconnectAll = (): void => {
    // Newest first, so that a TLS socket is destroyed before the TCP socket that it uses.
    for (const socket of [...sockets].reverse()) socket.destroy();
  };
  const stopFollowing =
    options.readUser &&
    followPassword(login, options.readUser, (text) => {
      warn(text);
      // A stream's token is checked only when it begins.
      disconnectAll();
    });
  return {
    url: `${scheme}://${address}`,
    async close() {
      const closed = new Promise<void>((resolve) => listener.close(() => resolve()));
      await sessions.close(clock);
      stopFollowing?.();
      disconnectAll();
      await Promise.all([closed, store.finish(), store.watches.close()]);
    },
  };
}

/** Returns a function that serves a socket with the protocol that its peer speaks. */
function dispatcher(
  grpc: ReturnType<typeof grpcListener>,
  json: JsonServer,
  sessions: Http2Sessions,
): (socket: Socket) => void {
  const http1 = http1Server(json);
  const onStream = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void => {
    if (isGrpc(headers)) grpc(stream, headers);
    else void json.request(new Http2ServerRequest(stream, headers, {}, []), new Http2ServerResponse(stream));
  };
  return (socket) =>
    detectHttp2(socket, (isHttp2) => {
      // The socket stays paused, because the HTTP/2 server itself reads the bytes that have arrived.
      if (isHttp2) return serveHttp2(socket, onStream, QUIET_MS, sessions);
      http1.emit("connection", socket);
      socket.resume();
    });
}

/**
 * The HTTP/1.1 server. As in etcd, a connection may be idle for any time, and any of its requests may open a WebSocket.
 * It does not listen, but serves the sockets that are emitted as its `connection`.
 */
export function http1Server(json: Pick<JsonServer, "request" | "upgrade">): Server {
  // A watch's request body may stay open.
  const options = { shouldUpgradeCallback, requestTimeout: 0, keepAliveTimeout: 0 };
  const server = createHttpServer(options, (request, response) => {
    // As in etcd, a client that closes its sending side still gets a probe's answer, but cancels a call: it looks like
    // a client that is gone, which must not get a lock. A response without a socket may be queued behind a call.
    request.socket.allowHalfOpen = request.method !== "POST" && response.socket !== null;
    void json.request(request, response);
  });
  return Object.assign(server, { httpAllowHalfOpen: true }).on("upgrade", json.upgrade);
}
