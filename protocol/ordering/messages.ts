/**
 * The messages between replicas, and the exact bytes that replicas sign. Every message names its view and regency (protocol section
 * 4).
 */
import { bytesOf, type Digest, latin1 } from "../base/bytes.ts";
import {
  bool,
  bytes,
  decode,
  encode,
  type Infer,
  list,
  nullable,
  record,
  type Schema,
  u32,
  u53,
  union,
} from "../base/codec.ts";
import { decoded, Malformed, type Rejection } from "../base/errors.ts";
import { flatLatin1 } from "../base/flat-codec.ts";
import { Writer } from "../base/layout.ts";
import {
  BATCH_BYTES_MAX,
  BATCH_REQUESTS_MAX,
  CHUNK_BYTES_MAX,
  ENVELOPE_BYTES_MAX,
  HAVE_DIGESTS_MAX,
  HISTORY_BATCHES_MAX,
  LINK_BYTES_MAX,
  LINKS_PER_ANSWER_MAX,
  MANIFEST_BYTES_MAX,
  OFFERED_CHECKPOINTS_MAX,
  OFFERED_ROOTS_MAX,
  REPLICAS_MAX,
  REQUEST_BYTES_MAX,
  STOP_CLIENTS_MAX,
} from "../base/limits.ts";
import type { ImageHeader } from "./image.ts";
import { AUTHENTICATOR_BYTES, SIGNATURE_BYTES } from "./request.ts";
import { writeTag } from "./view.ts";

const DIGEST_BYTES = 32;

export const digest: Schema<Digest> = {
  parse(value) {
    if (!(value instanceof Uint8Array) || value.length !== DIGEST_BYTES) throw new Malformed("SHAPE_DIGEST");
    return latin1(value);
  },
  wire: (value) => bytesOf(value),
  flat: flatLatin1(DIGEST_BYTES),
};

const signature = bytes({ min: SIGNATURE_BYTES, max: SIGNATURE_BYTES });
const batch = bytes({ max: BATCH_BYTES_MAX });
const place = { view: u32, regency: u32 };

/**
 * Q signatures on the same WRITE (view, regency, instance, digest). They prove which batches were decided before `instance`. In cft mode
 * there are no WRITEs, and a certificate has no votes. It then only states that a member accepted the batch. That is proof enough, because
 * members do not lie in this mode.
 */
export const certificateSchema = record({
  view: u32,
  regency: u32,
  instance: u53,
  digest,
  votes: list(record({ replica: u32, signature }), { max: REPLICAS_MAX }),
});
export type Certificate = Infer<typeof certificateSchema>;

/**
 * Proves which batches of a HISTORY answer were decided. The certificate names the history digest of its instance, and proves all batches
 * before this instance. To check this digest, the receiver computes it from the batches. If this instance is after the last batch of the
 * answer, the answer does not contain all these batches. `links` has the digests of the missing ones, in order.
 */
const historyProof = record({ links: list(digest, { max: HISTORY_BATCHES_MAX }), certificate: certificateSchema });
export type HistoryProof = Infer<typeof historyProof>;

/**
 * The content of a STOPDATA, which a replica sends when a new regency begins. `record` is the certificate of the replica's newest accept
 * record in this view, or null if it has none.
 */
const stopData = { record: nullable(certificateSchema), signature };
const stopDataOf = record({ replica: u32, ...stopData });
/** A STOPDATA inside a SYNC. `replica` is the replica that signed it. */
export type StopData = Infer<typeof stopDataOf>;

/**
 * A vote inside an OFFER. The receiver of the OFFER sent this vote earlier, and the sender of the OFFER remembers it. The vote is a WRITE
 * with its signature. In cft mode, the vote is an ACCEPT, which has no signature.
 */
const voteRecord = record({ regency: u32, instance: u53, digest, signature: bytes({ max: SIGNATURE_BYTES }) });

/** The description of a checkpoint that a replica offers to others. */
export const imageHeaderSchema: Schema<ImageHeader> = record({
  instance: u53,
  digest,
  timestampMs: u53,
  chunks: u32,
  bytes: u53,
  manifest: digest,
});

/** The root of a state, and the signature of the sender on `rootStatement`. */
const rootFields = { instance: u53, root: digest, signature };
const rootRecord = record(rootFields);
export type SignedRoot = Infer<typeof rootRecord>;

