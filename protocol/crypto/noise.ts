/**
 * Handshakes of the Noise Protocol Framework, revision 34, with X25519, AES-256-GCM and SHA-256, without I/O (protocol
 * section 2, "Encryption"). The tests compare them with the published vectors.
 *
 * Guarantees:
 * 1. A complete handshake gives two keys that only the two ends know. Each end with a static key has proved that it
 *    holds the secret, and both have used the same `prologue`.
 * 2. Forward secrecy: nobody can compute the keys later from the static keys.
 * 3. `read` returns null for every wrong message and never throws. After that the handshake cannot continue.
 */
import { bytesOf, concat, copyOf, EMPTY, utf8 } from "../base/bytes.ts";
import { assert, QuorateError } from "../base/errors.ts";
import { Writer } from "../base/layout.ts";
import type { Crypto } from "./contract.ts";

const KEY_BYTES = 32;

/**
 * "e" sends the ephemeral public key. The others mix in a shared secret of the initiator's (first letter) and the
 * responder's ephemeral or static key. No pattern here sends a static key.
 */
export type NoiseToken = "e" | "ee" | "es" | "se" | "ss";

/** Which static keys are known in advance, and the tokens of each message. */
export interface NoisePattern {
  readonly name: string;
  readonly knownBefore: { readonly initiator: boolean; readonly responder: boolean };
  readonly messages: readonly (readonly NoiseToken[])[];
}

export const NOISE_KK: NoisePattern = {
  name: "KK",
  knownBefore: { initiator: true, responder: true },
  messages: [
    ["e", "es", "ss"],
    ["e", "ee", "se"],
  ],
};

export const NOISE_NK: NoisePattern = {
  name: "NK",
  knownBefore: { initiator: false, responder: true },
  messages: [
    ["e", "es"],
    ["e", "ee"],
  ],
};

export interface BoxKeys {
  readonly boxSecret: Uint8Array;
  readonly boxKey: Uint8Array;
}

const NO_KEYS: BoxKeys = { boxSecret: EMPTY, boxKey: EMPTY };

export interface NoiseOptions {
  readonly pattern: NoisePattern;
  readonly initiator: boolean;
  /** Bytes that must be the same at both ends, such as the messages before the handshake. */
  readonly prologue: Uint8Array;
  /** The static keys of this end, if the pattern needs them. */
  readonly own?: BoxKeys;
  /** The other end's static public key, if it is known before the handshake. */
  readonly theirs?: Uint8Array;
  /** The secret ephemeral key: 32 bytes that were never used before. */
  readonly ephemeral?: Uint8Array;
}

/** The session keys, 32 bytes each. */
export interface NoiseKeys {
  readonly send: Uint8Array;
  readonly receive: Uint8Array;
}

export class NoiseHandshake {
  readonly #crypto: Crypto;
  readonly #options: NoiseOptions;
  /** Generated at the first `write`, so that a responder generates no key for an invalid message. */
  #ephemeral = NO_KEYS;
  readonly #own: BoxKeys;
  /** The static and the ephemeral public key of the other end. */
  readonly #theirs: Uint8Array;
  #theirEphemeral: Uint8Array = EMPTY;
  #step = 0;
  #hash: Uint8Array;
  #chain: Uint8Array;
  /** Null before the first shared secret. */
  #key: Uint8Array | null = null;
  #nonce = 0;

  constructor(crypto: Crypto, options: NoiseOptions) {
    const { pattern, initiator, prologue, own = NO_KEYS, theirs = EMPTY } = options;
    this.#crypto = crypto;
    this.#options = options;
    this.#own = own;
    this.#theirs = theirs;
    // Noise pads a name of up to 32 bytes with zeros. The names here are never longer.
    const name = utf8(`Noise_${pattern.name}_25519_AESGCM_SHA256`);
    assert(name.length <= KEY_BYTES, "the name of the protocol fits");
    this.#hash = concat([name, new Uint8Array(KEY_BYTES - name.length)]);
    this.#chain = this.#hash;
    this.#mixHash(prologue);
    if (pattern.knownBefore.initiator) this.#mixHash(initiator ? own.boxKey : theirs);
    if (pattern.knownBefore.responder) this.#mixHash(initiator ? theirs : own.boxKey);
  }

