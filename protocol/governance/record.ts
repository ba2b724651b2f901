/**
 * The *record*, a log of administrators' statements in execution order, and their *subjects*, such as the client that
 * they affect (protocol section 11). From level 6 on, statement numbers must increase only within a subject, so
 * unrelated statements do not invalidate each other. A statement is recorded once it has consumed its number.
 */

import { type Digest, latin1 } from "../base/bytes.ts";
import { Reader, Writer } from "../base/layout.ts";
import { STATEMENT_BODY_BYTES_MAX } from "../base/limits.ts";
import type { Crypto } from "../crypto/contract.ts";
import { clientIdOf, PUBLIC_KEYS_BYTES, publicKeysFrom } from "../crypto/identity.ts";
import {
  type AdministrationResult,
  decodeAdministrationResult,
  decodeSignedStatement,
  encodeAdministrationResult,
  encodeSignedStatement,
  type SignedStatement,
  type Statement,
} from "../ordering/administration.ts";
import type { View } from "../ordering/view.ts";
import { NAMED_KEY_BYTES, partyOf } from "./names.ts";
import { type PartyRevocation, partyRevocationIn } from "./party-access.ts";

/** When either limit is exceeded, the oldest entry is dropped. */
export interface RecordLimits {
  readonly entriesMax: number;
  /** Total size of the encoded entries. */
  readonly bytesMax: number;
}

export const RECORD_LIMITS: RecordLimits = { entriesMax: 100_000, bytesMax: 64 * 1024 * 1024 };
/** The largest body, plus room for the signatures and the result. */
export const RECORD_ENTRY_BYTES_MAX = STATEMENT_BODY_BYTES_MAX + 8 * 1024;
const CLIENT_ID_BYTES = 32;
/** The prefix of a party's subject. No other subject starts with it. */
export const PARTY_SUBJECT = "@";

export interface RecordEntry {
  readonly instance: number;
  /** Agreed time, in milliseconds since 1970. */
  readonly timestampMs: number;
  readonly statement: SignedStatement;
  /** `executed` or `refused`. */
  readonly result: AdministrationResult;
}

export function encodeRecordEntry({ instance, timestampMs, statement, result }: RecordEntry): Uint8Array {
  const writer = new Writer(512).u53(instance).u53(timestampMs);
  return writer.bytes(encodeSignedStatement(statement)).bytes(encodeAdministrationResult(result)).finish();
}

/** The statement shares the memory of `input`. @throws Malformed */
export function decodeRecordEntry(input: Uint8Array): RecordEntry {
  const reader = new Reader(input);
  const instance = reader.u53();
  const timestampMs = reader.u53();
  const statement = decodeSignedStatement(reader.bytes(RECORD_ENTRY_BYTES_MAX));
  const result = decodeAdministrationResult(reader.bytes(RECORD_ENTRY_BYTES_MAX));
  reader.end();
  return { instance, timestampMs, statement, result };
}

/**
 * A statement's subject: the client of a GRANT, the client or party of a REVOKE, the key of a NAME, or the body of an
 * APPLY. For other types, or a body that is too short, it is the type. Use the result only for comparison.
 */
export function subjectOf(crypto: Crypto, { type, body }: Pick<Statement, "type" | "body">): string {
  if (type === "grant" && body.length >= PUBLIC_KEYS_BYTES) {
    return `c${clientIdOf(crypto, publicKeysFrom(body.subarray(0, PUBLIC_KEYS_BYTES)))}`;
  }
  if (type === "revoke" && body.length === CLIENT_ID_BYTES) return `c${latin1(body)}`;
  if (type === "name" && body.length >= NAMED_KEY_BYTES) return nameSubject(latin1(body.subarray(0, NAMED_KEY_BYTES)));
  if (type === "apply") return `w${crypto.sha256(body)}`;
  const revocation = partyRevocationIn({ type, body });
  return revocation ? PARTY_SUBJECT + revocation.party : type;
}

export function nameSubject(key: string): string {
  return `n${key}`;
}

/** An executed REVOKE of a party. */
export interface Removal extends PartyRevocation {
  /** The highest number of any statement signed before the removal was executed. */
  readonly horizon: number;
  /** That of the REVOKE. */
  readonly number: number;
}

export function removalIn({ statement, result, timestampMs }: RecordEntry): Removal | null {
  const revocation = result.type === "executed" ? partyRevocationIn(statement) : null;
  if (revocation === null) return null;
  const executed = Math.min(timestampMs * 1_000, Number.MAX_SAFE_INTEGER);
  return { horizon: Math.max(statement.number, executed), number: statement.number, ...revocation };
}

/** The signing keys of the replicas, and the administrator keys. */
export function seatsOf(view: View): Uint8Array[] {
  return [...view.members.map(({ signKey }) => signKey), ...view.administrators];
}

export function seatedParties(view: View, nameOf: (key: Uint8Array) => string | null | undefined): string[] {
  return [
    ...new Set(
      seatsOf(view)
        .flatMap((key) => nameOf(key) ?? [])
        .map(partyOf),
    ),
  ];
}

/** Whether the removal also applies to a client that the statement with this number ties to its party. */
export function bars(removal: Omit<Removal, "number"> | undefined, client: Digest, number: number): boolean {
  return removal !== undefined && number <= removal.horizon && client !== removal.except;
}
