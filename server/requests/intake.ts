/**
 * Takes in the requests of clients (protocol sections 2, 3 and 8):
 * 1. The intake checks whether there is room for the request. This happens before any hash or MAC is computed. If there is no room, the
 *    intake answers BUSY, but only as often as `BusyAllowance` permits.
 * 2. The intake stage (intake-stage/) checks whether the request is authentic.
 * 3. The intake checks in the state of this replica whether the client has rights, and whether the request was executed before.
 * 4. The consensus core gets the request together with its original bytes, so that nobody has to encode it again.
 */

import { type Digest, EMPTY, utf8 } from "../../protocol/base/bytes.ts";
import { assertNever, decoded, isRejection, type Rejection, reject } from "../../protocol/base/errors.ts";
import { READS_TURN_COST } from "../../protocol/base/limits.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { CLOSE_CODES, type ReplyStatus } from "../../protocol/gateway/client-frames.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import {
  decodeRequest,
  type Envelope,
  EVERYBODY,
  type Glance,
  glance,
  LOCAL_READ,
  type Request,
} from "../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { lotOf, requestCost } from "../consensus/queue/admission.ts";
import { costOf, sourceOf } from "../consensus/queue/client-queue.ts";
import type { RequestQueue } from "../consensus/queue/request-queue.ts";
import type { InputOf } from "../consensus/state/contract.ts";
import type { ClientConnection } from "../network/base/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Verifier } from "../ports/verifier.ts";
import type { Executor, OrderedReply } from "../service/executor.ts";
import type { Authenticity } from "./authenticity.ts";
import { BusyAllowance } from "./busy-allowance.ts";
import { FairTasks } from "./fair-tasks.ts";
import type { IntakeStage, Judged, OpenIntakeStage, Outcome } from "./intake-stage/contract.ts";
import { ReadPauses } from "./read-pauses.ts";
import { Replies } from "./replies.ts";
import type { RequestHooks } from "./request-hooks.ts";
import { ResultDigests } from "./result-digests.ts";
import type { Space } from "./space.ts";
import { type WatchedReplica, Watches } from "./watches/watches.ts";

/** If a client has lost its rights, its connection is closed after this many answers. */
const TURNED_AWAY_MAX = 64;

/** The parts of the replica that the intake uses (replica/contract.ts). */
export interface IntakeParts {
  readonly crypto: Crypto;
  readonly cluster: Cluster;
  readonly self: ReplicaId;
  readonly executor: Pick<Executor, "applied" | "lookup" | "query" | "queryCost" | "takes" | "history" | "rightsOf">;
  /** Until this instance is executed, it is not certain that the state is right. So the intake does not take answers from the state. */
  readonly settledFrom: number;
  readonly hooks: Pick<RequestHooks, "leaves" | "refusal">;
  readonly clock: Pick<Clock, "nowUs" | "wallMs">;
  readonly verifier: Verifier;
  readonly openIntakeStage: OpenIntakeStage;
  readonly observer: Pick<DriverObserver, "clientFault">;
}

/** The members of the running replica (replica/driver.ts) that the intake uses. */
export interface ServingReplica extends WatchedReplica {
  readonly authenticity: Authenticity;
  readonly space: Pick<Space, "diskFull" | "refusesGrowth">;
  readonly core: {
    /**
     * True if W other members are far ahead of this replica. If so, this replica gets the decided batches from the logs of those members.
     */
    readonly behind: boolean;
    /** The queue in which requests wait until they are ordered. */
    readonly queue: Pick<RequestQueue, "room" | "askedAgain" | "askedHere" | "find">;
  };
  /** True if this replica is about to stop. If so, it answers all new requests with BUSY. */
  readonly draining: boolean;
  /** True if this replica may answer unordered requests now (section 3, "Unordered requests"). */
  readonly answersReads: boolean;
  /** True if its state is good enough for local reads, which may be out of date. */
  readonly answersLocalReads?: boolean;
  /** Returns true if this client may send requests now, according to the executed state and this replica's clock. */
  admits(client: Digest): boolean;
  /** Passes a request to the consensus core. */
  input(input: InputOf<"request">): void;
  /** Requests another turn of the event loop, in which the replica calls `Intake.turn`. */
  schedule(): void;
  /** Runs a callback of asynchronous work, but only if this replica is still running. */
  guard(work: () => void): void;
  failed(error: unknown): void;
}

export interface IntakeCounts {
  admitted: number;
  unordered: number;
  repeated: number;
  busy: number;
  /** The number of requests that were dropped without an answer. */
  shed: number;
  refused: number;
}