const message = union({
  PROPOSE: [
    1,
    {
      ...place,
      instance: u53,
      batch,
      envelopes: list(bytes({ max: ENVELOPE_BYTES_MAX }), { max: BATCH_REQUESTS_MAX }),
    },
  ],
  WRITE: [2, { ...place, instance: u53, digest, signature }],
  ACCEPT: [3, { ...place, instance: u53, digest }],
  /** The sender does not vote in instances up to `abstainingUntil`. This field is 0 if the sender votes in all instances. */
  STATUS: [4, { ...place, decided: u53, digest, abstainingUntil: u53, signature }],
  FORWARD: [5, { ...place, request: bytes({ max: REQUEST_BYTES_MAX }), envelope: bytes({ max: ENVELOPE_BYTES_MAX }) }],
  FETCH_BATCH: [6, { ...place, instance: u53, digest }],
  BATCH: [7, { ...place, instance: u53, digest, batch }],
  /** Asks for the batches `from` to `to`, both included. If they do not fit into one answer, the answer has only the first of them. */
  FETCH_HISTORY: [8, { ...place, from: u53, to: u53 }],
  /**
   * `previous` is h(from - 1), so that the receiver can verify the answer without other data. `batches` is empty if the sender does not
   * have `from` in its log.
   */
  HISTORY: [
    9,
    {
      ...place,
      from: u53,
      previous: digest,
      batches: list(batch, { max: HISTORY_BATCHES_MAX }),
      proof: nullable(historyProof),
    },
  ],
  /**
   * The sender asks for regency `regency`. `named` lists clients whose requests kept the sender from voting for a proposal, because the
   * sender could not check these requests.
   */
  STOP: [10, { ...place, named: list(digest, { max: STOP_CLIENTS_MAX }) }],
  STOPDATA: [11, { ...place, ...stopData }],
  /**
   * In the first instance of `regency`, this message replaces the PROPOSE. It has `envelopes` only if no STOPDATA contains an accept
   * record. In this case, the synchronizer itself has chosen the requests of the batch.
   */
  SYNC: [
    12,
    {
      ...place,
      stopData: list(stopDataOf, { max: REPLICAS_MAX }),
      batch,
      envelopes: list(bytes({ max: ENVELOPE_BYTES_MAX }), { max: BATCH_REQUESTS_MAX }),
    },
  ],
  /**
   * Asks what the receiver can offer to a replica that lacks data, and which of the sender's votes the receiver remembers. `rootsFrom` is
   * an instance, or 0. If it is an instance, the sender needs a root of the receiver for this instance or a later one. If the receiver has
   * no such root, it takes a checkpoint.
   */
  FETCH_OFFER: [13, { ...place, rootsFrom: u53 }],
  OFFER: [
    14,
    {
      ...place,
      /** The regency for which the sender asks. If the sender does not ask for a regency, this is its current regency. */
      wanted: u32,
      decided: u53,
      /** The newest certificate that the sender has. */
      newest: nullable(certificateSchema),
      /** The newest WRITE that the sender remembers from the receiver of this OFFER. In cft mode, it is the newest ACCEPT. */
      yourWrite: nullable(voteRecord),
      /** The oldest instance in the sender's log (0 if the log is empty), and the approximate size of the log. */
      logFirst: u53,
      logBytes: u53,
      /** The checkpoints that can be fetched from the sender, newest first. */
      checkpoints: list(imageHeaderSchema, { max: OFFERED_CHECKPOINTS_MAX }),
      /** The roots of earlier states of the sender, newest first. */
      roots: list(rootRecord, { max: OFFERED_ROOTS_MAX }),
    },
  ],
  FETCH_MANIFEST: [15, { ...place, instance: u53, root: digest }],
  /** The answer to FETCH_MANIFEST. `manifest` is empty if the sender does not offer this checkpoint any more. */
  MANIFEST: [16, { ...place, instance: u53, root: digest, manifest: bytes({ max: MANIFEST_BYTES_MAX }) }],
  FETCH_CHUNK: [17, { ...place, instance: u53, root: digest, index: u32 }],
  /** The answer to FETCH_CHUNK. `chunk` is empty if the sender does not offer this checkpoint any more. */
  CHUNK: [18, { ...place, instance: u53, root: digest, index: u32, chunk: bytes({ max: CHUNK_BYTES_MAX }) }],
  /** Says that the sender's state had this root after this instance. */
  ROOT: [19, { ...place, ...rootFields }],
  /** The ACCEPT for a batch with a RECONFIGURE, which ends the view. Q of these signatures are part of the view link to the next view. */
  SIGNED_ACCEPT: [20, { ...place, instance: u53, digest, signature }],
  /** Asks for the view links that lead from `view` to the later views. */
  FETCH_LINKS: [21, { ...place }],
  /** The requested view links, oldest first. The list is empty if the sender knows no later view. */
  LINKS: [22, { ...place, links: list(bytes({ max: LINK_BYTES_MAX }), { max: LINKS_PER_ANSWER_MAX }) }],
  /** Asks the receiver which requests it would vote for. The answer is a HAVE. */
  ASK: [23, { ...place }],
  /** Names the requests that the sender would vote for: it has checked that their clients sent them, or W members vouch for them. */
  HAVE: [24, { ...place, digests: list(digest, { max: HAVE_DIGESTS_MAX }) }],
  /**
   * A member sends this message to the leader, which answers clients on behalf of a quorum. `macs` has the MACs of the sender's replies to
   * the requests of `instance`, 16 bytes for each request. The 16 bytes are zeros if the client does not get its answer from the leader
   * alone, or if the sender has no reply to the request.
   */
  REPLY_MACS: [25, { ...place, instance: u53, macs: bytes({ max: BATCH_REQUESTS_MAX * AUTHENTICATOR_BYTES }) }],
  /** Tells the time on the sender's clock, in milliseconds since 1970. */
  CLOCK: [26, { ...place, wallMs: u53 }],
  // 27 was PASSIVE. Releases of level 5 still send it on a link whose other end names this number, so it is never used again.
  /** Says whether the sender takes part in ordering, and how its h(0) begins. Only health checks use it. */
  HEALTH: [28, { ...place, votes: bool, genesis: u32 }],
});

