/**
 * Encodes, signs and checks the statements of administrators. At least `administratorThreshold` administrators of the view must sign a
 * statement. A statement is ordered like any request (kind `administer`). Replicas check it when they execute it, and all get the same
 * result (protocol sections 2 and 7). Administrators sign the cluster id and the type, number, not-after time and body of the
 * statement.
 *
 * After a statement is executed, replicas refuse all other statements whose number is not higher. So an old statement that arrives late, or
 * again, cannot undo a later statement. For example, an old GRANT cannot give back rights that a later REVOKE took away.
 */
import type { Digest } from "../base/bytes.ts";
import { latin1 } from "../base/bytes.ts";
import { bytes, decode, encode, type Infer, text, union } from "../base/codec.ts";
import { decoded, type ErrorCode, isRejection, Malformed, type Rejection, reject } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { ADMINISTRATORS_MAX, FRAME_BYTES_MAX, STATEMENT_BODY_BYTES_MAX } from "../base/limits.ts";
import type { Crypto, Signer } from "../crypto/contract.ts";
import type { SignatureCheck } from "./certificate.ts";
import { type Request, SIGNATURE_BYTES } from "./request.ts";
import { type View, writeTag } from "./view.ts";

const KEY_BYTES = 32;

/** The first byte of a statement is 1 + the position of its type in this list. So add new types only at the end. */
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
] as const;
export type StatementType = (typeof STATEMENT_TYPES)[number];

export interface Statement {
  readonly type: StatementType;
  /**
   * Replicas refuse a statement if its number is not higher than that of the last executed statement. Usually the number is the time of the
   * signature, in microseconds. Replicas ignore the number of a `list`, because a `list` changes nothing.
   */
  readonly number: number;
  /** Replicas refuse the statement if the time of its batch is later than this (milliseconds since 1970). */
  readonly notAfterMs: number;
  /** The encoded content. Each type of statement has its own format. */
  readonly body: Uint8Array;
}

export interface StatementSignature {
  /** The administrator's Ed25519 public key. */
  readonly key: Uint8Array;
  readonly signature: Uint8Array;
}

/** A statement with its signatures. They are sorted by key in ascending order, and each key occurs once. */
export interface SignedStatement extends Statement {
  readonly signatures: readonly StatementSignature[];
}

/** The administrators who may sign a statement, and how many of them must sign it. */
export interface Administrators {
  readonly keys: readonly Uint8Array[];
  /** How many different administrators must sign. */
  readonly threshold: number;
}

export function administratorsOf(view: View): Administrators {
  return { keys: view.administrators, threshold: view.administratorThreshold };
}

/** Returns the bytes that administrators sign. The digest of these bytes identifies the statement. */
export function statementBytes(cluster: Digest, statement: Statement): Uint8Array {
  const writer = writeTag(new Writer(256), "quorate/administer/1", cluster);
  return writeStatement(writer, statement).finish();
}

function writeStatement(writer: Writer, { type, number, notAfterMs, body }: Statement): Writer {
  return writer
    .u8(1 + STATEMENT_TYPES.indexOf(type))
    .u53(number)
    .u53(notAfterMs)
    .bytes(body);
}

/** An administrator's public key, and the function that signs with the secret key. */
export interface SigningAdministrator {
  readonly signKey: Uint8Array;
  readonly sign: Signer;
}

/** Signs a statement with the keys of all given administrators. */
export function signStatement(
  cluster: Digest,
  statement: Statement,
  administrators: readonly SigningAdministrator[],
): SignedStatement {
  return { ...statement, signatures: signaturesOn(statementBytes(cluster, statement), administrators) };
}

/** Returns the signatures of all given administrators on these bytes, sorted by key. */
export function signaturesOn(
  signed: Uint8Array,
  administrators: readonly SigningAdministrator[],
): readonly StatementSignature[] {
  const byKey = new Map(administrators.map((administrator) => [latin1(administrator.signKey), administrator]));
  const sorted = [...byKey.entries()].sort(([a], [b]) => (a < b ? -1 : 1));
  return sorted.map(([, { signKey, sign }]) => ({ key: signKey, signature: sign(signed) }));
}

/**
 * Adds the signatures of `administrators` to `signatures`, and removes invalid signatures. Use this function when several people sign a
 * statement one after the other. `known` has the keys of all administrators who may sign.
 */
