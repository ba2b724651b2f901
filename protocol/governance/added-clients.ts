/** The clients that a party adds by itself (docs/internals/rules.md, "A party's own clients"). */
import type { Digest } from "../base/bytes.ts";
import { Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import { decodeGrant, type Grant, readGrant, readPrefixes, writePrefixes } from "../ordering/grants.ts";
import { writeTag } from "../ordering/view.ts";

/** The bytes that a new client's key must sign, so that a party cannot add a key that it does not hold. */
export function consentBytes({ cluster, parent }: { readonly cluster: Digest; readonly parent: Digest }): Uint8Array {
  return writeTag(new Writer(128), "quorate/add-client/1", cluster).rawLatin1(parent).finish();
}

export interface AddedGrant extends Grant {
  /** The prefixes under which the client may propose. Never empty. */
  readonly propose?: readonly string[] | undefined;
}

/** Appends the right to propose, if there is one, to the body of a GRANT. */
export function encodeAddedGrant(grant: Uint8Array, propose: readonly string[] = []): Uint8Array {
  return propose.length === 0 ? grant : writePrefixes(new Writer(256).raw(grant), propose).finish();
}

/** @throws Malformed */
export function decodeAddedGrant(body: Uint8Array): AddedGrant {
  const reader = new Reader(body);
  readGrant(reader);
  const grant = decodeGrant(body.subarray(0, body.length - reader.left));
  if (reader.left === 0) return grant;
  const propose = readPrefixes(reader);
  reader.end();
  if (propose.length === 0) throw new Malformed("GRANT_EMPTY");
  return { ...grant, propose };
}