/** A request with its envelope, and the connection to which the answer is sent. */
interface Received {
  readonly connection: ClientConnection;
  readonly request: Request;
  readonly envelope: Envelope;
  readonly envelopeBytes: Uint8Array;
}

/** How much room a request needs. */
interface Size {
  readonly bytes: number;
  readonly cost: number;
}

/**
 * When there is little room, a lottery decides which requests are refused. The lottery is repeated after this time, so a request that is
 * sent again has another chance.
 */
const LOTS_MS = 1_000;

export class Intake {
  readonly counts: IntakeCounts = { admitted: 0, unordered: 0, repeated: 0, busy: 0, shed: 0, refused: 0 };
  readonly replies: Replies;
  readonly watches: Watches;
  readonly pauses: ReadPauses;
  readonly #parts: IntakeParts;
  readonly #replica: ServingReplica;
  readonly #stage: IntakeStage;
  readonly #emptyDigest: Digest;
  readonly #resultDigests: ResultDigests;
  /** For each connection: how many requests were answered since its client lost its rights. */
  readonly #turnedAway = new WeakMap<ClientConnection, number>();
  readonly #allowance = new BusyAllowance();
  readonly #reads = new FairTasks<Received>((client) => this.pauses.endUs(client));
  /** The total cost of the reads that this replica may still answer in this turn of the event loop. */
  #readsLeft = READS_TURN_COST;

