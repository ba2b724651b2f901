/**
 * Signed requests to one replica, for restricted endpoints (protocol section 2). The signature covers
 * the cluster, purpose, replica, time, method, path and body. A request can be replayed for a minute, so it must either
 * change nothing or have no further effect when it is repeated.
 */
import { concat, type Digest, EMPTY, fromHex, hex, utf8 } from "../base/bytes.ts";
import { Writer } from "../base/layout.ts";
import type { Crypto, Signer } from "../crypto/contract.ts";
import { PUBLIC_KEYS_BYTES, type PublicKeys, publicKeysFrom } from "../crypto/identity.ts";
import { SIGNATURE_BYTES } from "../ordering/request.ts";
import { writeTag } from "../ordering/view.ts";

/** The allowed skew between the request's time and the replica's clock. */
export const ADMIN_REQUEST_MS_MAX = 60_000;

export interface AdminRequest {
  readonly cluster: Digest;
  readonly replica: number;
  readonly timestampMs: number;
  /** Includes the query string. */
  readonly path: string;
  readonly body?: Uint8Array;
}

/** Signed, so that an attacker cannot seal a plain request of an old client and read the answer. */
const SEALED = utf8("SEALED");

export function adminStatement(request: AdminRequest): Uint8Array {
  const writer = writeTag(new Writer(256), "quorate/admin/1", request.cluster).u32(request.replica);
  writer.u53(request.timestampMs).bytes(SEALED).bytes(utf8(request.path));
  return writer.raw(request.body ?? EMPTY).finish();
}

export interface Authorization {
  readonly keys: PublicKeys;
  readonly timestampMs: number;
  readonly signature: Uint8Array;
}

/**
 * The header `Authorization`: `Quorate <both public keys>:<milliseconds>:<signature>`, keys and signature in
 * hexadecimal.
 */
export function authorizationText(request: AdminRequest, client: { keys: PublicKeys; sign: Signer }): string {
  const { keys, sign } = client;
  const publicKeys = hex(concat([keys.signKey, keys.boxKey]));
  return `Quorate ${publicKeys}:${request.timestampMs}:${hex(sign(adminStatement(request)))}`;
}

const FORM = new RegExp(
  `^Quorate ([0-9a-f]{${2 * PUBLIC_KEYS_BYTES}}):(\\d{1,15}):([0-9a-f]{${2 * SIGNATURE_BYTES}})$`,
);

export function parseAuthorization(text: string): Authorization | null {
  const [, keys, timestampMs, signature] = FORM.exec(text) ?? [];
  if (keys === undefined || timestampMs === undefined || signature === undefined) return null;
  return { keys: publicKeysFrom(fromHex(keys)), timestampMs: Number(timestampMs), signature: fromHex(signature) };
}

export const SEAL = "encrypt and sign the request, as kv does";

/** Clients recognize this refusal by its text, so it must not change. */
export const UNTIMELY = "the request's timestamp is too far from the current time; check the clocks";

export interface SignedGet {
  readonly path: string;
  /** The text after the question mark, or empty. */
  readonly query: string;
  /** The Authorization header, or empty. */
  readonly authorization: string;
  readonly sealed: boolean;
  /** Only sealed requests have a body. */
  readonly body?: Uint8Array;
}

export interface AdminRequestCheck {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly replica: number;
  readonly nowMs: () => number;
  /** The cluster time that the gateway reports in HELLO, or null. A request's time may match either this or `nowMs`. */
  readonly toldMs?: () => number | null;
}

/**
 * Why a signed request is refused, or null. `refuses` checks the sender's keys, and runs first because it is cheaper
 * than verifying the signature.
 */
export function refusalOf(
  { crypto, cluster, replica, nowMs, toldMs }: AdminRequestCheck,
  { path, query, authorization, sealed, body = EMPTY }: SignedGet,
  refuses: (keys: PublicKeys) => string | null,
): string | null {
  const claim = parseAuthorization(authorization);
  if (!claim || !sealed) return SEAL;
  const { keys, timestampMs, signature } = claim;
  const fits = (ms: number | null = null): boolean => ms !== null && Math.abs(ms - timestampMs) <= ADMIN_REQUEST_MS_MAX;
  if (!fits(nowMs()) && !fits(toldMs?.())) return UNTIMELY;
  const why = refuses(keys);
  if (why !== null) return why;
  const url = query === "" ? path : `${path}?${query}`;
  const statement = adminStatement({ cluster, replica, timestampMs, body, path: url });
  return crypto.verify(keys.signKey, statement, signature) ? null : "the signature is invalid";
}
