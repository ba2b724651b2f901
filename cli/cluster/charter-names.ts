/** The names that a verifier knows offline, from the charter next to the cluster file. */

import type { ClusterChoice } from "../../client/files/known-cluster.ts";
import type { Names } from "../../client/proofs/verdict-text.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import { CHARTER_FILE, type Charter } from "../../protocol/governance/charter.ts";
import { isName } from "../../protocol/governance/names.ts";
import { partyNamedKeys, verifyParty } from "../../protocol/governance/party-file.ts";
import { clusterOf } from "../../protocol/membership/cluster.ts";
import { type ReadCharter, readCharter } from "../../server/snapshot/charter-state.ts";

/** The names at the founding. Empty unless there is a charter whose hash is in the cluster file. */
export function charterNames(cluster: ClusterChoice, warn: (text: string) => void): Names {
  const charter = charterBeside(cluster);
  if (!(charter instanceof QuorateError)) return namesIn(charter);
  warn(`no names are shown: ${charter.message}`);
  return new Map();
}

/** Empty without a charter. @throws QuorateError CONFIG_INVALID */
export function readCharterNames(cluster: ClusterChoice): ReadonlyMap<string, string> {
  const charter = charterBeside(cluster);
  if (charter instanceof QuorateError) throw charter;
  return namesIn(charter);
}

function charterBeside({ path, file }: ClusterChoice): ReadCharter {
  return readCharter(nodeCrypto, { cluster: clusterOf(nodeCrypto, file), clusterFile: file, clusterPath: path });
}

function namesIn(charter: Charter | null): Map<string, string> {
  if (charter === null) return new Map();
  const kept = (charter.kept?.names ?? []).filter(({ name }) => isName(name));
  const parties = charter.parties.map((party) => verifyParty(nodeCrypto, party, CHARTER_FILE));
  return new Map([
    ...kept.map(({ key, name }) => [key, name] as const),
    ...parties.flatMap((party) => partyNamedKeys(nodeCrypto, party).map((key) => [hex(key), party.name] as const)),
  ]);
}
