/** Reads a party file from disk, with a size limit. */

import { systemCause } from "../../platform/system-cause.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { partyFrom } from "../../protocol/config/party-text.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { PARTY_FILE_BYTES_MAX, type Party } from "../../protocol/governance/party-file.ts";
import { readInput } from "../input/piped-files.ts";

/** @throws QuorateError CONFIG_MISSING, CONFIG_INVALID */
export function readParty(path: string): Party {
  let bytes: Uint8Array;
  try {
    bytes = readInput(path, PARTY_FILE_BYTES_MAX);
  } catch (cause) {
    const missing = (cause as NodeJS.ErrnoException).code === "ENOENT";
    const why = missing ? "does not exist" : `cannot be read ${systemCause(cause)}`;
    const message = `party file ${path} ${why}; specify the NAME.party.json that the party sent`;
    throw new QuorateError(missing ? "CONFIG_MISSING" : "CONFIG_INVALID", message, { path }, cause);
  }
  return partyFrom(nodeCrypto, bytes, path);
}
