/**
 * Administrators decide whether clients must encrypt their connections (protocol section 2, "Encryption"). This module encodes and
 * decodes the body of the statement for this setting.
 */
import { Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";

/** Encodes the body of an ENCRYPTION statement: 1 if clients must encrypt, 0 if they need not. */
export function encodeClientEncryption(required: boolean): Uint8Array {
  return new Writer(1).u8(required ? 1 : 0).finish();
}

/** Decodes the body of an ENCRYPTION statement. Returns true if clients must encrypt. @throws Malformed */
export function decodeClientEncryption(body: Uint8Array): boolean {
  const reader = new Reader(body);
  const required = reader.u8();
  reader.end();
  if (required > 1) throw new Malformed("CLIENT_ENCRYPTION");
  return required === 1;
}
