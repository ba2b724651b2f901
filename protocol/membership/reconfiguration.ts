/**
 * The canonical encodings for changes of a view (protocol section 7): the bodies of the statements "reconfigure" and
 * "invite", and what a READY signs. next-view.ts decides whether a change is allowed.
 */
import { type Digest, latin1 } from "../base/bytes.ts";
import { assertNever, Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { ADMINISTRATORS_MAX, HOST_BYTES_MAX, REPLICA_ID_MAX } from "../base/limits.ts";
import type { SignedStatement } from "../ordering/administration.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import { type Member, type ReplicaId, writeTag } from "../ordering/view.ts";

const KEY_BYTES = 32;
const HOST = /^[\w.:-]+$/;
const PORT_MAX = 65_535;

export type Address = Pick<Member, "host" | "clientPort" | "peerPort" | "adminPort">;

/** A replica's proof that it is running, and that its state had this root after this instance. */
export interface Ready {
  readonly instance: number;
  /** Includes the time of signing (ready-age.ts). */
  readonly root: Digest;
  /** A signature over `readyStatement` with the replica's new signing key. */
  readonly signature: Uint8Array;
}

/** If `ready` is null, the READY is attached after the administrators have signed (`withReady`). This needs level 6. */
export type Change =
  | { readonly type: "add"; readonly member: Member; readonly ready: Ready | null }
  | { readonly type: "remove"; readonly id: ReplicaId }
  | { readonly type: "replace"; readonly id: ReplicaId; readonly member: Member; readonly ready: Ready | null }
  | { readonly type: "setF"; readonly f: number }
  | { readonly type: "setAddress"; readonly id: ReplicaId; readonly address: Address }
  | {
      readonly type: "rotateKey";
      readonly id: ReplicaId;
      readonly signKey: Uint8Array;
      readonly boxKey: Uint8Array;
      readonly ready: Ready | null;
    }
  | { readonly type: "administrators"; readonly keys: readonly Uint8Array[]; readonly threshold: number };
export type ChangeType = Change["type"];

/** Encoded by index, so only append. */
const CHANGE_TYPES: readonly ChangeType[] = [
  "add",
  "remove",
  "replace",
  "setF",
  "setAddress",
  "rotateKey",
  "administrators",
];

/** A flag in the type byte: the READY is attached after signing, not included in the body. */
const AWAITS_READY = 0x80;

/** Null if the change needs no READY or has none yet. */
export function readyOf(change: Change): Ready | null {
  return "ready" in change ? change.ready : null;
}

export function awaitsReady(change: Change): boolean {
  return "ready" in change && change.ready === null;
}

/**
 * Attaches a READY to a RECONFIGURE that `awaitsReady`. Anyone may attach one, but only the joining replica can sign
 * it.
 */
export function withReady(signed: SignedStatement, ready: Ready): SignedStatement {
  return { ...signed, attached: writeReady(new Writer(128), ready).finish() };
}

/** The body of a RECONFIGURE with its READY in place. @throws Malformed, also if a READY is missing or unexpected */
export function completeReconfiguration({ body, attached }: SignedStatement): Reconfiguration {
  const signed = decodeReconfiguration(body);
  const { change } = signed;
  if (awaitsReady(change) !== (attached !== undefined)) throw new Malformed("CHANGE_READY");
  if (attached === undefined || !("ready" in change)) return signed;
  return { ...signed, change: { ...change, ready: readReady(new Reader(attached)) } };
}

/**
 * A change with the digests of the view before (`expected`) and after (`resulting`), so that administrators sign both.
 */
export interface Reconfiguration {
  readonly expected: Digest;
  readonly resulting: Digest;
  readonly change: Change;
}

export function encodeReconfiguration({ expected, resulting, change }: Reconfiguration): Uint8Array {
  const type = CHANGE_TYPES.indexOf(change.type) + (awaitsReady(change) ? AWAITS_READY : 0);
  const writer = new Writer(1024).rawLatin1(expected).rawLatin1(resulting).u8(type);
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

/** @throws Malformed */
export function decodeReconfiguration(bytes: Uint8Array): Reconfiguration {
  const reader = new Reader(bytes);
  const expected = reader.rawLatin1(32) as Digest;
  const resulting = reader.rawLatin1(32) as Digest;
  const type = reader.u8();
  const awaits = type >= AWAITS_READY;
  const change = readChange(reader, CHANGE_TYPES[type % AWAITS_READY], awaits ? () => null : readReady);
  if (awaits && !awaitsReady(change)) throw new Malformed("CHANGE_TYPE");
  reader.end();
  return { expected, resulting, change };
}

function readChange(reader: Reader, type: ChangeType | undefined, ready: (reader: Reader) => Ready | null): Change {
  switch (type) {
    case "add":
      return { type, member: readMember(reader), ready: ready(reader) };
    case "remove":
      return { type, id: reader.u32() };
    case "replace":
      return { type, id: reader.u32(), member: readMember(reader), ready: ready(reader) };
    case "setF":
      return { type, f: reader.u32() };
    case "setAddress":
      return { type, id: reader.u32(), address: readAddress(reader) };
    case "rotateKey":
      return { type, id: reader.u32(), ...readKeys(reader), ready: ready(reader) };
    case "administrators":
      return readAdministrators(reader);
    case undefined:
      throw new Malformed("CHANGE_TYPE");
  }
}

/** The keys must be in ascending order, so that a set has one encoding. */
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

/** @throws Malformed */
export function readAddress(reader: Reader): Address {
  const host = reader.rawLatin1(reader.u8());
  const address = { host, clientPort: reader.u32(), peerPort: reader.u32(), adminPort: reader.u32() };
  if (!isAddress(address)) throw new Malformed("MEMBER_ADDRESS");
  return address;
}

/** Whether the ports are valid, and the host has the length and characters of a host name or IP address. */
export function isAddress({ host, clientPort, peerPort, adminPort }: Address): boolean {
  if (host.length > HOST_BYTES_MAX || !HOST.test(host)) return false;
  return [clientPort, peerPort, adminPort].every((port) => Number.isInteger(port) && port >= 1 && port <= PORT_MAX);
}

/** The address that a change gives to a member, if any. */
export function addressIn(change: Change): Address | null {
  return "member" in change ? change.member : "address" in change ? change.address : null;
}

export function sameAddress(a: Address, b: Address): boolean {
  const samePorts = a.clientPort === b.clientPort && a.peerPort === b.peerPort && a.adminPort === b.adminPort;
  return a.host === b.host && samePorts;
}

function writeReady(writer: Writer, ready: Ready | null): Writer {
  return ready ? writer.u53(ready.instance).rawLatin1(ready.root).raw(ready.signature) : writer;
}

function readReady(reader: Reader): Ready {
  return { instance: reader.u53(), root: reader.rawLatin1(32) as Digest, signature: reader.raw(SIGNATURE_BYTES) };
}

/**
 * The bytes of a READY, which a replica signs with its new key to become `claim.member`. They name the current view, so
 * an old READY cannot bring a former member back.
 */
export function readyStatement(
  cluster: Digest,
  claim: { readonly view: Digest; readonly member: Member; readonly instance: number; readonly root: Digest },
): Uint8Array {
  const writer = writeTag(new Writer(512), "quorate/ready/1", cluster).rawLatin1(claim.view);
  return writeMember(writer, claim.member).u53(claim.instance).rawLatin1(claim.root).finish();
}

/** Authorizes a future member to connect and fetch the state. */
export interface Invitation {
  readonly member: Member;
  /**
   * The digest of the only view in which the invitation is valid, or null. Releases below level 6 refuse an invitation
   * that has one.
   */
  readonly view: Digest | null;
}

export function encodeInvitation(member: Member, view: Digest | null = null): Uint8Array {
  return writeMember(new Writer(256), member)
    .rawLatin1(view ?? "")
    .finish();
}

/** @throws Malformed */
export function decodeInvitation(bytes: Uint8Array): Invitation {
  const reader = new Reader(bytes);
  const member = readMember(reader);
  const view = reader.left === 0 ? null : (reader.rawLatin1(32) as Digest);
  reader.end();
  return { member, view };
}
