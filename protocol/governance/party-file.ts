/**
 * The *party file*: everything that other parties need to know about a party to found a cluster with it, or to let it
 * join (protocol section 11, "Founding"). It is public. Each of the party's three keys signs all of it, so nobody can
 * change it or list another party's signing key. Only comparing the fingerprint or the keys shows who made it.
 */
import * as z from "zod/mini";
import { bytesOf, type Digest, fromHex, hex, latin1, utf8 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import { Writer } from "../base/layout.ts";
import { SINCE } from "../base/levels.ts";
import type { Crypto, Signer } from "../crypto/contract.ts";
import { clientIdOf, type Identity, type PublicKeys, publicKeysBytes, type Role } from "../crypto/identity.ts";
import { NO_CLUSTER } from "../membership/cluster.ts";
import { keySchema, memberSchema } from "../membership/cluster-schemas.ts";
import { addressUsed, boxKeyMark } from "../membership/next-view.ts";
import { type Address, isAddress } from "../membership/reconfiguration.ts";
import { ALL_RIGHTS, type Grant } from "../ordering/grants.ts";
import { type Member, type ReplicaId, type View, writeTag } from "../ordering/view.ts";
import { isName, partyOf } from "./names.ts";

export const PARTY_FILE_SUFFIX = ".party.json";
/** A party file has about 1,200 bytes, or twice as many in UTF-16. */
export const PARTY_FILE_BYTES_MAX = 16 * 1024;
export const PARTY_NAME_RULE = "must be 1 to 32 characters from a-z, 0-9 and -, and not begin with -";
export const ROLES: readonly Role[] = ["replica", "admin", "client"];

const LEVEL_MAX = 65_535;

const keysSchema = z.strictObject({ signKey: keySchema, boxKey: keySchema });
const signatureSchema = z.string().check(z.regex(/^[0-9a-f]{128}$/, "must be 128 hexadecimal digits"));
const { id, host, clientPort, peerPort, adminPort } = memberSchema.shape;

export const partyFileSchema = z.strictObject({
  format: z.literal(1),
  name: z.string().check(z.refine(isPartyName, PARTY_NAME_RULE)),
  /** The newest level that the party's software supports. */
  level: z.int().check(z.minimum(SINCE.charter), z.maximum(LEVEL_MAX)),
  address: z.strictObject({ host, clientPort, peerPort, adminPort }),
  /** Only for a party that joins: the cluster, and the id that its replica will have there. */
  join: z.optional(z.strictObject({ clusterId: keySchema, replica: id })),
  /** Only for a party that founds: when the file was made. A restored cluster's first revision follows from it. */
  createdMs: z.optional(z.int().check(z.minimum(0))),
  keys: z.strictObject({ replica: keysSchema, admin: keysSchema, client: keysSchema }),
  signatures: z.strictObject({ replica: signatureSchema, admin: signatureSchema, client: signatureSchema }),
});
/** The content of `NAME.party.json`, which `kv party init` writes. */
export type PartyFile = z.infer<typeof partyFileSchema>;

/** A party whose file was verified. */
export interface Party {
  readonly name: string;
  readonly address: Address;
  readonly replica: PublicKeys;
  readonly admin: PublicKeys;
  readonly client: PublicKeys;
  readonly file: PartyFile;
}

export type NewParty = Pick<PartyFile, "name" | "level" | "address" | "join" | "createdMs">;

/** Party names appear in command arguments, so they must not start with "-". */
export function isPartyName(text: string): boolean {
  return isName(text) && partyOf(text) === text && !text.startsWith("-");
}

export function signPartyFile(
  crypto: Crypto,
  party: NewParty,
  identities: Record<Role, Identity | (PublicKeys & { sign: Signer })>,
): PartyFile {
  const keys = byRole((role) => ({ signKey: hex(identities[role].signKey), boxKey: hex(identities[role].boxKey) }));
  const signed = partyStatement({ ...party, keys });
  const signatures = byRole((role) => {
    const key = identities[role];
    return hex("sign" in key ? key.sign(signed) : crypto.signer(key.signSeed)(signed));
  });
  return partyFileSchema.parse({ format: 1, ...party, keys, signatures });
}

export function partyFileText(file: PartyFile): string {
  return `${JSON.stringify(file, null, 2)}\n`;
}

/** `source` names the file in messages. @throws QuorateError CONFIG_INVALID */
export function verifyParty(crypto: Crypto, file: PartyFile, source: string): Party {
  const invalid = (why: string): QuorateError =>
    new QuorateError("CONFIG_INVALID", `${source}: ${why}; ask its party for the file that kv party init wrote`, {
      name: source,
    });
  const keys = byRole((role) => ({
    signKey: fromHex(file.keys[role].signKey),
    boxKey: fromHex(file.keys[role].boxKey),
  }));
  const signed = partyStatement(file);
  for (const role of ROLES) {
    // `verify` also refuses signing keys of small order.
    if (!crypto.verify(keys[role].signKey, signed, fromHex(file.signatures[role]))) {
      throw invalid(`the signature of its ${role} key is invalid, so the file was changed`);
    }
    if (boxKeyMark(crypto, keys[role].boxKey) === null) throw invalid(`keys.${role}.boxKey is a weak key`);
  }
  const party = { name: file.name, address: file.address, ...keys, file };
  if (!isAddress(file.address)) throw invalid("address.host is not a host name or address");
  if (addressUsed([], file.address)) throw invalid("two of its ports are the same");
  if (new Set(keyMarks(crypto, party)).size < 2 * ROLES.length) throw invalid("it lists the same key twice");
  return party;
}

/** A comparable string for each of the party's six keys, to detect duplicates. Equivalent keys get the same string. */
export function keyMarks(crypto: Crypto, party: Party): string[] {
  return ROLES.flatMap((role) => [hex(party[role].signKey), `box ${boxKeyMark(crypto, party[role].boxKey)}`]);
}

export function partyMember({ address, replica }: Party, id: ReplicaId): Member {
  return { id, ...address, signKey: replica.signKey, boxKey: replica.boxKey };
}

/**
 * The member that the party's replica will become after `view`.
 * @throws QuorateError INVALID_ARGUMENT if the file was not made to join this cluster, or its id was taken since
 */
export function joiningMember(party: Party, view: View): Member {
  const { join } = party.file;
  const unfit = (why: string): QuorateError => {
    const todo =
      "the party must run kv party init --join again, in a new directory and with this cluster's cluster.json";
    return new QuorateError("INVALID_ARGUMENT", `the party file of ${party.name} ${why}; ${todo}`);
  };
  if (!join) throw unfit("was made to found a cluster, not to join one");
  if (join.clusterId !== hex(view.cluster)) throw unfit(`is for another cluster (${join.clusterId.slice(0, 8)})`);
  if (join.replica < view.idsBelow) {
    throw unfit(`is for replica ${join.replica}, but the ids below ${view.idsBelow} have already been used`);
  }
  return partyMember(party, join.replica);
}

/** By default, a party's client may read all keys (its replica sees them anyway) and write under `NAME/`. */
export function partyGrant({ name, client }: Pick<Party, "name" | "client">, writes: "own" | "all" = "own"): Grant {
  const write = writes === "all" ? ALL_RIGHTS.write : [`${name}/`];
  return { keys: publicKeysBytes(client), read: ALL_RIGHTS.read, write, expiresMs: 0 };
}

/**
 * The keys that get the party's name: the signing keys of its replica and its administrator, and the id of its client.
 */
export function partyNamedKeys(crypto: Crypto, { replica, admin, client }: Party): Uint8Array[] {
  return [replica.signKey, admin.signKey, bytesOf(clientIdOf(crypto, client))];
}

function partyStatement({
  name,
  level,
  address,
  join,
  createdMs,
  keys,
}: NewParty & Pick<PartyFile, "keys">): Uint8Array {
  const cluster = latin1(fromHex(join?.clusterId ?? NO_CLUSTER)) as Digest;
  const writer = writeTag(new Writer(512), "quorate/party/1", cluster).u8(join ? 1 : 0);
  writer
    .u32(join?.replica ?? 0)
    .bytes(utf8(name))
    .u32(level);
  writer.bytes(utf8(address.host)).u32(address.clientPort).u32(address.peerPort).u32(address.adminPort);
  for (const role of ROLES) writer.raw(fromHex(keys[role].signKey)).raw(fromHex(keys[role].boxKey));
  if (createdMs !== undefined) writer.u53(createdMs);
  return writer.finish();
}

export function byRole<T>(of: (role: Role) => T): Record<Role, T> {
  return { replica: of("replica"), admin: of("admin"), client: of("client") };
}
