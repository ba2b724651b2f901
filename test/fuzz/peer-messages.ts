/** A plausible message of every type, and the signatures that make a changed message authentic. */
import type { Digest } from "../../protocol/base/bytes.ts";
import type { Signer } from "../../protocol/crypto/contract.ts";
import { encodeLink } from "../../protocol/membership/view-chain.ts";
import { encodeManifest, rootStatement } from "../../protocol/ordering/image.ts";
import {
  acceptStatement,
  type Certificate,
  type Message,
  type MessageOf,
  type MessageType,
  type SignedRoot,
  statusStatement,
  stopDataStatement,
  writeStatement,
} from "../../protocol/ordering/messages.ts";
import { AUTHENTICATOR_BYTES, SIGNATURE_BYTES } from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";

/** What the receiver would expect now. `batch` is for the instance after `decided`, and has `request`. */
export interface Situation {
  readonly regency: number;
  readonly decided: number;
  readonly digest: Digest;
  readonly wallMs: number;
  readonly batch: Uint8Array;
  readonly request: Uint8Array;
  readonly envelope: Uint8Array;
}

type Bodies = { readonly [T in MessageType]: Omit<MessageOf<T>, "type" | "view" | "regency"> };

/** The compiler demands a row for each new type of message. */
export function messageBodies(view: number, situation: Situation): Bodies {
  const { regency, decided, digest, wallMs, batch, request, envelope } = situation;
  const instance = decided + 1;
  const signature = new Uint8Array(SIGNATURE_BYTES).fill(1);
  const votes = [0, 1, 2].map((replica) => ({ replica, signature }));
  const certificate: Certificate = { view, regency, instance, digest, votes };
  const image = { instance: decided, root: digest };
  return {
    PROPOSE: { instance, batch, envelopes: [envelope] },
    WRITE: { instance, digest, signature },
    ACCEPT: { instance, digest },
    STATUS: { decided, digest, abstainingUntil: 0, signature },
    FORWARD: { request, envelope },
    FETCH_BATCH: { instance: decided, digest },
    BATCH: { instance, digest, batch },
    FETCH_HISTORY: { from: decided, to: instance },
    HISTORY: { from: instance, previous: digest, batches: [batch], proof: { links: [digest], certificate } },
    STOP: { named: [digest] },
    STOPDATA: { record: certificate, signature },
    SYNC: { stopData: votes.map((vote) => ({ record: certificate, ...vote })), batch, envelopes: [envelope] },
    FETCH_OFFER: { rootsFrom: decided },
    OFFER: {
      wanted: regency,
      decided,
      newest: certificate,
      yourWrite: { regency, instance, digest, signature },
      logFirst: 1,
      logBytes: 1,
      checkpoints: [{ instance: decided, digest, timestampMs: wallMs, chunks: 1, bytes: 1, manifest: digest }],
      roots: [{ signature, ...image }],
    },
    FETCH_MANIFEST: image,
    MANIFEST: { manifest: encodeManifest([{ digest, bytes: 1 }]), ...image },
    FETCH_CHUNK: { index: 0, ...image },
    CHUNK: { index: 0, chunk: batch, ...image },
    ROOT: { signature, ...image },
    SIGNED_ACCEPT: { instance, digest, signature },
    FETCH_LINKS: {},
    LINKS: { links: [encodeLink({ instance, regency, previous: digest, batch, votes })] },
    ANNOUNCE: { decided, echo: false, digests: [digest] },
    FETCH_REQUESTS: { digests: [digest] },
    ASK: {},
    SUSPECT: {},
    SUMMARY: { instance, revision: 1, results: digest },
    HAVE: { digests: [digest] },
    REPLY_MACS: { instance, macs: new Uint8Array(AUTHENTICATOR_BYTES) },
    CLOCK: { wallMs },
    HEALTH: { votes: true, genesis: 0 },
    TIMING: { nonce: 1, echo: false },
  };
}

export function signedAgain(message: Message, by: { cluster: Digest; self: ReplicaId; sign: Signer }): Message {
  const { cluster, self, sign } = by;
  const { view, regency } = message;
  const root = <T extends SignedRoot>(signed: T): T => ({
    ...signed,
    signature: sign(rootStatement(cluster, { view, ...signed })),
  });
  const stopData = <T extends { record: Certificate | null }>(data: T): T => ({
    ...data,
    signature: sign(stopDataStatement(cluster, { view, regency, replica: self }, data.record)),
  });
  switch (message.type) {
    case "WRITE":
      return { ...message, signature: sign(writeStatement(cluster, message)) };
    case "SIGNED_ACCEPT":
      return { ...message, signature: sign(acceptStatement(cluster, message)) };
    case "STATUS":
      return { ...message, signature: sign(statusStatement(cluster, message)) };
    case "STOPDATA":
      return stopData(message);
    case "SYNC":
      return { ...message, stopData: message.stopData.map((data) => (data.replica === self ? stopData(data) : data)) };
    case "ROOT":
      return root(message);
    case "OFFER":
      return { ...message, roots: message.roots.map(root) };
    default:
      return message;
  }
}
