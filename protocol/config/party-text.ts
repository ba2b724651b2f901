/** Reads a party file that another party sent, however a mail program or an editor saved it. */
import { QuorateError } from "../base/errors.ts";
import { firstIssue } from "../base/json-schemas.ts";
import type { Crypto } from "../crypto/contract.ts";
import { PARTY_FILE_BYTES_MAX, type Party, partyFileSchema, verifyParty } from "../governance/party-file.ts";
import { hasSecretKey, jsonFileText } from "./file-text.ts";
import { hostFault } from "./host-name.ts";
import { jsonFaults, quoted, settingFault } from "./json-text.ts";

/** Verifies the signatures. `name` names the file in messages. @throws QuorateError CONFIG_INVALID */
export function partyFrom(crypto: Crypto, bytes: Uint8Array, name: string): Party {
  const invalid = (why: string): QuorateError =>
    new QuorateError("CONFIG_INVALID", `${name} ${why}; it must be the NAME.party.json that kv party init wrote`, {
      name,
    });
  if (bytes.length > PARTY_FILE_BYTES_MAX) throw invalid(`has more than ${PARTY_FILE_BYTES_MAX} bytes`);
  const text = jsonFileText(bytes, invalid);
  // With a duplicate name, a human reviewer would see the first value while the parser uses the second.
  const { repeated } = jsonFaults(text);
  if (repeated !== null) throw invalid(`has ${quoted(repeated)} twice`);
  if (hasSecretKey(text))
    throw invalid("is a secret key file: if it has been shared, its party must generate new keys");
  const parsed = partyFileSchema.safeParse(JSON.parse(text), { error: settingFault });
  if (!parsed.success) throw invalid(`is not a party file (${firstIssue(parsed.error)})`);
  const party = verifyParty(crypto, parsed.data, name);
  const fault = hostFault(party.address.host);
  if (fault !== null) throw invalid(`has an invalid host (${fault})`);
  return party;
}
