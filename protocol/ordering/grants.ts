/**
 * The bodies of GRANT, REVOKE and LIST (protocol section 2). A grant has one encoding: its prefixes are sorted, and
 * none is a prefix of another.
 */
import { bytesOf, type Digest, latin1 } from "../base/bytes.ts";
import { bool, bytes, decode, encode, type Infer, list, nullable, record, u53, union } from "../base/codec.ts";
import { Malformed } from "../base/errors.ts";
import { type Reader, readWhole, Writer } from "../base/layout.ts";
import { GRANT_PREFIXES_MAX, GRANTS_PAGE_MAX, KEY_BYTES_MAX } from "../base/limits.ts";
import { PUBLIC_KEYS_BYTES } from "../crypto/identity.ts";
import { areCanonical } from "../store/key-ranges.ts";

/** The prefixes (latin1) of the keys that a client may read and write. The empty prefix matches all keys. */
export interface Rights {
  readonly read: readonly string[];
  readonly write: readonly string[];
}

export const ALL_RIGHTS: Rights = { read: [""], write: [""] };

export interface Grant extends Rights {
  readonly keys: Uint8Array;
  /** The expiry in agreed time, in milliseconds since 1970; 0 for never. */
  readonly expiresMs: number;
}

export function encodeGrant({ keys, expiresMs, read, write }: Grant): Uint8Array {
  const writer = new Writer(256).raw(keys).u53(expiresMs);
  return writePrefixes(writePrefixes(writer, read), write).finish();
}

export function writePrefixes(writer: Writer, prefixes: readonly string[]): Writer {
  writer.u32(prefixes.length);
  for (const prefix of prefixes) writer.bytes(bytesOf(prefix));
  return writer;
}

/** @throws Malformed, also if the grant gives no rights */
export function decodeGrant(body: Uint8Array): Grant {
  const grant = readWhole(body, readGrant);
  if (grant.read.length === 0 && grant.write.length === 0) throw new Malformed("GRANT_EMPTY");
  return grant;
}

export function readGrant(reader: Reader): Grant {
  const keys = reader.raw(PUBLIC_KEYS_BYTES);
  const expiresMs = reader.u53();
  const read = readPrefixes(reader);
  const write = readPrefixes(reader);
  return { keys, expiresMs, read, write };
}

/** @throws Malformed */
export function readPrefixes(reader: Reader): string[] {
  const count = reader.u32();
  if (count > GRANT_PREFIXES_MAX) throw new Malformed("GRANT_PREFIXES");
  const prefixes: string[] = [];
  for (let index = 0; index < count; index++) prefixes.push(latin1(reader.bytes(KEY_BYTES_MAX)));
  if (!areCanonical(prefixes)) throw new Malformed("GRANT_ORDER");
  return prefixes;
}

export function encodeRevocation(client: Digest): Uint8Array {
  return bytesOf(client);
}

/** The client id in a REVOKE. @throws Malformed */
export function decodeRevocation(body: Uint8Array): Digest {
  if (body.length !== 32) throw new Malformed("REVOCATION");
  return latin1(body) as Digest;
}

/** A LIST asks for the clients with ids above `after`, or for all if that is null. */
export function encodeListing(after: Digest | null): Uint8Array {
  return after === null ? new Uint8Array(0) : bytesOf(after);
}

/** @throws Malformed */
export function decodeListing(body: Uint8Array): Digest | null {
  if (body.length === 0) return null;
  if (body.length !== 32) throw new Malformed("LISTING");
  return latin1(body) as Digest;
}

const digestBytes = bytes({ min: 32, max: 32 });
const prefixList = list(bytes({ max: KEY_BYTES_MAX }), { max: GRANT_PREFIXES_MAX });

export const listedSchema = union({
  /** The cluster file names this client, so it may do everything. */
  founding: [1, { id: digestBytes }],
  granted: [
    2,
    { id: digestBytes, keys: bytes({ min: 64, max: 64 }), read: prefixList, write: prefixList, expiresMs: u53 },
  ],
  /** The cluster file names this client, but a REVOKE took its rights away. */
  revoked: [3, { id: digestBytes }],
});
export type ListedClient = Infer<typeof listedSchema>;

const listingSchema = record({
  /** True if all clients have all rights. The other fields are then meaningless. */
  open: bool,
  /** The highest statement number used so far. Any statement with a higher one is new. */
  number: u53,
  /** The timestamp of the batch that executed the LIST, for checking whether grants have expired. */
  nowMs: u53,
  clients: list(listedSchema, { max: GRANTS_PAGE_MAX }),
  /** The cursor for the next page, or null on the last page. */
  next: nullable(digestBytes),
});
export type Listing = Infer<typeof listingSchema>;

export const encodeListingPage = (listing: Listing): Uint8Array => encode(listingSchema, listing);
/** @throws Malformed */
export const decodeListingPage = (input: Uint8Array): Listing => decode(listingSchema, input);
