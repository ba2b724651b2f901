/** Chooses the key with which an administrator's command connects. A signer cannot, so a client key stands in for it. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { readIdentityFile } from "../../client/files/identity-file.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { type AdministratorKey, isIdentity } from "../../client/signers/signer.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { clientIdOf, type Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { partyOf } from "../../protocol/governance/names.ts";
import { partyRevocationIn } from "../../protocol/governance/party-access.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { Globals } from "../input/globals.ts";
import { usageError } from "../terminal/exit.ts";
import type { Io } from "../terminal/io.ts";

export const NO_READER = "NO_READER";
const CANNOT_CONNECT = "an administrator key in an agent, token or key service cannot connect";
const DETOUR = "another party must run kv proposal export, and kv proposal import after kv sign";
export const NO_CLIENTS_WARNING = `${CANNOT_CONNECT}, and with --clients none its party's client cannot either; for each of its approvals, ${DETOUR}`;

export interface Caller {
  readonly globals: Globals;
  readonly io: Io;
  readonly cluster: ClusterChoice;
}

const clientPath = ({ globals, cluster }: Caller): string =>
  globals.identity ?? join(dirname(cluster.path), "client.key");

function noReader(caller: Caller, code: ErrorCode, why: string): QuorateError {
  const todo = `specify a client key that may read everything with --identity; otherwise ${DETOUR}`;
  return new QuorateError(code, `${CANNOT_CONNECT}, and ${clientPath(caller)} ${why}; ${todo}`, { reason: NO_READER });
}

/** The first of the keys that has its secret, else the client key. @throws QuorateError KEY_FILE_* */
export async function connectingKey(caller: Caller, keys: readonly AdministratorKey[]): Promise<Identity> {
  const own = keys.find(isIdentity);
  if (!own && !existsSync(clientPath(caller))) throw noReader(caller, "KEY_FILE_UNREADABLE", "does not exist");
  return own ?? (await readIdentityFile(clientPath(caller)));
}

/** Opens, uses and closes a connection. */
export async function withConnection<C extends { close(): Promise<unknown> }, T>(
  caller: Caller,
  keys: readonly AdministratorKey[],
  open: (identity: Identity) => Promise<C>,
  use: (connection: C, identity: Identity) => T | Promise<T>,
): Promise<T> {
  const identity = await connectingKey(caller, keys);
  let connection: C | undefined;
  try {
    connection = await open(identity);
    return await use(connection, identity);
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

/** Later steps could not be sent, and a signer may have no other way to reach the cluster. @throws CommandExit (usage) */
export function refuseOwnRevocation(
  client: Identity,
  steps: readonly Step[],
  names?: ReadonlyMap<string, string>,
): void {
  const id = clientIdOf(nodeCrypto, client);
  const party = partyOf(names?.get(hex(id)) ?? "");
  const revokes = (step: Step): boolean => {
    const revocation = partyRevocationIn(step);
    return revocation ? revocation.party === party && revocation.except !== id : hex(step.body) === hex(id);
  };
  if (steps.some((step) => step.type === "revoke" && revokes(step)))
    throw usageError(
      `${CANNOT_CONNECT}, and this change revokes the client key in use; specify another with --identity`,
    );
}
