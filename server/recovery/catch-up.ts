/**
 * Catches up with the other members: fetches the decided batches that this replica lacks from their logs (protocol sections 4.7 and
 * 6, "Small gap"). This module decides which members to ask, what to verify, and which batches are proven. The steps:
 *  1. The STATUS of the others shows that this replica is behind (claims.ts).
 *  2. Several members are asked at the same time, each for a different range of batches (`#ask`, log-requests.ts).
 *  3. An answer is a segment: consecutive batches of the log. If the answer contains a certificate, the signatures are verified
 *     (`onHistory`).
 *  4. The segment waits until this replica has the history below it (`#keep`). Then its proven batches are *learned*: this replica decides
 *     them (`#advance`).
 *
 * The history up to an instance i can be proven in two ways: with a write certificate for an instance above i, or with W signed STATUS
 * messages that name i and its history digest h(i). It does not matter which member sent the batches. If no member has the next batch any
 * more, a checkpoint has to be fetched (`#isBeyondReach`).
 *
 * Invariants, besides those of log-requests.ts
 *  1. Batches are learned in order, and only with a verified proof.
 *  2. The size of the batches that wait to be learned is limited.
 */
import type { Digest } from "../../protocol/base/bytes.ts";
import { type Rejection, reject } from "../../protocol/base/errors.ts";
import type { HistoryPoint } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { certificateChecksAt, type SignatureCheck, type ViewAt } from "../../protocol/ordering/certificate.ts";
import type { Certificate, Message, MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { Claims, type Status } from "./claims.ts";
import { type Course, GapPace, type LogProgress } from "./log-progress.ts";
import { LogRequests, RANGE_INSTANCES } from "./log-requests.ts";
import { OtherHistories, type OtherHistoriesPort, type OtherHistory } from "./other-histories.ts";
import {
  type Anchor,
  anchoredCount,
  type ProvenBatch,
  provenCount,
  type Segment as Received,
  rangeOf,
  segmentOf,
  statusChecks,
} from "./segments.ts";

/**
 * If at most this many instances are missing, this replica waits before it asks for them. Usually it receives enough votes to decide them
 * soon.
 */
const SMALL_GAP = 8;
/** How long this replica waits before it asks for only a few missing instances. */
const PATIENCE_US = 300_000;
/**
 * A replica with an empty state first waits for a STATUS of 2f+1 members, which show whether it needs a checkpoint instead of the log.
 * After this time, it asks for the log even if fewer members have sent a STATUS.
 */
const CLAIMS_PATIENCE_US = 5_000_000;
/** This replica requests only instances that are at most this far above its last decided instance. */
const AHEAD_MAX = 4 * RANGE_INSTANCES;
/** When batches with this many bytes have arrived and this replica cannot decide them yet, it requests no more batches. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;

/**
 * The functions and values that the core gives to the class `CatchUp`. The name after an arrow `->` is the function or the effect in the
 * core that does the work.
 */
export interface CatchUpPort extends OtherHistoriesPort {
  readonly view: View;
  /** The view in force at an instance, as far as it is known. */
  readonly viewAt: ViewAt;
  readonly self: ReplicaId;
  readonly crypto: Crypto;
  /** A replica with an empty state fetches a checkpoint instead of the log if more instances than this are missing. */
  readonly emptyLagMax: number;
  /**
   * If no member can send the next batch for this long, this replica fetches a checkpoint. Normally this time is 0, so the replica does not
   * wait. The time is longer if an earlier transfer found no checkpoint.
   */
  readonly outOfReachUs: number;
  nowUs(): number;
  regency(): number;
  /** Returns the last instance that this replica has decided, and its history digest. -> `Chain.lastDecided` */
  position(): HistoryPoint;
  /** Returns true if too many decided batches wait for execution. Then this replica does not ask for more. -> `Chain.executionLags` */
  busy(): boolean;
  send(to: ReplicaId, message: Message): void;
  verify(checks: readonly SignatureCheck[], then: (valid: readonly boolean[]) => void): void;
  /**
   * Decides these batches. `certificate` is a verified certificate for one of them, or null. -> `Chain.learn`, `Synchronization.progress`
   */
  learn(batches: readonly ProvenBatch[], certificate: Certificate | null): void;
  /** Reports a member that misbehaved. -> the effect `misbehaved` */
  misbehaved(replica: ReplicaId, code: string): void;
  /** Called when this replica must fetch a checkpoint. `reason` says why. -> the effect `transfer` */
  beyondReach(reason: string): void;
}

/**
 * The batches that one member has sent in one HISTORY message. The message also names the history digest of the instance below them, and
 * the history digests of the batches are computed from it. The first `proven` batches are proven.
 */
interface Segment extends Received {
  readonly source: ReplicaId;
  readonly bytes: number;
  /**
   * The verified certificate that the member sent with these batches. Null if there is none, or if it does not belong to one of the
   * batches.
   */
  certificate: Certificate | null;
  proven: number;
}

export class CatchUp {
  readonly #port: CatchUpPort;
  readonly #claims: Claims;
  readonly #requests: LogRequests;
  /** For each member that had no log for this replica's last request: the first instance of that request. */
  readonly #lacks = new Map<ReplicaId, number>();
  /** Answers that wait until this replica has the history below them. The keys are the first instances of the answers. */
  readonly #segments = new Map<number, Segment>();
  #anchor: Anchor | null = null;
  #end: HistoryPoint | null = null;
  #verifying = 0;
  #lastAsked: ReplicaId = -1;
  /**
   * The time of this replica's last decision. If this was a short time ago, this replica may still decide the few missing instances by
   * votes.
   */
  #movedUs = 0;
  #seenInstance = -1;
  #learning = false;
  #unreachableSinceUs: number | null = null;
  /** The time when this replica, with an empty state, first heard that it is more than `emptyLagMax` instances behind. Null before that. */
  #claimedUs: number | null = null;
  /** The progress of catching up; null while few instances are missing. */
  #course: Course | null = null;
  #beyondReach = false;
  readonly #others: OtherHistories;

  constructor(port: CatchUpPort) {
    this.#port = port;
    this.#requests = new LogRequests(port);
    this.#claims = new Claims(port.view);
    this.#others = new OtherHistories(port.view, port);
  }

  get active(): boolean {
    return this.#requests.open.size > 0 || this.#verifying > 0 || this.#segments.size > 0;
  }

  /** The highest instance that any member claims to have decided. A claim is no proof. */
  get highestClaim(): number {
    return this.#claims.highest;
  }

  /** True if W members claim to be far ahead of this replica. At least one of these members is correct. */
  get behind(): boolean {
    return this.#claims.credible > this.#port.position().instance + SMALL_GAP;
  }

  get progress(): LogProgress | null {
    if (!this.#course) return null;
    const sources = new Set([
      ...this.#requests.open.keys(),
      ...[...this.#segments.values()].map(({ source }) => source),
    ]);
    const { pace, ...course } = this.#course;
    const { instance } = this.#port.position();
    const to = this.#claims.credible;
    const secondsLeft = pace.secondsLeft(this.#port.nowUs(), to - instance);
    return { ...course, sources: [...sources].sort((a, b) => a - b), instance, to, secondsLeft };
  }

  /**
   * The members whose history differs from the history of this replica. Null if there are fewer than W such members, because then perhaps
   * none of them is correct.
   */
  get otherHistory(): OtherHistory | null {
    return this.#others.evidence;
  }

  get statuses(): ReadonlyMap<ReplicaId, Status> {
    return this.#claims.statuses;
  }

  statusOf(replica: ReplicaId): Status | undefined {
    return this.#claims.statuses.get(replica);
  }

  /** Returns how many members have said since `sinceUs` that they have decided nothing above this instance. */
  countUpTo(instance: number, sinceUs: number): number {
    return this.#claims.countUpTo(instance, sinceUs);
  }

  /** Each member says in its STATUS up to which instance it does not vote. This is the highest of these instances. */
  get abstainingUntil(): number {
    return this.#claims.abstainingUntil(this.#port.nowUs());
  }

  onStatus(from: ReplicaId, status: Status): void {
    this.#claims.onStatus(from, status, this.#port.nowUs());
    const { instance, digest } = this.#port.position();
    if (status.decided === instance) this.compared(from, { instance, digest: status.digest }, digest);
    this.#follow();
    this.#ask();
  }

  /** Takes a verified certificate. It proves all batches below its instance, no matter which member sends these batches. */
  anchor(anchor: Anchor): void {
    if (anchor.instance > (this.#anchor?.instance ?? 0)) this.#anchor = anchor;
  }

  /**
   * Call this when the view link to the next view is known. This link proves the last instance of the view (`end`) and all instances below
   * it.
   */
  endsAt(end: HistoryPoint): void {
    this.#end = end;
  }

  /**
   * Called when these members have decided everything below `instance`. This replica asks them for the missing batches immediately. It does
   * not first wait for votes with which it could decide these batches itself.
   */
  historyAt(instance: number, replicas: readonly ReplicaId[]): void {
    if (instance - 1 <= this.#port.position().instance) return;
    for (const replica of replicas) if (replica !== this.#port.self) this.#claims.raise(replica, instance - 1);
    this.#movedUs = Number.NEGATIVE_INFINITY;
    this.#ask();
  }

  /**
   * Called after each executed instance. While too many decided batches wait for execution (`busy`), this replica decides no more batches.
   * It continues here.
   */
  resume(): void {
    if (this.#segments.size > 0) this.#advance();
  }

  tick(): void {
    const { instance } = this.#port.position();
    const nowUs = this.#port.nowUs();
    if (instance !== this.#seenInstance) {
      this.#seenInstance = instance;
      this.#movedUs = nowUs;
      this.#others.movedTo(instance);
    }
    this.#requests.expire();
    this.#others.compareBehind(this.#claims.statuses, instance, nowUs);
    this.#follow();
    this.#advance();
  }

  #follow(): void {
    if (!this.behind) {
      this.#course = null;
      return;
    }
    const { instance } = this.#port.position();
    const nowUs = this.#port.nowUs();
    this.#course ??= { from: instance, sinceUs: nowUs, bytes: 0, pace: new GapPace() };
    this.#course.pace.sample(nowUs, this.#claims.credible - instance);
  }

  // ---- asking

  /** Asks for missing instances. Each member that has no open request is asked for different instances. */
  #ask(): void {
    const { instance } = this.#port.position();
    const gap = this.highestClaim - instance;
    if (gap <= 0 || this.#port.busy() || this.#isBeyondReach(instance)) return;
    const nowUs = this.#port.nowUs();
    if (this.#awaitsClaims(instance, nowUs)) return;
    if (gap <= SMALL_GAP && nowUs - this.#movedUs < PATIENCE_US) return;
    for (;;) {
      const from = this.#nextWanted(instance);
      if (from > instance + AHEAD_MAX || (from > instance + 1 && this.#waitingBytes > WAITING_BYTES_MAX)) return;
      const source = this.#nextSource(from);
      if (source === null) return;
      const to = from + RANGE_INSTANCES - 1;
      this.#lastAsked = source;
      this.#requests.ask(source, { view: this.#port.view.id, regency: this.#port.regency() }, { from, to });
    }
  }

  get #waitingBytes(): number {
    let bytes = 0;
    for (const segment of this.#segments.values()) bytes += segment.bytes;
    return bytes;
  }

  /** Returns the lowest instance above the last decided one that has neither arrived nor been asked for. */
  #nextWanted(instance: number): number {
    let next = instance + 1;
    const spans = [...this.#requests.open.values(), ...[...this.#segments.values()].map(rangeOf)];
    spans.sort((a, b) => a.from - b.from);
    for (const { from, to } of spans) if (from <= next) next = Math.max(next, to + 1);
    return next;
  }

  /**
   * Returns the next member to ask for the log from `from` on, or null. Members take turns in the order of the view. The search begins
   * after the member that was asked last.
   */
  #nextSource(from: number): ReplicaId | null {
    const ids = this.#port.view.members.map((member) => member.id);
    const start = ids.indexOf(this.#lastAsked) + 1;
    for (let step = 0; step < ids.length; step++) {
      const id = ids[(start + step) % ids.length] as ReplicaId;
      if (id === this.#port.self || this.#requests.open.has(id) || this.#claims.of(id) < from) continue;
      if (!this.#requests.avoids(id) && (this.#lacks.get(id) ?? 0) < from) return id;
    }
    return null;
  }

  /** Called when a member has the digest `theirs` at an instance where this replica has the digest `ours`. */
  compared(member: ReplicaId, theirs: HistoryPoint, ours: Digest): void {
    this.#others.heard(member, theirs, ours);
  }

  /**
   * Returns true if this replica must wait before it asks for the log. It waits if it has no state yet and too few members have sent a
   * STATUS, because it cannot know yet how far it is behind. A replica that is far behind fetches a checkpoint instead of the whole log,
   * but only while its state is empty. So it must not decide the first batch too early.
   */
  #awaitsClaims(instance: number, nowUs: number): boolean {
    const { view, emptyLagMax } = this.#port;
    if (instance > 0 || this.highestClaim <= emptyLagMax) return false;
    this.#claimedUs ??= nowUs;
    return this.#claims.statuses.size < view.witnesses && nowUs - this.#claimedUs < CLAIMS_PATIENCE_US;
  }

  /**
   * Returns true if this replica must fetch a checkpoint instead of the missing log. There are two cases:
   * - It has no state yet, and too many instances are missing.
   * - W members do not have the next batch any more, and no other member serves it. At least one of the W members is correct.
   */
  #isBeyondReach(instance: number): boolean {
    if (this.#beyondReach) return true;
    // If W members have another history, this replica fetches no checkpoint. A checkpoint would replace this replica's history, although
    // nobody can tell which of the two histories is the right one.
    if (this.#others.evidence) return false;
    const { view, emptyLagMax } = this.#port;
    const nowUs = this.#port.nowUs();
    const next = instance + 1;
    let lacking = 0;
    for (const since of this.#lacks.values()) if (since >= next) lacking++;
    const served = this.#requests.open.size > 0 || this.#segments.has(next) || this.#nextSource(next) !== null;
    const unreachable = lacking >= view.weakQuorum && !served;
    const empty = instance === 0 && this.#claims.credible > emptyLagMax;
    this.#unreachableSinceUs = unreachable ? (this.#unreachableSinceUs ?? nowUs) : null;
    const givenUp = this.#unreachableSinceUs !== null && nowUs - this.#unreachableSinceUs >= this.#port.outOfReachUs;
    if (!givenUp && !empty) return false;
    this.#beyondReach = true;
    this.#port.beyondReach(
      empty ? "this replica has no state yet" : `instance ${next} is in the log of no other replica any more`,
    );
    return true;
  }

  // ---- answers

  onHistory(from: ReplicaId, message: MessageOf<"HISTORY">): Rejection | null {
    if (!this.#requests.answered(from, message.from)) return null;
    if (message.batches.length === 0) {
      this.#lacks.set(from, message.from);
      this.#ask();
      return null;
    }
    this.#lacks.delete(from);
    const { crypto, view } = this.#port;
    const { proof } = message;
    const received = segmentOf(crypto, view, message);
    const bytes = message.batches.reduce((sum, batch) => sum + batch.length, 0);
    const segment: Segment = { ...received, source: from, bytes, certificate: null, proven: 0 };
    const count = proof ? provenCount(crypto, view, received, proof) : 0;
    // An answer can contain a certificate for its first batch. This certificate proves only the history below that batch, so it proves no
    // new batch. This replica still checks the certificate, because a replica that lost its journal needs a newer certificate. A
    // certificate for an earlier instance is ignored.
    const about = proof !== null && proof.certificate.instance >= message.from;
    const checks = about ? certificateChecksAt(this.#port.viewAt, proof.certificate) : "unknown";
    if (count === "false" || checks === null) {
      this.#requests.avoid(from);
      this.#ask();
      return reject("ignore", "HISTORY_PROOF");
    }
    if (!about || checks === "unknown") {
      this.#keep(segment);
      return null;
    }
    this.#verifying++;
    this.#port.verify(checks, (valid) => {
      this.#verifying--;
      if (valid.includes(false)) {
        this.#requests.avoid(from);
        this.#port.misbehaved(from, "HISTORY_CERTIFICATE");
        this.#ask();
        return;
      }
      const { instance } = proof.certificate;
      if (instance < message.from + message.batches.length) segment.certificate = proof.certificate;
      segment.proven = count;
      this.#keep(segment);
    });
    return null;
  }

  #keep(segment: Segment): void {
    const known = this.#segments.get(segment.from);
    if (!known || known.proven < segment.proven) this.#segments.set(segment.from, segment);
    this.#advance();
  }

  // ---- learning

  /** Learns (decides) proven batches that continue this replica's history, then asks for more. */
  #advance(): void {
    if (this.#learning) return;
    this.#learning = true;
    while (!this.#port.busy() && this.#learnNext());
    this.#learning = false;
    this.#ask();
  }

  /** Learns the next proven batches. Returns true if this replica has decided more instances. */
  #learnNext(): boolean {
    const position = this.#port.position();
    const next = position.instance + 1;
    for (const segment of [...this.#segments.values()].sort((a, b) => a.from - b.from)) {
      const end = segment.from + segment.batches.length;
      if (end <= next) this.#segments.delete(segment.from);
      else if (segment.from <= next) return this.#learnFrom(segment, position);
    }
    return false;
  }

  #learnFrom(segment: Segment, position: HistoryPoint): boolean {
    const skipped = position.instance + 1 - segment.from;
    const below = skipped === 0 ? segment.previous : segment.batches[skipped - 1]?.digest;
    const { source } = segment;
    if (below !== position.digest) {
      // The segment does not belong to the history of this replica. Its sender lied about the history below the segment, or about batches
      // that this replica has decided meanwhile.
      if (below) this.compared(source, { instance: position.instance, digest: below }, position.digest);
      this.#segments.delete(segment.from);
      this.#requests.avoid(source);
      this.#port.misbehaved(source, "HISTORY_DIVERGES");
      return false;
    }
    const { crypto, view } = this.#port;
    const anchored = this.#anchor ? anchoredCount(crypto, view, segment, this.#anchor) : 0;
    const proven = Math.max(segment.proven, anchored, this.#linked(segment));
    const batches = segment.batches.slice(skipped, proven);
    if (batches.length === 0) {
      this.#segments.delete(segment.from);
      if (!this.#proveByStatus(segment)) this.#requests.avoid(source);
      return false;
    }
    if (this.#course) for (const { bytes } of batches) this.#course.bytes += bytes.length;
    this.#port.learn(batches, segment.certificate);
    return this.#port.position().instance > position.instance;
  }

  /** Returns how many batches of the segment are proven by the view link at the end of the view. */
  #linked({ batches }: Segment): number {
    const end = this.#end;
    return end
      ? batches.findIndex(({ instance, digest }) => instance === end.instance && digest === end.digest) + 1
      : 0;
  }

  /**
   * Tries to prove batches of this segment with STATUS messages. If W signed STATUS messages name the instance and the history digest of
   * one batch, they prove this batch and all batches below it. Returns false if there are too few such messages.
   */
  #proveByStatus(segment: Segment): boolean {
    const { view } = this.#port;
    for (let index = segment.batches.length - 1; index >= 0; index--) {
      const batch = segment.batches[index] as ProvenBatch;
      if (batch.instance <= this.#port.position().instance) return false;
      const { members, checks } = statusChecks(view, this.#claims.statuses, batch);
      if (checks.length < view.weakQuorum) continue;
      this.#verifying++;
      this.#port.verify(checks, (valid) => {
        this.#verifying--;
        members.forEach((replica, at) => {
          if (!valid[at]) this.#port.misbehaved(replica, "STATUS_SIGNATURE");
        });
        if (valid.filter((ok) => ok).length < view.weakQuorum) {
          this.#requests.avoid(segment.source);
          this.#ask();
          return;
        }
        segment.proven = index + 1;
        this.#keep(segment);
      });
      return true;
    }
    return false;
  }
}
