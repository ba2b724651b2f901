/**
 * Guards against a downgrade: a gateway may seem unable to encrypt because an attacker changed its HELLO (protocol
 * section 2, "Encryption"). So the client first sends a *probe*, a request without content. A replica answers only
 * after an AUTH that covers its HELLO, so a reply with a valid MAC proves that the HELLO was real.
 */
import { type Digest, EMPTY } from "../../protocol/base/bytes.ts";
import { Reader } from "../../protocol/base/layout.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { encodeRequestFrame, type Reply } from "../../protocol/gateway/client-frames.ts";
import { EVERYBODY, encodeEnvelope, encodeRequest } from "../../protocol/ordering/request.ts";
import type { Credentials } from "./credentials.ts";

export interface Probe {
  readonly frame: Uint8Array;
  /** The caller must check the MAC of the reply. */
  isAnsweredBy(reply: Reply): boolean;
}

/** Each probe is unique, so that no recorded reply answers it. */
export function newProbe(
  crypto: Crypto,
  options: {
    readonly cluster: Digest;
    readonly view: number;
    readonly credentials: Credentials;
    readonly session: number;
  },
): Probe {
  const { cluster, view, credentials, session } = options;
  const random = new Reader(crypto.random(8));
  const sequence = 1 + (random.u32() & 0xf_ffff) * 0x1_0000_0000 + random.u32();
  const numbers = { session, sequence, ackedBelow: 0, deadlineMs: 0 };
  const { client, publicKeys: keys } = credentials;
  const request = encodeRequest({ cluster, client, ...numbers, kind: "unordered", commands: [EMPTY] });
  const digest = crypto.sha256(request);
  const authenticator = { type: "vector", macs: credentials.prove(digest, false).macs } as const;
  return {
    frame: encodeRequestFrame(encodeEnvelope({ view, replier: EVERYBODY, keys, authenticator }), request),
    isAnsweredBy: (reply) => reply.requestDigest === digest,
  };
}
