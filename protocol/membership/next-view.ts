/**
 * The next view as a pure function of the current view and the decided batch (protocol section 7), so that every
 * replica and every verifier of the chain computes the same view.
 *
 * Invariants:
 * 1. The administrators of the current view signed the change. It names the current and the resulting view, and its
 *    not-after time has not passed. So it cannot be replayed.
 * 2. A RECONFIGURE makes one change: for example, it adds, removes or replaces one member, or changes f.
 * 3. The id of a member or former member is never used again.
 * 4. A replica that joins or changes its keys has proved that it has the new keys and the state. The proof is valid for
 *    one view.
 */

import { hex, latin1, sameBytes } from "../base/bytes.ts";
import { assertNever, decoded, isRejection, QuorateError } from "../base/errors.ts";
import { LINK_BATCH_BYTES_MAX, READY_AGE_INSTANCES_MAX, REPLICAS_MAX } from "../base/limits.ts";
import type { VerifyingCrypto } from "../crypto/contract.ts";
import { isSmallOrder } from "../crypto/ed25519.ts";
import {
  type AdministrationResult,
  administratorsOf,
  decodeSignedStatement,
  isAdministered,
  type SignedStatement,
} from "../ordering/administration.ts";
import { BATCH_HEADER_BYTES, BATCH_REQUEST_HEADER_BYTES, type Batch } from "../ordering/batch.ts";
import { faultsTolerated, type Member, memberOf, type ReplicaId, type View, viewOf } from "../ordering/view.ts";
import {
  type Address,
  type Change,
  completeReconfiguration,
  type Ready,
  type Reconfiguration,
  readyStatement,
  sameAddress,
} from "./reconfiguration.ts";

/**
 * Why a decided RECONFIGURE changes nothing. These texts are in replies, so they must never change (protocol section
 * 9).
 */
export const REFUSALS = {
  FORM: "it is no RECONFIGURE in a batch of its own",
  SIZE: "it is larger than any change needs to be",
  ADMINISTRATORS: "it is not signed by the administrators of the view in force",
  EXPIRED: "it was ordered after its not-after time; sign it again",
  OTHER_VIEW: "it was made for another view than the one in force; look at the view and sign it again",
  OTHER_RESULT: "the view that comes out is not the one that was signed; are all programs of one version?",
  NO_CHANGE: "it changes nothing",
  NOT_A_MEMBER: "the replica it names is no member",
  ID_USED: "the id was used before, or is below one that was: ids rise, and are never used again",
  KEY_USED: "another member has that key, or this one has it already",
  KEY_WEAK: "the box key is of low order: anybody could compute what is shared with it",
  ADDRESS_USED: "another member listens at that address, or two of the ports are the same",
  SIZES: "so few replicas cannot stand f faults, or there are too many; change f, or the members, in a step of its own",
  SIGN_KEY_WEAK: "a signing key is of small order: anybody could sign with it",
  THRESHOLD: "so many signatures can never come together, or none would be needed",
  READY_AGE: "its READY is too old, or from the future; let the replica sign a new one",
  READY_SIGNATURE: "its READY is not signed by the replica's new key for this view, address and id",
} as const;
export type RefusalCode = keyof typeof REFUSALS;

export type NextView = { readonly view: View } | { readonly refused: RefusalCode };

interface Parts {
  readonly members: readonly Member[];
  readonly f: number;
  readonly idsBelow: number;
  readonly administrators: readonly Uint8Array[];
  readonly administratorThreshold: number;
}

export type DecidedBatch = Pick<Batch, "instance" | "timestampMs" | "requests" | "attaches">;

/** An arbitrary secret key, used to compare X25519 keys by the shared secret that they produce. */
const PROBE_SECRET = new Uint8Array(32).fill(9);

/** The view that begins after this batch, or why the view does not change. */
export function nextView(crypto: VerifyingCrypto, view: View, batch: DecidedBatch): NextView {
  const signed = statementOf(batch);
  if (typeof signed === "string") return { refused: signed };
  const body = decoded(() => completeReconfiguration(signed));
  if (isRejection(body)) return { refused: "FORM" };
  if (body.expected !== view.digest) return { refused: "OTHER_VIEW" };
  if (batch.timestampMs > signed.notAfterMs) return { refused: "EXPIRED" };
  if (!isAdministered(crypto, view.cluster, signed, administratorsOf(view))) return { refused: "ADMINISTRATORS" };
  const made = viewWith(crypto, view, { change: body.change, instance: batch.instance });
  if ("refused" in made) return made;
  return made.view.digest === body.resulting ? made : { refused: "OTHER_RESULT" };
}

