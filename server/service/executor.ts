/**
 * Executes decided batches (protocol section 3 and section 4 step 5). Every request gets an answer unless it is
 * deferred (batch-work.ts), and is executed at most once, as the client table decides. The same history gives the same
 * state, byte for byte, on every replica and after every restart, however the instances were divided into groups.
 */

import { type Digest, EMPTY, utf8 } from "../../protocol/base/bytes.ts";
import { assert } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { BYTES_PER_COST, LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import { encodeAdministrationResult, reconfigures } from "../../protocol/ordering/administration.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import type { Rights } from "../../protocol/ordering/grants.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { LOW_DISK, LOW_MEMORY } from "../../protocol/ordering/space-report.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { GovernedState } from "./administration/governed-state.ts";
import { BatchWork } from "./batch-work.ts";
import type { Answer, BatchPlace } from "./clients/client-records.ts";
import type { Context } from "./command-runner.ts";
import type { ExecutorOptions } from "./executor-options.ts";
import { ResultRoom } from "./result-room.ts";
import { type OrderedReply, type Refusal, Screening } from "./screening.ts";
import type { SpaceReports } from "./space-reports.ts";
import type { Changes, ReplicatedState } from "./state.ts";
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
  /** One for each request, in order. That of a deferred request has the status BUSY, and is not sent. */
  readonly replies: OrderedReply[];
  /** The digests of the deferred requests. Null if there are none. */
  readonly deferred: ReadonlySet<Digest> | null;
  /** See `BatchWork.full`. */
  readonly full: ReadonlyMap<Digest, number> | null;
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
  readonly #accountWorkMax: number | undefined;
  place: BatchPlace | null = null;
  #applied: Position;
  /** The last instance whose changes `takeGroup` has returned. */
  #takenInstance: number;
  /** The parts report revocations and moves here, and `execute` drains both lists. */
  readonly #unreleased: Digest[] = [];
  readonly #moves: ReplicaId[] = [];

  /** @throws QuorateError LEVEL_UNKNOWN if the state has a level of a later release */
  constructor(options: ExecutorOptions) {
    this.#parts = new StateParts(options, {
      revoked: (client) => this.#unreleased.push(client),
      moveLeader: (leader) => this.#moves.push(leader),
    });
    this.#applied = options.applied;
    this.#accountWorkMax = options.limits?.accountWorkMax;
    this.loader = new StateLoader(this.#parts);
    this.screening = new Screening(this.#parts, () => this.#applied);
    this.governed = new GovernedState(this.#parts);
    this.#takenInstance = options.applied.instance;
  }

  get savedIndex(): ServiceIndex | null {
    return this.#parts.service.savedIndex ?? null;
  }

  get applied(): Position {
    return this.#applied;
  }

  get spaceReports(): Pick<SpaceReports, "of" | "isShort"> {
    return this.#parts.space;
  }

  get revision(): number {
    return this.#parts.service.revision ?? this.#applied.instance;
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
   * Executes the next batch. `digest` is h(instance).
   * @throws QuorateError LEVEL_UNKNOWN, before anything is executed, if the batch raises the level to an unknown one
   */
  execute(batch: Batch, digest: Digest): BatchOutcome {
    const { charges, clients, commands, level, space } = this.#parts;
    const { instance, timestampMs, requests, upgrade } = batch;
    if (upgrade !== undefined) level.requireKnown(upgrade);
    assert(instance === this.#applied.instance + 1, "batches are executed in order, each once");
    assert(timestampMs >= this.#applied.timestampMs, "agreed time never goes back: the voters have checked it");
    charges.beginBatch();
    clients.beginBatch(timestampMs, space.isShort(LOW_MEMORY));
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
    const revoked: Digest[] = [];
    const accountOf = (client: Digest): Digest => this.governed.accountOf(client);
    const room = new ResultRoom(this.level, accountOf);
    const batchWork = new BatchWork(this.level, accountOf, this.#accountWorkMax);
    let deferred: Set<Digest> | null = null;
    this.#beginBatch(batch);
    commands.beginBatch();
    for (const request of requests) {
      if (reconfigures(request)) {
        replies.push({ request, ...clients.answerOf(this.#parts.reconfigure(batch, request), instance) });
        if (this.#unreleased.length > 0) this.#release(revoked, place);
        place.index += 1;
        continue;
      }
      // A space report is cheap, and must take effect under any load.
      const account = space.isNext(request) ? null : batchWork.accountOf(request);
      if (account !== null && batchWork.defers(request, account)) {
        deferred ??= new Set();
        deferred.add(request.digest);
        replies.push({ request, ...clients.answerOf(EMPTY, instance), status: "BUSY" });
        place.index += 1;
        continue;
      }
      const { status, instance: at, resultDigest, result } = this.#answer(request, place, context, room);
      if (this.#unreleased.length > 0) this.#release(revoked, place);
      if (result) room.add(result.length);
      const reply = { request, status, instance: at, resultDigest, result };
      if (account !== null) batchWork.count(reply, account, commands.takeWork());
      replies.push(reply);
      place.index += 1;
    }
    for (const reply of replies)
      if (reply.request.kind !== "ordered" && reply.status !== "BUSY") this.#chargeRepeatable(reply);
    this.#endBatch(timestampMs);
    this.#applied = { instance, digest, timestampMs };
    const move = this.#moves.splice(0).at(-1) ?? null;
    return { replies, deferred, full: batchWork.full, work: charges.work, pausesMs: charges.pausesMs, revoked, move };
  }

  rightsOf(client: Digest): Rights | null {
    return this.screening.rightsAt(client, this.#applied.timestampMs);
  }

  /** False also for a service that wraps the store, because it may have its own format of commands. */
  get runsStore(): boolean {
    return this.#parts.shared !== null;
  }

  get history(): StoreHistory | null {
    return this.#parts.service.history ?? null;
  }

  /**
   * Answers an unordered request from the last executed state. Null if the client may not use the service, or if the
   * request must be ordered: a command is not a query, the results do not fit into one reply, or the cost is too high.
   */
  query(request: Request): { readonly result: Uint8Array; readonly revision: number } | null {
    const result = this.#parts.commands.query(request, this.rightsOf(request.client), this.#applied.instance);
    return result && { result, revision: this.revision };
  }

  get cache(): ReplicatedState["cache"] {
    return this.#parts.state.cache;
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
    const { clients, grants, names, record, service } = this.#parts;
    return (service.heldBytes ?? 0) + clients.stored.heldBytes + grants.heldBytes + names.heldBytes + record.heldBytes;
  }

  get space(): ServiceSpaceUse | null {
    return this.#parts.service.space ?? null;
  }

  /** The number of entries changed since the last `takeGroup`. */
  get bufferedChanges(): number {
    return this.#parts.state.bufferedChanges;
  }

  /** Null if nothing was executed since the last call. `changes` may be empty. */
  takeGroup(): Group | null {
    const { clients, grants, singles, state } = this.#parts;
    if (this.#takenInstance === this.#applied.instance) return null;
    this.#takenInstance = this.#applied.instance;
    clients.stored.writeChanges(state);
    grants.writeChanges(state);
    for (const { part } of singles.values()) part.writeChanges(state);
    return { changes: state.takeGroup(), applied: this.#applied };
  }

  /** Call once per synced group. Groups must be written in the order in which they were taken. */
  groupDurable(): void {
    this.#parts.state.groupDurable();
  }

  /** The service sees neither RESOLVEs nor statements. */
  #beginBatch({ instance, timestampMs, elapsedMs, requests }: Batch): void {
    const { cluster, service, state } = this.#parts;
    state.beginBatch(requests.reduce((sum, { commands }) => sum + commands.length, 0));
    if (!service.beginBatch) return;
    const ordered = requests.filter(({ kind }) => kind === "ordered");
    service.beginBatch({ instance, timestampMs, elapsedMs, cluster, requests: ordered });
  }

  #endBatch(timestampMs: number): void {
    const { clients, level, names, parties, service, shared } = this.#parts;
    if (shared) {
      const { quotaOf = () => null } = shared;
      const keysOf = (party: string): readonly string[] => names.keysOf(party);
      clients.endBatch({ parties: parties.parties, quotaOf, keysOf }, timestampMs);
    }
    service.endBatch?.();
    level.endBatch();
  }

  #answer(request: Request, place: BatchPlace, context: Context, room: ResultRoom): Answer {
    const { charges, clients, cluster, commands, space } = this.#parts;
    // Correct replicas never vote for such a request, but it gets an answer because client input must never fail an
    // assertion.
    if (request.cluster !== cluster) return clients.refusal("CLUSTER_MISMATCH", place.instance);
    if (request.kind === "unordered") return clients.refusal("INVALID_ARGUMENT", place.instance);
    // A statement is authorized by its own signatures, so its sender needs no rights.
    if (request.kind === "administer") return clients.answerOf(this.#administer(request, place), place.instance);
    const rights = this.screening.rightsAt(request.client, place.timestampMs);
    if (rights === null) return this.#refuse(request, "NOT_PERMITTED", place.instance);
    // A RESOLVE comes before the refusals, so that a client can learn an outcome even while space is short.
    if (request.kind === "resolve") return clients.resolve(request, place, room.bytesForResolve);
    // Gateways refuse these requests too, but a forwarded or proposed one bypasses them.
    const refusal = this.screening.refusalWith(rights, request);
    if (refusal !== null) return this.#refuse(request, refusal, place.instance);
    const judgement = clients.judge(request, place);
    if (!judgement.execute) return judgement.answer;
    // Even a request that does not grow the state grows the log.
    if (space.isShort(LOW_DISK)) charges.pause(request.client, request.bytes.length / LOW_DISK_BYTES_PER_MS);
    const result = commands.execute(request, rights, context, room.bytesFor(request.client));
    room.charge(request.client, result.length);
    return clients.record(judgement.session, request, place, result);
  }

  #administer(request: Request, place: BatchPlace): Uint8Array {
    const { administration, charges, space } = this.#parts;
    if (space.isNext(request)) {
      space.execute(request);
      charges.pause(request.client, REPORT_PAUSE_MS);
      return REPORTED;
    }
    return administration.execute(request, place);
  }

  /**
   * Cleans up after revoked clients. Runs after the request, because a client may revoke itself. Clients that they
   * added keep their sessions, since they may be added again. `revoked` gets the clients whose leases end.
   */
  #release(revoked: Digest[], place: BatchPlace): void {
    const clients = this.#unreleased.splice(0);
    for (const client of clients) this.#parts.clients.forget(client, place);
    // Earlier levels must keep their behaviour, or replicas on different releases would compute different states.
    if (this.level < SINCE.revocationEndsLeases) return;
    const ended = new Set([...clients, ...clients.flatMap((client) => this.#parts.parties.childrenOf(client))]);
    this.#parts.service.onClientsRevoked?.(ended);
    for (const client of ended) revoked.push(client);
  }

  /**
   * Refuses a request without consuming a session or sequence number. An already executed request still gets its
   * result.
   */
  #refuse(request: Request, reason: Refusal, instance: number): Answer {
    const known = request.kind === "ordered" ? this.#parts.clients.lookup(request, instance) : null;
    return known ?? { ...this.#parts.clients.answerOf(utf8(reason), instance), status: "REFUSED" };
  }

  #chargeRepeatable({ request, result }: OrderedReply): void {
    const bytes = result?.length ?? 0;
    if (request.kind === "resolve" && bytes <= LARGE_RESULT_BYTES) return;
    const cost = this.level >= SINCE.metering ? bytes / BYTES_PER_COST : 0;
    // A leader can replay a RESOLVE or a statement. Charging each copy would let it throttle the client at will.
    this.#parts.charges.chargeOnce(this.screening.repeatableId(request), request.client, cost);
  }
}
