/**
 * Opens the gateway for clients (protocol sections 2, 3 and 8): the rules of client-session.ts on uWebSockets.js, or on
 * ws if the former has no binary or the port accepts TLS. Either can run on its own thread (thread/).
 */

import { setTimeout as pause } from "node:timers/promises";
import { socketBudget } from "../../../platform/socket-budget.ts";
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Identity } from "../../../protocol/crypto/identity.ts";
import type { Gateway, GatewayEvents } from "../base/contract.ts";
import type { ListenAddress } from "../base/listening.ts";
import { authenticator } from "./authenticator.ts";
import type { GatewayServer, GatewayServerOptions } from "./carrier.ts";
import type { Pem } from "./certificate.ts";
import type { ClientSession } from "./client-session.ts";
import { ClientSessions, GATEWAY_LIMITS, type GatewayLimits } from "./client-sessions.ts";
import { openUwsGateway } from "./gateway-uws.ts";
import { openWsGateway } from "./gateway-ws.ts";
import { openThreadServer } from "./thread/server.ts";
import { type Implementation, uwsFor } from "./uws.ts";

const RETRY_MS = 5_000;

export interface GatewayOptions {
  readonly crypto: Crypto;
  readonly identity: Identity;
  readonly cluster: Digest;
  /** The view reported in HELLO: the replica's view when the gateway opened. */
  readonly view: number;
  readonly replica: number;
  readonly listen: ListenAddress;
  /** Another address to serve, as soon as it can be opened. */
  readonly second?: ListenAddress | undefined;
  readonly onSecondOpen?: () => void;
  readonly events: GatewayEvents;
  /** "auto" by default. */
  readonly implementation?: Implementation;
  readonly limits?: Partial<GatewayLimits>;
  /**
   * Makes the port accept `wss:` as well as `ws:`, always using the ws library. Returns the current certificate, or
   * null.
   */
  readonly tls?: (() => Pem | null) | undefined;
  /** Maximum open connections; defaults to the `socketBudget`. */
  readonly socketsMax?: number;
  /** Moves sockets and encryption to a thread. `failed` reports an unexpected exit, which is a bug. */
  readonly thread?: { readonly failed: (error: Error) => void };
}

/** @throws QuorateError PORT_IN_USE, CONFIG_INVALID; Error if `implementation` is "uws" and that cannot be loaded */
export async function openGateway(options: GatewayOptions): Promise<Gateway> {
  const { crypto, cluster, replica, identity, view, events, listen, socketsMax = socketBudget().clients } = options;
  const admit = (client: Digest): boolean => events.admit(client);
  const administers = (signKey: Uint8Array): boolean => events.administers(signKey);
  const hasExpired = (client: Digest): boolean => events.hasExpired(client);
  const authenticate = authenticator({ crypto, cluster, replica, identity, admit, hasExpired, administers });
  // A client must get a socket before it can displace a connection of the account that has the most.
  const connectionsMax = Math.min(GATEWAY_LIMITS.connectionsMax, socketsMax);
  const limits = { ...GATEWAY_LIMITS, connectionsMax, ...options.limits };
  const sessions = new ClientSessions({ crypto, cluster, replica, view, authenticate, events, limits, identity });
  const setting = `clientPort of replica ${replica}`;
  try {
    const server = await openServer({ sessions, listen, setting, socketsMax }, options);
    const ending = new AbortController();
    const { second: also } = options;
    const second =
      also && keepOpening(() => openServer({ sessions, listen: also, setting, socketsMax }, options), ending.signal);
    void second?.then((opened) => opened && options.onSecondOpen?.());
    let closing: Promise<void> | null = null;
    return {
      port: server.port,
      connectionOf: (client, session) => sessions.connectionOf(client, session),
      collectorChanged: () => sessions.collectorChanged(),
      get connections() {
        return sessions.size;
      },
      get queuedBytes() {
        return sessions.queuedBytes;
      },
      close() {
        ending.abort();
        closing ??= Promise.all([server.close(), second?.then((opened) => opened?.close())]).then(() => undefined);
        return closing;
      },
    };
  } catch (error) {
    sessions.close();
    throw error;
  }
}

async function keepOpening(open: () => Promise<GatewayServer>, signal: AbortSignal): Promise<GatewayServer | null> {
  while (!signal.aborted) {
    const server = await open().catch(() => pause(RETRY_MS, null, { signal }).catch(() => null));
    if (server) return server;
  }
  return null;
}

async function openServer(
  server: GatewayServerOptions<ClientSession>,
  { implementation = "auto", tls, thread }: GatewayOptions,
): Promise<GatewayServer> {
  const uws = tls ? null : await uwsFor(implementation);
  if (thread) return await openThreadServer({ ...server, ...thread, implementation: uws ? "uws" : "ws", tls });
  return uws ? await openUwsGateway(uws, server) : await openWsGateway({ ...server, tls });
}