export function countersigned(
  crypto: Pick<Crypto, "verify">,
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

/** Encodes a signed statement, which is the only command of an `administer` request. */
export function encodeSignedStatement(signed: SignedStatement): Uint8Array {
  return writeSignatures(writeStatement(new Writer(512), signed), signed.signatures).finish();
}

export function writeSignatures(writer: Writer, signatures: readonly StatementSignature[]): Writer {
  writer.u8(signatures.length);
  for (const { key, signature } of signatures) writer.raw(key).raw(signature);
  return writer;
}

/** Decodes a signed statement, but does not check its signatures. @throws Malformed */
export function decodeSignedStatement(input: Uint8Array): SignedStatement {
  const reader = new Reader(input);
  const type = STATEMENT_TYPES[reader.u8() - 1];
  if (type === undefined) throw new Malformed("STATEMENT_TYPE");
  const statement = { number: reader.u53(), notAfterMs: reader.u53(), body: reader.bytes(STATEMENT_BODY_BYTES_MAX) };
  const signatures = readSignatures(reader);
  reader.end();
  return { type, ...statement, signatures };
}

/** Reads signatures. They must be sorted by key in ascending order, each key once. @throws Malformed */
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
 * Returns the type of the statement in a request. It reads only the first byte of the statement. Returns null if the request is not of kind
 * `administer`, or if the type is unknown. It does not check signatures: use `administered` for that.
 */
export function statementTypeOf(request: Pick<Request, "kind" | "commands">): StatementType | null {
  if (request.kind !== "administer") return null;
  const first = request.commands[0]?.[0];
  return first === undefined ? null : (STATEMENT_TYPES[first - 1] ?? null);
}

/**
 * Returns true if the request is a RECONFIGURE. A RECONFIGURE must be the only request of its batch. If replicas do not refuse the
 * RECONFIGURE, a new view begins after this batch.
 */
export function reconfigures(request: Pick<Request, "kind" | "commands">): boolean {
  return statementTypeOf(request) === "reconfigure";
}

/** Encodes the body of an UPGRADE: the level to which it raises the cluster. */
export function encodeUpgrade(level: number): Uint8Array {
  return new Writer(4).u32(level).finish();
}

/** Returns the new level in the body of an UPGRADE. @throws Malformed */
export function decodeUpgrade(body: Uint8Array): number {
  const reader = new Reader(body);
  const level = reader.u32();
  reader.end();
  return level;
}

/**
 * Returns the UPGRADE in a request and its level, or null if the request has no UPGRADE. It does not check signatures: use `administered`
 * for that.
 */
export function upgradeIn(
  request: Pick<Request, "kind" | "commands">,
): { readonly signed: SignedStatement; readonly level: number } | null {
  const [command] = request.commands;
  if (command === undefined || statementTypeOf(request) !== "upgrade") return null;
  const upgrade = decoded(() => {
    const signed = decodeSignedStatement(command);
    return { signed, level: decodeUpgrade(signed.body) };
  });
  return isRejection(upgrade) ? null : upgrade;
}

/** Returns true if the request must be the only one in its batch. */
export function standsAlone(request: Pick<Request, "kind" | "commands">): boolean {
  return reconfigures(request) || upgradeIn(request) !== null;
}

/**
 * Returns the signatures that the caller must verify before it accepts a statement. If one of these signatures is false, the whole
 * statement is invalid. Returns a rejection if there are fewer signatures than the threshold, or if a signature is not by an administrator.
 */
export function administered(
  cluster: Digest,
  signed: SignedStatement,
  administrators: Administrators,
): readonly SignatureCheck[] | Rejection {
  return checksOf(statementBytes(cluster, signed), signed.signatures, administrators);
}

/**
 * Returns the signatures that the caller must verify before it accepts bytes that administrators have signed. Returns a rejection if there
 * are fewer signatures than the threshold, or if a signature is not by an administrator.
 */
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

/**
 * Returns true if enough of these administrators signed the statement. It verifies the signatures synchronously, because there are only few
 * statements.
 */
export function isAdministered(
  crypto: Pick<Crypto, "verifyRelayed">,
  cluster: Digest,
  signed: SignedStatement,
  administrators: Administrators,
): boolean {
  const checks = administered(cluster, signed, administrators);
  if (isRejection(checks)) return false;
  return checks.every(({ publicKey, statement, signature }) => crypto.verifyRelayed(publicKey, statement, signature));
}

/** The result in the reply to an `administer` request. */
export const administrationResultSchema = union({
  executed: [1, {}],
  /** The statement was not executed, and it never will be. `code` is an ErrorCode. */
  refused: [2, { code: text({ max: 64 }), message: text({ max: 512 }) }],
  /**
   * The statement was not executed, and it never will be, because replicas had already processed a statement with the same or a higher
   * number.
   */
  overtaken: [3, {}],
  /** The answer to a `list`. `decodeListingPage` decodes `page`. */
  listed: [4, { page: bytes({ max: FRAME_BYTES_MAX }) }],
});
export type AdministrationResult = Infer<typeof administrationResultSchema>;

export function administrationRefused(code: ErrorCode, message: string): AdministrationResult {
  return { type: "refused", code, message };
}
export const encodeAdministrationResult = (result: AdministrationResult): Uint8Array =>
  encode(administrationResultSchema, result);
/** Decodes the result in the reply to an `administer` request. @throws Malformed */
export const decodeAdministrationResult = (input: Uint8Array): AdministrationResult =>
  decode(administrationResultSchema, input);
