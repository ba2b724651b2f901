/**
 * Decides who may read what at the admin port, and decrypts requests (protocol section 2, "The admin port"). Everybody may read the
 * health checks and /ready, and send invitations, so this file does not check these requests. Guarantees:
 * 1. If `admin.access` is "local", only callers on this machine read anything here without encryption. All others must send an encrypted
 *    request that is signed with a key that this cluster knows. To read the status and the metrics, a caller can instead send the token of
 *    `admin.tokenFile`.
 * 2. A client asks for a snapshot without encryption only if the replica seems unable to encrypt. The request says so, and the replica
 *    refuses it: somebody on the way has hidden from the client that this replica can encrypt.
 */

import { timingSafeEqual } from "node:crypto";
import { type Digest, utf8 } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { PublicKeys } from "../../../protocol/crypto/identity.ts";
import type { BoxKeys } from "../../../protocol/crypto/noise.ts";
import { refusalOf, type SignedGet } from "../../../protocol/gateway/admin-request.ts";
import { openRequest, UNSEALED_PARAMETER } from "../../../protocol/gateway/sealed-request.ts";
import { isThisMachine } from "../../ports/this-machine.ts";

export interface AdminAccessOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly replica: number;
  /** The current keys of this replica. */
  readonly keys: () => BoxKeys;
  readonly nowMs: () => number;
  /** "all": everybody may read the status and the metrics, and snapshots may be sent without encryption. */
  readonly access: "local" | "all";
  /** Everybody who sends this token may read the status and the metrics. Null if there is none. */
  readonly token: string | null;
  /** Returns true if administrators have decided that clients must encrypt. */
  mustEncrypt?(): boolean;
  /** Returns true if the owner of these keys is a client, an administrator or a replica of this cluster. */
  knows(keys: PublicKeys): boolean;
}

/** The parts of a GET request that decide whether the caller gets an answer. */
export interface AccessRequest extends SignedGet {
  /** The address of the caller. */
  readonly remote: string;
}

const ENCRYPT =
  "only callers on this machine get this without a key; ask with kv and a client's or an administrator's key, or see admin.access and " +
  "admin.tokenFile of node.yaml";
const HIDDEN = "this replica answers encrypted requests, but something on the way has hidden that";

export class AdminAccess {
  readonly #options: AdminAccessOptions;

  constructor(options: AdminAccessOptions) {
    this.#options = options;
  }

  /** Decrypts a request, or returns null if it was not encrypted for this replica. */
  open(message: Uint8Array): ReturnType<typeof openRequest> {
    const { crypto, cluster, replica, keys } = this.#options;
    return openRequest(crypto, { cluster, replica, own: keys() }, message);
  }

  /** Returns why the caller may not read the status or the metrics, or null. */
  refusesStatus(request: AccessRequest): string | null {
    if (this.#isOpenTo(request) || this.#hasToken(request)) return null;
    if (!request.sealed) return ENCRYPT;
    return refusalOf(this.#options, request, (keys) =>
      this.#options.knows(keys) ? null : "this key is of no client or administrator of the cluster",
    );
  }

  /**
   * Returns why a request for a part of a snapshot is refused, or null. The signature of the request is checked later (snapshot/access.ts).
   */
  refusesSnapshot(request: AccessRequest): string | null {
    if (new URLSearchParams(request.query).has(UNSEALED_PARAMETER)) return HIDDEN;
    if (request.sealed || isThisMachine(request.remote)) return null;
    return this.#options.access === "all" && !this.#options.mustEncrypt?.() ? null : ENCRYPT;
  }

  #isOpenTo({ remote }: AccessRequest): boolean {
    return this.#options.access === "all" || isThisMachine(remote);
  }

  #hasToken({ authorization }: AccessRequest): boolean {
    const { token } = this.#options;
    return token !== null && hasToken(authorization, token);
  }
}

/** Compares the header `Authorization: Bearer TOKEN` with the token, in constant time. */
export function hasToken(authorization: string, token: string): boolean {
  const [given, expected] = [utf8(authorization), utf8(`Bearer ${token}`)];
  return given.length === expected.length && timingSafeEqual(given, expected);
}
