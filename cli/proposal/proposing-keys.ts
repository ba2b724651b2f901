/** Chooses between an administrator's key and a client's for making or withdrawing a proposal. */

import { ownProposer } from "../../admin/route/submission.ts";
import type { AdministratorKey } from "../../admin/signers/signer.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { connectingKey } from "../signers/connecting.ts";
import { writeErr } from "../terminal/io.ts";
import { administratorFiles, administratorsOf } from "../view/administrators.ts";
import { governed, type Invocation } from "./connection.ts";

/** The errors that show that there is no usable client. Any other must not lead to a vote by admin.key. */
const NO_CLIENT = /^(?:KEY_FILE_|REFUSED$|NOT_PERMITTED$)/;

/** `--admin-key`; else `--identity` if it may propose; else admin.key; else client.key if it may propose. */
export async function proposingKeys(
  command: Invocation,
  { isWrite = true } = {},
): Promise<readonly AdministratorKey[]> {
  const { adminKey } = command.options;
  const hasAdministrator = administratorFiles(command.cluster, adminKey) !== undefined;
  // Only writes are a client's business.
  const isNamed = isWrite && command.globals.identity !== undefined;
  const client = adminKey || (hasAdministrator && !isNamed) ? null : await proposingClient(command, isNamed);
  if (client) return [client];
  if (hasAdministrator && isNamed && !adminKey)
    writeErr(command.io, "kv: the client's key may not propose, so the administrator's key signs\n");
  return await administratorsOf(command, adminKey).catch((error: unknown) => {
    if (hasAdministrator || !(error instanceof QuorateError)) throw error;
    const message = `${error.message}, or with --identity a client that may propose (kv client add --may-propose)`;
    throw new QuorateError(error.code, message, error.detail);
  });
}

/** A named key that is expired, revoked or mistyped must not turn a pipeline's push into a vote. */
async function proposingClient(command: Invocation, isNamed: boolean): Promise<AdministratorKey | null> {
  try {
    const key = await connectingKey(command, []);
    const found = await governed(command, { keys: [key] }, ({ route }) =>
      route.call({}, (wait) => ownProposer(route, wait)),
    );
    return found && key;
  } catch (error) {
    if (!isNamed && error instanceof QuorateError && NO_CLIENT.test(error.code)) return null;
    throw error;
  }
}
