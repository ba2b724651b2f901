/**
 * A command's connection to the cluster, and the verified views and addresses stored beside the cluster file. The
 * `known` functions read only those, and ask no replica.
 */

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

export function viewsOf(cluster: ClusterChoice): string {
  return viewsBeside(cluster.path);
}

export function viewStoreOf(cluster: ClusterChoice): ViewStore {
  return viewFile(viewsOf(cluster), addressesBeside(cluster.path));
}

export async function knownAddresses(cluster: ClusterChoice): Promise<KnownAddresses> {
  const { storedViews } = await import("../../client/connections/view-follower.ts");
  const { view } = clusterOf(nodeCrypto, cluster.file);
  return await storedViews(nodeCrypto, view, viewStoreOf(cluster));
}

export async function knownChain(cluster: ClusterChoice): Promise<ViewChain> {
  return (await knownAddresses(cluster)).chain;
}

export async function knownView(cluster: ClusterChoice): Promise<View> {
  return (await knownChain(cluster)).newest;
}

/** With their current addresses. */
export async function knownMembers(cluster: ClusterChoice): Promise<readonly Member[]> {
  return reachedMembers(await knownAddresses(cluster));
}

/** The cluster file with f and the members of the newest known view. */
export async function newestFile(cluster: ClusterChoice): Promise<ClusterFile> {
  const { f } = await knownView(cluster);
  const members = (await knownMembers(cluster)).map((member) => {
    return { ...member, signKey: hex(member.signKey), boxKey: hex(member.boxKey) };
  });
  return { ...cluster.file, f, members };
}

export type BytesKv = Awaited<ReturnType<typeof openKv>>;

export interface SessionOptions {
  readonly timeoutMs?: number;
  readonly orderedReads?: boolean;
  readonly consistency?: Consistency;
  readonly signal?: AbortSignal;
}

let connected = false;

export function hasConnected(): boolean {
  return connected;
}

export async function openKv(globals: Globals, io: Io, options: SessionOptions = {}) {
  const cluster = chooseCluster(globals);
  const identity = chooseIdentity(globals, cluster);
  // Loaded on demand, so that commands without a connection start faster.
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
