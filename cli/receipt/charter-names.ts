/** The names that a verifier knows offline, from the charter next to the cluster file. */

import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import type { Names } from "../../client/proofs/verdict-text.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { CHARTER_FILE } from "../../protocol/governance/charter.ts";
import { isName } from "../../protocol/governance/names.ts";
import { partyNamedKeys, verifyParty } from "../../protocol/governance/party-file.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { readCharter } from "../../server/snapshot/charter-state.ts";

/** The names at the founding. Empty unless there is a charter whose hash is in the cluster file. */
export function charterNames({ path, file }: ClusterChoice, warn: (text: string) => void): Names {
  const charter = readCharter(nodeCrypto, {
    cluster: clusterOf(nodeCrypto, file),
    clusterFile: file,
    clusterPath: path,
  });
  if (charter instanceof QuorateError) warn(`no names are shown: ${charter.message}`);
  if (charter === null || charter instanceof QuorateError) return new Map();
  const kept = (charter.kept?.names ?? []).filter(({ name }) => isName(name));
  const parties = charter.parties.map((party) => verifyParty(nodeCrypto, party, CHARTER_FILE));
  return new Map([
    ...kept.map(({ key, name }) => [key, name] as const),
    ...parties.flatMap((party) => partyNamedKeys(nodeCrypto, party).map((key) => [hex(key), party.name] as const)),
  ]);
}