/** Null unless a RECONFIGURE is the only request of the batch. Checks neither signatures nor rules. */
export function reconfigurationOf(batch: DecidedBatch): Reconfiguration | null {
  const signed = statementOf(batch);
  if (typeof signed === "string") return null;
  const body = decoded(() => completeReconfiguration(signed));
  return isRejection(body) ? null : body;
}

function statementOf({ requests, attaches = false }: DecidedBatch): SignedStatement | RefusalCode {
  const [request] = requests;
  if (requests.length !== 1 || request?.kind !== "administer") return "FORM";
  if (request.bytes.length > LINK_BATCH_BYTES_MAX - BATCH_HEADER_BYTES - BATCH_REQUEST_HEADER_BYTES) return "SIZE";
  const signed = decoded(() => decodeSignedStatement(request.commands[0] as Uint8Array));
  if (isRejection(signed) || signed.type !== "reconfigure") return "FORM";
  // Without the batch's `attaches` flag, the batch may predate level 6, when an attached READY was malformed.
  return signed.attached && !attaches ? "FORM" : signed;
}

/**
 * Previews the result for an administrator: all checks of `nextView` but the administrators' signatures. It also
 * refuses points of small order, which `nextView` must accept because clients of earlier releases do (decision 045).
 */
export function changedView(crypto: VerifyingCrypto, view: View, at: { change: Change; instance: number }): NextView {
  const { change } = at;
  if (change.type === "administrators" && change.keys.some(isSmallOrder)) return { refused: "SIGN_KEY_WEAK" };
  const claim = readyClaim(view, change);
  if (claim && isSmallOrder(claim.member.signKey)) return { refused: "SIGN_KEY_WEAK" };
  const made = viewWith(crypto, view, at);
  // Check the READY last: a plan is previewed before its READY exists, and must show any other error.
  return "view" in made && claim?.ready && isSmallOrder(claim.ready.signature) ? { refused: "READY_SIGNATURE" } : made;
}

function viewWith(crypto: VerifyingCrypto, view: View, at: { change: Change; instance: number }): NextView {
  const { change, instance } = at;
  const parts = applyChange(crypto, view, change);
  if (typeof parts === "string") return { refused: parts };
  const { members, f, administrators, administratorThreshold } = parts;
  const n = members.length;
  if (n < 1 || n > REPLICAS_MAX || f > faultsTolerated({ n, mode: view.mode })) return { refused: "SIZES" };
  if (administratorThreshold < 1 || administratorThreshold > administrators.length) return { refused: "THRESHOLD" };
  const unready = readyRefusal(crypto, view, { change, instance });
  if (unready) return { refused: unready };
  return { view: viewOf(crypto, { ...view, ...parts, id: view.id + 1 }) };
}

function applyChange(crypto: VerifyingCrypto, view: View, change: Change): Parts | RefusalCode {
  switch (change.type) {
    case "add":
      return joined(crypto, view, { member: change.member, without: null });
    case "replace":
      if (!memberOf(view, change.id)) return "NOT_A_MEMBER";
      return joined(crypto, view, { member: change.member, without: change.id });
    case "remove":
      if (!memberOf(view, change.id)) return "NOT_A_MEMBER";
      return { ...view, members: view.members.filter(({ id }) => id !== change.id) };
    case "setF":
      return change.f === view.f ? "NO_CHANGE" : { ...view, f: change.f };
    case "setAddress":
    case "rotateKey":
      return altered(crypto, view, change);
    case "administrators":
      return sameAdministrators(view, change)
        ? "NO_CHANGE"
        : { ...view, administrators: change.keys, administratorThreshold: change.threshold };
    default:
      return assertNever(change);
  }
}

/** Adds a member, replacing `without` unless that is null. */
function joined(
  crypto: VerifyingCrypto,
  view: View,
  { member, without }: { member: Member; without: ReplicaId | null },
): Parts | RefusalCode {
  if (member.id < view.idsBelow) return "ID_USED";
  const unusable = keyRefusal(crypto, view, member);
  if (unusable) return unusable;
  const others = view.members.filter(({ id }) => id !== without);
  if (addressUsed(others, member)) return "ADDRESS_USED";
  return { ...view, members: [...others, member], idsBelow: member.id + 1 };
}

