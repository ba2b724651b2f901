/**
 * An encrypted request to the admin port of a replica, and its answer (protocol section 2, "The admin port"). Each request is a new
 * handshake: the first message has the request, and the second one the answer. Guarantees: only the replica can read the request, and only
 * the sender of the request can read the answer. If somebody gets the replica's secret key later, they can read recorded requests, but not
 * the answers.
 */
import { type Digest, textOf, utf8 } from "../base/bytes.ts";
import { decoded, isRejection, Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import type { Crypto } from "../crypto/contract.ts";
import { type BoxKeys, NOISE_NK, NoiseHandshake } from "../crypto/noise.ts";
import { writeTag } from "../ordering/view.ts";

/** The path to which encrypted requests are posted. Releases that do not know it answer with HTTP status 404. */
export const SEALED_PATH = "/sealed";

/**
 * `kv` adds this parameter to a signed request that it sends without encryption, because the replica seems to be too old to encrypt. If the
 * replica can encrypt, it refuses such a request: an attacker on the network must have made `kv` believe that the replica is old. The
 * signature covers the parameter, so nobody can remove it.
 */
export const UNSEALED_PARAMETER = "unsealed";

const TEXT_BYTES_MAX = 4_096;

/** The content of an encrypted request, which is always a GET. */
export interface SealedRequest {
  /** The path of the URL, including the query. */
  readonly path: string;
  /** The value of the header `Authorization`, which proves who sent the request (`authorizationText` in admin-request.ts). */
  readonly authorization: string;
}

export interface SealedAnswer {
  /** The HTTP status that an answer without encryption would have. */
  readonly status: number;
  readonly body: Uint8Array;
}

function prologueOf(cluster: Digest, replica: number): Uint8Array {
  return writeTag(new Writer(64), "quorate/admin-noise/1", cluster).u32(replica).finish();
}

/**
 * Encrypts a request for a replica. `open` decrypts the answer, and returns null if it is not the answer of this replica.
 * @throws QuorateError KEY_FILE_INVALID if the key of the replica is of small order
 */
export function sealRequest(
  crypto: Crypto,
  to: { readonly cluster: Digest; readonly replica: number; readonly boxKey: Uint8Array },
  { path, authorization }: SealedRequest,
): { readonly message: Uint8Array; open(answer: Uint8Array): SealedAnswer | null } {
  const prologue = prologueOf(to.cluster, to.replica);
  const handshake = new NoiseHandshake(crypto, { pattern: NOISE_NK, initiator: true, prologue, theirs: to.boxKey });
  const message = handshake.write(new Writer(512).bytes(utf8(path)).bytes(utf8(authorization)).finish());
  return {
    message,
    open(bytes) {
      const answer = handshake.read(bytes);
      if (answer === null) return null;
      const read = decoded(() => {
        const reader = new Reader(answer);
        return { status: reader.u32(), body: reader.raw(reader.left) };
      });
      return isRejection(read) ? null : read;
    },
  };
}

/** Decrypts a request. Returns null if it was not encrypted for this replica. `seal` encrypts the answer; call it once. */
export function openRequest(
  crypto: Crypto,
  at: { readonly cluster: Digest; readonly replica: number; readonly own: BoxKeys },
  message: Uint8Array,
): { readonly request: SealedRequest; seal(answer: SealedAnswer): Uint8Array } | null {
  const prologue = prologueOf(at.cluster, at.replica);
  const handshake = new NoiseHandshake(crypto, { pattern: NOISE_NK, initiator: false, prologue, own: at.own });
  const payload = handshake.read(message);
  if (payload === null) return null;
  const request = decoded(() => {
    const reader = new Reader(payload);
    const path = textOf(reader.bytes(TEXT_BYTES_MAX));
    const authorization = textOf(reader.bytes(TEXT_BYTES_MAX));
    reader.end();
    if (path === null || authorization === null) throw new Malformed("SEALED_TEXT");
    return { path, authorization };
  });
  if (isRejection(request)) return null;
  return {
    request,
    seal: ({ status, body }) => handshake.write(new Writer(4 + body.length).u32(status).raw(body).view()),
  };
}
