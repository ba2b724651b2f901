/**
 * Encodes and decodes the data with which administrators change a view (protocol section 7):
 * - the body of a "reconfigure" statement;
 * - the bytes that a replica signs when it is ready to be a member;
 * - the invitation with which a replica can fetch the state before it becomes a member.
 *
 * Each value has exactly one encoding. `next-view.ts` decides whether a change is allowed.
 */
import { type Digest, latin1 } from "../base/bytes.ts";
import { assertNever, Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { ADMINISTRATORS_MAX, HOST_BYTES_MAX, REPLICA_ID_MAX } from "../base/limits.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import { type Member, type ReplicaId, writeTag } from "../ordering/view.ts";

const KEY_BYTES = 32;
const HOST = /^[\w.:-]+$/;
const PORT_MAX = 65_535;

/** The host and the ports at which a member listens. */
export type Address = Pick<Member, "host" | "clientPort" | "peerPort" | "adminPort">;

/**
 * With a READY, a replica confirms that its state had this root after this instance. This proves that the replica is running and has the
 * state.
 */
export interface Ready {
  readonly instance: number;
  readonly root: Digest;
  /** The signature on `readyStatement`, made with the replica's new sign key. */
  readonly signature: Uint8Array;
}

/** One change of a view. */
export type Change =
  | { readonly type: "add"; readonly member: Member; readonly ready: Ready }
  | { readonly type: "remove"; readonly id: ReplicaId }
  | { readonly type: "replace"; readonly id: ReplicaId; readonly member: Member; readonly ready: Ready }
  | { readonly type: "setF"; readonly f: number }
  | { readonly type: "setAddress"; readonly id: ReplicaId; readonly address: Address }
  | {
      readonly type: "rotateKey";
      readonly id: ReplicaId;
      readonly signKey: Uint8Array;
      readonly boxKey: Uint8Array;
      readonly ready: Ready;
    }
  | { readonly type: "administrators"; readonly keys: readonly Uint8Array[]; readonly threshold: number };
export type ChangeType = Change["type"];

/** The encoding of a type is its position in this list. So add new types only at the end. */
const CHANGE_TYPES: readonly ChangeType[] = [
  "add",
  "remove",
  "replace",
  "setF",
  "setAddress",
  "rotateKey",
  "administrators",
];

/**
 * A change, with the digests of two views: `expected` is the view to which the change applies, and `resulting` is the view after the
 * change. So an administrator who signs the change signs both digests.
 */
export interface Reconfiguration {
  readonly expected: Digest;
  readonly resulting: Digest;
  readonly change: Change;
}

/** Encodes the body of a "reconfigure" statement. */
export function encodeReconfiguration({ expected, resulting, change }: Reconfiguration): Uint8Array {
  const writer = new Writer(1024).rawLatin1(expected).rawLatin1(resulting).u8(CHANGE_TYPES.indexOf(change.type));
  return writeChange(writer, change).finish();
}

function writeChange(writer: Writer, change: Change): Writer {
  switch (change.type) {
    case "add":
      return writeReady(writeMember(writer, change.member), change.ready);
    case "remove":
      return writer.u32(change.id);
    case "replace":
      return writeReady(writeMember(writer.u32(change.id), change.member), change.ready);
    case "setF":
      return writer.u32(change.f);
    case "setAddress":
      return writeAddress(writer.u32(change.id), change.address);
    case "rotateKey":
      return writeReady(writer.u32(change.id).raw(change.signKey).raw(change.boxKey), change.ready);
    case "administrators":
      writer.u8(change.threshold).u8(change.keys.length);
      for (const key of change.keys) writer.raw(key);
      return writer;
    default:
      return assertNever(change);
  }
}

/** Decodes the body of a "reconfigure" statement. @throws Malformed */
export function decodeReconfiguration(bytes: Uint8Array): Reconfiguration {
  const reader = new Reader(bytes);
  const expected = reader.rawLatin1(32) as Digest;
  const resulting = reader.rawLatin1(32) as Digest;
  const change = readChange(reader, CHANGE_TYPES[reader.u8()]);
  reader.end();
  return { expected, resulting, change };
}

function readChange(reader: Reader, type: ChangeType | undefined): Change {
  switch (type) {
    case "add":
      return { type, member: readMember(reader), ready: readReady(reader) };
    case "remove":
      return { type, id: reader.u32() };
    case "replace":
      return { type, id: reader.u32(), member: readMember(reader), ready: readReady(reader) };
    case "setF":
      return { type, f: reader.u32() };
    case "setAddress":
      return { type, id: reader.u32(), address: readAddress(reader) };
    case "rotateKey":
      return { type, id: reader.u32(), ...readKeys(reader), ready: readReady(reader) };
    case "administrators":
      return readAdministrators(reader);
    case undefined:
      throw new Malformed("CHANGE_TYPE");
  }
}

/** The keys must be in ascending order, so that each set of keys has only one encoding. */
function readAdministrators(reader: Reader): Change {
  const threshold = reader.u8();
  const count = reader.u8();
  if (count === 0 || count > ADMINISTRATORS_MAX) throw new Malformed("CHANGE_ADMINISTRATORS");
  const keys: Uint8Array[] = [];
  let previous = "";
  for (let index = 0; index < count; index++) {
    const key = reader.raw(KEY_BYTES);
    const name = latin1(key);
    if (name <= previous) throw new Malformed("CHANGE_ADMINISTRATORS");
    previous = name;
    keys.push(key);
  }
  return { type: "administrators", keys, threshold };
}

function writeMember(writer: Writer, member: Member): Writer {
  return writeAddress(writer.u32(member.id).raw(member.signKey).raw(member.boxKey), member);
}

function readMember(reader: Reader): Member {
  const id = reader.u32();
  if (id > REPLICA_ID_MAX) throw new Malformed("MEMBER_ID");
  return { id, ...readKeys(reader), ...readAddress(reader) };
}

function readKeys(reader: Reader): { signKey: Uint8Array; boxKey: Uint8Array } {
  return { signKey: reader.raw(KEY_BYTES), boxKey: reader.raw(KEY_BYTES) };
}

export function writeAddress(writer: Writer, { host, clientPort, peerPort, adminPort }: Address): Writer {
  return writer.u8(host.length).rawLatin1(host).u32(clientPort).u32(peerPort).u32(adminPort);
}

/** Reads the host and the ports of a member. @throws Malformed */
export function readAddress(reader: Reader): Address {
  const host = reader.rawLatin1(reader.u8());
  const address = { host, clientPort: reader.u32(), peerPort: reader.u32(), adminPort: reader.u32() };
  if (!isAddress(address)) throw new Malformed("MEMBER_ADDRESS");
  return address;
}

/** Returns true if the three ports are valid, and if `host` is not too long and has only characters of host names and IP addresses. */
export function isAddress({ host, clientPort, peerPort, adminPort }: Address): boolean {
  if (host.length > HOST_BYTES_MAX || !HOST.test(host)) return false;
  return [clientPort, peerPort, adminPort].every((port) => Number.isInteger(port) && port >= 1 && port <= PORT_MAX);
}

export function sameAddress(a: Address, b: Address): boolean {
  const samePorts = a.clientPort === b.clientPort && a.peerPort === b.peerPort && a.adminPort === b.adminPort;
  return a.host === b.host && samePorts;
}

function writeReady(writer: Writer, { instance, root, signature }: Ready): Writer {
  return writer.u53(instance).rawLatin1(root).raw(signature);
}

function readReady(reader: Reader): Ready {
  return { instance: reader.u53(), root: reader.rawLatin1(32) as Digest, signature: reader.raw(SIGNATURE_BYTES) };
}

/**
 * Returns the bytes that a replica signs so that it can become the member `claim.member`. It signs with the sign key that it will have in
 * the next view. These bytes name the current view. So nobody can use an old READY to bring a former member back.
 */
export function readyStatement(
  cluster: Digest,
  claim: { readonly view: Digest; readonly member: Member; readonly instance: number; readonly root: Digest },
): Uint8Array {
  const writer = writeTag(new Writer(512), "quorate/ready/1", cluster).rawLatin1(claim.view);
  return writeMember(writer, claim.member).u53(claim.instance).rawLatin1(claim.root).finish();
}

/**
 * Encodes the body of an "invite" statement. This statement allows the members to talk to the invited replica and to send the state to it,
 * although this replica is not a member yet.
 */
export function encodeInvitation(member: Member): Uint8Array {
  return writeMember(new Writer(256), member).finish();
}

/** Decodes the body of an "invite" statement. @throws Malformed */
export function decodeInvitation(bytes: Uint8Array): Member {
  const reader = new Reader(bytes);
  const member = readMember(reader);
  reader.end();
  return member;
}
