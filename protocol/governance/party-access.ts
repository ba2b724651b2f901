/**
 * The forms of GRANT and REVOKE that tie clients to their party, from level 7 on (protocol section 11, "Removing a
 * party"). At lower levels both are malformed.
 */
import { bytesOf, type Digest, latin1 } from "../base/bytes.ts";
import { decoded, isRejection } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import type { Statement } from "../ordering/administration.ts";
import { readGrant } from "../ordering/grants.ts";
import { isName, isPartyName, NAMED_KEY_BYTES } from "./names.ts";

/** The name is padded with zeros to this length, so that the body never has the length of a client id. */
const PARTY_BYTES = 33;

export interface PartyRevocation {
  readonly party: string;
  /** When a party replaces its keys: its new client, which is exempt from the revocation. */
  readonly except: Digest | null;
}

export function encodePartyRevocation({ party, except }: PartyRevocation): Uint8Array {
  return bytesOf(party.padEnd(PARTY_BYTES, "\0") + (except ?? ""));
}

/** Null for any other statement. */
export function partyRevocationIn({ type, body }: Pick<Statement, "type" | "body">): PartyRevocation | null {
  if (type !== "revoke" || (body.length !== PARTY_BYTES && body.length !== PARTY_BYTES + NAMED_KEY_BYTES)) return null;
  const party = latin1(body.subarray(0, PARTY_BYTES)).replace(/\0+$/, "");
  if (!isPartyName(party)) return null;
  return { party, except: latin1(body.subarray(PARTY_BYTES)) || null };
}

/** Encodes a GRANT together with its client's name, so that the rights cannot take effect without the name. */
export function encodeNamedGrant(grant: Uint8Array, name: string): Uint8Array {
  return new Writer(256).raw(grant).raw(bytesOf(name)).finish();
}

/** Splits a GRANT body into the input for `decodeGrant` and the optional client name that follows it. */
export function splitGrant(body: Uint8Array): { readonly grant: Uint8Array; readonly name: string | null } {
  const reader = new Reader(body);
  const name = isRejection(decoded(() => readGrant(reader))) ? "" : latin1(reader.raw(reader.left));
  return isName(name) ? { grant: body.subarray(0, -name.length), name } : { grant: body, name: null };
}
