/**
 * The frames with which a client and a gateway begin to encrypt their connection (protocol section 2, "Encryption"). The first one
 * contains the client's AUTH, and the second one the gateway's WELCOME. Gateways and clients of the first release never send or get them.
 */
import { concat, type Digest } from "../base/bytes.ts";
import { Writer } from "../base/layout.ts";
import { writeTag } from "../ordering/view.ts";

/** The frame numbers of the two messages of the handshake. `client-frames.ts` has the numbers of all other frames. */
export const CLIENT_HANDSHAKE = 20;
export const GATEWAY_HANDSHAKE = 6;

/**
 * Returns the bytes that must be the same at both ends, because otherwise the handshake fails (`NoiseOptions.prologue`). They contain the
 * gateway's HELLO.
 */
export function handshakePrologue(cluster: Digest, hello: Uint8Array): Uint8Array {
  return writeTag(new Writer(), "quorate/client-noise/1", cluster).bytes(hello).finish();
}

export function handshakeFrame(number: number, message: Uint8Array): Uint8Array {
  return concat([Uint8Array.of(number), message]);
}
