/**
 * Writes the folder of a new party, all or nothing: its secret keys (mode 0600), which never leave it, and its
 * public party file. A party that joins also gets what its replica needs to start.
 */
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type AdministratorSigner, signWith } from "../../admin/signers/signer.ts";
import { addressesBeside, viewsBeside } from "../../client/files/view-file.ts";
import { sshKeyBlob } from "../../platform/public-key-file.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { keyFileText, newIdentity } from "../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../protocol/crypto/node.ts";
import {
  byRole,
  isPartyName,
  PARTY_FILE_SUFFIX,
  PARTY_NAME_RULE,
  type Party,
  partyFileText,
  partyMember,
  ROLES,
  signPartyFile,
  verifyParty,
} from "../../protocol/governance/party-file.ts";
import { encodeAddressFile, type KnownAddresses } from "../../protocol/membership/address-list.ts";
import type { ClusterFile } from "../../protocol/membership/cluster.ts";
import { type Address, isAddress } from "../../protocol/membership/reconfiguration.ts";
import { encodeChain } from "../../protocol/membership/view-chain.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { refuseTaken, writeDirectory } from "../local/new-directory.ts";
import { writeJoiningFiles } from "../local/write-member.ts";
import { ADMIN_PUBLIC_FILE } from "../signers/keys.ts";

/** The admin port listens on loopback only, because other parties do not need it. */
export const PARTY_LISTEN = { adminHost: "127.0.0.1" } as const;

const ANY_HOST = /^[0.:]+$/;

export interface NewPartyFolder {
  readonly directory: string;
  readonly name: string;
  readonly address: Address;
  /** The cluster to join; null for a party that will found one. */
  readonly joins: { readonly clusterFile: ClusterFile; readonly known: KnownAddresses; readonly id: ReplicaId } | null;
  /** The prefixes to mirror; only for a party that joins. */
  readonly mirrored?: readonly string[] | undefined;
  /** Replaces admin.key. The party file needs a box key all the same, so it gets one whose secret is discarded. */
  readonly signer?: AdministratorSigner | undefined;
}

/** @throws QuorateError DIRECTORY_EXISTS, INVALID_ARGUMENT */
export async function writeParty({
  directory,
  name,
  address,
  joins,
  mirrored,
  signer,
}: NewPartyFolder): Promise<Party> {
  if (!isPartyName(name)) throw new QuorateError("INVALID_ARGUMENT", `a party name ${PARTY_NAME_RULE}`);
  if (!isAddress(address))
    throw new QuorateError("INVALID_ARGUMENT", `"${address.host}" is not a host name or address`);
  if (ANY_HOST.test(address.host)) {
    const todo = "specify the host at which the others reach you, and set listen.host in node.yaml later";
    throw new QuorateError("INVALID_ARGUMENT", `other machines cannot connect to ${address.host}; ${todo}`);
  }
  refuseTaken(resolve(directory));
  const identities = byRole(() => newIdentity(nodeCrypto));
  const place = joins
    ? { join: { clusterId: joins.clusterFile.clusterId, replica: joins.id } }
    : { createdMs: Date.now() };
  const about = { name, level: LEVEL_NEWEST, address, ...place };
  const file = await signWith(nodeCrypto, [signer ?? identities.admin], ([admin]) =>
    signPartyFile(nodeCrypto, about, { ...identities, admin: { ...admin, boxKey: identities.admin.boxKey } }),
  );
  const party = verifyParty(nodeCrypto, file, name);
  await writeDirectory(directory, async (staging) => {
    if (signer) {
      const line = `ssh-ed25519 ${sshKeyBlob(signer.signKey).toString("base64")} ${name}\n`;
      writeFileSync(join(staging, ADMIN_PUBLIC_FILE), line, { mode: 0o644, flush: true });
    }
    for (const role of ROLES.filter((each) => !signer || each !== "admin")) {
      writeFileSync(join(staging, `${role}.key`), keyFileText(role, identities[role]), { mode: 0o600, flush: true });
    }
    writeFileSync(join(staging, name + PARTY_FILE_SUFFIX), partyFileText(file), { mode: 0o644, flush: true });
    if (!joins) return;
    const member = partyMember(party, joins.id);
    await writeJoiningFiles(staging, { clusterFile: joins.clusterFile, member, listen: PARTY_LISTEN, mirrored });
    writeKnown(join(staging, "cluster.json"), joins.known);
  });
  return party;
}

/** Stores the known views and addresses, needed to find moved members and to recognize replaced keys in a snapshot. */
function writeKnown(clusterPath: string, { chain, list }: KnownAddresses): void {
  if (chain.newest.id > 0) writeFileSync(viewsBeside(clusterPath), encodeChain(chain), { mode: 0o644 });
  if (list) writeFileSync(addressesBeside(clusterPath), encodeAddressFile(chain, list), { mode: 0o644 });
}
