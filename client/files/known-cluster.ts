/**
 * Reads the cluster's configuration from the cluster file and the verified views and addresses next to it, without
 * asking a replica.
 */

import { hex } from "../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { type KnownAddresses, reachedMembers } from "../../protocol/membership/address-list.ts";
import { type ClusterFile, clusterOf } from "../../protocol/membership/cluster.ts";
import type { ViewChain } from "../../protocol/membership/view-chain.ts";
import type { Member, View } from "../../protocol/ordering/view.ts";
import type { ViewStore } from "../connections/view-follower.ts";
import { variableFiles } from "./variable-files.ts";
import { addressesBeside, viewFilesBeside, viewsBeside } from "./view-file.ts";

export interface ClusterChoice {
  readonly path: string;
  readonly file: ClusterFile;
}

export function viewsOf(cluster: ClusterChoice): string {
  return viewsBeside(cluster.path);
}

export function viewStoreOf(cluster: ClusterChoice): ViewStore {
  if (!variableFiles.has(cluster.path)) return viewFilesBeside(cluster.path);
  const [views, addresses] = [viewsOf(cluster), addressesBeside(cluster.path)];
  // There is no directory, but the later steps of a command need the views that it has followed.
  return {
    load: () => variableFiles.get(views) ?? null,
    save: (bytes) => void variableFiles.set(views, bytes),
    loadAddresses: () => variableFiles.get(addresses) ?? null,
    saveAddresses: (bytes) => void variableFiles.set(addresses, bytes),
  };
}

export async function knownAddresses(cluster: ClusterChoice): Promise<KnownAddresses> {
  const { storedViews } = await import("../connections/view-follower.ts");
  const { view } = clusterOf(nodeCrypto, cluster.file);
  return await storedViews(nodeCrypto, view, viewStoreOf(cluster));
}

export async function knownChain(cluster: ClusterChoice): Promise<ViewChain> {
  return (await knownAddresses(cluster)).chain;
}

export async function knownView(cluster: ClusterChoice): Promise<View> {
  return (await knownChain(cluster)).newest;
}

/** The members of the newest known view, with their current addresses. */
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