  /** The ephemeral public key, then the encrypted payload. */
  write(payload: Uint8Array): Uint8Array {
    const parts: Uint8Array[] = [];
    for (const token of this.#tokens()) {
      if (token === "e") {
        const boxSecret = this.#options.ephemeral ?? this.#crypto.random(KEY_BYTES);
        this.#ephemeral = { boxSecret, boxKey: this.#crypto.boxKeyOf(boxSecret) };
        parts.push(this.#ephemeral.boxKey);
        this.#mixHash(this.#ephemeral.boxKey);
      } else this.#mixSecret(token);
    }
    parts.push(this.#encrypt(payload));
    return concat(parts);
  }

  /** The payload, or null if the message is invalid. */
  read(message: Uint8Array): Uint8Array | null {
    if (message.length < KEY_BYTES) return null;
    try {
      for (const token of this.#tokens()) {
        if (token === "e") {
          this.#theirEphemeral = copyOf(message.subarray(0, KEY_BYTES));
          this.#mixHash(this.#theirEphemeral);
        } else this.#mixSecret(token);
      }
    } catch (error) {
      if (error instanceof QuorateError) return null; // a key of small order
      throw error;
    }
    return this.#decrypt(message.subarray(KEY_BYTES));
  }

  /** Call once, after the last message. */
  keys(): NoiseKeys {
    assert(this.#step === this.#options.pattern.messages.length, "the handshake is complete");
    const [first, second] = this.#derive(EMPTY);
    return this.#options.initiator ? { send: first, receive: second } : { send: second, receive: first };
  }

  #tokens(): readonly NoiseToken[] {
    const tokens = this.#options.pattern.messages[this.#step++];
    assert(tokens !== undefined, "the handshake has another message");
    return tokens;
  }

  #mixHash(data: Uint8Array): void {
    this.#hash = bytesOf(this.#crypto.sha256(concat([this.#hash, data])));
  }

  /**
   * After the last message, the hash would serve only for channel binding, which is not used. That payload may be
   * large.
   */
  #mixPayload(sealed: Uint8Array): void {
    if (this.#step < this.#options.pattern.messages.length) this.#mixHash(sealed);
  }

  #mixSecret(token: NoiseToken): void {
    const [mine, other] = this.#options.initiator ? [token[0], token[1]] : [token[1], token[0]];
    const secret = mine === "e" ? this.#ephemeral.boxSecret : this.#own.boxSecret;
    const shared = this.#crypto.agree(secret, other === "e" ? this.#theirEphemeral : this.#theirs);
    [this.#chain, this.#key] = this.#derive(shared);
    this.#nonce = 0;
  }

  #derive(secret: Uint8Array): [Uint8Array, Uint8Array] {
    const keys = this.#crypto.hkdf(secret, this.#chain, EMPTY, 2 * KEY_BYTES);
    return [keys.subarray(0, KEY_BYTES), keys.subarray(KEY_BYTES)];
  }

  #encrypt(data: Uint8Array): Uint8Array {
    const sealed = this.#key ? this.#crypto.seal(this.#sealedWith(this.#key), data) : data;
    this.#mixPayload(sealed);
    return sealed;
  }

  #decrypt(sealed: Uint8Array): Uint8Array | null {
    const data = this.#key ? this.#crypto.unseal(this.#sealedWith(this.#key), sealed) : sealed;
    this.#mixPayload(sealed);
    return data;
  }

  #sealedWith(key: Uint8Array) {
    return { key, nonce: noiseNonce(this.#nonce++), covers: this.#hash };
  }
}

export function noiseNonce(n: number): Uint8Array {
  return new Writer(12).u32(0).u53(n).finish();
}
