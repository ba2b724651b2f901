/**
 * What all commands for administrators share: their options, their keys, and a connection that can change clients'
 * rights and the level.
 */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { AdminSessionOptions } from "../../client/admin/admin-session.ts";
import type { Administration } from "../../client/admin/administration.ts";
import { readIdentityFile } from "../../client/files/identity-file.ts";
import { type ClusterChoice, viewStoreOf } from "../../client/files/known-cluster.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { networkOf } from "../cluster/session.ts";
import { DEFAULT_TIMEOUT_MS, type Globals } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";

export const ADMIN_KEY_OPTION = [
  "--admin-key <file...>",
  "administrators' key files (default: admin.key next to the cluster file)",
] as const;
export const SIGN_ONLY_OPTION = [
  "--sign-only <file>",
  "write the change to this file instead of applying it, so that other administrators can sign it with kv sign",
] as const;

const besideOf = (cluster: ClusterChoice): string => join(dirname(cluster.path), "admin.key");

/** The files of `--admin-key`, else admin.key next to the cluster file. Undefined if there is neither. */
export function administratorFiles(
  cluster: ClusterChoice,
  named: readonly string[] | undefined,
): readonly string[] | undefined {
  return named ?? (existsSync(besideOf(cluster)) ? [besideOf(cluster)] : undefined);
}

/** @throws QuorateError KEY_FILE_UNREADABLE, KEY_FILE_PERMISSIONS, KEY_FILE_INVALID */
export async function administratorsOf(
  cluster: ClusterChoice,
  named: readonly string[] | undefined,
): Promise<[Identity, ...Identity[]]> {
  const files = administratorFiles(cluster, named);
  if (files === undefined) {
    const beside = besideOf(cluster);
    const message = `there is no administrator key ${beside}; specify key files with --admin-key`;
    throw new QuorateError("KEY_FILE_UNREADABLE", message, { path: beside });
  }
  return (await Promise.all(files.map(readIdentityFile))) as [Identity, ...Identity[]];
}

interface Caller {
  readonly globals: Globals;
  readonly io: Io;
  readonly cluster: ClusterChoice;
}

export async function sessionOptionsOf({ globals, io, cluster }: Caller): Promise<AdminSessionOptions> {
  return {
    cluster: cluster.file,
    crypto: nodeCrypto,
    transport: (await networkOf(io)).transport,
    timeoutMs: globals.timeout ?? DEFAULT_TIMEOUT_MS,
    views: viewStoreOf(cluster),
  };
}

export async function administered<T>(
  caller: Caller,
  adminKey: readonly string[] | undefined,
  use: (administration: Administration) => T | Promise<T>,
): Promise<T> {
  const administrators = await administratorsOf(caller.cluster, adminKey);
  const { Administration } = await import("../../client/admin/administration.ts");
  const administration = await Administration.open({ ...(await sessionOptionsOf(caller)), administrators });
  try {
    return await use(administration);
  } finally {
    await administration.close();
  }
}

export function orderSteps(
  caller: Caller,
  adminKey: readonly string[] | undefined,
  steps: readonly Step[],
): Promise<void> {
  return administered(caller, adminKey, async (administration) => {
    for (const step of steps) await administration.order(step);
  });
}
