/**
 * Chooses the key with which an administrator's command connects. A signer cannot, so the key of a client or replica
 * stands in for it.
 */
import { dirname, join } from "node:path";
import { type AdministratorKey, isIdentity } from "../../admin/signers/signer.ts";
import { readConnectingKeyFile } from "../../client/files/identity-file.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { fileExists } from "../../client/files/variable-files.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import { type Globals, refuseEmptyVariable } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";

const CANNOT_CONNECT = "an administrator key in an agent, token or key service cannot connect";
const DETOUR = "another party must run kv proposal export, and kv proposal import after kv sign";
export const NO_CLIENTS_WARNING = `${CANNOT_CONNECT}, and with --clients none its party's client cannot either; it needs --identity with its replica.key, or for each of its approvals ${DETOUR}`;

export interface Caller {
  readonly globals: Globals;
  readonly io: Io;
  readonly cluster: ClusterChoice;
}

function clientPath({ globals, cluster }: Caller): string {
  const path = globals.identity ?? join(dirname(cluster.path), "client.key");
  refuseEmptyVariable(path, "--identity");
  return path;
}

function noReader(caller: Caller, code: ErrorCode, why: string): QuorateError {
  const todo = `with --identity, specify your replica.key, or a client key that may read everything; otherwise ${DETOUR}`;
  return new QuorateError(code, `${CANNOT_CONNECT}, and ${clientPath(caller)} ${why}; ${todo}`);
}

/** The first of the keys that has its secret, else the client key. @throws QuorateError KEY_FILE_* */
export async function connectingKey(caller: Caller, keys: readonly AdministratorKey[]): Promise<Identity> {
  const own = keys.find(isIdentity);
  if (!own && !fileExists(clientPath(caller))) throw noReader(caller, "KEY_FILE_UNREADABLE", "does not exist");
  return own ?? (await readConnectingKeyFile(clientPath(caller)));
}

/** Opens, uses and closes a connection. */
export async function withConnection<C extends { close(): Promise<unknown> }, T>(
  caller: Caller,
  keys: readonly AdministratorKey[],
  open: (identity: Identity) => Promise<C>,
  use: (connection: C) => T | Promise<T>,
): Promise<T> {
  const identity = await connectingKey(caller, keys);
  let connection: C | undefined;
  try {
    connection = await open(identity);
    return await use(connection);
  } catch (error) {
    if (keys.includes(identity) || !(error instanceof QuorateError) || error.detail.reason || error.detail.proposal)
      throw error;
    if (error.code === "NOT_PERMITTED") throw noReader(caller, error.code, "may not read everything");
    throw error.code === "REFUSED" && !connection
      ? noReader(caller, error.code, "has no rights, or they have expired")
      : error;
  } finally {
    await connection?.close();
  }
}
