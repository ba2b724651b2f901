/**
 * The client's end of the encryption, a layer between a `Connection` and a WebSocket (protocol section 2,
 * "Encryption"). AUTH begins a handshake, and a gateway that offers none gets no AUTH. From then on only the gateway
 * can read what the client sends, and the client gets only what the gateway sent, in order.
 */
import { EMPTY } from "../../protocol/base/bytes.ts";
import { isRejection } from "../../protocol/base/errors.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { FrameCipher, payloadOf } from "../../protocol/crypto/frame-cipher.ts";
import { NOISE_NK, NoiseHandshake } from "../../protocol/crypto/noise.ts";
import { encodeSignal } from "../../protocol/gateway/capabilities.ts";
import { decodeGatewayFrame, frameTypeOf } from "../../protocol/gateway/client-frames.ts";
import {
  CLIENT_HANDSHAKE,
  encryptsIn,
  GATEWAY_HANDSHAKE,
  handshakeFrame,
  handshakePrologue,
} from "../../protocol/gateway/client-handshake.ts";
import type { Member } from "../../protocol/ordering/view.ts";
import { type Channel, type ChannelEvents, type Transport, UNENCRYPTED } from "../base/ports.ts";

/**
 * Passed on in place of a tampered frame. Being malformed, it makes the connection count a fault and close the channel.
 */
const BROKEN = EMPTY;

export function encrypting(transport: Transport, crypto: Crypto): Transport {
  return { open: (member, events) => new EncryptedChannel({ transport, crypto, member, events }) };
}

class EncryptedChannel implements Channel {
  readonly #crypto: Crypto;
  readonly #member: Member;
  readonly #channel: Channel;
  /** Null before HELLO. */
  #prologue: Uint8Array | null = null;
  #handshake: NoiseHandshake | null = null;
  #cipher: FrameCipher | null = null;
  #refused = false;
  /** Frames queued until the handshake completes. */
  readonly #waiting: Uint8Array[] = [];

  constructor(options: { transport: Transport; crypto: Crypto; member: Member; events: ChannelEvents }) {
    const { transport, crypto, member, events } = options;
    this.#crypto = crypto;
    this.#member = member;
    this.#channel = transport.open(member, {
      onFrame: (bytes) => {
        const frame = this.#refused ? null : this.#received(bytes);
        if (frame) events.onFrame(frame);
      },
      onClosed: (closed) => events.onClosed(this.#refused ? UNENCRYPTED : closed),
    });
  }

  get queuedBytes(): number {
    return this.#channel.queuedBytes;
  }

  get arrivingBytes(): number | undefined {
    return this.#channel.arrivingBytes;
  }

  send(frame: Uint8Array): void {
    if (this.#cipher) this.#channel.send(this.#cipher.seal(frame));
    else if (this.#handshake) this.#waiting.push(frame);
    else if (this.#prologue && frameTypeOf(frame) === "AUTH") {
      const options = { pattern: NOISE_NK, initiator: true, prologue: this.#prologue, theirs: this.#member.boxKey };
      this.#handshake = new NoiseHandshake(this.#crypto, options);
      this.#channel.send(handshakeFrame(CLIENT_HANDSHAKE, this.#handshake.write(frame)));
    } else this.#channel.send(frame);
  }

  close(): void {
    this.#channel.close();
  }

  /** Null for a HELLO that is refused. */
  #received(bytes: Uint8Array): Uint8Array | null {
    if (this.#cipher) return payloadOf(this.#cipher.open(bytes)) ?? BROKEN;
    if (this.#handshake) {
      if (bytes[0] === GATEWAY_HANDSHAKE) return this.#complete(this.#handshake, bytes);
      return frameTypeOf(bytes) === "LINKS" ? bytes : BROKEN;
    }
    const hello = frameTypeOf(bytes) === "HELLO" ? decodeGatewayFrame(bytes) : null;
    if (!hello || isRejection(hello) || hello.type !== "HELLO") return bytes;
    if (!encryptsIn(this.#crypto, hello.cluster, hello.nonce)) {
      this.#refused = true;
      this.#channel.close();
      return null;
    }
    this.#prologue = handshakePrologue(hello.cluster, bytes);
    return bytes;
  }

  #complete(handshake: NoiseHandshake, bytes: Uint8Array): Uint8Array {
    const welcome = handshake.read(bytes.subarray(1));
    if (welcome === null) return BROKEN;
    this.#cipher = FrameCipher.encrypting(this.#crypto, handshake.keys(), "unknown");
    this.send(encodeSignal("CAN_GCM"));
    for (const frame of this.#waiting.splice(0)) this.send(frame);
    return welcome;
  }
}
