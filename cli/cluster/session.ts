/** Opens the connection to the cluster for one command, as the global options say, and always closes it afterwards. */

import type { Consistency } from "../../client/base/kv-types.ts";
import type { ViewStore } from "../../client/connections/view-follower.ts";
import { addressesBeside, viewFile, viewsBeside } from "../../client/files/view-file.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type KnownAddresses, reachedMembers } from "../../protocol/membership/address-list.ts";
import { type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Member, View } from "../../protocol/ordering/view.ts";
import {
  type ClusterChoice,
  chooseCluster,
  chooseIdentity,
  DEFAULT_TIMEOUT_MS,
  type Globals,
} from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";
import { networkOf } from "./network.ts";

/** Returns the path of the file in which `kv` stores the chain of views that it has verified, for this cluster file. */
export function viewsOf(cluster: ClusterChoice): string {
  return viewsBeside(cluster.path);
}

/** Returns the object that stores the verified chain of views and the newest list of addresses. */
export function viewStoreOf(cluster: ClusterChoice): ViewStore {
  return viewFile(viewsOf(cluster), addressesBeside(cluster.path));
}

/** Returns the views that are stored beside the cluster file, and the current addresses of the members. This function asks no replica. */
export async function knownAddresses(cluster: ClusterChoice): Promise<KnownAddresses> {
  const { storedViews } = await import("../../client/connections/view-follower.ts");
  const { view } = clusterOf(nodeCrypto, cluster.file);
  return await storedViews(nodeCrypto, view, viewStoreOf(cluster));
}

/** Returns the views that are stored beside the cluster file. This function asks no replica. */
export async function knownChain(cluster: ClusterChoice): Promise<ViewChain> {
  return (await knownAddresses(cluster)).chain;
}

/** Returns the newest view that is stored beside the cluster file. This function asks no replica. */
export async function knownView(cluster: ClusterChoice): Promise<View> {
  return (await knownChain(cluster)).newest;
}

/** Returns the members of the newest known view, with their current addresses. */
export async function knownMembers(cluster: ClusterChoice): Promise<readonly Member[]> {
  return reachedMembers(await knownAddresses(cluster));
}

/** Returns the content of the cluster file, but replaces f and the members by those of the newest known view. */
export async function newestFile(cluster: ClusterChoice): Promise<ClusterFile> {
  const { f } = await knownView(cluster);
  const members = (await knownMembers(cluster)).map((member) => {
    return { ...member, signKey: hex(member.signKey), boxKey: hex(member.boxKey) };
  });
  return { ...cluster.file, f, members };
}

export type BytesKv = Awaited<ReturnType<typeof openKv>>;

/** The settings of one command's connection, in addition to the global options. */
export interface SessionOptions {
  readonly timeoutMs?: number;
  readonly orderedReads?: boolean;
  readonly consistency?: Consistency;
  readonly signal?: AbortSignal;
}

let connected = false;

/** Returns true if this process has connected to a cluster as a client. */
export function hasConnected(): boolean {
  return connected;
}

export async function openKv(globals: Globals, io: Io, options: SessionOptions = {}) {
  const cluster = chooseCluster(globals);
  const identity = chooseIdentity(globals, cluster);
  // The client library is loaded only here, so that commands without a connection start faster.
  const { bytes, connect } = await import("../../client/index.ts");
  const kv = await connect({
    cluster: cluster.file,
    identity,
    views: viewStoreOf(cluster),
    transport: (await networkOf(io)).transport,
    codec: bytes,
    timeoutMs: globals.timeout ?? options.timeoutMs ?? DEFAULT_TIMEOUT_MS,
    orderedReads: options.orderedReads ?? false,
    consistency: options.consistency,
    signal: options.signal,
  });
  connected = true;
  return kv;
}

/** Runs `use` with an open connection, and closes it afterwards. */
export async function withKv<T>(
  globals: Globals,
  io: Io,
  use: (kv: BytesKv) => Promise<T>,
  options: SessionOptions = {},
): Promise<T> {
  const kv = await openKv(globals, io, options);
  try {
    return await use(kv);
  } finally {
    await kv.close();
  }
}
