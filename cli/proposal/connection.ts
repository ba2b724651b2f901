/** A command's connection for proposals, names and the audit log, using a key from the party's directory. */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Command } from "commander";
import type { Governance } from "../../admin/governance.ts";
import { askerOf } from "../../admin/members/admin-port.ts";
import type { AdministratorKey } from "../../admin/signers/signer.ts";
import { readConnectingKeyFile } from "../../client/files/identity-file.ts";
import { viewStoreOf } from "../../client/files/known-cluster.ts";
import { isPublicKeyFile } from "../../platform/public-key-file.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { networkOf } from "../cluster/session.ts";
import { chooseCluster, DEFAULT_TIMEOUT_MS, globalsAndFormat } from "../input/globals.ts";
import { type Caller, withConnection } from "../signers/connecting.ts";
import { ADMIN_PUBLIC_FILE, readAdministratorKey } from "../signers/keys.ts";
import { type Format, type Io, writeErr } from "../terminal/io.ts";
import { administratorFiles, administratorsOf } from "../view/administrators.ts";
import { anyPortOf } from "../view/levels.ts";
import type { ProposeOptions } from "./options.ts";

export interface Invocation extends Caller {
  readonly format: Format;
  readonly options: ProposeOptions;
  /** Set by `--values`. */
  readonly values?: true | undefined;
}

export const READER_KEY_OPTION = [
  "--admin-key <file...>",
  "an administrator's key file (default: --identity, else admin.key or client.key next to the cluster file)",
] as const;

export function invocationOf(io: Io, command: Command, formats: readonly Format[] = ["simple", "json"]): Invocation {
  const { globals, format } = globalsAndFormat(command, formats);
  const options = command.opts<ProposeOptions>();
  return { io, globals, format, cluster: chooseCluster(globals), options, values: options.values };
}

/** All `keys` vote. With `signs`, they must be administrators'. */
export async function governed<T>(
  invocation: Caller,
  { keys, signs = false }: { readonly keys: readonly AdministratorKey[]; readonly signs?: boolean },
  use: (governance: Governance) => T | Promise<T>,
): Promise<T> {
  const { globals, io, cluster } = invocation;
  const { Governance } = await import("../../admin/governance.ts");
  const open = async (identity: Identity): Promise<Governance> => {
    const network = await networkOf(io, askerOf(cluster.file.clusterId, identity));
    const session = {
      cluster: cluster.file,
      views: viewStoreOf(cluster),
      crypto: nodeCrypto,
      transport: network.transport,
    };
    const times = { timeoutMs: globals.timeout ?? DEFAULT_TIMEOUT_MS, statusTimeoutMs: globals.timeout };
    return await Governance.open(
      { ...session, ...times, identity, voters: keys, anyPort: anyPortOf(network) },
      { signs },
    );
  };
  return await withConnection(invocation, keys, open, use);
}

/** Like `reading`, for a command that otherwise signs: it prefers the same keys. */
export function previewing<T>(command: Invocation, use: (governance: Governance) => Promise<T>): Promise<T> {
  return reading(command, use, administratorFiles(command.cluster, command.options.adminKey));
}

/**
 * Connects for operations that need no signature. A client that may read everything is enough, so admin.key can be
 * offline or outdated.
 */
export async function reading<T>(
  invocation: Invocation,
  use: (governance: Governance) => Promise<T>,
  adminKey = invocation.options.adminKey,
): Promise<T> {
  const at = (name: string): string => join(dirname(invocation.cluster.path), name);
  // A public key connects with client.key too, and explains a refusal.
  const beside = ["admin.key", isPublicKeyFile(at(ADMIN_PUBLIC_FILE)) ? ADMIN_PUBLIC_FILE : "client.key"].map(at);
  const named = adminKey?.find((file) => !isPublicKeyFile(file)) ?? adminKey?.[0] ?? invocation.globals.identity;
  const paths = named === undefined ? beside.filter((file) => existsSync(file)) : [named];
  for (const path of paths) {
    const key = await readAdministratorKey(invocation, path, readConnectingKeyFile);
    let connected = false;
    try {
      return await governed(invocation, { keys: [key] }, (governance) => {
        connected = true;
        return use(governance);
      });
    } catch (error) {
      const refused = !connected && hasCode(error, "REFUSED");
      if (!refused || path === paths.at(-1)) throw error;
    }
  }
  const todo =
    "specify an administrator key with --admin-key, or with --identity a replica key, or a client that may read everything";
  throw new QuorateError("KEY_FILE_UNREADABLE", `there is no ${beside.join(" or ")}; ${todo}`, { path: beside[0] });
}

/** Enough for a handshake between continents. */
const OFFLINE_MS = 2_000;

/**
 * The time by which a command dates a change: the cluster's, which may be ahead of every clock. `--sign-only` also
 * works offline: without a quick answer, it uses this machine's clock.
 */
export async function clusterTimeMs(invocation: Invocation): Promise<number> {
  const { globals } = invocation;
  const { adminKey, signOnly } = invocation.options;
  const caller = signOnly === undefined ? invocation : { ...invocation, globals: { ...globals, timeout: OFFLINE_MS } };
  try {
    return await governed(caller, { keys: await administratorsOf(caller, adminKey), signs: true }, ({ nowMs }) =>
      Math.floor(nowMs),
    );
  } catch (error) {
    if (signOnly === undefined || !(error instanceof QuorateError)) throw error;
    writeErr(
      invocation.io,
      `kv: the cluster did not tell its time (${error.code}), so this machine's clock dates the change\n`,
    );
    return Date.now();
  }
}
