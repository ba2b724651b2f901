/**
 * Checks which client a request comes from. This class has the public keys of clients, derives the MAC keys that it shares with each
 * client, and checks MACs and signatures (protocol section 2).
 *
 * A client id is a hash of the client's public keys, so the id itself proves which keys belong to the client. The replica learns the keys
 * from AUTH messages and from the envelopes of requests, and keeps them in memory outside of the replicated state. Only the keys of clients
 * with a grant are part of the state. If a replica does not have the keys of a client, it does not vote for a proposal with a request of
 * this client until enough other replicas vouch for the request.
 *
 * The rights of a client are not checked here, but at execution. Otherwise a request that the client sent before its rights were revoked
 * would look forged to a replica that has already executed the revocation.
 */
import { copyOf, type Digest } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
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
import { ClientKeyring, type ClientKeys } from "./client-keyring.ts";

/** The public keys of clients in the replicated state. */
export interface KnownClients {
  /** Returns the public keys of a client that has or had a grant, or null. */
  keysOf(client: Digest): Uint8Array | null;
  /** Returns true if this replica may take the client's public keys from the client's own messages. */
  knows(client: Digest): boolean;
}

export class Authenticity {
  readonly keyring: ClientKeyring;
  readonly #crypto: Crypto;
  readonly #cluster: Cluster;
  readonly #known: KnownClients;
  readonly #position: number;
  readonly #mustSign = new Set<Digest>();

  constructor(options: { crypto: Crypto; cluster: Cluster; self: ReplicaId; identity: Identity; known: KnownClients }) {
    this.#crypto = options.crypto;
    this.#cluster = options.cluster;
    this.#known = options.known;
    this.keyring = new ClientKeyring({ crypto: options.crypto, cluster: options.cluster.id, mine: options.identity });
    this.#position = positionOf(options.cluster.view, options.self);
  }

  /**
   * Returns the keys of a client if they are known already, or if `given` contains them and they match the client's id. Otherwise returns
   * null.
   */
  keysOf(client: Digest, given: Uint8Array | null): ClientKeys | null {
    return this.keyring.keysOf(client, null) ?? this.keyring.keysOf(client, this.#known.keysOf(client) ?? given);
  }

  /** A client sends one MAC for each replica. This is the position of this replica's MAC in that list. */
  get position(): number {
    return this.#position;
  }

  /**
   * Makes this replica accept only signed requests from this client, and no MACs. Call this if W members had no proof that a request of the
   * client is authentic. At least one of these members is correct, and the client may have sent this member a wrong MAC.
   */
  demandSignatures(client: Digest): void {
    this.#mustSign.add(client);
    if (this.#mustSign.size > MUST_SIGN_MAX) this.#mustSign.delete(this.#mustSign.values().next().value as Digest);
  }

  mustSign(client: Digest): boolean {
    return this.#cluster.signedRequests || this.#mustSign.has(client);
  }

  /**
   * Uses the decoded envelope of a request to check whether the request is authentic. If the request is signed, this function does not
   * check the signature. It returns the data for that check, which runs outside of the event loop.
   */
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
    if (this.mustSign(request.client)) return "unproven";
    return this.#matches(keys, statement, macAt(authenticator.macs, this.#position)) ? "authentic" : "unproven";
  }

  /**
   * Returns true if the keys in this request's envelope may be used. For an `administer` request, this is always true. Its sender does not
   * have to be a client, because the signatures in the statement are the proof.
   */
  #learnable(request: Request): boolean {
    return request.kind === "administer" || this.#known.knows(request.client);
  }

  /** Like `judge`, but takes the envelope as bytes. The consensus core uses this. */
  readonly authenticate = (request: Request, envelope: Uint8Array): Authentication => {
    const parsed = decoded(() => decodeEnvelope(envelope));
    return isRejection(parsed) ? "unproven" : this.judge(request, parsed);
  };

  #matches(keys: ClientKeys, statement: Uint8Array, mac: string): boolean {
    return equalMacs(mac, this.#crypto.mac(keys.incoming, statement).slice(0, AUTHENTICATOR_BYTES));
  }
}
