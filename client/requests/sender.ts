/**
 * Encodes, authenticates and sends requests (protocol sections 2 and 3). A resend has the same bytes, adds the client's
 * public keys, and asks every replica for the full result. An unsigned request has the MACs for all replicas, so they
 * share a frame. A signed one has only its receiver's MAC.
 *
 * A large ordered request is repeated by its digest. Its body follows only if the gateway answers that it is missing.
 */

import { LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { encodeRequestFrame } from "../../protocol/gateway/client-frames.ts";
import { type BodyState, encodeRepeat, PART_BYTES, type Repeat } from "../../protocol/gateway/large-requests.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import {
  type Authenticator,
  COLLECTOR,
  EVERYBODY,
  encodeEnvelope,
  encodeRequest,
  macAt,
} from "../../protocol/ordering/request.ts";
import type { View } from "../../protocol/ordering/view.ts";
import type { Credentials } from "../connections/credentials.ts";
import type { Replicas } from "../connections/replicas.ts";
import { type Call, type Delivery, FALLBACK, InFlight, isUnordered, LANE_KINDS, type Lane } from "./call.ts";
import { Votes } from "./quorum.ts";
import type { Router } from "./router.ts";
import { ADVICE } from "./verdict.ts";

/** A watch's request: it goes to single replicas, may be answered many times, and is not in the request table. */
export type LoneRequest = Pick<InFlight, "sequence" | "bytes" | "digest" | "proof">;

export function repeatOf({ sequence, ackedBelow, digest, bytes }: InFlight, purpose: Repeat["purpose"]): Uint8Array {
  return encodeRepeat({ sequence, ackedBelow, digest, requestBytes: bytes.length, purpose });
}

export class Sender {
  /** True if the cluster, the caller or a weak quorum requires signatures. */
  signed: boolean;
  /** True once a quorum has executed an ordered request of this session, and so knows the client's public keys. */
  keysKnown = false;
  #cluster: Cluster;
  readonly #crypto: Crypto;
  #credentials: Credentials;
  readonly #replicas: Replicas;
  readonly #router: Router;

  constructor(options: {
    cluster: Cluster;
    crypto: Crypto;
    credentials: Credentials;
    replicas: Replicas;
    router: Router;
    signed: boolean;
  }) {
    this.#cluster = options.cluster;
    this.#crypto = options.crypto;
    this.#credentials = options.credentials;
    this.#replicas = options.replicas;
    this.#router = options.router;
    this.signed = options.signed;
  }

  adopt(cluster: Cluster, credentials: Credentials): void {
    this.#cluster = cluster;
    this.#credentials = credentials;
  }

