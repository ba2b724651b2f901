/**
 * Everything that needs the client's secret keys (protocol section 2): authenticating connections and requests, and
 * verifying replies. The keys that it shares with a member never change, so they are derived once.
 */
import { type Digest, latin1 } from "../../protocol/base/bytes.ts";
import type { Crypto, MacKey, Signer } from "../../protocol/crypto/contract.ts";
import { clientIdOf, type Identity, publicKeysBytes, sharedMacKey } from "../../protocol/crypto/identity.ts";
import { authStatement, encodeAuth, type Reply, verifyReply } from "../../protocol/gateway/client-frames.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { AUTHENTICATOR_BYTES, requestStatement } from "../../protocol/ordering/request.ts";

interface MemberKeys {
  readonly request: MacKey;
  readonly reply: MacKey;
  readonly connect: MacKey;
}

/** A MAC for each member, and a signature in signed mode. */
export interface RequestProof {
  readonly macs: string;
  readonly signature: Uint8Array | null;
}

export class Credentials {
  readonly client: Digest;
  readonly publicKeys: Uint8Array;
  readonly #crypto: Crypto;
  readonly #cluster: Cluster;
  readonly #keys: readonly MemberKeys[];
  readonly #signSeed: Uint8Array;
  #signer: Signer | null = null;
  /** Administrators sign their AUTH, which lets them connect without being clients. */
  readonly #signsConnections: boolean;
  readonly #ids: { readonly cluster: Digest; readonly client: Digest };

  /**
   * `administers`: the identity may be an administrator of a later view.
   * @throws QuorateError KEY_FILE_INVALID for a member's key of small order, whose shared secret anyone can compute
   */
  constructor(crypto: Crypto, cluster: Cluster, identity: Identity, options: { administers?: boolean } = {}) {
    const own = latin1(identity.signKey);
    const known = cluster.view.administrators.some((key) => latin1(key) === own);
    this.#signsConnections = known || options.administers === true;
    this.#crypto = crypto;
    this.#cluster = cluster;
    this.client = clientIdOf(crypto, identity);
    this.publicKeys = publicKeysBytes(identity);
    this.#ids = { cluster: cluster.id, client: this.client };
    this.#signSeed = identity.signSeed;
    this.#keys = cluster.view.members.map((theirs) => {
      const shared = { cluster: cluster.id, mine: identity, theirs };
      // Key agreement is expensive, so do it once for all three keys.
      const secret = crypto.agree(identity.boxSecret, theirs.boxKey);
      const agreed = { ...crypto, agree: () => secret };
      return {
        request: sharedMacKey(agreed, { ...shared, purpose: "client-to-replica" }),
        reply: sharedMacKey(agreed, { ...shared, purpose: "replica-to-client" }),
        connect: sharedMacKey(agreed, { ...shared, purpose: "connect" }),
      };
    });
  }

  /** Lazy, because most clients never sign. */
  #sign(data: Uint8Array): Uint8Array {
    this.#signer ??= this.#crypto.signer(this.#signSeed);
    return this.#signer(data);
  }

  auth(position: number, options: { replica: number; nonce: Uint8Array; session: number }): Uint8Array {
    const { replica, nonce, session } = options;
    const { connect } = this.#keys[position] as MemberKeys;
    const statement = authStatement({ cluster: this.#cluster.id, replica, nonce, client: this.client, session });
    const signature = this.#signsConnections ? this.#sign(statement) : null;
    return encodeAuth({ keys: this.publicKeys, session, mac: this.#crypto.mac(connect, statement), signature });
  }

  prove(digest: Digest, signed: boolean): RequestProof {
    const statement = requestStatement(this.#cluster.id, this.#cluster.view.id, digest);
    let macs = "";
    for (const { request } of this.#keys) macs += this.#crypto.mac(request, statement).slice(0, AUTHENTICATOR_BYTES);
    return { macs, signature: signed ? this.#sign(statement) : null };
  }

  verify(position: number, reply: Reply): boolean {
    return verifyReply(this.#crypto, (this.#keys[position] as MemberKeys).reply, this.#ids, reply);
  }
}
