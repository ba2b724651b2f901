/**
 * A `ViewStore` in files, for Node only. Each save is atomic (write and rename), so several processes may share a file.
 */

import { accessSync, constants, existsSync, lstatSync, realpathSync, statSync } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import { resolve } from "node:path";
import { readLimited } from "../../platform/read-limited.ts";
import { replaceFile } from "../../platform/replace-file.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { ADDRESSES_SUFFIX } from "../../protocol/membership/address-list.ts";
import { CHAIN_MAGIC, VIEWS_SUFFIX } from "../../protocol/membership/view-chain.ts";
import type { ViewStore } from "../connections/view-follower.ts";

/** Enough for thousands of views. */
const FILE_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Where `kv` and the SDK keep the views that they have verified. For a symbolic link, that is next to its target if
 * more views are known there, because otherwise retired keys would count again.
 */
export function viewsBeside(clusterPath: string): string {
  const own = `${clusterPath}${VIEWS_SUFFIX}`;
  try {
    if (!lstatSync(clusterPath).isSymbolicLink()) return own;
    const target = `${realpathSync(clusterPath)}${VIEWS_SUFFIX}`;
    return statSync(target).size > (statSync(own, { throwIfNoEntry: false })?.size ?? 0) ? target : own;
  } catch {
    // The cluster file does not exist yet, or its target has no views.
    return own;
  }
}

export function addressesBeside(clusterPath: string): string {
  return `${clusterPath}${ADDRESSES_SUFFIX}`;
}

export function viewFile(path: string): ViewStore {
  return { load: () => read(path), save: (bytes) => replace(path, bytes) };
}

/** The files next to a cluster file. They are looked up on each use, because an operator may add them later. */
export function viewFilesBeside(clusterPath: string, viewsPath?: string): ViewStore {
  // The program may change its working directory.
  const [cluster, views] = [resolve(clusterPath), viewsPath && resolve(viewsPath)];
  return {
    load: () => read(views ?? viewsBeside(cluster)),
    save: (bytes) => replace(views ?? viewsBeside(cluster), bytes),
    loadAddresses: () => read(addressesBeside(cluster)),
    saveAddresses: (bytes) => replace(addressesBeside(cluster), bytes),
  };
}

/**
 * Saving replaces the file, which after a slip may be a key or the cluster file.
 * @throws QuorateError CONFIG_INVALID
 */
export function requireViewFile(path: string): void {
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return;
  const head = readLimited(path, CHAIN_MAGIC.length).toString("latin1", 0, CHAIN_MAGIC.length);
  // A power failure can leave a view file short, or filled with zeros.
  if (CHAIN_MAGIC.startsWith(head.replace(/\0+$/, ""))) return;
  throw new QuorateError("CONFIG_INVALID", `viewFile ${path} holds something else; choose another file`, { path });
}

async function read(path: string): Promise<Uint8Array | null> {
  const { size } = await stat(path);
  return size > FILE_BYTES_MAX ? null : await readFile(path);
}

async function replace(path: string, bytes: Uint8Array): Promise<void> {
  // What this process cannot read may be a longer chain.
  if (existsSync(path)) accessSync(path, constants.R_OK);
  replaceFile(path, bytes, { flush: false, newMode: 0o644 });
}