  /** Prepares a request for a new view: reauthenticates it and discards its votes. */
  renew(entry: InFlight): void {
    entry.votes = new Votes(this.#cluster.view.n);
    entry.proof = this.#credentials.prove(entry.digest, this.signed);
    entry.replier = this.#replicas.nextReplier();
  }

  build(options: {
    lane: Lane;
    calls: readonly Call[];
    session: number;
    sequence: number;
    ackedBelow: number;
    now: number;
  }): InFlight {
    const { lane, calls, session, sequence, ackedBelow, now } = options;
    const commands: Uint8Array[] = [];
    for (const call of calls) commands.push(call.command);
    const { id: cluster, view } = this.#cluster;
    const { client } = this.#credentials;
    const givenMs = calls[0]?.deadlineMs ?? 0;
    // The deadline in cluster time. At least 1, because 0 means none.
    const deadlineMs = givenMs === 0 ? 0 : Math.max(1, givenMs + this.#replicas.clockCorrectionMs);
    const fields = { cluster, client, session, sequence, ackedBelow, kind: LANE_KINDS[lane], deadlineMs, commands };
    const bytes = encodeRequest(fields);
    const digest = this.#crypto.sha256(bytes);
    // A session's first requests go to all replicas, with the keys, unless one is too large to upload that often.
    const provable = !this.signed && (this.keysKnown || this.#router.leader.isBulk(bytes.length));
    const route = this.#router.choose({ lane, calls, bytes: bytes.length, provable }, now);
    const entry = new InFlight(options, {
      bytes,
      digest,
      votes: new Votes(view.n),
      sentAt: now,
      proof: this.#credentials.prove(digest, this.signed),
      replier: this.#replicas.nextReplier(route.type === "quorum" ? route.spared : undefined),
      route,
      resendAt: now + this.#router.waitMs({ lane, route, bytes }, 1),
    });
    for (let index = 0; index < calls.length; index++) {
      const call = calls[index] as Call;
      call.entry = entry;
      call.index = index;
      if (call.tally) call.tally.sends++;
      if (call.timeoutAt < entry.timeoutAt) entry.timeoutAt = call.timeoutAt;
    }
    return entry;
  }

  buildAlone(
    command: Uint8Array,
    { session, sequence, signed }: { session: number; sequence: number; signed: boolean },
  ): LoneRequest {
    const { id: cluster } = this.#cluster;
    const { client } = this.#credentials;
    const numbers = { session, sequence, ackedBelow: 0, deadlineMs: 0 };
    const bytes = encodeRequest({ cluster, client, ...numbers, kind: "unordered", commands: [command] });
    const digest = this.#crypto.sha256(bytes);
    return { sequence, bytes, digest, proof: this.#credentials.prove(digest, signed || this.signed) };
  }

  /** Sends a request to one replica. Only the replica at `replier` returns results in full. */
  transmitAlone(request: LoneRequest, position: number, replier: number): void {
    const { view } = this.#cluster;
    const keys = this.#credentials.publicKeys;
    const options = { view, keys, replier: view.members[replier]?.id ?? EVERYBODY };
    const frame = sharedFrame(request, options) ?? signedFrame(request, options, position);
    this.#replicas.connections[position]?.send(frame);
  }

  /** Extends a quorum read to the remaining members. */
  askSpared(entry: InFlight, spared: readonly number[], now: number): void {
    entry.route = FALLBACK;
    entry.resendAt = now + this.#router.waitMs(entry, entry.attempts);
    for (const position of spared) this.transmit(entry, position);
  }

  /** Asks another replica for the full result of an unordered read. */
  elsewhere(entry: InFlight, now: number): void {
    countAttempt(entry);
    entry.resendAt = now + this.#router.waitMs(entry, entry.attempts);
    entry.votes.forget(ADVICE);
    entry.replier = this.#replicas.nextReplier();
    this.transmit(entry, entry.replier);
  }

  /** Sends the request along its route, or `only` to the replica at that position. */
  transmit(entry: InFlight, only?: number): void {
    const { route } = entry;
    if (route.type === "leader" && only === undefined) {
      const keys = this.keysKnown ? null : this.#credentials.publicKeys;
      const options = { view: this.#cluster.view, keys, replier: COLLECTOR };
      const frame = frameWith(entry, options, { type: "vector", macs: entry.proof.macs });
      if (this.#upload(entry, route.position, frame)) return;
      // The connection to the leader did not take the frame, so there is no answer to wait for.
      entry.route = FALLBACK;
    }
    const retry = entry.attempts > 1 || only !== undefined;
    const keys = retry || !this.keysKnown ? this.#credentials.publicKeys : null;
    const { view } = this.#cluster;
    const everybody = retry || entry.everybody;
    const replier = everybody ? EVERYBODY : (view.members[entry.replier]?.id ?? EVERYBODY);
    const options = { view, keys, replier };
    let shared: Uint8Array | null = null;
    const { connections } = this.#replicas;
    for (let position = 0; position < connections.length; position++) {
      const connection = connections[position];
      const leftOut =
        only === undefined ? route.type === "quorum" && route.spared.includes(position) : only !== position;
      if (!connection?.ready || leftOut || (retry && this.#sparesBody(entry, position))) continue;
      shared ??= sharedFrame(entry, options);
      this.#upload(entry, position, shared ?? signedFrame(entry, options, position));
    }
  }

  #upload(entry: InFlight, position: number, frame: Uint8Array): boolean {
    if (!this.#replicas.connections[position]?.send(frame, isUnordered(entry.lane) ? undefined : entry)) return false;
    const delivery = this.#deliveryOf(entry, position);
    if (delivery) delivery.body = "sent";
    return true;
  }

  #deliveryOf({ deliveries }: InFlight, position: number): Delivery | undefined {
    const uploads = deliveries && this.#replicas.connections[position]?.uploads;
    if (!uploads) return undefined;
    if (!deliveries.has(uploads)) deliveries.set(uploads, { body: null, asked: false });
    return deliveries.get(uploads);
  }

  /**
   * Whether the request body can be skipped: the replica has already sent a large result, or is sent only the digest
   * (REPEAT).
   */
  #sparesBody(entry: InFlight, position: number): boolean {
    const vote = entry.votes.at(position);
    if (vote?.status === "OK" && vote.result.length > LARGE_RESULT_BYTES && entry.lane === "write") return true;
    const { body, asked } = this.#deliveryOf(entry, position) ?? {};
    // A REPEAT is unanswered or the upload is unfinished. Another copy would only add to the load of a slow link.
    if (asked || this.#replicas.connections[position]?.uploads?.holds(entry)) return true;
    // Send a small, undelivered request directly, which saves the round trip of a REPEAT.
    if (body === "missing" || (body === null && entry.bytes.length <= PART_BYTES)) return false;
    return this.#ask(entry, position);
  }

  /** Sends a REPEAT. Returns false if the request does not support it, or the replica is not connected. */
  #ask(entry: InFlight, position: number): boolean {
    const connection = this.#replicas.connections[position];
    const delivery = this.#deliveryOf(entry, position);
    if (!delivery || !connection?.ready) return false;
    delivery.asked = connection.send(repeatOf(entry, "repeat"));
    return true;
  }

  /** Unsolicited states are ignored, so a gateway cannot trigger extra uploads. */
  onRequestState(entry: InFlight, position: number, body: BodyState): void {
    const delivery = this.#deliveryOf(entry, position);
    if (!delivery?.asked) return;
    delivery.asked = false;
    delivery.body = body;
    if (body === "missing") this.transmit(entry, position);
  }

  resend(entry: InFlight, now: number): void {
    countAttempt(entry);
    if (entry.route.type === "leader") entry.route = FALLBACK;
    entry.resendAt = now + this.#router.waitMs(entry, entry.attempts);
    // A replica has executed it, and those that got it only from the leader may not answer until it is resent.
    if (entry.votes.countStatus("OK") > 0) this.#router.hasten(entry, now);
    if (entry.heldSince === Number.POSITIVE_INFINITY) entry.heldSince = now;
    entry.votes.forget(ADVICE);
    entry.knownVoters = entry.votes.voters;
    // The replicas have demanded signatures since this request was built.
    if (this.signed && entry.proof.signature === null) entry.proof = this.#credentials.prove(entry.digest, true);
    this.transmit(entry);
  }
}

interface FrameOptions {
  readonly view: View;
  /** Null if the replicas know the client's public keys. */
  readonly keys: Uint8Array | null;
  readonly replier: number;
}

/** The frame that all replicas get; null for a signed request, which has one per replica. */
function sharedFrame(entry: LoneRequest, options: FrameOptions): Uint8Array | null {
  const { macs, signature } = entry.proof;
  return signature ? null : frameWith(entry, options, { type: "vector", macs });
}

function signedFrame(entry: LoneRequest, options: FrameOptions, position: number): Uint8Array {
  const { macs, signature } = entry.proof;
  return frameWith(entry, options, {
    type: "signature",
    signature: signature as Uint8Array,
    mac: macAt(macs, position),
  });
}

function frameWith(entry: Pick<InFlight, "bytes">, options: FrameOptions, authenticator: Authenticator): Uint8Array {
  const { view, keys, replier } = options;
  return encodeRequestFrame(encodeEnvelope({ view: view.id, replier, keys, authenticator }), entry.bytes);
}

function countAttempt(entry: InFlight): void {
  entry.attempts++;
  for (const { tally, done } of entry.calls) if (tally && !done) tally.sends++;
}
