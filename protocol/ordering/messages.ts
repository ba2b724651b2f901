/**
 * The messages between replicas, and the exact bytes that replicas sign. Every message names its view and regency
 * (protocol section 4).
 */
import { bytesOf, DIGEST_BYTES, type Digest, inThisRealm, isBytes, latin1 } from "../base/bytes.ts";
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
import { TaggedWriter, writeTag } from "./view.ts";

export const digest: Schema<Digest> = {
  parse(value) {
    if (!isBytes(value) || value.length !== DIGEST_BYTES) throw new Malformed("SHAPE_DIGEST");
    return latin1(value);
  },
  wire: (value) => inThisRealm(bytesOf(value)),
};

const signature = bytes({ min: SIGNATURE_BYTES, max: SIGNATURE_BYTES });
const batch = bytes({ max: BATCH_BYTES_MAX });
const place = { view: u32, regency: u32 };

/**
 * Q signatures on the same WRITE (view, regency, instance, digest). They prove the batches before `instance`. In cft
 * mode there are no votes, and a certificate only states that a member accepted the batch.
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
 * Proves the batches of a HISTORY: the receiver computes the certificate's history digest from them. If the certificate
 * is for a later instance, `links` has the digests of the batches in between, in order.
 */
const historyProof = record({ links: list(digest, { max: HISTORY_BATCHES_MAX }), certificate: certificateSchema });
export type HistoryProof = Infer<typeof historyProof>;

/** `record` is the certificate of the sender's newest accept record in this view, or null. */
const stopData = { record: nullable(certificateSchema), signature };
const stopDataOf = record({ replica: u32, ...stopData });
/** A STOPDATA inside a SYNC, signed by `replica`. */
export type StopData = Infer<typeof stopDataOf>;

/**
 * In an OFFER: a vote that the receiver once sent, as the sender remembers it. A signed WRITE, or in cft mode an
 * unsigned ACCEPT.
 */
const voteRecord = record({ regency: u32, instance: u53, digest, signature: bytes({ max: SIGNATURE_BYTES }) });

export const imageHeaderSchema: Schema<ImageHeader> = record({
  instance: u53,
  digest,
  timestampMs: u53,
  chunks: u32,
  bytes: u53,
  manifest: digest,
});

/**
 * In an OFFER to a client, in place of `wanted`: the sender has lost its journal and not recovered yet, so it may have
 * accepted more than it shows. Members get no OFFER from such a replica.
 */
export const WANTED_FORGOTTEN = 0xffff_ffff;

