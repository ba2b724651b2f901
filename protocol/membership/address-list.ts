/**
 * A list that administrators sign to give the members of a view new addresses, when no quorum is reachable at the old
 * ones (protocol section 7, "Addresses without a quorum").
 *
 * Invariants:
 * 1. A list changes only where programs connect and members listen. Members, keys, votes and digests remain those of
 *    the view.
 * 2. A newer list replaces an older one, never the reverse.
 * 3. If a later view changes a member's address, that address wins over the list.
 */

import type { Digest } from "../base/bytes.ts";
import { decoded, isRejection, Malformed, type Rejection, reject } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { ADDRESS_FILE_BYTES_MAX, LINK_BYTES_MAX, REPLICAS_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";
import {
  administratorsOf,
  checksOf,
  countersign,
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
  /** The view whose members the list names. */
  readonly view: number;
  readonly viewDigest: Digest;
  /**
   * Increases with each list for one view: the current time in microseconds, but at least the previous number plus 1.
   */
  readonly number: number;
  readonly addresses: readonly (Address & { readonly id: ReplicaId })[];
}

export interface SignedAddressList extends AddressList {
  readonly signatures: readonly StatementSignature[];
}

export interface KnownAddresses {
  readonly chain: ViewChain;
  readonly list: SignedAddressList | null;
}

/** Appended to the name of the cluster file. Replicas, `kv` and the SDK read the newest list there. */
export const ADDRESSES_SUFFIX = ".addresses";

const MAGIC = 0x5141_4c31; // "QAL1"
const FILE_MAGIC = 0x5141_4631; // "QAF1"

function writeList(writer: Writer, { view, viewDigest, number, addresses }: AddressList): Writer {
  writer.u32(view).rawLatin1(viewDigest).u53(number).u8(addresses.length);
  for (const address of addresses) writeAddress(writer.u32(address.id), address);
  return writer;
}

export function signAddressList(
  cluster: Digest,
  list: AddressList,
  administrators: readonly SigningAdministrator[],
): SignedAddressList {
  return { ...list, signatures: signaturesOn(signedBytes(cluster, list), administrators) };
}

export function countersignList(
  crypto: Crypto,
  view: View,
  list: SignedAddressList,
  administrators: readonly SigningAdministrator[],
): SignedAddressList {
  const by = { signatures: list.signatures, known: view.administrators, administrators };
  return { ...list, signatures: countersign(crypto, signedBytes(view.cluster, list), by) };
}

function signedBytes(cluster: Digest, list: AddressList): Uint8Array {
  return writeList(writeTag(new Writer(1024), "quorate/addresses/1", cluster), list).finish();
}

export function encodeAddressList(list: SignedAddressList): Uint8Array {
  return writeSignatures(writeList(new Writer(1024).u32(MAGIC), list), list.signatures).finish();
}

/** Checks the format, not the signatures. */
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
 * Whether the list names a view of this chain with the right digest, and enough administrators of the view `by` signed
 * it.
 */
export function isSignedList(crypto: Crypto, chain: ViewChain, list: SignedAddressList, by: View): boolean {
  if (chain.of(list.view)?.digest !== list.viewDigest) return false;
  const checks = checksOf(signedBytes(chain.genesis.cluster, list), list.signatures, administratorsOf(by));
  if (isRejection(checks)) return false;
  return checks.every(({ publicKey, statement, signature }) => crypto.verify(publicKey, statement, signature));
}

/** Orders lists by view, then by number. */
export function replaces(list: AddressList, known: AddressList | null): boolean {
  if (known === null || list.view !== known.view) return known === null || list.view > known.view;
  return list.number > known.number;
}

/**
 * Returns the received list if it is valid and newer, or else the known list. Only the newest view's administrators
 * count, so a former administrator's stolen key cannot change an address.
 */
export function newestValidList(
  crypto: Crypto,
  { chain, list }: KnownAddresses,
  bytes: Uint8Array,
): SignedAddressList | null {
  const offered = decodeAddressList(bytes);
  if (isRejection(offered) || !replaces(offered, list)) return list;
  return isSignedList(crypto, chain, offered, chain.newest) ? offered : list;
}

/** The member with its current address: from the list, unless a later view changed it. */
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

const EARLIER_ADDRESSES_MAX = 4;

/** The member at the other addresses that it had before this view, newest first. */
export function earlierAddresses(known: KnownAddresses, view: View, member: Member): Member[] {
  const found = [reachedAt(known, view, member)];
  for (let id = view.id - 1; id >= 0 && found.length <= EARLIER_ADDRESSES_MAX; id--) {
    const earlier = known.chain.of(id) ?? view;
    const named = memberOf(earlier, member.id);
    if (!named) break;
    const at = known.list && known.list.view <= id ? reachedAt(known, earlier, named) : named;
    if (!found.some((each) => sameAddress(each, at))) found.push(at);
  }
  return found.slice(1);
}

/** The members whose listed address was superseded by a later view. */
export function overruled(known: KnownAddresses, view: View): readonly ReplicaId[] {
  const listed = known.list?.addresses ?? [];
  return listed.flatMap((address) => {
    const member = memberOf(view, address.id);
    return member && !sameAddress(reachedAt(known, view, member), address) ? [address.id] : [];
  });
}

/**
 * The newest view with current addresses, for connecting only. Digests and signatures belong to the original
 * addresses.
 */
export function reachedView(known: KnownAddresses): View {
  return { ...known.chain.newest, members: reachedMembers(known) };
}

export function reachedMembers(known: KnownAddresses): readonly Member[] {
  const { newest } = known.chain;
  return newest.members.map((member) => reachedAt(known, newest, member));
}

/** Encodes the address file, which also contains the view links. */
export function encodeAddressFile(chain: ViewChain, list: SignedAddressList): Uint8Array {
  return new Writer(4096).u32(FILE_MAGIC).bytes(encodeAddressList(list)).raw(encodeChain(chain)).finish();
}

/** The encoded list and the encoded chain of an address file, unverified. */
export function partsOfAddressFile(bytes: Uint8Array): { encoded: Uint8Array; links: Uint8Array } | Rejection {
  return decoded(() => {
    if (bytes.length > ADDRESS_FILE_BYTES_MAX) throw new Malformed("ADDRESSES_SIZE");
    const reader = new Reader(bytes);
    if (reader.u32() !== FILE_MAGIC) throw new Malformed("ADDRESSES_MAGIC");
    return { encoded: reader.bytes(LINK_BYTES_MAX), links: reader.raw(reader.left) };
  });
}

/** Verifies all view links, and that the list is signed by administrators of the view that it names. */
export function decodeAddressFile(crypto: Crypto, genesis: View, bytes: Uint8Array): KnownAddresses | Rejection {
  const parts = partsOfAddressFile(bytes);
  if (isRejection(parts)) return parts;
  const chain = decodeChain(crypto, genesis, parts.links);
  const list = decodeAddressList(parts.encoded);
  if (isRejection(chain)) return chain;
  if (isRejection(list)) return list;
  const signers = chain.of(list.view);
  if (!signers || !isSignedList(crypto, chain, list, signers)) return reject("ignore", "ADDRESSES_SIGNATURES");
  return { chain, list };
}

/**
 * Whether the list and its chain may replace a stored file. A whole file that does not verify stays, because it is
 * another cluster's.
 */
export function replacesAddressFile(crypto: Crypto, chain: ViewChain, list: AddressList, stored: Uint8Array): boolean {
  const known = decodeAddressFile(crypto, chain.genesis, stored);
  if (isRejection(known)) return isRejection(partsOfAddressFile(stored));
  return replaces(list, known.list) && known.chain.newest.id <= chain.newest.id;
}
