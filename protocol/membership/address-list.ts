/**
 * A list of addresses gives new addresses to the members of a view (protocol section 7, "Addresses without a quorum"). It is
 * necessary when the addresses in the view do not work any more, for example after a move to another network. Administrators sign the list.
 * The list is valid without a quorum of replicas.
 *
 * Invariants:
 * 1. A list changes only the addresses to which programs connect and at which members listen. Members, keys, votes and digests stay those
 *    of the view.
 * 2. A newer list replaces an older one. An older list never replaces a newer one.
 * 3. If a later view changes a member's address, programs use that address for the member, and not the address in the list.
 */

import type { Digest } from "../base/bytes.ts";
import { decoded, isRejection, Malformed, type Rejection, reject } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { ADDRESS_FILE_BYTES_MAX, LINK_BYTES_MAX, REPLICAS_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";
import {
  administratorsOf,
  checksOf,
  countersigned,
  readSignatures,
  type SigningAdministrator,
  type StatementSignature,
  signaturesOn,
  writeSignatures,
} from "../ordering/administration.ts";
import { type Member, memberOf, type ReplicaId, type View, writeTag } from "../ordering/view.ts";
import { type Address, readAddress, sameAddress, writeAddress } from "./reconfiguration.ts";
import { decodeChain, encodeChain, type ViewChain } from "./view-chain.ts";

export interface AddressList {
  /** The number of the view whose members the list names. `viewDigest` is the digest of this view. */
  readonly view: number;
  readonly viewDigest: Digest;
  /**
   * Each new list for the same view has a higher number. Usually the number is the time on the administrator's clock in microseconds. If
   * this time is not higher than the number of the previous list, the new number is the previous number plus 1.
   */
  readonly number: number;
  readonly addresses: readonly (Address & { readonly id: ReplicaId })[];
}

export interface SignedAddressList extends AddressList {
  readonly signatures: readonly StatementSignature[];
}

/** All that a program knows about the addresses of the members: the chain of views and the newest address list. */
export interface KnownAddresses {
  readonly chain: ViewChain;
  readonly list: SignedAddressList | null;
}

/**
 * The file with the newest list is beside the cluster file. Its name is the name of the cluster file, followed by this ending. Replicas,
 * `kv` and the client library read the file.
 */
export const ADDRESSES_SUFFIX = ".addresses";

const MAGIC = 0x5141_4c31; // "QAL1"
const FILE_MAGIC = 0x5141_4631; // "QAF1"

function writeList(writer: Writer, { view, viewDigest, number, addresses }: AddressList): Writer {
  writer.u32(view).rawLatin1(viewDigest).u53(number).u8(addresses.length);
  for (const address of addresses) writeAddress(writer.u32(address.id), address);
  return writer;
}

/** Signs an address list with the keys of all given administrators. */
export function signAddressList(
  cluster: Digest,
  list: AddressList,
  administrators: readonly SigningAdministrator[],
): SignedAddressList {
  return { ...list, signatures: signaturesOn(signedBytes(cluster, list), administrators) };
}

/** Adds the signatures of these administrators of `view` to an address list that other administrators have signed. */
export function countersignedList(
  crypto: Crypto,
  view: View,
  list: SignedAddressList,
  administrators: readonly SigningAdministrator[],
): SignedAddressList {
  const by = { signatures: list.signatures, known: view.administrators, administrators };
  return { ...list, signatures: countersigned(crypto, signedBytes(view.cluster, list), by) };
}

function signedBytes(cluster: Digest, list: AddressList): Uint8Array {
  return writeList(writeTag(new Writer(1024), "quorate/addresses/1", cluster), list).finish();
}

export function encodeAddressList(list: SignedAddressList): Uint8Array {
  return writeSignatures(writeList(new Writer(1024).u32(MAGIC), list), list.signatures).finish();
}

/** Decodes an address list and checks only its format, not its signatures. */
export function decodeAddressList(bytes: Uint8Array): SignedAddressList | Rejection {
  return decoded(() => {
    const reader = new Reader(Uint8Array.from(bytes));
    if (reader.u32() !== MAGIC) throw new Malformed("ADDRESSES_MAGIC");
    const place = { view: reader.u32(), viewDigest: reader.rawLatin1(32) as Digest, number: reader.u53() };
    const count = reader.u8();
    if (count > REPLICAS_MAX) throw new Malformed("ADDRESSES_COUNT");
    const addresses = Array.from({ length: count }, () => ({ id: reader.u32(), ...readAddress(reader) }));
    const signatures = readSignatures(reader);
    reader.end();
    return { ...place, addresses, signatures };
  });
}

/**
 * Returns true if the list names a view of this chain, with the right digest, and if enough administrators of the view `by` signed the
 * list.
 */
export function isSignedList(crypto: Crypto, chain: ViewChain, list: SignedAddressList, by: View): boolean {
  if (chain.of(list.view)?.digest !== list.viewDigest) return false;
  const checks = checksOf(signedBytes(chain.genesis.cluster, list), list.signatures, administratorsOf(by));
  if (isRejection(checks)) return false;
  return checks.every(({ publicKey, statement, signature }) => crypto.verify(publicKey, statement, signature));
}

/** Returns true if `list` is newer than `known`: it is for a later view, or for the same view and has a higher number. */
export function replaces(list: AddressList, known: AddressList | null): boolean {
  if (known === null || list.view !== known.view) return known === null || list.view > known.view;
  return list.number > known.number;
}

/**
 * Checks an address list that another replica sent. Returns this list if it is valid and newer than the known list. Otherwise returns the
 * known list. Only signatures by administrators of the newest view count. So nobody can change an address with the stolen key of a former
 * administrator.
 */
export function takenList(
  crypto: Crypto,
  { chain, list }: KnownAddresses,
  bytes: Uint8Array,
): SignedAddressList | null {
  const offered = decodeAddressList(bytes);
  if (isRejection(offered) || !replaces(offered, list)) return list;
  return isSignedList(crypto, chain, offered, chain.newest) ? offered : list;
}

/**
 * Returns the member with its current address. Normally this is the address in the list. But if a view that is newer than the list has
 * changed the member's address, the function returns the address in that view.
 */
export function reachedAt({ chain, list }: KnownAddresses, view: View, member: Member): Member {
  const listed = list?.addresses.find(({ id }) => id === member.id);
  if (!list || !listed) return member;
  const announced = memberOf(chain.of(list.view) ?? view, member.id);
  for (let id = list.view + 1; id <= view.id; id++) {
    const later = memberOf(chain.of(id) ?? view, member.id);
    if (!announced || !later || !sameAddress(announced, later)) return member;
  }
  const { host, clientPort, peerPort, adminPort } = listed;
  return { ...member, host, clientPort, peerPort, adminPort };
}

/** Returns the ids of the members whose address in the list has no effect, because a later view has changed the member's address. */
export function overruled(known: KnownAddresses, view: View): readonly ReplicaId[] {
  const listed = known.list?.addresses ?? [];
  return listed.flatMap((address) => {
    const member = memberOf(view, address.id);
    return member && !sameAddress(reachedAt(known, view, member), address) ? [address.id] : [];
  });
}

/**
 * Returns the newest view with the current addresses of its members. Use it only to connect to them. Never compute a digest or a signature
 * from it: both belong to the view with its original addresses.
 */
export function reachedView(known: KnownAddresses): View {
  return { ...known.chain.newest, members: reachedMembers(known) };
}

/** Returns all members of the newest view with their current addresses. */
export function reachedMembers(known: KnownAddresses): readonly Member[] {
  const { newest } = known.chain;
  return newest.members.map((member) => reachedAt(known, newest, member));
}

/** Encodes the file from which replicas and clients read an address list. The file also has the view links. */
export function encodeAddressFile(chain: ViewChain, list: SignedAddressList): Uint8Array {
  return new Writer(4096).u32(FILE_MAGIC).bytes(encodeAddressList(list)).raw(encodeChain(chain)).finish();
}

/**
 * Decodes the file that `encodeAddressFile` makes, and verifies all view links and the signatures on the list. Administrators of the view
 * that the list names must have signed the list.
 */
export function decodeAddressFile(crypto: Crypto, genesis: View, bytes: Uint8Array): KnownAddresses | Rejection {
  const parts = decoded(() => {
    if (bytes.length > ADDRESS_FILE_BYTES_MAX) throw new Malformed("ADDRESSES_SIZE");
    const reader = new Reader(bytes);
    if (reader.u32() !== FILE_MAGIC) throw new Malformed("ADDRESSES_MAGIC");
    return { encoded: reader.bytes(LINK_BYTES_MAX), links: reader.raw(reader.left) };
  });
  if (isRejection(parts)) return parts;
  const chain = decodeChain(crypto, genesis, parts.links);
  const list = decodeAddressList(parts.encoded);
  if (isRejection(chain)) return chain;
  if (isRejection(list)) return list;
  const signers = chain.of(list.view);
  if (!signers || !isSignedList(crypto, chain, list, signers)) return reject("ignore", "ADDRESSES_SIGNATURES");
  return { chain, list };
}
