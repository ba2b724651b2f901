/**
 * The handshake of a replica link, without I/O (protocol section 2). The lower id dials. Nothing else is accepted
 * until it completes.
 * 1. Both send HELLO with their role and a nonce, which also has their vocabulary (vocabulary.ts). The role prevents
 *    reflection.
 * 2. Both send PROOF, a MAC over both HELLOs. Its key derives from the permanent shared secret, both HELLOs, and the
 *    ids and public keys of sender and receiver, in this order.
 * 3. The dialer begins Noise KK, which gives the keys of the frames.
 */

import { bytesOf, copyOf, type Digest, EMPTY, sameBytes, utf8 } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection, Malformed } from "../../../protocol/base/errors.ts";
import { Reader, readWhole, Writer } from "../../../protocol/base/layout.ts";
import { WIRE_VERSION } from "../../../protocol/base/limits.ts";
import { type Crypto, equalMacs, type MacKey } from "../../../protocol/crypto/contract.ts";
import { FrameCipher } from "../../../protocol/crypto/frame-cipher.ts";
import type { Identity } from "../../../protocol/crypto/identity.ts";
import { type BoxKeys, NOISE_KK, NoiseHandshake } from "../../../protocol/crypto/noise.ts";
import { type Member, type ReplicaId, writeTag } from "../../../protocol/ordering/view.ts";
import { framed, type LinkFaultCode } from "./frames.ts";
import { NONCE_BYTES, type Vocabulary, vocabularyIn } from "./vocabulary.ts";

const MAGIC = 0x5142_4c31; // "QBL1"
const PROOF_BYTES = 32;
/** The payload of both Noise messages: the sender supports AES-GCM. Peers send AES-GCM frames only after it. */
const OPENS_GCM = Uint8Array.of(1);
/** The largest body of a frame before a link is authenticated. */
export const HANDSHAKE_BODY_BYTES_MAX = 128;

const ROLES = ["dialer", "listener"] as const;
export type LinkRole = (typeof ROLES)[number];

export function roleTowards(self: ReplicaId, peer: ReplicaId): LinkRole {
  return self < peer ? "dialer" : "listener";
}

/** The permanent shared secret of two replicas, computed once. */
export interface PeerSecret {
  readonly secret: Uint8Array;
  readonly boxKey: Uint8Array;
}

/** @throws QuorateError KEY_FILE_INVALID for a public key of small order, whose shared secret anybody can compute */
export function peerSecret(
  crypto: Crypto,
  options: { cluster: Digest; identity: Identity; member: Member },
): PeerSecret {
  const agreed = crypto.agree(options.identity.boxSecret, options.member.boxKey);
  const secret = crypto.hkdf(agreed, bytesOf(options.cluster), utf8("quorate/key/1/link"), 32);
  return { secret, boxKey: options.member.boxKey };
}

export interface HandshakeContext extends BoxKeys {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly self: ReplicaId;
  /** Undefined unless `peer` is another member. */
  secretOf(peer: ReplicaId): PeerSecret | undefined;
  /** The peer misbehaved or connects too often: its connections are closed without an answer. */
  refuses(peer: ReplicaId): boolean;
  /** A new nonce of `NONCE_BYTES` bytes (vocabulary.ts). */
  readonly nonce: () => Uint8Array;
}

export type HandshakeStep =
  | { readonly type: "fault"; readonly code: LinkFaultCode }
  | { readonly type: "refused" }
  | { readonly type: "wait" }
  | { readonly type: "send"; readonly bytes: Uint8Array }
  | {
      readonly type: "done";
      readonly peer: ReplicaId;
      /** Bytes to send before the first frame; may be empty. */
      readonly bytes: Uint8Array;
      readonly cipher: FrameCipher;
      readonly vocabulary: Vocabulary;
    };

interface HelloFields {
  readonly version: number;
  readonly cluster: Digest;
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  readonly role: number;
  readonly nonce: Uint8Array;
}

function encodeHello(hello: HelloFields): Uint8Array {
  const writer = new Writer(HANDSHAKE_BODY_BYTES_MAX).u32(MAGIC).u8(hello.version).rawLatin1(hello.cluster);
  return writer.u32(hello.from).u32(hello.to).u8(hello.role).raw(hello.nonce).finish();
}

function readHello(reader: Reader): HelloFields {
  if (reader.u32() !== MAGIC) throw new Malformed("LINK_MAGIC");
  return {
    version: reader.u8(),
    cluster: reader.rawLatin1(32) as Digest,
    from: reader.u32(),
    to: reader.u32(),
    role: reader.u8(),
    nonce: reader.raw(NONCE_BYTES),
  };
}

interface LinkKeys {
  readonly sendProof: MacKey;
  readonly receiveProof: MacKey;
}

export class Handshake {
  readonly #context: HandshakeContext;
  readonly #role: LinkRole;
  readonly #nonce: Uint8Array;
  /** The id that the other side must have. A listener learns it from the HELLO. */
  #peer: ReplicaId | null;
  /** The static key that `#peer` had when its HELLO arrived. */
  #peerKey: Uint8Array = EMPTY;
  #dialerHello: Uint8Array = EMPTY;
  #listenerHello: Uint8Array = EMPTY;
  #keys: LinkKeys | null = null;
  #noise: NoiseHandshake | null = null;
  #vocabulary: Vocabulary = new Set();

  private constructor(context: HandshakeContext, role: LinkRole, peer: ReplicaId | null) {
    this.#context = context;
    this.#role = role;
    this.#peer = peer;
    this.#nonce = context.nonce();
  }

