/**
 * Keys of replicas, clients and administrators (protocol section 2): an Ed25519 and an X25519 key pair. A client's id
 * is the SHA-256 of its public keys. Two identities derive a permanent MAC key for each purpose with X25519 and HKDF.
 */
import nacl from "tweetnacl";
import { bytesOf, concat, type Digest, fromHex, hex, inThisRealm, ownCopyOf, sameBytes, utf8 } from "../base/bytes.ts";
import { QuorateError } from "../base/errors.ts";
import type { Crypto, MacKey } from "./contract.ts";

export const PUBLIC_KEYS_BYTES = 64;

/** Both public keys, 32 bytes each. */
export interface PublicKeys {
  readonly signKey: Uint8Array;
  readonly boxKey: Uint8Array;
}

/**
 * The keys of a client, a replica or an administrator, 32 bytes each. `signSeed` (Ed25519) and `boxSecret` (X25519) are
 * secret. `signKey` and `boxKey` are their public keys.
 */
export interface Identity extends PublicKeys {
  readonly signSeed: Uint8Array;
  readonly boxSecret: Uint8Array;
}

export type Role = "replica" | "client" | "admin";

/** The purpose of a MAC key. It includes the direction, so that a MAC cannot be reflected to its sender. */
export type Purpose = "client-to-replica" | "replica-to-client" | "connect" | "link";

export function newIdentity(crypto: Crypto): Identity {
  return identityFrom(crypto.random(32), crypto.random(32));
}

export function identityFrom(signSeed: Uint8Array, boxSecret: Uint8Array): Identity {
  return {
    signSeed,
    boxSecret,
    signKey: nacl.sign.keyPair.fromSeed(inThisRealm(signSeed)).publicKey,
    boxKey: nacl.box.keyPair.fromSecretKey(inThisRealm(boxSecret)).publicKey,
  };
}

/**
 * Concatenates `signKey` and `boxKey`. Sent in AUTH, and in envelopes until a quorum has executed one of the client's
 * requests.
 */
export function publicKeysBytes(keys: PublicKeys): Uint8Array {
  return concat([keys.signKey, keys.boxKey]);
}

export function publicKeysFrom(bytes: Uint8Array): PublicKeys {
  return { signKey: ownCopyOf(bytes.subarray(0, 32)), boxKey: ownCopyOf(bytes.subarray(32, 64)) };
}

export function sameKeys(one: PublicKeys, other: PublicKeys): boolean {
  return sameBytes(one.signKey, other.signKey) && sameBytes(one.boxKey, other.boxKey);
}

export function clientIdOf(crypto: Crypto, keys: PublicKeys): Digest {
  return crypto.sha256(concat([utf8("quorate/client/1"), keys.signKey, keys.boxKey]));
}

/** @throws QuorateError KEY_FILE_INVALID */
export function sharedMacKey(
  crypto: Crypto,
  options: { cluster: Digest; mine: Pick<Identity, "boxSecret">; theirs: PublicKeys; purpose: Purpose },
): MacKey {
  const secret = crypto.agree(options.mine.boxSecret, options.theirs.boxKey);
  const info = utf8(`quorate/key/1/${options.purpose}`);
  return crypto.macKey(crypto.hkdf(secret, bytesOf(options.cluster), info, 32));
}

/**
 * The content of a key file, which other users must not be able to read. Parsers recompute the public keys and compare
 * them.
 */
export function keyFileText(role: Role, identity: Identity): string {
  const file = {
    format: 1,
    role,
    signSeed: hex(identity.signSeed),
    boxSecret: hex(identity.boxSecret),
    signKey: hex(identity.signKey),
    boxKey: hex(identity.boxKey),
  };
  return `${JSON.stringify(file, null, 2)}\n`;
}

/** @throws QuorateError KEY_FILE_INVALID */
export function parseKeyFile(text: string, name: string): { role: Role; identity: Identity } {
  const invalid = (why: string): never => {
    throw new QuorateError(
      "KEY_FILE_INVALID",
      `${name} is not a key file (${why}); restore it from a backup, or replace the key (docs/operating/security.md)`,
      {
        name,
      },
    );
  };
  let file: Record<string, unknown>;
  try {
    file = JSON.parse(text) as Record<string, unknown>;
  } catch {
    return invalid("not JSON");
  }
  if (typeof file !== "object" || file === null || file.format !== 1) return invalid('"format" must be 1');
  const part = (field: string): Uint8Array => {
    const value = file[field];
    if (typeof value !== "string" || !/^[0-9a-f]{64}$/.test(value))
      return invalid(`${field} must be 64 hexadecimal digits`);
    return fromHex(value);
  };
  const identity = identityFrom(part("signSeed"), part("boxSecret"));
  if (hex(identity.signKey) !== file.signKey || hex(identity.boxKey) !== file.boxKey)
    return invalid("its public keys do not match its secret keys");
  const { role } = file;
  if (role !== "replica" && role !== "client" && role !== "admin")
    return invalid('"role" must be "replica", "client" or "admin"');
  return { role, identity };
}