  constructor(parts: IntakeParts, replica: ServingReplica) {
    this.#parts = parts;
    this.#replica = replica;
    this.replies = new Replies(parts, replica);
    this.pauses = new ReadPauses(parts.clock);
    this.watches = new Watches(parts, replica, this.replies, this.pauses);
    const { crypto, cluster, verifier } = parts;
    const { authenticity } = replica;
    this.#emptyDigest = crypto.sha256(EMPTY);
    this.#resultDigests = new ResultDigests(crypto);
    this.#stage = parts.openIntakeStage({
      crypto,
      cluster: cluster.id,
      position: () => authenticity.position,
      keysOf: (client, given) => authenticity.keysOf(client, given),
      verifier,
      guard: (work) => replica.guard(work),
      judged: (connection, outcome) => this.#judged(connection, outcome),
      failed: (error) => replica.failed(error),
    });
  }

  /** The number of requests that the intake stage has not judged yet. */
  get waiting(): number {
    return this.#stage.waiting;
  }

  /** The number of reads that wait for their client's turn. */
  get readsWaiting(): number {
    return this.#reads.size;
  }

  /** Ends the threads of the intake stage. */
  close(): Promise<void> {
    return this.#stage.close();
  }

  /**
   * Receives one REQUEST frame, which contains an envelope and a request. If there is room in the intake stage and in the queue after it,
   * the intake stage copies the envelope and the request. Otherwise the request is refused or dropped.
   */
  receive(connection: ClientConnection, envelope: Uint8Array, bytes: Uint8Array): void {
    const { client } = connection;
    const seen = glance(bytes);
    // This replica is far behind, so the request would only wait here. The other replicas order it, and this replica gets it from their
    // logs.
    if (seen?.kind === "ordered" && this.#replica.core.behind) {
      this.counts.shed++;
      return;
    }
    const size = { bytes: bytes.length, cost: requestCost(bytes.length, 1) };
    const room = seen === null || this.#room(client, seen, size);
    if (room && this.#stage.submit(connection, envelope, bytes)) return;
    connection.turnedAway(bytes.length);
    if (!this.#allowance.takes(client, this.#parts.clock.nowUs())) {
      this.counts.shed++;
      return;
    }
    const request = decoded(() => decodeRequest(this.#parts.crypto, bytes));
    const rejection = isRejection(request) ? request : this.#foreign(connection, request);
    if (rejection) this.#reject(connection, rejection);
    else if (!isRejection(request)) this.#withoutRoom(connection, request);
  }

  /** Handles a request that the intake stage has judged. Returns false if the connection was closed because of this request. */
  #judged(connection: ClientConnection, outcome: Outcome): boolean {
    const rejection = isRejection(outcome) ? outcome : this.#take(connection, outcome);
    return rejection === null || this.#reject(connection, rejection);
  }

  #reject(connection: ClientConnection, { action, code }: Rejection): boolean {
    this.#parts.observer.clientFault(connection.client, code);
    if (action === "ignore") return true;
    connection.close(4400, code);
    return false;
  }

  /** Returns a rejection if the request does not belong to this connection or to this cluster. Otherwise returns null. */
  #foreign(connection: ClientConnection, request: Request): Rejection | null {
    if (request.client !== connection.client || request.session !== connection.session)
      return reject("punish", "REQUEST_OWNER");
    return request.cluster === this.#parts.cluster.id ? null : reject("punish", "REQUEST_CLUSTER");
  }

  #hasRights(request: Request): boolean {
    return request.kind === "administer" || this.#replica.admits(request.client);
  }

  #take(connection: ClientConnection, { request, envelope, envelopeBytes, proof }: Judged): Rejection | null {
    const foreign = this.#foreign(connection, request);
    if (foreign) return foreign;
    if (!this.#hasRights(request)) return this.#turnAway(connection, request);
    if (this.#replica.draining) return this.#busy(connection, request);
    if (envelope.view !== this.#parts.cluster.view.id) return this.#advise(connection, request, "NEWER_VIEW");
    if (this.#replica.authenticity.mustSign(request.client) && envelope.authenticator.type !== "signature") {
      return this.#advise(connection, request, "MUST_SIGN");
    }
    switch (proof) {
      case "authentic":
        this.#admit({ connection, request, envelope, envelopeBytes });
        return null;
      case "unproven":
        return reject("punish", "REQUEST_MAC");
      case "forged":
        return reject("punish", "REQUEST_SIGNATURE");
      default:
        return assertNever(proof);
    }
  }

  #room(client: Digest, { kind, name, lone }: Glance, { bytes, cost }: Size): boolean {
    if (kind === "unordered") return this.#reads.room(client, bytes);
    const lot = lotOf(name, Math.floor(this.#parts.clock.wallMs() / LOTS_MS));
    return this.#replica.core.queue.room({ client, bytes, cost, lot, lone }, sourceOf(kind));
  }

  #admit(received: Received): void {
    const { connection, request, envelope } = received;
    if (request.kind === "unordered") {
      this.#read(received);
      return;
    }
    const known = this.#lookup(request);
    if (known) {
      this.counts.repeated++;
      this.replies.repeat(connection, known, envelope.replier);
      return;
    }
    const refusal = this.#parts.hooks.refusal(request);
    if (refusal !== null) {
      this.#refuse(connection, request, refusal);
      return;
    }
    if (this.#replica.space.diskFull) {
      const full = this.#replica.space.refusesGrowth(request);
      if (full === null) this.#busy(connection, request);
      else this.#refuse(connection, request, full);
      return;
    }
    if (this.#replica.core.queue.askedAgain(request.key)) {
      // Some clients must sign their requests. If the queue contains an unsigned copy of this request, this signed copy may replace it. The
      // queue decides this.
      if (envelope.authenticator.type === "signature") this.#submit(received);
      return;
    }
    const full = this.#replica.space.refusesGrowth(request);
    if (full !== null) {
      this.#refuse(connection, request, full);
      return;
    }
    if (request.kind === "administer" && !this.#parts.executor.takes(request)) {
      this.#refuse(connection, request, "NOT_ADMINISTRATOR");
      return;
    }
    const seen = glance(request.bytes);
    if (seen && !this.#room(request.client, seen, sizeOf(request))) {
      this.#busy(connection, request);
      return;
    }
    this.counts.admitted++;
    this.#submit(received);
  }

  /** Passes an authentic request to the consensus core, which orders it. */
  #submit({ request, envelope, envelopeBytes }: Received): void {
    this.#replica.input({ type: "request", request, envelope: envelopeBytes, replier: envelope.replier });
  }

  /**
   * Returns the answer if the request was already executed or can no longer be executed. Otherwise returns null. While this replica's state
   * may still be wrong, the result is always null.
   */
  #lookup(request: Request): OrderedReply | null {
    const { executor, settledFrom } = this.#parts;
    return executor.applied.instance < settledFrom ? null : executor.lookup(request);
  }

  /**
   * Handles a request for which there is no room. If the request was executed before, the client gets the known answer again. If the
   * request already waits in the queue, nothing is sent. Otherwise the answer is BUSY.
   */
  #withoutRoom(connection: ClientConnection, request: Request): null {
    if (!this.#hasRights(request)) return this.#turnAway(connection, request);
    const known = request.kind === "unordered" ? null : this.#lookup(request);
    if (known) {
      this.counts.repeated++;
      this.replies.repeat(connection, known, EVERYBODY);
      return null;
    }
    return this.#replica.core.queue.askedAgain(request.key) ? null : this.#busy(connection, request);
  }

  /**
   * Answers a read immediately if the reads of this turn of the event loop have not cost too much yet. Otherwise the read waits for its
   * client's turn.
   */
  #read(received: Received): void {
    const { request } = received;
    if (this.#reads.size === 0 && this.#readsLeft > 0 && this.pauses.endUs(request.client) === null) {
      this.#readsLeft -= costOf(request) + this.#answerUnordered(received);
      return;
    }
    // While a read is in the intake stage, it does not count in this queue. So the queue may have become full in the meantime, and the room
    // is checked again.
    if (!this.#reads.room(request.client, request.bytes.length)) {
      this.#busy(received.connection, request);
      return;
    }
    this.#reads.add(request.client, received, sizeOf(request));
    this.#replica.schedule();
  }

  /** Answers watches and waiting reads. The clients take turns. Called once per turn of the event loop. */
  turn(): void {
    this.watches.turn();
    this.#readsLeft = READS_TURN_COST;
    this.#reads.run(
      () => this.#readsLeft > 0,
      (received) => {
        const more = this.#answerUnordered(received);
        this.#readsLeft -= costOf(received.request) + more;
        return more;
      },
    );
    if (this.#reads.size === 0) return;
    const { dueUs } = this.#reads;
    if (dueUs === 0) this.#replica.schedule();
    else this.#replica.wakeUp.by(dueUs);
  }

  /** Answers an unordered request. Returns the cost of the answer, without the cost of the request. */
  #answerUnordered({ connection, request, envelope }: Received): number {
    this.counts.unordered++;
    const watch = this.watches.receive(connection, request, envelope);
    if (watch !== null) {
      if (watch === "BUSY") this.#busy(connection, request);
      else if (watch === "NOT_READY") this.#advise(connection, request, watch);
      return 0;
    }
    const { executor, clock } = this.#parts;
    const sinceUs = clock.nowUs();
    const answersReads =
      this.#replica.answersReads || (request.ackedBelow === LOCAL_READ && this.#replica.answersLocalReads);
    const answer = answersReads ? executor.query(request) : null;
    if (answer === null) this.#advise(connection, request, "NOT_READY");
    else {
      const { result, revision: position } = answer;
      const resultDigest = this.#resultDigests.of(result);
      this.replies.send(connection, request, {
        status: "OK",
        position,
        resultDigest,
        result,
        replier: envelope.replier,
      });
    }
    const cost = requestCost(answer?.result.length ?? 0, 0) + (answersReads ? executor.queryCost : 0);
    this.pauses.read(request.client, { cost: costOf(request) + cost, sinceUs });
    return cost;
  }

  /**
   * Answers a request of a client whose rights were revoked or have expired since it connected. If the request was executed before, the
   * client gets that result, otherwise NOT_PERMITTED. After `TURNED_AWAY_MAX` answers the connection is closed.
   */
  #turnAway(connection: ClientConnection, request: Request): null {
    const known = this.#lookup(request);
    if (!known) this.#refuse(connection, request, "NOT_PERMITTED");
    else this.replies.repeat(connection, known, EVERYBODY);
    const count = (this.#turnedAway.get(connection) ?? 0) + 1;
    this.#turnedAway.set(connection, count);
    if (count >= TURNED_AWAY_MAX) connection.close(CLOSE_CODES.NOT_A_CLIENT, "NOT_A_CLIENT");
    return null;
  }

  #refuse(connection: ClientConnection, request: Request, reason: string): null {
    this.counts.refused++;
    const result = utf8(reason);
    const resultDigest = this.#parts.crypto.sha256(result);
    this.replies.send(connection, request, {
      status: "REFUSED",
      position: 0,
      resultDigest,
      result,
      replier: EVERYBODY,
    });
    return null;
  }

  /**
   * Answers BUSY, because there is no room or this replica is shutting down. BUSY is only advice: the client then asks other replicas, or
   * asks this replica again later.
   */
  #busy(connection: ClientConnection, request: Request): null {
    this.counts.busy++;
    return this.#advise(connection, request, "BUSY");
  }

  #advise(connection: ClientConnection, request: Request, status: ReplyStatus): null {
    const resultDigest = this.#emptyDigest;
    this.replies.send(connection, request, { status, position: 0, resultDigest, result: EMPTY, replier: EVERYBODY });
    return null;
  }
}

function sizeOf(request: Request): Size {
  return { cost: costOf(request), bytes: request.bytes.length };
}
