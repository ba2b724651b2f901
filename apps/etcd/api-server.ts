/**
 * The API server: etcd's v3 API, as gRPC and JSON on one port, on the client's own machine (docs/guides/etcd-api.md).
 * Each call becomes calls of the SDK, so programs for etcd need to trust only their own machine.
 *
 * Its dependencies are large, so it is a separate bundle, loaded only by `kv etcd` and `kv import --from-etcd`.
 */
import { Http2ServerRequest, Http2ServerResponse, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { systemClock } from "../../client/base/clock.ts";
import type { Kv } from "../../client/kv/kv.ts";
import { limitConnections } from "../../platform/connection-alarm.ts";
import type { MoveLeader } from "./administration.ts";
import { type TlsFiles, tlsServer } from "./certificates.ts";
import { grpcListener, isGrpc } from "./grpc.ts";
import { http1Server } from "./http1.ts";
import { detectHttp2, Http2Sessions, serveHttp2 } from "./http2.ts";
import { JsonServer } from "./json.ts";
import { Leader } from "./leader.ts";
import { followPassword, Login, type User } from "./login.ts";
import { Monitoring } from "./monitoring.ts";
import { type AskReplicas, Reports } from "./reports.ts";
import { routesOf } from "./routes.ts";
import { servicesOf } from "./services.ts";
import { Store } from "./store.ts";

export { collectLessOften } from "../../platform/garbage-limit.ts";
export { EtcdClient } from "./client.ts";

export interface ApiServerOptions {
  readonly host: string;
  readonly port: number;
  /** Opens another connection with the same client key; the API server closes it on shutdown. */
  readonly connect: () => Promise<Kv<unknown>>;
  readonly ask: AskReplicas;
  /** If unset, MoveLeader is refused. */
  readonly moveLeader?: MoveLeader | undefined;
  readonly tls?: TlsFiles | undefined;
  /** If unset, every caller is served. */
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
  const { host, port, tls, ask, warn } = options;
  const clock = systemClock();
  const store = new Store(kv, options.connect, clock, warn);
  await store.compaction.firstRevision();
  const scheme = tls ? "https" : "http";
  const sockets = new Set<Socket>();
  let accept: (socket: Socket) => void = () => undefined;
  const track = (socket: Socket): void => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
  };
  const onConnection = (socket: Socket): void => {
    track(socket);
    socket.on("error", () => socket.destroy());
    socket.setKeepAlive(true, QUIET_MS);
    accept(socket);
  };
  const listener = tls ? tlsServer(tls, onConnection, warn) : createServer({ noDelay: true }, onConnection);
  // `close` would otherwise wait for connections that have not finished their handshake.
  if (tls) listener.on("connection", track);
  limitConnections(listener, warn);
  await new Promise<void>((resolve, reject) => {
    listener.once("error", reject);
    listener.listen({ host, port }, resolve);
  });
  const address = addressText(listener.address() as AddressInfo);
  const reports = new Reports(ask);
  const leader = new Leader(store, clock);
  const login = new Login(options.user);
  const routes = routesOf(servicesOf(store, scheme, reports, login, options.moveLeader), leader, store, login);
  const grpc = grpcListener(routes, address, clock);
  const json = new JsonServer(routes, new Monitoring({ store, reports, leader, routes }), address, clock);
  const http1 = http1Server(json);
  const sessions = new Http2Sessions();
  const onStream = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void => {
    if (isGrpc(headers)) grpc(stream, headers);
    else void json.request(new Http2ServerRequest(stream, headers, {}, []), new Http2ServerResponse(stream));
  };
  accept = (socket) =>
    detectHttp2(socket, (isHttp2) => {
      // The socket stays paused, because the HTTP/2 server itself reads the bytes that have arrived.
      if (isHttp2) return serveHttp2(socket, onStream, QUIET_MS, sessions);
      http1.emit("connection", socket);
      socket.resume();
    });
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

function addressText({ address, family, port }: AddressInfo): string {
  return family === "IPv6" ? `[${address}]:${port}` : `${address}:${port}`;
}
