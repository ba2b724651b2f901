/**
 * Executes decided batches (protocol section 3 and section 4 step 5). Every request gets an answer, and is executed at
 * most once, as the client table decides. The same history gives the same state, byte for byte, on every replica and
 * after every restart, however the instances were divided into groups.
 */

import { type Digest, utf8 } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { BYTES_PER_COST, LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import { encodeAdministrationResult, reconfigures } from "../../protocol/ordering/administration.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import type { Rights } from "../../protocol/ordering/grants.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { LOW_DISK } from "../../protocol/ordering/space-report.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { Answer, BatchPlace } from "./client-records.ts";
import type { Context } from "./command-runner.ts";
import type { ExecutorOptions } from "./executor-options.ts";
import { GovernedState } from "./governed-state.ts";
import { ResultRoom } from "./result-room.ts";
import { type OrderedReply, type Refusal, Screening } from "./screening.ts";
import type { SpaceReports } from "./space-reports.ts";
import type { Changes } from "./state.ts";
import { StateLoader } from "./state-loader.ts";
import { StateParts } from "./state-parts.ts";
import type { ServiceIndex, StoreHistory } from "./store/contract.ts";
import type { ServiceSpaceUse } from "./store-extension.ts";

/** The pause charged for each report of free space, which limits a faulty member to ten a second. */
const REPORT_PAUSE_MS = 100;
/** The rate at which a client's requests may add to the log while the cluster is low on disk: 1 MB/s. */
const LOW_DISK_BYTES_PER_MS = 1_000;

const REPORTED = new Uint8Array(encodeAdministrationResult({ type: "executed" }));

/** The changes of whole instances up to `applied`, for one atomic, synced write. */
export interface Group {
  readonly changes: Changes;
  readonly applied: Position;
}

interface MutablePlace extends BatchPlace {
  index: number;
}

/** What a batch means for the rest of the replica. */
export interface BatchOutcome {
  /** The extra cost per client, beyond the cost of its requests. Null if there is none. */
  readonly work: ReadonlyMap<Digest, number> | null;
  readonly pausesMs: ReadonlyMap<Digest, number> | null;
  /** The revoked clients, from level 7 on. */
  readonly revoked: readonly Digest[];
  /** The leader that administrators chose, if any. */
  readonly move: ReplicaId | null;
}

export class Executor {
  readonly loader: StateLoader;
  readonly screening: Screening;
  readonly governed: GovernedState;
  readonly #parts: StateParts;
  place: BatchPlace | null = null;
  /** The last instance whose changes `takeGroup` has returned. */
  #takenInstance: number;
  #revoked: Digest[] = [];

  /** @throws QuorateError LEVEL_UNKNOWN if the state has a level of a later release */
  constructor(options: ExecutorOptions) {
    this.#parts = new StateParts(options);
    this.loader = new StateLoader(this.#parts);
    this.screening = new Screening(this.#parts);
    this.governed = new GovernedState(this.#parts);
    this.#takenInstance = options.applied.instance;
  }

  get lastBatch(): BatchOutcome {
    const { charges, move } = this.#parts;
    return { work: charges.work, pausesMs: charges.pausesMs, revoked: this.#revoked, move };
  }

  get savedIndex(): ServiceIndex | null {
    return this.#parts.service.savedIndex ?? null;
  }

  get applied(): Position {
    return this.#parts.applied;
  }

  get spaceReports(): Pick<SpaceReports, "of" | "isShort"> {
    return this.#parts.space;
  }

  get revision(): number {
    return this.#parts.service.revision ?? this.#parts.applied.instance;
  }

  get view(): View {
    return this.#parts.membership.view;
  }

  /** The level at which the next instance is executed. */
  get level(): number {
    return this.#parts.level.inForce;
  }

  get levelNewest(): number {
    return this.#parts.level.newest;
  }

  nameOf(client: Digest): string | null {
    return this.#parts.names.get(client);
  }

  /**
   * Executes the next batch, and returns one answer per request, in order. `digest` is h(instance).
   * @throws QuorateError LEVEL_UNKNOWN, before anything is executed, if the batch raises the level to an unknown one
   */
  execute(batch: Batch, digest: Digest): OrderedReply[] {
    const { instance, timestampMs, requests, upgrade } = batch;
    if (upgrade !== undefined) this.#parts.level.requireKnown(upgrade);
    assert(instance === this.#parts.applied.instance + 1, "batches are executed in order, each once");
    assert(timestampMs >= this.#parts.applied.timestampMs, "agreed time never goes back: the voters have checked it");
    this.#parts.charges.beginBatch();
    this.#revoked = [];
    this.#parts.move = null;
    this.#parts.clients.beginBatch(timestampMs);
    const place: MutablePlace = { instance, timestampMs, index: 0, upgrades: upgrade !== undefined };
    this.place = place;
    const context: Context = {
      instance,
      timestampMs,
      client: "" as Digest,
      allRights: false,
      replyFull: false,
      replyBytesLeft: 0,
    };
    const replies: OrderedReply[] = [];
    const room = new ResultRoom(this.level, (client) => this.governed.accountOf(client));
    this.#beginBatch(batch);
    for (const request of requests) {
      if (reconfigures(request)) {
        replies.push({
          request,
          ...this.#parts.clients.answerOf(this.#parts.membership.execute(batch, request), instance),
        });
        place.index += 1;
        continue;
      }
      const { status, instance: at, resultDigest, result } = this.#answer(request, place, context, room);
      if (this.#parts.unreleased.length > 0) this.#release(this.#parts.unreleased.splice(0), place);
      if (result) room.add(result.length);
      replies.push({ request, status, instance: at, resultDigest, result });
      place.index += 1;
    }
    for (const reply of replies) if (reply.request.kind !== "ordered") this.#chargeRepeatable(reply);
    if (this.#parts.shared) {
      const { quotaOf = () => null } = this.#parts.shared;
      const keysOf = (party: string): string[] => this.#parts.names.keysOf(party);
      this.#parts.clients.endBatch({ parties: this.#parts.parties.parties, quotaOf, keysOf }, timestampMs);
    }
    this.#parts.service.endBatch?.();
    this.#parts.level.endBatch();
    this.#parts.applied = { instance, digest, timestampMs };
    return replies;
  }

  rightsOf(client: Digest): Rights | null {
    return this.#parts.rightsOf(client);
  }

  get history(): StoreHistory | null {
    return this.#parts.service.history ?? null;
  }

  /**
   * Answers an unordered request from the last executed state. Null if the client may not use the service, or if the
   * request must be ordered: a command is not a query, the results do not fit into one reply, or the cost is too high.
   */
  query(request: Request): { readonly result: Uint8Array; readonly revision: number } | null {
    const result = this.#parts.commands.query(request, this.#parts.rightsOf(request.client));
    return result && { result, revision: this.revision };
  }

  /** The cost of the last `query`, even an unanswered one, in `REQUEST_COST` units. */
  get queryCost(): number {
    return this.#parts.commands.queryCost;
  }

  get wakeMs(): number | null {
    return this.#parts.service.wakeMs ?? null;
  }

  /** Approximate heap usage. A service that does not report its usage counts as 0. */
  get heldBytes(): number {
    return (this.#parts.service.heldBytes ?? 0) + this.#parts.names.heldBytes + this.#parts.record.heldBytes;
  }

  get space(): ServiceSpaceUse | null {
    return this.#parts.service.space ?? null;
  }

  /** Null if nothing was executed since the last call. `changes` may be empty. */
  takeGroup(): Group | null {
    if (this.#takenInstance === this.#parts.applied.instance) return null;
    this.#takenInstance = this.#parts.applied.instance;
    this.#parts.clients.writeChanges(this.#parts.state);
    this.#parts.grants.writeChanges(this.#parts.state);
    for (const { part } of this.#parts.singles.values()) part.writeChanges(this.#parts.state);
    return { changes: this.#parts.state.takeGroup(), applied: this.#parts.applied };
  }

  /** Call once per synced group. Groups must be written in the order in which they were taken. */
  groupDurable(): void {
    this.#parts.state.groupDurable();
  }

  /** The service sees neither RESOLVEs nor statements. */
  #beginBatch({ instance, timestampMs, elapsedMs, requests }: Batch): void {
    if (!this.#parts.service.beginBatch) return;
    const ordered = requests.filter(({ kind }) => kind === "ordered");
    this.#parts.service.beginBatch({
      instance,
      timestampMs,
      elapsedMs,
      cluster: this.#parts.cluster,
      requests: ordered,
    });
  }

  #answer(request: Request, place: BatchPlace, context: Context, room: ResultRoom): Answer {
    // Correct replicas never vote for such a request, but it gets an answer because client input must never fail an assertion.
    if (request.cluster !== this.#parts.cluster) return this.#parts.clients.refusal("CLUSTER_MISMATCH", place.instance);
    if (request.kind === "unordered") return this.#parts.clients.refusal("INVALID_ARGUMENT", place.instance);
    if (request.kind === "administer")
      return this.#parts.clients.answerOf(this.#administer(request, place), place.instance);
    const rights = this.#parts.parties.rightsOf(request.client, place.timestampMs);
    if (rights === null || !this.#parts.maySpeak(rights)) return this.#refuse(request, "NOT_PERMITTED", place.instance);
    if (request.kind === "resolve") return this.#parts.clients.resolve(request, place, room.bytesForResolve);
    const refusal = this.screening.refusalWith(rights, request);
    if (refusal !== null) return this.#refuse(request, refusal, place.instance);
    const judgement = this.#parts.clients.judge(request, place);
    if (!judgement.execute) return judgement.answer;
    if (this.#parts.space.isShort(LOW_DISK))
      this.#parts.charges.pause(request.client, request.bytes.length / LOW_DISK_BYTES_PER_MS);
    const result = this.#parts.commands.execute(request, rights, context, room.bytesFor(request.client));
    room.charge(request.client, result.length);
    return this.#parts.clients.record(judgement.session, request, place, result);
  }

  #administer(request: Request, place: BatchPlace): Uint8Array {
    if (this.#parts.space.isNext(request)) {
      this.#parts.space.execute(request);
      this.#parts.charges.pause(request.client, REPORT_PAUSE_MS);
      return REPORTED;
    }
    return this.#parts.administration.execute(request, place);
  }

  /**
   * Cleans up after revoked clients. Runs after the request, because a client may revoke itself. Clients that they added keep their
   * sessions, since they may be added again.
   */
  #release(clients: readonly Digest[], place: BatchPlace): void {
    for (const client of clients) this.#parts.clients.forget(client, place);
    if (this.level < SINCE.revocationEndsLeases) return;
    const ended = new Set([...clients, ...clients.flatMap((client) => this.#parts.parties.childrenOf(client))]);
    for (const client of ended) this.#revoked.push(client);
    this.#parts.service.onClientsRevoked?.(ended);
  }

  /** Refuses a request without consuming a session or sequence number. An already executed request still gets its result. */
  #refuse(request: Request, reason: Refusal, instance: number): Answer {
    const known = request.kind === "ordered" ? this.#parts.clients.lookup(request, instance) : null;
    return known ?? { ...this.#parts.clients.answerOf(utf8(reason), instance), status: "REFUSED" };
  }

  #chargeRepeatable({ request, result }: OrderedReply): void {
    const bytes = result?.length ?? 0;
    if (request.kind === "resolve" && bytes <= LARGE_RESULT_BYTES) return;
    const cost = this.level >= SINCE.metering ? bytes / BYTES_PER_COST : 0;
    this.#parts.charges.chargeOnce(this.screening.repeatableId(request), request.client, cost);
  }
}
