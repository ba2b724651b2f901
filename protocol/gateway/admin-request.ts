/**
 * A client signs requests to the admin port of a replica to prove its identity. This is necessary for answers that not everybody may read.
 * The client signs the cluster, the purpose, the replica, the time, and the method and path of the request (protocol section 2). An
 * attacker can repeat a request for a minute, but this does no harm, because such requests change nothing.
 */
import { concat, type Digest, fromHex, hex, utf8 } from "../base/bytes.ts";
import { Writer } from "../base/layout.ts";
import type { Crypto, Signer } from "../crypto/contract.ts";
import { PUBLIC_KEYS_BYTES, type PublicKeys, publicKeysFrom } from "../crypto/identity.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import { writeTag } from "../ordering/view.ts";

/** The largest difference between the time in a request and the replica's clock. */
export const ADMIN_REQUEST_MS_MAX = 60_000;

export interface AdminRequest {
  readonly cluster: Digest;
  readonly replica: number;
  readonly timestampMs: number;
  /**
   * "GET", or "SEALED" for a GET that is sent encrypted. The signature covers this field. Otherwise an attacker on the network could take a
   * request that a client has sent without encryption, send it encrypted, and read the answer.
   */
  readonly method: "GET" | "SEALED";
  /** The path of the URL, including the query. */
  readonly path: string;
}

export function adminStatement(request: AdminRequest): Uint8Array {
  const writer = writeTag(new Writer(256), "quorate/admin/1", request.cluster).u32(request.replica);
  return writer.u53(request.timestampMs).bytes(utf8(request.method)).bytes(utf8(request.path)).finish();
}

export interface Authorization {
  readonly keys: PublicKeys;
  readonly timestampMs: number;
  readonly signature: Uint8Array;
}

/**
 * Returns the value of the header `Authorization`: `Quorate <both public keys>:<milliseconds>:<signature>`, with keys and signature in
 * hexadecimal digits.
 */
export function authorizationText(request: AdminRequest, client: { keys: PublicKeys; sign: Signer }): string {
  const { keys, sign } = client;
  const publicKeys = hex(concat([keys.signKey, keys.boxKey]));
  return `Quorate ${publicKeys}:${request.timestampMs}:${hex(sign(adminStatement(request)))}`;
}

const FORM = new RegExp(
  `^Quorate ([0-9a-f]{${2 * PUBLIC_KEYS_BYTES}}):(\\d{1,15}):([0-9a-f]{${2 * SIGNATURE_BYTES}})$`,
);

/** Parses the value of the header `Authorization` (see `authorizationText`). Returns null if it has another form. */
export function parseAuthorization(text: string): Authorization | null {
  const [, keys, timestampMs, signature] = FORM.exec(text) ?? [];
  if (keys === undefined || timestampMs === undefined || signature === undefined) return null;
  return { keys: publicKeysFrom(fromHex(keys)), timestampMs: Number(timestampMs), signature: fromHex(signature) };
}

/** A GET as the admin port received it. */
export interface SignedGet {
  readonly path: string;
  /** The query string after the question mark, or empty. */
  readonly query: string;
  /** The Authorization header, or empty. */
  readonly authorization: string;
  /** True if the request came encrypted. */
  readonly sealed: boolean;
}

/** The replica that checks a signed GET. */
export interface AdminRequestCheck {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly replica: number;
  readonly nowMs: () => number;
}

/**
 * Returns why a signed GET is refused, or null if it is allowed. The caller's function `refuses` gets the public keys of the sender, and
 * returns why this sender may not read the page, or null if the sender may read it. This call comes before the signature is verified,
 * because it costs less.
 */
export function refusalOf(
  { crypto, cluster, replica, nowMs }: AdminRequestCheck,
  { path, query, authorization, sealed }: SignedGet,
  refuses: (keys: PublicKeys) => string | null,
): string | null {
  const claim = parseAuthorization(authorization);
  if (!claim) return "sign the request: Authorization: Quorate <keys>:<milliseconds>:<signature>";
  const { keys, timestampMs, signature } = claim;
  if (Math.abs(nowMs() - timestampMs) > ADMIN_REQUEST_MS_MAX) return "the request is not of now; check the clocks";
  const why = refuses(keys);
  if (why !== null) return why;
  const asked = { path: query === "" ? path : `${path}?${query}`, method: sealed ? "SEALED" : "GET" } as const;
  const statement = adminStatement({ cluster, replica, timestampMs, ...asked });
  return crypto.verify(keys.signKey, statement, signature) ? null : "the signature is wrong";
}
