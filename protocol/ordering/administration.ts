/**
 * Administrators' *statements* (protocol sections 2 and 7). At least `administratorThreshold` administrators of the
 * view sign the cluster id, type, number, not-after time and body. A statement is ordered like any request, and checked
 * when it is executed.
 *
 * Numbers must increase, from level 6 on within each subject. So a late or replayed statement cannot undo a later one:
 * an old GRANT cannot restore what a REVOKE removed.
 */
import type { Digest } from "../base/bytes.ts";
import { latin1 } from "../base/bytes.ts";
import { bytes, decode, encode, type Infer, text, union } from "../base/codec.ts";
import { decoded, type ErrorCode, isRejection, Malformed, type Rejection, reject } from "../base/errors.ts";
import { decodeU32, encodeU32, Reader, Writer } from "../base/layout.ts";
import { ADMINISTRATORS_MAX, FRAME_BYTES_MAX, STATEMENT_BODY_BYTES_MAX } from "../base/limits.ts";
import type { Signer, VerifyingCrypto } from "../crypto/contract.ts";
import type { SignatureCheck } from "./certificate.ts";
import { type Request, SIGNATURE_BYTES } from "./request.ts";
import { type View, writeTag } from "./view.ts";

const KEY_BYTES = 32;
/** Size of an encoded READY: instance, root and signature. */
const ATTACHED_BYTES = 8 + 32 + SIGNATURE_BYTES;

/** A statement's first byte is 1 + the index in this list, so only append. */
export const STATEMENT_TYPES = [
  "reconfigure",
  "grant",
  "revoke",
  "list",
  "invite",
  "upgrade",
  "limit",
  "history",
  "encryption",
  "name",
  "move",
  "apply",
] as const;
export type StatementType = (typeof STATEMENT_TYPES)[number];

export interface Statement {
  readonly type: StatementType;
  /** Usually the time of the signature, in microseconds. It is ignored for a `list`, which changes nothing. */
  readonly number: number;
  /** The expiry, in milliseconds since 1970. A later batch does not execute the statement. */
  readonly notAfterMs: number;
  readonly body: Uint8Array;
}

export interface StatementSignature {
  /** An Ed25519 public key. */
  readonly key: Uint8Array;
  readonly signature: Uint8Array;
}

/** The signatures are sorted by key, without duplicates. */
export interface SignedStatement extends Statement {
  readonly signatures: readonly StatementSignature[];
  /** From level 6 on, a RECONFIGURE may be followed by a READY that the signatures do not cover (`withReady`). */
  readonly attached?: Uint8Array;
}

export interface Administrators {
  readonly keys: readonly Uint8Array[];
  readonly threshold: number;
}

export function administratorsOf(view: View): Administrators {
  return { keys: view.administrators, threshold: view.administratorThreshold };
}

/** The bytes that administrators sign. Their digest identifies the statement. */
export function statementBytes(cluster: Digest, statement: Statement): Uint8Array {
  const writer = writeTag(new Writer(256), "quorate/administer/1", cluster);
  return writeStatement(writer, statement).finish();
}

export function statementDigest(
  crypto: Pick<VerifyingCrypto, "sha256">,
  cluster: Digest,
  statement: Statement,
): Digest {
  return crypto.sha256(statementBytes(cluster, statement));
}

function writeStatement(writer: Writer, { type, number, notAfterMs, body }: Statement): Writer {
  return writer
    .u8(1 + STATEMENT_TYPES.indexOf(type))
    .u53(number)
    .u53(notAfterMs)
    .bytes(body);
}

export interface SigningAdministrator {
  readonly signKey: Uint8Array;
  readonly sign: Signer;
}

export function signStatement(
  cluster: Digest,
  statement: Statement,
  administrators: readonly SigningAdministrator[],
): SignedStatement {
  return { ...statement, signatures: signaturesOn(statementBytes(cluster, statement), administrators) };
}

export function signaturesOn(
  signed: Uint8Array,
  administrators: readonly SigningAdministrator[],
): readonly StatementSignature[] {
  const byKey = new Map(administrators.map((administrator) => [latin1(administrator.signKey), administrator]));
  const sorted = [...byKey.entries()].sort(([a], [b]) => (a < b ? -1 : 1));
  return sorted.map(([, { signKey, sign }]) => ({ key: signKey, signature: sign(signed) }));
}

/**
 * Adds the given administrators' signatures to the existing ones, and drops invalid ones. `known` lists the keys that
 * may sign.
 */
export function countersign(
  crypto: Pick<VerifyingCrypto, "verify">,
  signed: Uint8Array,
  by: {
    readonly signatures: readonly StatementSignature[];
    readonly known: readonly Uint8Array[];
    readonly administrators: readonly SigningAdministrator[];
  },
): readonly StatementSignature[] {
  const { signatures, known, administrators } = by;
  const own = signaturesOn(signed, administrators);
  const names = new Set(known.map(latin1));
  const others = signatures.filter(
    ({ key, signature }) =>
      names.has(latin1(key)) &&
      !own.some((mine) => latin1(mine.key) === latin1(key)) &&
      crypto.verify(key, signed, signature),
  );
  return [...own, ...others].sort((a, b) => (latin1(a.key) < latin1(b.key) ? -1 : 1));
}

/** Encodes the single command of an `administer` request. */
export function encodeSignedStatement(signed: SignedStatement): Uint8Array {
  const writer = writeSignatures(writeStatement(new Writer(512), signed), signed.signatures);
  return (signed.attached ? writer.raw(signed.attached) : writer).finish();
}

export function writeSignatures(writer: Writer, signatures: readonly StatementSignature[]): Writer {
  writer.u8(signatures.length);
  for (const { key, signature } of signatures) writer.raw(key).raw(signature);
  return writer;
}

