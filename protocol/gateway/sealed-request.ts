/**
 * An encrypted request to one replica and its answer: the two messages of a new handshake (protocol section 2, "Sealed
 * requests"). Only the replica can read the request, and only its sender the answer. A stolen replica key decrypts
 * recorded requests, but not their answers.
 */
import { type Digest, EMPTY, textOf, utf8 } from "../base/bytes.ts";
import { decoded, isRejection, Malformed } from "../base/errors.ts";
import { Reader, Writer } from "../base/layout.ts";
import type { Crypto } from "../crypto/contract.ts";
import { type BoxKeys, NOISE_NK, NoiseHandshake } from "../crypto/noise.ts";
import { writeTag } from "../ordering/view.ts";

/** Releases that do not know this path answer 404. */
export const SEALED_PATH = "/sealed";
/** The HTTP status for a missing or refused key. */
export const FORBIDDEN = 403;

const TEXT_BYTES_MAX = 4_096;

export interface SealedRequest {
  /** Includes the query string. */
  readonly path: string;
  /** See `authorizationText` in admin-request.ts. */
  readonly authorization: string;
  /** A request with a body is a POST. Releases that predate SEALED frames cannot read a body. */
  readonly body?: Uint8Array;
}

export interface SealedAnswer {
  /** The HTTP status of the plain answer. */
  readonly status: number;
  readonly body: Uint8Array;
}

function prologueOf(cluster: Digest, replica: number): Uint8Array {
  return writeTag(new Writer(64), "quorate/admin-noise/1", cluster).u32(replica).finish();
}

/**
 * `open` decrypts the answer, and returns null if it is not this replica's.
 * @throws QuorateError KEY_FILE_INVALID if the key of the replica is of small order
 */
export function sealRequest(
  crypto: Crypto,
  to: { readonly cluster: Digest; readonly replica: number; readonly boxKey: Uint8Array },
  { path, authorization, body = EMPTY }: SealedRequest,
): { readonly message: Uint8Array; open(answer: Uint8Array): SealedAnswer | null } {
  const prologue = prologueOf(to.cluster, to.replica);
  const handshake = new NoiseHandshake(crypto, { pattern: NOISE_NK, initiator: true, prologue, theirs: to.boxKey });
  const payload = new Writer(512 + body.length).bytes(utf8(path)).bytes(utf8(authorization)).raw(body);
  const message = handshake.write(payload.finish());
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

/** Null if the request was not encrypted for this replica. `seal` encrypts the answer, once. */
export function openRequest(
  crypto: Crypto,
  at: { readonly cluster: Digest; readonly replica: number; readonly own: BoxKeys },
  message: Uint8Array,
): { readonly request: Required<SealedRequest>; seal(answer: SealedAnswer): Uint8Array } | null {
  const prologue = prologueOf(at.cluster, at.replica);
  const handshake = new NoiseHandshake(crypto, { pattern: NOISE_NK, initiator: false, prologue, own: at.own });
  const payload = handshake.read(message);
  if (payload === null) return null;
  const request = decoded(() => {
    const reader = new Reader(payload);
    const path = textOf(reader.bytes(TEXT_BYTES_MAX));
    const authorization = textOf(reader.bytes(TEXT_BYTES_MAX));
    if (path === null || authorization === null) throw new Malformed("SEALED_TEXT");
    return { path, authorization, body: reader.raw(reader.left) };
  });
  if (isRejection(request)) return null;
  return {
    request,
    seal: ({ status, body }) => handshake.write(new Writer(4 + body.length).u32(status).raw(body).view()),
  };
}
