/**
 * A `ViewStore` in files, for Node only. Each save is atomic (write and rename), so several processes may share a file.
 */

import { randomBytes } from "node:crypto";
import { lstatSync, realpathSync, statSync } from "node:fs";
import { readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { readLimited } from "../../platform/read-limited.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { ADDRESSES_SUFFIX } from "../../protocol/membership/address-list.ts";
import { CHAIN_MAGIC_TEXT, VIEWS_SUFFIX } from "../../protocol/membership/view-chain.ts";
import type { ViewStore } from "../connections/view-follower.ts";

/** Enough for thousands of views. */
const FILE_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Where `kv` keeps the views that it has verified. For a symbolic link, that is next to its target if more views are
 * known there, because otherwise retired keys would count again.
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

export function viewFile(path: string, addresses?: string): ViewStore {
  const views = { load: () => read(path), save: (bytes: Uint8Array) => replace(path, bytes) };
  if (addresses === undefined) return views;
  return {
    ...views,
    loadAddresses: () => read(addresses),
    saveAddresses: (bytes) => replace(addresses, bytes),
  };
}

/**
 * Saving replaces the file, which after a slip may be a key or the cluster file.
 * @throws QuorateError CONFIG_INVALID
 */
export function requireViewFile(path: string): void {
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return;
  const head = readLimited(path, CHAIN_MAGIC_TEXT.length).toString("latin1", 0, CHAIN_MAGIC_TEXT.length);
  // A power failure can leave a view file short, or filled with zeros.
  if (CHAIN_MAGIC_TEXT.startsWith(head.replace(/\0+$/, ""))) return;
  throw new QuorateError("CONFIG_INVALID", `viewFile ${path} holds something else; choose another file`, { path });
}

async function read(path: string): Promise<Uint8Array | null> {
  const { size } = await stat(path);
  return size > FILE_BYTES_MAX ? null : await readFile(path);
}

async function replace(path: string, bytes: Uint8Array): Promise<void> {
  const staged = `${path}.${randomBytes(6).toString("hex")}`;
  try {
    await writeFile(staged, bytes, { flag: "wx", mode: 0o644 });
    await rename(staged, path);
  } finally {
    await rm(staged, { force: true });
  }
}