/** The signature covers `rootStatement`. */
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
  /** The sender does not vote in instances up to `abstainingUntil`, which is 0 if it votes in all. */
  STATUS: [4, { ...place, decided: u53, digest, abstainingUntil: u53, signature }],
  FORWARD: [5, { ...place, request: bytes({ max: REQUEST_BYTES_MAX }), envelope: bytes({ max: ENVELOPE_BYTES_MAX }) }],
  FETCH_BATCH: [6, { ...place, instance: u53, digest }],
  BATCH: [7, { ...place, instance: u53, digest, batch }],
  /** Requests instances `from` to `to`, inclusive. The answer may contain only a prefix of them. */
  FETCH_HISTORY: [8, { ...place, from: u53, to: u53 }],
  /**
   * `previous` is h(from - 1), so that the answer can be verified alone. `batches` is empty if `from` is not in the
   * sender's log.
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
  /** Requests `regency`. `named` lists the clients whose requests the sender could not authenticate. */
  STOP: [10, { ...place, named: list(digest, { max: STOP_CLIENTS_MAX }) }],
  STOPDATA: [11, { ...place, ...stopData }],
  /**
   * Replaces the PROPOSE in the first instance of `regency`. It has `envelopes` only if no STOPDATA has an accept
   * record, in which case the synchronizer builds a new batch.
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
   * Asks what data the receiver offers, and which of the sender's votes it remembers. Unless `rootsFrom` is 0, the
   * sender needs a root at or after that instance, and the receiver takes a checkpoint if it has none.
   */
  FETCH_OFFER: [13, { ...place, rootsFrom: u53 }],
  OFFER: [
    14,
    {
      ...place,
      /** The regency that the sender has requested, or else its current one. */
      wanted: u32,
      decided: u53,
      newest: nullable(certificateSchema),
      /** The receiver's newest WRITE that the sender remembers; in cft mode its newest ACCEPT. */
      yourWrite: nullable(voteRecord),
      /** The oldest instance in the log (0 if it is empty), and its approximate size. */
      logFirst: u53,
      logBytes: u53,
      /** Newest first. */
      checkpoints: list(imageHeaderSchema, { max: OFFERED_CHECKPOINTS_MAX }),
      /** Signed roots of earlier states, newest first. */
      roots: list(rootRecord, { max: OFFERED_ROOTS_MAX }),
    },
  ],
  FETCH_MANIFEST: [15, { ...place, instance: u53, root: digest }],
  /** `manifest` is empty if the checkpoint is no longer offered. */
  MANIFEST: [16, { ...place, instance: u53, root: digest, manifest: bytes({ max: MANIFEST_BYTES_MAX }) }],
  FETCH_CHUNK: [17, { ...place, instance: u53, root: digest, index: u32 }],
  /** `chunk` is empty if the checkpoint is no longer offered. */
  CHUNK: [18, { ...place, instance: u53, root: digest, index: u32, chunk: bytes({ max: CHUNK_BYTES_MAX }) }],
  /** States that the sender's state had this root after this instance. */
  ROOT: [19, { ...place, ...rootFields }],
  /** The ACCEPT for a batch with a RECONFIGURE. Q of these signatures make the view link. */
  SIGNED_ACCEPT: [20, { ...place, instance: u53, digest, signature }],
  /** Asks for the view links from `view` on. */
  FETCH_LINKS: [21, { ...place }],
  /** Oldest first; empty if the sender knows no later view. */
  LINKS: [22, { ...place, links: list(bytes({ max: LINK_BYTES_MAX }), { max: LINKS_PER_ANSWER_MAX }) }],
  /** Asks the receiver which requests it would vote for. Answered with HAVE. */
  ASK: [23, { ...place }],
  /** The requests that the sender would vote for: it has authenticated them, or W members vouch for them. */
  HAVE: [24, { ...place, digests: list(digest, { max: HAVE_DIGESTS_MAX }) }],
  /**
   * Sent to the leader, which replies for the quorum: the sender's 16-byte reply MAC for each request in `instance`. A
   * MAC is zero if the client did not ask for collected replies, or the sender has no reply.
   */
  REPLY_MACS: [25, { ...place, instance: u53, macs: bytes({ max: BATCH_REQUESTS_MAX * AUTHENTICATOR_BYTES }) }],
  /** The sender's clock, in milliseconds since 1970. */
  CLOCK: [26, { ...place, wallMs: u53 }],
  // 27 was PASSIVE. Level 5 releases still send it to peers that advertise this number, so it must not be reused.
  /** For health checks: whether the sender votes, and a prefix of its genesis digest. */
  HEALTH: [28, { ...place, votes: bool, genesis: u32 }],
  // 29 was an earlier form of TIMING, and must not be reused.
  /** Measures the round-trip time for monitoring. The receiver echoes the nonce. */
  TIMING: [30, { ...place, nonce: u53, echo: bool }],
  /**
   * Forwards requests by digest only. `decided` is the sender's last decided instance. With `echo`, the requests are
   * already decided or settled at the sender, and cannot be fetched.
   */
  ANNOUNCE: [31, { ...place, decided: u53, echo: bool, digests: list(digest, { max: HAVE_DIGESTS_MAX }) }],
  /** Fetches announced requests, which are returned as FORWARD messages. */
  FETCH_REQUESTS: [32, { ...place, digests: list(digest, { max: HAVE_DIGESTS_MAX }) }],
  /** The pre-vote of cft mode: the sender would leave `regency`, if enough members agree. */
  SUSPECT: [33, { ...place }],
  /** For noticing a split: the sender's revision after `instance`, and a digest of that batch's results, or zeros. */
  SUMMARY: [34, { ...place, instance: u53, revision: u53, results: digest }],
});

export type Message = Infer<typeof message>;
export type MessageType = Message["type"];

/** A message number never changes its meaning, and is never reused. */
export const MESSAGE_NUMBERS: { readonly [T in MessageType]: number } = message.tags;
export type MessageOf<T extends MessageType> = Extract<Message, { type: T }>;

export function encodeMessage(value: Message): Uint8Array {
  return encode(message, value);
}

/** Byte strings in the result share the memory of `input`. */
export function decodeMessage(input: Uint8Array): Message | Rejection {
  return decoded(() => decode(message, input));
}

/** The signed fields of a WRITE, and of a SIGNED_ACCEPT. */
export interface WriteStatement {
  readonly view: number;
  readonly regency: number;
  readonly instance: number;
  readonly digest: Digest;
}

const voteWriter = new TaggedWriter("quorate/write/1");

export function writeStatement(cluster: Digest, statement: WriteStatement): Uint8Array {
  const writer = voteWriter.begin(cluster).u32(statement.view).u32(statement.regency);
  return writer.u53(statement.instance).rawLatin1(statement.digest).finish();
}

export interface SignedWrite {
  readonly digest: Digest;
  readonly signature: Uint8Array;
}

/** Two WRITEs of one member for one voting round, with different digests. */
export interface Equivocation extends Omit<WriteStatement, "digest"> {
  readonly replica: number;
  readonly writes: readonly [SignedWrite, SignedWrite];
}

export function acceptStatement(cluster: Digest, statement: WriteStatement): Uint8Array {
  const writer = writeTag(new Writer(128), "quorate/accept/1", cluster).u32(statement.view).u32(statement.regency);
  return writer.u53(statement.instance).rawLatin1(statement.digest).finish();
}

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

/** The bytes that a STOPDATA signs. They cover the whole certificate. */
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
