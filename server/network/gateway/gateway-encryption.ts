/**
 * The gateway's end of the encryption of a connection (protocol section 2, "Encryption"). Frames before the handshake
 * pass unchanged, because a client may ask for view links first.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import { FrameCipher, payloadOf } from "../../../protocol/crypto/frame-cipher.ts";
import { type BoxKeys, NOISE_NK, NoiseHandshake, type NoiseKeys } from "../../../protocol/crypto/noise.ts";
import { frameTypeOf } from "../../../protocol/gateway/client-frames.ts";
import {
  CLIENT_HANDSHAKE,
  GATEWAY_HANDSHAKE,
  handshakeFrame,
  handshakePrologue,
} from "../../../protocol/gateway/client-handshake.ts";
import type { CarrierEncryption } from "./carrier.ts";

export interface GatewayEncryptionOptions {
  readonly crypto: Crypto;
  readonly cluster: Digest;
  readonly own: BoxKeys;
  readonly hello: Uint8Array;
}

export class GatewayEncryption {
  readonly #options: GatewayEncryptionOptions;
  #handshake: NoiseHandshake | null = null;
  #keys: NoiseKeys | null = null;
  #cipher: FrameCipher | null = null;
  #carrier: CarrierEncryption | null = null;

  constructor(options: GatewayEncryptionOptions) {
    this.#options = options;
  }

  get begun(): boolean {
    return this.#handshake !== null;
  }

  /** Has no effect before the handshake is complete. */
  acceptGcm(): void {
    (this.#cipher ?? this.#carrier)?.acceptGcm();
  }

  /**
   * Gives the keys to the carrier. Must directly follow the WELCOME, so that no counter is used twice. From
   * then on only the carrier decrypts, and `received` returns null.
   */
  handOver(carrier: CarrierEncryption, account: Digest): void {
    if (!this.#keys) return;
    carrier.begin(this.#keys, account);
    this.#keys = null;
    this.#cipher = null;
    this.#carrier = carrier;
  }

  /** Null if the frame was changed, or the client must not send it now. */
  received(bytes: Uint8Array): Uint8Array | null {
    if (this.#cipher) return payloadOf(this.#cipher.open(bytes));
    if (this.#handshake) return null;
    if (bytes[0] !== CLIENT_HANDSHAKE) return bytes;
    const { crypto, cluster, own, hello } = this.#options;
    const prologue = handshakePrologue(cluster, hello);
    const handshake = new NoiseHandshake(crypto, { pattern: NOISE_NK, initiator: false, prologue, own });
    const frame = handshake.read(bytes.subarray(1));
    if (frame === null || frameTypeOf(frame) !== "AUTH") return null;
    this.#handshake = handshake;
    return frame;
  }

  /** Encrypts an outgoing frame if needed. A WELCOME also completes a handshake that the client has begun. */
  sent(frame: Uint8Array): Uint8Array {
    if (this.#cipher) return this.#cipher.seal(frame);
    if (this.#carrier || this.#handshake === null || frameTypeOf(frame) !== "WELCOME") return frame;
    const answer = handshakeFrame(GATEWAY_HANDSHAKE, this.#handshake.write(frame));
    this.#keys = this.#handshake.keys();
    this.#cipher = FrameCipher.encrypting(this.#options.crypto, this.#keys, "unknown");
    return answer;
  }
}