/** Does not check the signatures. @throws Malformed */
export function decodeSignedStatement(input: Uint8Array): SignedStatement {
  const reader = new Reader(input);
  const type = STATEMENT_TYPES[reader.u8() - 1];
  if (type === undefined) throw new Malformed("STATEMENT_TYPE");
  const statement = { number: reader.u53(), notAfterMs: reader.u53(), body: reader.bytes(STATEMENT_BODY_BYTES_MAX) };
  const signed = { type, ...statement, signatures: readSignatures(reader) };
  if (type === "reconfigure" && reader.left === ATTACHED_BYTES) return { ...signed, attached: reader.raw(reader.left) };
  reader.end();
  return signed;
}

/** @throws Malformed, also if the keys are not strictly ascending */
export function readSignatures(reader: Reader): readonly StatementSignature[] {
  const count = reader.u8();
  if (count === 0 || count > ADMINISTRATORS_MAX) throw new Malformed("STATEMENT_SIGNATURES");
  const signatures: StatementSignature[] = [];
  let previous = "";
  for (let index = 0; index < count; index++) {
    const key = reader.raw(KEY_BYTES);
    const name = latin1(key);
    if (name <= previous) throw new Malformed("STATEMENT_ORDER");
    previous = name;
    signatures.push({ key, signature: reader.raw(SIGNATURE_BYTES) });
  }
  return signatures;
}

/**
 * Null for another kind of request, or an unknown type. Reads one byte, and checks no signature (see
 * `statementChecks`).
 */
export function statementTypeOf(request: Pick<Request, "kind" | "commands">): StatementType | null {
  if (request.kind !== "administer") return null;
  const first = request.commands[0]?.[0];
  return first === undefined ? null : (STATEMENT_TYPES[first - 1] ?? null);
}

/**
 * Whether the request is a RECONFIGURE, which must be alone in its batch. Unless it is refused, a new view begins after
 * it.
 */
export function reconfigures(request: Pick<Request, "kind" | "commands">): boolean {
  return statementTypeOf(request) === "reconfigure";
}

/**
 * Whether the request is a RECONFIGURE with an attached READY. It takes effect only in a batch that begins with "QBT5".
 */
export function attachesReady(request: Pick<Request, "kind" | "commands">): boolean {
  const command = request.commands[0];
  if (command === undefined || !reconfigures(request)) return false;
  const signed = decoded(() => decodeSignedStatement(command));
  return !isRejection(signed) && signed.attached !== undefined;
}

/** The body of an UPGRADE is the level. */
export const encodeUpgrade = encodeU32;
export const decodeUpgrade = decodeU32;

/** Null if the request has no UPGRADE. Checks no signature (see `statementChecks`). */
export function upgradeIn(
  request: Pick<Request, "kind" | "commands">,
): { readonly signed: SignedStatement; readonly level: number } | null {
  const command = request.commands[0];
  if (command === undefined || statementTypeOf(request) !== "upgrade") return null;
  const upgrade = decoded(() => {
    const signed = decodeSignedStatement(command);
    return { signed, level: decodeUpgrade(signed.body) };
  });
  return isRejection(upgrade) ? null : upgrade;
}

/** Whether the request must be alone in its batch. */
export function standsAlone(request: Pick<Request, "kind" | "commands">): boolean {
  return reconfigures(request) || upgradeIn(request) !== null;
}

/**
 * The signatures that the caller must verify; one bad signature makes the statement invalid. A rejection if there are
 * fewer than the threshold, or one is not by an administrator.
 */
export function statementChecks(
  cluster: Digest,
  signed: SignedStatement,
  administrators: Administrators,
): readonly SignatureCheck[] | Rejection {
  return checksOf(statementBytes(cluster, signed), signed.signatures, administrators);
}

export function checksOf(
  statement: Uint8Array,
  signatures: readonly StatementSignature[],
  administrators: Administrators,
): readonly SignatureCheck[] | Rejection {
  const known = new Set(administrators.keys.map(latin1));
  if (signatures.length < administrators.threshold) return reject("ignore", "STATEMENT_THRESHOLD");
  if (signatures.some(({ key }) => !known.has(latin1(key)))) return reject("ignore", "STATEMENT_STRANGER");
  return signatures.map(({ key, signature }) => ({ publicKey: key, statement, signature }));
}

/** Verifies synchronously, because statements are rare. */
export function isAdministered(
  crypto: Pick<VerifyingCrypto, "verifyRelayed">,
  cluster: Digest,
  signed: SignedStatement,
  administrators: Administrators,
): boolean {
  const checks = statementChecks(cluster, signed, administrators);
  if (isRejection(checks)) return false;
  return checks.every(({ publicKey, statement, signature }) => crypto.verifyRelayed(publicKey, statement, signature));
}

export const administrationResultSchema = union({
  executed: [1, {}],
  /** A final refusal. `code` is an ErrorCode. */
  refused: [2, { code: text({ max: 64 }), message: text({ max: 512 }) }],
  /** Refused permanently: a statement with the same or a higher number was executed first. */
  overtaken: [3, {}],
  /** See `decodeListingPage`. */
  listed: [4, { page: bytes({ max: FRAME_BYTES_MAX }) }],
});
export type AdministrationResult = Infer<typeof administrationResultSchema>;

export function administrationRefused(code: ErrorCode, message: string): AdministrationResult {
  return { type: "refused", code, message };
}
export const encodeAdministrationResult = (result: AdministrationResult): Uint8Array =>
  encode(administrationResultSchema, result);
/** @throws Malformed */
export const decodeAdministrationResult = (input: Uint8Array): AdministrationResult =>
  decode(administrationResultSchema, input);
