/** `connect()` and related functions for Node. They read the cluster file and the client's keys. */
// biome-ignore-all lint/complexity/noArguments: the entrance also refuses an argument that has no parameter.

import { channel } from "node:diagnostics_channel";
import { dirname, join } from "node:path";
import { invalidArgument } from "../protocol/base/errors.ts";
import { type Identity, newIdentity as newIdentityWith } from "../protocol/crypto/identity.ts";
import { nodeCrypto } from "../protocol/crypto/node.ts";
import type { ClusterFile } from "../protocol/membership/cluster.ts";
import { type Fields, Signature } from "./base/entrance.ts";
import { FLAG, IDENTITY, PATH_OR_DATA, TEXT } from "./base/kinds.ts";
import type { ViewStore } from "./connections/view-follower.ts";
import { readClusterFile, readIdentityFile, readOrCreateKeyFile } from "./files/identity-file.ts";
import { requireViewFile, viewFile, viewFilesBeside } from "./files/view-file.ts";
import type { Kv } from "./kv/kv.ts";
import {
  type ConnectionOptions,
  type Ends,
  KV_OPTIONS,
  open,
  openService,
  SERVICE_OPTIONS,
  type ServiceConnectionOptions,
} from "./open.ts";
import type { ServiceProxy } from "./session/service-proxy.ts";
import { wssTransport, wsTransport } from "./transports/transport-ws.ts";

interface Files {
  /** The cluster file that `kv init` wrote: its path, or its parsed content. */
  readonly cluster: string | ClusterFile;
  /** The path of the client's key file, or the keys themselves. Defaults to `client.key` next to the cluster file. */
  readonly identity?: string | Identity;
  /**
   * The file in which the client keeps the views that it has verified, instead of `views`. If `cluster` is a path, the
   * default is `cluster.json.views` next to it, which `kv` uses too.
   */
  readonly viewFile?: string | undefined;
  /** Connect with wss:, to replicas that have a certificate or to proxies in front of them. False by default. */
  readonly secure?: boolean | undefined;
}

const CALLS = channel("quorate:call");

export const FILE_OPTIONS: Fields<Files> = {
  cluster: PATH_OR_DATA,
  identity: IDENTITY,
  viewFile: TEXT,
  secure: FLAG,
};
const CONNECT = Signature.ofOptions("connect", { ...KV_OPTIONS, ...FILE_OPTIONS }, ["cluster"]);
const CONNECT_SERVICE = Signature.ofOptions("connectService", { ...SERVICE_OPTIONS, ...FILE_OPTIONS }, ["cluster"]);

/** Options of `connectService()`. */
export interface ConnectServiceOptions extends ServiceConnectionOptions, Files {}

/** Options of `connect()`. Only `cluster` is required. */
export interface ConnectOptions<T> extends ConnectionOptions<T>, Files {}

/**
 * Connects to a cluster. The promise resolves when a quorum of the replicas is connected. The client opens the other
 * connections in the background, and reconnects automatically. Values are text, unless you pass another `codec`.
 *
 * @throws QuorateError CONFIG_MISSING, CONFIG_INVALID, KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID;
 *   QUORUM_UNAVAILABLE after `connectTimeoutMs`; CLUSTER_MISMATCH (the replicas belong to another cluster) and REFUSED
 *   (this key is not an authorized client) immediately; ABORTED
 * @example
 * ```ts
 * const kv = await connect({ cluster: ".kv/cluster.json" });
 * await kv.put("greeting", "hello");
 * await kv.close();
 * ```
 */
export async function connect<T = string>(options: ConnectOptions<T>): Promise<Kv<T>> {
  [options] = CONNECT.admit<[typeof options]>(arguments);
  const keyFile = (path: string): Promise<Identity> => readOrCreateKeyFile(path, newIdentity);
  return open({ ...options, ...(await endsOf(options)), keyFile, trace: CALLS });
}

/**
 * Connects to a cluster that runs your own service (`quorate/server`) instead of the key-value store. Commands and
 * results are bytes that only the service interprets. Apart from that, this function works like `connect()`.
 * @throws QuorateError: the errors of `connect`
 * @example
 * ```ts
 * const counter = await connectService({ cluster: ".kv/cluster.json" });
 * await counter.invokeOrdered(new TextEncoder().encode("+1"));
 * await counter.close();
 * ```
 */
export async function connectService(options: ConnectServiceOptions): Promise<ServiceProxy> {
  [options] = CONNECT_SERVICE.admit<[typeof options]>(arguments);
  return openService({ ...options, ...(await endsOf(options)) });
}

function viewsFor({ cluster, views, viewFile: keptIn }: ConnectServiceOptions): ViewStore | undefined {
  if (views) return views;
  if (keptIn !== undefined) requireViewFile(keptIn);
  if (typeof cluster === "string") return viewFilesBeside(cluster, keptIn);
  return keptIn === undefined ? undefined : viewFile(keptIn);
}

export async function endsOf(options: ConnectServiceOptions): Promise<Ends & Pick<ServiceConnectionOptions, "views">> {
  const { cluster, identity, transport, secure } = options;
  const path = typeof cluster === "string" ? cluster : null;
  const file = typeof cluster === "string" ? await readClusterFile(cluster) : cluster;
  const keys = identity ?? (path === null ? undefined : join(dirname(path), "client.key"));
  if (keys === undefined) {
    throw invalidArgument(
      "identity is required: the path of a key file, or keys such as newIdentity(); optionsFromEnvironment() takes them from KV_IDENTITY_DATA",
    );
  }
  const own = typeof keys === "string" ? await readIdentityFile(keys) : keys;
  return {
    cluster: file,
    identity: own,
    crypto: nodeCrypto,
    transport: transport ?? (secure ? wssTransport : wsTransport),
    views: viewsFor(options),
  };
}

/** Creates keys for a new client. A cluster accepts unknown clients if `clients` in its cluster file is "open". */
export function newIdentity(): Identity {
  return newIdentityWith(nodeCrypto);
}
