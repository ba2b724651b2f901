/** Verifies a client's AUTH (protocol section 2). */
import { type Digest, latin1 } from "../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { type Crypto, equalMacs } from "../../../protocol/crypto/contract.ts";
import { isSmallOrder } from "../../../protocol/crypto/ed25519.ts";
import { clientIdOf, type Identity, publicKeysFrom, sharedMacKey } from "../../../protocol/crypto/identity.ts";
import { type Auth, authStatement, type CLOSE_CODES, EXPIRED_REASON } from "../../../protocol/gateway/client-frames.ts";

export type Authenticate = (
  auth: Auth,
  nonce: Uint8Array,
) => { client: Digest; administers?: boolean } | { refused: keyof typeof CLOSE_CODES; reason?: string };

/**
 * Verifies the AUTH's MAC for this replica and nonce. An administrator must also sign, because the MAC does not prove
 * possession of the signing key, and must always use the same X25519 key, because each new key would get its own
 * connection quota.
 */
export function authenticator(options: {
  crypto: Crypto;
  cluster: Digest;
  replica: number;
  identity: Identity;
  admit(client: Digest): boolean;
  hasExpired(client: Digest): boolean;
  administers(signKey: Uint8Array): boolean;
}): Authenticate {
  const { crypto, cluster, replica, identity, admit, administers } = options;
  const clientOf = new Map<string, Digest>();
  return (auth, nonce) => {
    const theirs = publicKeysFrom(auth.keys);
    if (isSmallOrder(theirs.signKey)) return { refused: "UNAUTHENTICATED" }; // every sender can sign with such a key
    const client = clientIdOf(crypto, theirs);
    const { signature } = auth;
    const admitted = admit(client);
    const signer = signature && administers(theirs.signKey) ? latin1(theirs.signKey) : null;
    const claims = signature !== null && signer !== null && (clientOf.get(signer) ?? client) === client;
    if (!admitted && !claims)
      return { refused: "NOT_A_CLIENT", ...(options.hasExpired(client) && { reason: EXPIRED_REASON }) };
    try {
      const key = sharedMacKey(crypto, { cluster, mine: identity, theirs, purpose: "connect" });
      const statement = authStatement({ cluster, replica, nonce, client, session: auth.session });
      if (!equalMacs(crypto.mac(key, statement), auth.mac)) return { refused: "UNAUTHENTICATED" };
      const proven = claims && crypto.verify(theirs.signKey, statement, signature);
      if (!proven) return admitted ? { client } : { refused: "UNAUTHENTICATED" };
      clientOf.set(signer, client);
      return { client, administers: true };
    } catch (error) {
      if (error instanceof QuorateError) return { refused: "UNAUTHENTICATED" }; // everybody could compute the shared key
      throw error;
    }
  };
}
