/**
 * Decodes a request and its envelope, computes the digest, and checks this replica's MAC (protocol section 2). Pure, so
 * it runs on any thread. A signed request has a MAC too, which rejects a forgery far more cheaply than the signature.
 */
import { copyOf, type Digest } from "../../../protocol/base/bytes.ts";
import { decoded, type Rejection } from "../../../protocol/base/errors.ts";
import { type Crypto, equalMacs } from "../../../protocol/crypto/contract.ts";
import {
  AUTHENTICATOR_BYTES,
  decodeEnvelope,
  decodeRequest,
  type Envelope,
  macAt,
  type Request,
  requestStatement,
} from "../../../protocol/ordering/request.ts";
import type { Authentication } from "../../consensus/state/contract.ts";
import type { ClientKeys } from "../client-keyring.ts";

export interface Examiner {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly position: number;
  keysOf(client: Digest, given: Uint8Array | null): ClientKeys | null;
}

/** For a signed request, `authentication` is the signature check that is still to be run. */
export interface Examined {
  readonly request: Request;
  readonly envelope: Envelope;
  readonly authentication: Authentication;
}

export function examine(by: Examiner, envelopeBytes: Uint8Array, requestBytes: Uint8Array): Examined | Rejection {
  return decoded(() => {
    const request = decodeRequest(by.crypto, requestBytes);
    const envelope = decodeEnvelope(envelopeBytes);
    return { request, envelope, authentication: authenticationOf(by, request, envelope) };
  });
}

function authenticationOf(
  by: Examiner,
  request: Request,
  { view, keys: given, authenticator }: Envelope,
): Authentication {
  const keys = by.keysOf(request.client, given);
  if (!keys) return "unproven";
  const statement = requestStatement(by.cluster, view, request.digest);
  const mac = authenticator.type === "signature" ? authenticator.mac : macAt(authenticator.macs, by.position);
  const expected = by.crypto.mac(keys.incoming, statement).slice(0, AUTHENTICATOR_BYTES);
  if (!equalMacs(mac, expected)) return "unproven";
  if (authenticator.type === "vector") return "authentic";
  const { signature } = authenticator;
  return { publicKey: keys.publicKeys.signKey, statement: copyOf(statement), signature };
}
