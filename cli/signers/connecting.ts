/**
 * Chooses the key with which an administrator's command connects. A signer cannot, so the key of a client or replica
 * stands in for it.
 */
import { dirname, join } from "node:path";
import { areAdministrators } from "../../admin/members/statements.ts";
import { reconfigurationsIn } from "../../admin/review/plan.ts";
import { type AdministratorKey, isIdentity } from "../../admin/signers/signer.ts";
import { readConnectingKeyFile } from "../../client/files/identity-file.ts";
import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import { fileExists } from "../../client/files/variable-files.ts";
import { hex, sameBytes } from "../../protocol/base/bytes.ts";
import { type ErrorCode, QuorateError } from "../../protocol/base/errors.ts";
import { clientIdOf, type Identity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { partyOf } from "../../protocol/governance/names.ts";
import { partyRevocationIn } from "../../protocol/governance/party-access.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { type Globals, refuseEmptyVariable } from "../input/globals.ts";
import type { Io } from "../terminal/io.ts";

const CANNOT_CONNECT = "an administrator key in an agent, token or key service cannot connect";
const DETOUR = "another party must run kv proposal export, and kv proposal import after kv sign";
export const NO_CLIENTS_WARNING = `${CANNOT_CONNECT}, and with --clients none its party's client cannot either; it needs --identity with its replica.key, or for each of its approvals ${DETOUR}`;
export const OWN_REVOCATION =
  "this change revokes the client key in use, or removes the replica whose key is in use, so later steps could not be sent; with --identity, specify a key that stays valid, such as your replica.key if your replica stays";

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

interface NamedSteps {
  readonly steps?: readonly Step[];
  readonly names?: ReadonlyMap<string, string> | undefined;
}

/**
 * Whether the steps revoke the client that connects in place of an administrator, or remove such a replica before the
 * last step.
 */
export function revokesClient(view: View, identity: Identity, { steps = [], names }: NamedSteps): boolean {
  return endsAccess(view, identity, { steps: steps.at(-1)?.type === "revoke" ? steps : steps.slice(0, -1), names });
}

/** Whether a key that connects in place of an administrator can send nothing after these steps. */
export function endsAccess(view: View, identity: Identity, { steps = [], names }: NamedSteps): boolean {
  const id = clientIdOf(nodeCrypto, identity);
  const party = partyOf(names?.get(hex(id)) ?? "");
  const revokes = (step: Step): boolean => {
    const revocation = partyRevocationIn(step);
    return revocation ? revocation.party === party && revocation.except !== id : hex(step.body) === hex(id);
  };
  const own = view.members.find(({ signKey }) => sameBytes(signKey, identity.signKey));
  const leaves = reconfigurationsIn(steps).some(
    ({ change }) => "id" in change && change.type !== "setAddress" && change.id === own?.id,
  );
  return (
    !areAdministrators(view, [identity]) && (leaves || steps.some((step) => step.type === "revoke" && revokes(step)))
  );
}
