/**
 * Checks which client a request comes from, by MAC or signature (protocol section 2).
 *
 * A client id is a hash of its public keys, so keys from AUTH messages and envelopes need no other proof. They stay
 * outside the replicated state, except those of clients with a grant. A replica that lacks a client's keys votes for
 * its request only when enough others vouch for it.
 *
 * Rights are checked at execution, not here. Otherwise a request sent before a revocation would look forged to a
 * replica that has executed the revocation.
 */
import { copyOf, type Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { evictOldest } from "../../protocol/base/eviction.ts";
import { MUST_SIGN_MAX } from "../../protocol/base/limits.ts";
import { type Crypto, equalMacs } from "../../protocol/crypto/contract.ts";
import type { Identity } from "../../protocol/crypto/identity.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import {
  AUTHENTICATOR_BYTES,
  decodeEnvelope,
  type Envelope,
  macAt,
  type Request,
  requestStatement,
} from "../../protocol/ordering/request.ts";
import { positionOf, type ReplicaId } from "../../protocol/ordering/view.ts";
import type { Authentication } from "../consensus/state/contract.ts";
import type { CacheLimit } from "../service/state.ts";
import { ClientKeyring, type ClientKeys } from "./client-keyring.ts";

export interface KnownClients {
  /** The keys of a client that has or had a grant. */
  keysOf(client: Digest): Uint8Array | null;
  /** Whether the client's keys may be taken from its own messages. */
  knows(client: Digest): boolean;
}

export class Authenticity {
  readonly keyring: ClientKeyring;
  readonly #crypto: Crypto;
  readonly #cluster: Cluster;
  readonly #known: KnownClients;
  readonly #position: number;
  readonly #mustSign = new Set<Digest>();

  constructor(options: {
    crypto: Crypto;
    cluster: Cluster;
    self: ReplicaId;
    identity: Identity;
    known: KnownClients;
    cacheLimit?: CacheLimit | undefined;
  }) {
    this.#crypto = options.crypto;
    this.#cluster = options.cluster;
    this.#known = options.known;
    const { crypto, cluster, identity: mine, cacheLimit } = options;
    this.keyring = new ClientKeyring({ crypto, cluster: cluster.id, mine, cacheLimit });
    this.#position = positionOf(options.cluster.view, options.self);
  }

  /** The client's cached keys, or else `given` if they match its id. */
  keysOf(client: Digest, given: Uint8Array | null): ClientKeys | null {
    return this.keyring.keysOf(client, null) ?? this.keyring.keysOf(client, this.#known.keysOf(client) ?? given);
  }

  get position(): number {
    return this.#position;
  }

  /**
   * Accepts only signed requests from this client from now on. Called when W members, and therefore a correct one,
   * could not authenticate a request: the client may have sent a wrong MAC. The oldest such client is evicted.
   */
  demandSignatures(client: Digest): void {
    this.#mustSign.add(client);
    evictOldest(this.#mustSign, MUST_SIGN_MAX);
  }

  mustSign(client: Digest): boolean {
    return this.#cluster.signedRequests || this.#mustSign.has(client);
  }

  /** For a signed request, returns the signature check to run instead of verifying it here. */
  judge(request: Request, envelope: Envelope): Authentication {
    if (request.cluster !== this.#cluster.id) return "unproven";
    if (envelope.view !== this.#cluster.view.id) return "unproven";
    const keys = this.keysOf(request.client, this.#learnable(request) ? envelope.keys : null);
    if (!keys) return "unproven";
    const statement = requestStatement(this.#cluster.id, envelope.view, request.digest);
    const { authenticator } = envelope;
    if (authenticator.type === "signature") {
      const { signature } = authenticator;
      return { publicKey: keys.publicKeys.signKey, statement: copyOf(statement), signature };
    }
    // Other members could not verify this client's MACs, so a MAC that is valid here is no longer enough.
    if (this.mustSign(request.client)) return "unproven";
    return this.#matches(keys, statement, macAt(authenticator.macs, this.#position)) ? "authentic" : "unproven";
  }

  /**
   * Whether the envelope's keys may be used. An `administer` request needs no known client, because its statement is
   * signed.
   */
  #learnable(request: Request): boolean {
    return request.kind === "administer" || this.#known.knows(request.client);
  }

  /** Like `judge`, with an encoded envelope, for the core. */
  readonly authenticate = (request: Request, envelope: Uint8Array): Authentication => {
    const parsed = decoded(() => decodeEnvelope(envelope));
    return isRejection(parsed) ? "unproven" : this.judge(request, parsed);
  };

  #matches(keys: ClientKeys, statement: Uint8Array, mac: string): boolean {
    return equalMacs(mac, this.#crypto.mac(keys.incoming, statement).slice(0, AUTHENTICATOR_BYTES));
  }
}