  static dial(context: HandshakeContext, peer: ReplicaId): { handshake: Handshake; bytes: Uint8Array } {
    const handshake = new Handshake(context, "dialer", peer);
    handshake.#dialerHello = handshake.#hello(peer);
    return { handshake, bytes: framed(handshake.#dialerHello) };
  }

  static listen(context: HandshakeContext): Handshake {
    return new Handshake(context, "listener", null);
  }

  receive(body: Uint8Array): HandshakeStep {
    if (this.#keys === null) return this.#receiveHello(body);
    // Since its HELLO, the peer's invitation may have ended, or its id may have been given to another key.
    const current = this.#context.secretOf(this.#peer as ReplicaId);
    if (!current || !sameBytes(current.boxKey, this.#peerKey)) return { type: "fault", code: "LINK_IDENTITY" };
    return this.#noise ? this.#receiveNoise(body, this.#noise) : this.#receiveProof(body, this.#keys);
  }

  #hello(to: ReplicaId): Uint8Array {
    const { cluster, self } = this.#context;
    const role = ROLES.indexOf(this.#role);
    return encodeHello({ version: WIRE_VERSION, cluster, from: self, to, role, nonce: this.#nonce });
  }

  #receiveHello(body: Uint8Array): HandshakeStep {
    const { cluster, self } = this.#context;
    const hello = decoded(() => readWhole(body, readHello));
    if (isRejection(hello)) return { type: "fault", code: "LINK_HANDSHAKE" };
    if (hello.version !== WIRE_VERSION) return { type: "fault", code: "LINK_VERSION" };
    if (hello.cluster !== cluster) return { type: "fault", code: "LINK_CLUSTER" };
    const peer = hello.from;
    const secret = this.#context.secretOf(peer);
    const theirRole = this.#role === "dialer" ? "listener" : "dialer";
    const expected = hello.to === self && (this.#peer === null || this.#peer === peer);
    if (!secret || !expected || ROLES[hello.role] !== theirRole || roleTowards(self, peer) !== this.#role) {
      return { type: "fault", code: "LINK_IDENTITY" };
    }
    if (this.#context.refuses(peer)) return { type: "refused" };
    const vocabulary = vocabularyIn(this.#context.crypto, this.#nonce, hello.nonce);
    // Stops before the PROOF, so that a peer that cannot encrypt never sends a message.
    if (!vocabulary) return { type: "fault", code: "LINK_TOO_OLD" };
    this.#peer = peer;
    this.#peerKey = secret.boxKey;
    this.#vocabulary = vocabulary;
    if (this.#role === "dialer") this.#listenerHello = copyOf(body);
    else {
      this.#dialerHello = copyOf(body);
      this.#listenerHello = this.#hello(peer);
    }
    const keys = this.#deriveKeys(secret, peer);
    this.#keys = keys;
    const proof = framed(bytesOf(this.#proof(keys.sendProof)));
    const bytes = this.#role === "dialer" ? proof : Buffer.concat([framed(this.#listenerHello), proof]);
    return { type: "send", bytes };
  }

  #beginNoise(theirs: Uint8Array): HandshakeStep {
    const { crypto, cluster } = this.#context;
    const prologue = writeTag(new Writer(), "quorate/link-noise/1", cluster).bytes(this.#dialerHello);
    const noise = new NoiseHandshake(crypto, {
      pattern: NOISE_KK,
      initiator: this.#role === "dialer",
      prologue: prologue.bytes(this.#listenerHello).finish(),
      own: this.#context,
      theirs,
    });
    this.#noise = noise;
    return this.#role === "dialer" ? { type: "send", bytes: framed(noise.write(OPENS_GCM)) } : { type: "wait" };
  }

  #receiveNoise(body: Uint8Array, noise: NoiseHandshake): HandshakeStep {
    if (noise.read(body) === null) return { type: "fault", code: "LINK_MAC" };
    const bytes = this.#role === "dialer" ? EMPTY : framed(noise.write(OPENS_GCM));
    const cipher = FrameCipher.encrypting(this.#context.crypto, noise.keys(), "yes");
    return { type: "done", peer: this.#peer as ReplicaId, bytes, cipher, vocabulary: this.#vocabulary };
  }

  #receiveProof(body: Uint8Array, keys: LinkKeys): HandshakeStep {
    if (body.length !== PROOF_BYTES) return { type: "fault", code: "LINK_HANDSHAKE" };
    const proof = new Reader(body).rawLatin1(PROOF_BYTES);
    if (!equalMacs(proof, this.#proof(keys.receiveProof))) return { type: "fault", code: "LINK_MAC" };
    return this.#beginNoise(this.#peerKey);
  }

  #proof(key: MacKey): Digest {
    const { crypto, cluster } = this.#context;
    const transcript = writeTag(new Writer(), "quorate/link-proof/1", cluster);
    return crypto.mac(key, transcript.bytes(this.#dialerHello).bytes(this.#listenerHello).view());
  }

  #deriveKeys(secret: PeerSecret, peer: ReplicaId): LinkKeys {
    const { crypto, cluster, self } = this.#context;
    const salt = crypto.sha256(new Writer().bytes(this.#dialerHello).bytes(this.#listenerHello).view());
    const mine = { id: self, boxKey: this.#context.boxKey };
    const theirs = { id: peer, boxKey: secret.boxKey };
    const derive = (from: typeof mine, to: typeof mine): MacKey => {
      const info = writeTag(new Writer(), "quorate/link-proof-key/1", cluster).u32(from.id).u32(to.id);
      return crypto.macKey(
        crypto.hkdf(secret.secret, bytesOf(salt), info.raw(from.boxKey).raw(to.boxKey).finish(), 32),
      );
    };
    return { sendProof: derive(mine, theirs), receiveProof: derive(theirs, mine) };
  }
}
