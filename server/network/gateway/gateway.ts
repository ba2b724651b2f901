/**
 * Opens the gateway for clients (contract.ts; protocol sections 2, 3 and 8). The gateway uses the library uWebSockets.js. If
 * uWebSockets.js has no binary here, or if the port accepts TLS, the gateway uses the library ws. Both follow the same rules
 * (client-session.ts) and pass the same test suite. Each of them can run on a thread of its own (thread/).
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Identity } from "../../../protocol/crypto/identity.ts";
import type { Gateway, GatewayEvents } from "../base/contract.ts";
import type { ListenAddress } from "../base/listening.ts";
import { socketBudget } from "../base/socket-budget.ts";
import type { GatewayServer, GatewayServerOptions } from "./carrier.ts";
import type { Pem } from "./certificate.ts";
import {
  authenticator,
  type ClientSession,
  ClientSessions,
  GATEWAY_LIMITS,
  type GatewayLimits,
} from "./client-session.ts";
import { openUwsGateway } from "./gateway-uws.ts";
import { openWsGateway } from "./gateway-ws.ts";
import { openThreadServer } from "./thread/server.ts";
import { type Implementation, uwsFor } from "./uws.ts";

export interface GatewayOptions {
  readonly crypto: Crypto;
  readonly identity: Identity;
  readonly cluster: Digest;
  /** The id of the view that HELLO names. This is the view in which the replica was when the gateway opened. */
  readonly view: number;
  readonly replica: number;
  readonly listen: ListenAddress;
  readonly events: GatewayEvents;
  /** The server library for the gateway; "auto" by default. */
  readonly implementation?: Implementation;
  readonly limits?: Partial<GatewayLimits>;
  /**
   * With this function, the port accepts connections with TLS (`wss:`) and without it (`ws:`), and the gateway always uses the library ws.
   * The function returns the current certificate, or null if there is none.
   */
  readonly tls?: (() => Pem | null) | undefined;
  /** Greatest number of open connections, authenticated or not; by default that of `socketBudget`. */
  readonly socketsMax?: number;
  /**
   * With this option, a thread of its own serves the sockets and encrypts the frames. `failed` is called if the thread ends unexpectedly,
   * which is a bug in our own code.
   */
  readonly thread?: { readonly failed: (error: Error) => void };
}

/**
 * Opens the gateway of a replica. The gateway accepts the AUTH of a client only if the client proves its keys, and if `events.admit` or
 * `events.administers` accepts the client.
 * @throws QuorateError PORT_IN_USE, CONFIG_INVALID; Error if `implementation` is "uws", and uWebSockets.js cannot be loaded on this machine
 */
export async function openGateway(options: GatewayOptions): Promise<Gateway> {
  const { crypto, cluster, replica, identity, view, events, listen, socketsMax = socketBudget().clients } = options;
  const admit = (client: Digest): boolean => events.admit(client);
  const administers = (signKey: Uint8Array): boolean => events.administers?.(signKey) ?? false;
  const authenticate = authenticator({ crypto, cluster, replica, identity, admit, administers });
  const limits = { ...GATEWAY_LIMITS, ...options.limits };
  const sessions = new ClientSessions({ crypto, cluster, replica, view, authenticate, events, limits, identity });
  const setting = `clientPort of replica ${replica}`;
  try {
    const server = await openServer({ sessions, listen, setting, socketsMax }, options);
    let closing: Promise<void> | null = null;
    return {
      port: server.port,
      connectionOf: (client, session) => sessions.connectionOf(client, session),
      collectorChanged: () => sessions.collectorChanged(),
      requireEncryption: () => sessions.requireEncryption(),
      get connections() {
        return sessions.size;
      },
      get queuedBytes() {
        return sessions.queuedBytes;
      },
      close() {
        closing ??= server.close();
        return closing;
      },
    };
  } catch (error) {
    sessions.close();
    throw error;
  }
}

async function openServer(
  server: GatewayServerOptions<ClientSession>,
  { implementation = "auto", tls, thread }: GatewayOptions,
): Promise<GatewayServer> {
  const uws = tls ? null : await uwsFor(implementation);
  if (thread) return await openThreadServer({ ...server, ...thread, implementation: uws ? "uws" : "ws", tls });
  return uws ? await openUwsGateway(uws, server) : await openWsGateway({ ...server, tls });
}