export type Message = Infer<typeof message>;
export type MessageType = Message["type"];

/**
 * The number of each message type in encoded messages. A number never changes its meaning. If a message type is removed, no other gets its
 * number.
 */
export const MESSAGE_NUMBERS: { readonly [T in MessageType]: number } = message.tags;
export type MessageOf<T extends MessageType> = Extract<Message, { type: T }>;

export function encodeMessage(value: Message): Uint8Array {
  return encode(message, value);
}

/** Byte strings in the result are not copied: they share the memory of `input`. */
export function decodeMessage(input: Uint8Array): Message | Rejection {
  return decoded(() => decode(message, input));
}

/** The fields that a replica signs in a WRITE. In a SIGNED_ACCEPT, a replica signs the same fields. */
export interface WriteStatement {
  readonly view: number;
  readonly regency: number;
  readonly instance: number;
  readonly digest: Digest;
}

export function writeStatement(cluster: Digest, statement: WriteStatement): Uint8Array {
  const writer = writeTag(new Writer(128), "quorate/write/1", cluster).u32(statement.view).u32(statement.regency);
  return writer.u53(statement.instance).rawLatin1(statement.digest).finish();
}

/** Returns the bytes that a replica signs when it accepts a batch with a RECONFIGURE. A view link contains such signatures. */
export function acceptStatement(cluster: Digest, statement: WriteStatement): Uint8Array {
  const writer = writeTag(new Writer(128), "quorate/accept/1", cluster).u32(statement.view).u32(statement.regency);
  return writer.u53(statement.instance).rawLatin1(statement.digest).finish();
}

/** The fields that a replica signs in a STATUS. */
export interface StatusStatement {
  readonly view: number;
  readonly regency: number;
  readonly decided: number;
  readonly digest: Digest;
  readonly abstainingUntil: number;
}

export function statusStatement(cluster: Digest, statement: StatusStatement): Uint8Array {
  const writer = writeTag(new Writer(128), "quorate/status/1", cluster).u32(statement.view).u32(statement.regency);
  return writer.u53(statement.decided).rawLatin1(statement.digest).u53(statement.abstainingUntil).finish();
}

/** Returns the bytes that a replica signs in a STOPDATA. They include the whole certificate. */
export function stopDataStatement(
  cluster: Digest,
  place: { readonly view: number; readonly regency: number; readonly replica: number },
  record: Certificate | null,
): Uint8Array {
  const size = 160 + (record ? record.votes.length * (4 + SIGNATURE_BYTES) : 0);
  const writer = writeTag(new Writer(size), "quorate/stopdata/1", cluster).u32(place.view).u32(place.regency);
  writer.u32(place.replica).u32(record ? 1 : 0);
  if (record) {
    writer.u32(record.view).u32(record.regency).u53(record.instance).rawLatin1(record.digest).u32(record.votes.length);
    for (const vote of record.votes) writer.u32(vote.replica).raw(vote.signature);
  }
  return writer.finish();
}