function altered(
  crypto: VerifyingCrypto,
  view: View,
  change: Extract<Change, { type: "setAddress" | "rotateKey" }>,
): Parts | RefusalCode {
  const member = memberOf(view, change.id);
  if (!member) return "NOT_A_MEMBER";
  const others = view.members.filter(({ id }) => id !== change.id);
  if (change.type === "rotateKey") {
    const unusable = keyRefusal(crypto, view, change);
    return unusable ?? { ...view, members: [...others, rotated(member, change)] };
  }
  const { address } = change;
  if (sameAddress(member, address)) return "NO_CHANGE";
  if (addressUsed(others, address)) return "ADDRESS_USED";
  return { ...view, members: [...others, { ...member, ...address }] };
}

function rotated(member: Member, { signKey, boxKey }: Pick<Member, "signKey" | "boxKey">): Member {
  return { ...member, signKey, boxKey };
}

/**
 * Refuses keys already in use, because an identity has one vote, and weak keys, because clients must agree on a key
 * with every member.
 */
function keyRefusal(
  crypto: VerifyingCrypto,
  view: View,
  { signKey, boxKey }: Pick<Member, "signKey" | "boxKey">,
): RefusalCode | null {
  const used = view.members.some((member) => sameBytes(member.signKey, signKey) || sameBytes(member.boxKey, boxKey));
  if (used) return "KEY_USED";
  return boxKeyMark(crypto, boxKey) === null ? "KEY_WEAK" : null;
}

/** An X25519 key has several encodings, which all produce the same shared secret. Null for a key of small order. */
export function boxKeyMark(crypto: VerifyingCrypto, boxKey: Uint8Array): string | null {
  try {
    return hex(crypto.agree(PROBE_SECRET, boxKey));
  } catch (error) {
    if (error instanceof QuorateError) return null;
    throw error;
  }
}

function portsOf({ clientPort, peerPort, adminPort }: Address): readonly number[] {
  return [clientPort, peerPort, adminPort];
}

/** True if two ports of the address are equal, or another member on the same host uses one of them. */
export function addressUsed(others: readonly Address[], address: Address): boolean {
  const ports = new Set(portsOf(address));
  if (ports.size !== 3) return true;
  return others.some((other) => other.host === address.host && portsOf(other).some((port) => ports.has(port)));
}

function sameAdministrators(view: View, change: Extract<Change, { type: "administrators" }>): boolean {
  const now = new Set(view.administrators.map(latin1));
  const same = now.size === change.keys.length && change.keys.every((key) => now.has(latin1(key)));
  return same && change.threshold === view.administratorThreshold;
}

/**
 * A member that joins or gets new keys needs a recent READY, signed for the current view. Only a preview may omit the
 * READY.
 */
function readyRefusal(
  crypto: VerifyingCrypto,
  view: View,
  at: { change: Change; instance: number },
): RefusalCode | null {
  const claim = readyClaim(view, at.change);
  if (!claim?.ready) return null;
  const { member, ready } = claim;
  const age = at.instance - ready.instance;
  if (age < 0 || age > READY_AGE_INSTANCES_MAX) return "READY_AGE";
  const { instance, root } = ready;
  const statement = readyStatement(view.cluster, { view: view.digest, member, instance, root });
  return crypto.verifyRelayed(member.signKey, statement, ready.signature) ? null : "READY_SIGNATURE";
}

/** Null if no member joins or gets new keys. */
function readyClaim(view: View, change: Change): { member: Member; ready: Ready | null } | null {
  switch (change.type) {
    case "add":
    case "replace":
      return change;
    case "rotateKey":
      return { member: rotated(memberOf(view, change.id) as Member, change), ready: change.ready };
    case "remove":
    case "setF":
    case "setAddress":
    case "administrators":
      return null;
    default:
      return assertNever(change);
  }
}

export function reconfigurationResult(next: NextView): AdministrationResult {
  if ("view" in next) return { type: "executed" };
  const code = next.refused === "ADMINISTRATORS" ? "NOT_ADMINISTRATOR" : "REFUSED";
  return { type: "refused", code, message: `${next.refused}: ${REFUSALS[next.refused]}` };
}

/** The text before the first colon, which is the `RefusalCode` in a message of `reconfigurationResult`. */
export function parseRefusalCode(message: string): string {
  return message.split(":")[0] ?? message;
}
