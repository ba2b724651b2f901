/**
 * Executes decided batches (protocol section 3 and section 4 step 5). Every request gets an answer, and is executed at
 * most once, as the client table decides. The same history gives the same state, byte for byte, on every replica and
 * after every restart, however the instances were divided into groups.
 */

import { type Digest, latin1Part } from "../../protocol/base/bytes.ts";
import { assert, decoded, Malformed, QuorateError } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, HARDENING_LEVEL, LEVEL_ENTRY, LEVEL_NEWEST, STORE_LEVEL } from "../../protocol/base/levels.ts";
import { BYTES_PER_COST, COMMAND_COST, FRAME_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { isAcceptable } from "../../protocol/crypto/ed25519.ts";
import { RECORD_LIMITS, type RecordLimits } from "../../protocol/governance/record.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import { administratorsOf, reconfigures } from "../../protocol/ordering/administration.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import { uncountedCommands } from "../../protocol/ordering/command-count.ts";
import { ALL_RIGHTS, type Rights } from "../../protocol/ordering/grants.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { DEFAULT_RETENTION, type Retention } from "../../protocol/ordering/settings.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import { encodeResults } from "../../protocol/store/commands.ts";
import { ADMINISTRATION_KEY, Administration } from "./administration.ts";
import type { Answer, BatchPlace } from "./client-records.ts";
import { CLIENT_TABLE_LIMITS, ClientTable, type ClientTableLimits } from "./client-table.ts";
import type { Resource, Service, ServiceFactory, ServiceSpaceUse, StoredState } from "./contract.ts";
import { Grants, mayDoAll, mayReadAll, permits } from "./grants.ts";
import { Level } from "./level.ts";
import { Membership, VIEW_KEY } from "./membership.ts";
import { Names } from "./names.ts";
import { StatementRecord } from "./record.ts";
import { SETTINGS, Setting } from "./settings.ts";
import {
  type Changes,
  GRANT_SPACE,
  isStoreEntry,
  NAME_SPACE,
  RECORD_SPACE,
  ReplicatedState,
  SERVICE_SPACE,
  ServiceSpace,
} from "./state.ts";
import { type Administered, carryOut } from "./statement-effects.ts";
import type { ChangeListener, ServiceIndex, StoreHistory } from "./store/contract.ts";

const MIB = 1024 * 1024;
/**
 * From this size on, the service refuses large results. So a reply exceeds it by at most one result, and fits into one
 * frame.
 */
const REQUEST_RESULTS_BYTES_MAX = 4 * MIB;
/** The same for a batch, because all its results are computed and hashed in one turn of the event loop. */
export const BATCH_RESULTS_BYTES_MAX = 32 * MIB;
/** An unordered request that has commands left at this cost must be ordered, so that it cannot block the event loop. */
const QUERY_COST_MAX = REQUEST_RESULTS_BYTES_MAX / BYTES_PER_COST;

/** The size of a result that is given although the reply is full, and of the fields of a reply around its results. */
const SMALL_RESULT_BYTES = 192;
const REPLY_FIELDS_BYTES = 128 * 1024;

function replyBytesLeft(usedBytes: number, commandsLeft: number): number {
  return FRAME_BYTES_MAX - REPLY_FIELDS_BYTES - usedBytes - SMALL_RESULT_BYTES * commandsLeft;
}

export interface OrderedReply extends Answer {
  readonly request: Request;
}

/** What execution needs of the cluster file. */
export interface Founding {
  readonly cluster: Digest;
  /** The clients with all rights; "open" means every client. */
  readonly clients: "open" | ReadonlySet<Digest>;
  /** The first view. A later one is in the replicated state. */
  readonly view: View;
  readonly maxClients: number;
}

export function foundingOf({ id, clients, view, maxClients }: Cluster): Founding {
  return { cluster: id, clients, view, maxClients };
}

export interface ExecutorOptions extends Founding {
  readonly crypto: Crypto;
  readonly stored: StoredState;
  /** The last instance that the stored state contains. */
  readonly applied: Position;
  readonly service: ServiceFactory;
  /** For the cache of values, and once more for a cache inside the service. */
  readonly cacheBytesMax?: number | undefined;
  /** Only for tests. They must be the same on every replica. */
  readonly limits?: (Partial<Omit<ClientTableLimits, "maxClients">> & { readonly record?: RecordLimits }) | undefined;
  /** Only for tests: the newest level that can be executed. */
  readonly levelNewest?: number;
}

/** The changes of whole instances up to `applied`, for one atomic, synced write. */
export interface Group {
  readonly changes: Changes;
  readonly applied: Position;
}

interface MutablePlace extends BatchPlace {
  index: number;
}

/** All commands of a batch share one object, so a service must not keep it. */
interface Context {
  readonly instance: number;
  readonly timestampMs: number;
  client: Digest;
  allRights: boolean;
  readPrefixes?: readonly string[];
  replyFull: boolean;
  replyBytesLeft: number;
}

/** A part of the state that is stored in a single entry, which can exist from `level` on. */
interface Single {
  readonly level: number;
  readonly part: { load(value: Uint8Array): void; writeChanges(state: ReplicatedState): void };
}

export class Executor {
  readonly #cluster: Digest;
  readonly #state: ReplicatedState;
  readonly #level: Level;
  readonly #clients: ClientTable;
  readonly #administration: Administration;
  readonly #grants: Grants;
  readonly #names: Names;
  readonly #record: StatementRecord;
  readonly #membership: Membership;
  readonly #service: Service;
  readonly #settings: Administered["settings"];
  readonly #singles: ReadonlyMap<string, Single>;
  #applied: Position;
  /** The last instance whose changes `takeGroup` has returned. */
  #takenInstance: number;
  #work: Map<Digest, number> | null = null;
  #queryCost = 0;
  #move: ReplicaId | null = null;

  /** @throws QuorateError LEVEL_UNKNOWN if the state has a level of a later release */
  constructor(options: ExecutorOptions) {
    this.#cluster = options.cluster;
    this.#state = new ReplicatedState(options.stored, options.cacheBytesMax);
    this.#level = new Level(options.stored, options.levelNewest ?? LEVEL_NEWEST);
    const { crypto, cluster } = options;
    this.#settings = {
      limit: new Setting(SETTINGS.limit, options.maxClients),
      history: new Setting(SETTINGS.history, DEFAULT_RETENTION, (retention) => this.#service.retain?.(retention)),
      encryption: new Setting<boolean>(SETTINGS.encryption, false),
    };
    const maxClients = () => this.maxClients;
    const level = () => this.#level.inForce;
    const limits = { ...CLIENT_TABLE_LIMITS, ...options.limits };
    this.#clients = new ClientTable({ crypto, limits, maxClients, level });
    this.#membership = new Membership(crypto, options.view);
    this.#names = new Names(this.#state);
    this.#record = new StatementRecord({ crypto, cluster, state: this.#state, limits: limits.record ?? RECORD_LIMITS });
    this.#administration = new Administration({
      crypto,
      cluster,
      administrators: () => administratorsOf(this.#membership.view),
      carryOut: (statement, place) => carryOut(administered, statement, place),
      level,
      record: this.#record,
    });
    this.#grants = new Grants({ crypto, clients: options.clients, maxClients });
    this.#service = options.service(new ServiceSpace(this.#state), level);
    this.#service.followLevel?.(level);
    const administered: Administered = {
      administration: this.#administration,
      record: this.#record,
      grants: this.#grants,
      names: this.#names,
      level: this.#level,
      membership: this.#membership,
      settings: this.#settings,
      keepsHistory: this.#service.retain !== undefined,
      revoked: (client, place) => this.#clients.forget(client, place),
      moveLeader: (leader) => {
        this.#move = leader;
      },
    };
    this.#singles = new Map<string, Single>([
      [ADMINISTRATION_KEY, { level: FOUNDING_LEVEL, part: this.#administration }],
      ...Object.values(this.#settings).map(
        (part) => [part.definition.entry, { level: part.definition.level, part }] as const,
      ),
      [VIEW_KEY, { level: FOUNDING_LEVEL, part: this.#membership }],
      [LEVEL_ENTRY, { level: FOUNDING_LEVEL, part: this.#level }],
    ]);
    this.#applied = options.applied;
    this.#takenInstance = options.applied.instance;
  }

  /** Before the entries of which the listener is to hear. False if the service does not tell of its changes. */
  listen(listener: ChangeListener): boolean {
    this.#service.listen?.(listener);
    return this.#service.listen !== undefined;
  }

  get savedIndex(): ServiceIndex | null {
    return this.#service.savedIndex ?? null;
  }

  /**
   * All entries must be loaded, in key order, before any other call, except those that `savedIndex` has restored.
   * @throws QuorateError STORAGE_DAMAGED when no group ever contained such an entry
   */
  load(key: string, value: Uint8Array): void {
    try {
      if (key.startsWith(SERVICE_SPACE)) this.#service.load(latin1Part(key, SERVICE_SPACE.length), value);
      else if (key.startsWith(GRANT_SPACE)) this.#grants.load(key, value);
      else if (this.#level.inForce >= STORE_LEVEL && isStoreEntry(key)) this.#loadNamed(key, value);
      else this.#loadOwn(key, value);
    } catch (cause) {
      if (!(cause instanceof Malformed)) throw cause;
      const message =
        "the stored state holds an entry that was never written; rebuild it from the journal or from peers";
      const detail = { store: "state", key: [...key].map((byte) => byte.charCodeAt(0)) };
      throw new QuorateError("STORAGE_DAMAGED", message, detail, cause);
    }
  }

  #loadOwn(key: string, value: Uint8Array): void {
    const level = this.#level.inForce;
    const single = this.#singles.get(key);
    if (single && level >= single.level) single.part.load(value);
    else if (level >= HARDENING_LEVEL && key.startsWith(RECORD_SPACE)) this.#record.load(key, value);
    else if (level >= HARDENING_LEVEL && key.startsWith(NAME_SPACE)) this.#names.load(key, value);
    else this.#clients.load(key, value);
  }

  #loadNamed(name: string, value: Uint8Array): void {
    if (!this.#service.loadNamed) throw new Malformed("STORED_KEY");
    this.#service.loadNamed(name, value);
  }

  /**
   * Whether the entries loaded so far show that this one was deleted and has reappeared (decision 050). It must not be
   * loaded.
   */
  isStray(key: string): boolean {
    if (key.startsWith(SERVICE_SPACE) || isStoreEntry(key)) return false;
    const stray = decoded(() => this.#clients.isStray(key));
    return stray === true;
  }

  get applied(): Position {
    return this.#applied;
  }

  /** By client, what its commands in the last batch cost beyond the cost of its requests. Null if nothing. */
  get work(): ReadonlyMap<Digest, number> | null {
    return this.#work;
  }

  /** The leader that administrators chose in the last batch, if any. It is no part of the state. */
  get move(): ReplicaId | null {
    return this.#move;
  }

  get revision(): number {
    return this.#service.revision ?? this.#applied.instance;
  }

  get view(): View {
    return this.#membership.view;
  }

  /** The level at which the next instance is executed. */
  get level(): number {
    return this.#level.inForce;
  }

  get levelNewest(): number {
    return this.#level.newest;
  }

  get clients(): number {
    return this.#clients.size;
  }

  get maxClients(): number {
    return this.#settings.limit.value;
  }

  get retention(): Retention {
    return this.#settings.history.value;
  }

  get clientsMustEncrypt(): boolean {
    return this.#settings.encryption.value;
  }

  get grants(): Grants {
    return this.#grants;
  }

  get names(): Pick<Names, "get" | "all" | "after"> {
    return this.#names;
  }

  get record(): Pick<StatementRecord, "first" | "next" | "positionOf" | "read"> {
    return this.#record;
  }

  get statements(): Pick<Administration, "number" | "floor" | "verdictOn"> {
    return this.#administration;
  }

  /** Whether the client has any rights at `atMs`, or at the time of the last batch if that is later. */
  permits(client: Digest, atMs = 0): boolean {
    return this.#grants.rightsOf(client, Math.max(atMs, this.#applied.timestampMs)) !== null;
  }

  /** Like `permits`, for the right to read the whole state. */
  permitsAll(client: Digest, atMs: number): boolean {
    const rights = this.#grants.rightsOf(client, Math.max(atMs, this.#applied.timestampMs));
    return rights !== null && mayReadAll(rights);
  }

  /**
   * Executes the next batch, and returns one answer per request, in order. `digest` is h(instance).
   * @throws QuorateError LEVEL_UNKNOWN, before anything is executed, if the batch raises the level to an unknown one
   */
  execute(batch: Batch, digest: Digest): OrderedReply[] {
    const { instance, timestampMs, requests, upgrade } = batch;
    if (upgrade !== undefined) this.#level.requireKnown(upgrade);
    assert(instance === this.#applied.instance + 1, "batches are executed in order, each once");
    assert(timestampMs >= this.#applied.timestampMs, "agreed time never goes back: the voters have checked it");
    this.#work = null;
    this.#move = null;
    this.#clients.beginBatch(timestampMs);
    const place: MutablePlace = { instance, timestampMs, index: 0, upgrades: upgrade !== undefined };
    const context: Context = {
      instance,
      timestampMs,
      client: "" as Digest,
      allRights: false,
      replyFull: false,
      replyBytesLeft: 0,
    };
    const replies: OrderedReply[] = [];
    let roomBytes = BATCH_RESULTS_BYTES_MAX;
    this.#beginBatch(batch);
    for (const request of requests) {
      if (reconfigures(request)) {
        replies.push({ request, ...this.#clients.answerOf(this.#membership.execute(batch, request), instance) });
        place.index += 1;
        continue;
      }
      const { status, instance: at, resultDigest, result } = this.#answer(request, place, context, roomBytes);
      if (result) roomBytes -= result.length;
      replies.push({ request, status, instance: at, resultDigest, result });
      place.index += 1;
    }
    this.#service.endBatch?.();
    this.#level.endBatch();
    this.#applied = { instance, digest, timestampMs };
    return replies;
  }

  /**
   * The answer to a request that need not be ordered: it was executed, cancelled or acknowledged, its session has
   * expired, or another request has used its sequence. Otherwise null. Changes nothing.
   */
  lookup(request: Request): OrderedReply | null {
    if (request.cluster !== this.#cluster) return null;
    const answer = this.#known(request);
    if (answer === null) return null;
    const { status, instance, resultDigest, result } = answer;
    return { request, status, instance, resultDigest, result };
  }

  /** A settled request need not be ordered, so a leader that leaves it out is not suspected. */
  settled(request: Request): boolean {
    return this.lookup(request) !== null || (request.kind !== "administer" && !this.permits(request.client));
  }

  #known(request: Request): Answer | null {
    const { instance } = this.#applied;
    if (request.kind === "ordered") return this.#clients.lookup(request, instance);
    const keeper = reconfigures(request) ? this.#membership : this.#administration;
    const result = keeper.lookup(request);
    return result && this.#clients.answerOf(result, instance);
  }

  /** At agreed time. Null if the client may not use the service at all. */
  rightsOf(client: Digest): Rights | null {
    const rights = this.#grants.rightsOf(client, this.#applied.timestampMs);
    return rights !== null && this.#maySpeak(rights) ? rights : null;
  }

  get history(): StoreHistory | null {
    return this.#service.history ?? null;
  }

  /**
   * Answers an unordered request from the last executed state. Null if the client may not use the service, or if the
   * request must be ordered: a command is no query, the results do not fit into one reply, or the work is too much.
   */
  query(request: Request): { readonly result: Uint8Array; readonly revision: number } | null {
    this.#queryCost = COMMAND_COST * uncountedCommands(request.commands);
    const rights = this.rightsOf(request.client);
    if (rights === null) return null;
    const results: Uint8Array[] = [];
    let bytes = 0;
    for (const command of request.commands) {
      if (bytes >= REQUEST_RESULTS_BYTES_MAX || this.#queryCost >= QUERY_COST_MAX) {
        this.#queryCost += bytes / BYTES_PER_COST;
        return null;
      }
      const refusal = this.#refusalFor(rights, command);
      const result = refusal ?? this.#state.reading(() => this.#service.query(command));
      if (refusal === null) this.#queryCost += this.#service.queryCost ?? 0;
      if (result === null) return null;
      if (results.length > 0 && result.length > replyBytesLeft(bytes, 1)) {
        this.#queryCost += (bytes + result.length) / BYTES_PER_COST;
        return null;
      }
      bytes += result.length;
      results.push(result);
    }
    return { result: encodeResults(results), revision: this.revision };
  }

  /** Of the last `query`, also if it gave no answer, in the unit of `REQUEST_COST`. */
  get queryCost(): number {
    return this.#queryCost;
  }

  /** Whether the administrators in force have signed the statement in this request. */
  proven(request: Request): boolean {
    const signed = this.#administration.statementIn(request);
    return signed !== null && this.#administration.proven(signed);
  }

  /**
   * Like `proven`, for a statement that comes directly from its signers. It also refuses weak signatures, which only
   * some versions of Node.js accept (protocol/crypto/ed25519.ts).
   */
  takes(request: Request): boolean {
    const signatures = this.#administration.statementIn(request)?.signatures ?? [];
    return signatures.every(({ key, signature }) => isAcceptable(key, signature)) && this.proven(request);
  }

  grows(request: Request, resource: Resource = "disk"): boolean {
    if (request.kind !== "ordered") return false;
    return request.commands.some((command) => this.#service.grows?.(command, resource) ?? true);
  }

  get wakeMs(): number | null {
    return this.#service.wakeMs ?? null;
  }

  /** Of the heap, roughly. A service that does not report its share counts as 0. */
  get heldBytes(): number {
    return (this.#service.heldBytes ?? 0) + this.#names.heldBytes + this.#record.heldBytes;
  }

  get space(): ServiceSpaceUse | null {
    return this.#service.space ?? null;
  }

  /** Null if nothing was executed since the last call. `changes` may be empty. */
  takeGroup(): Group | null {
    if (this.#takenInstance === this.#applied.instance) return null;
    this.#takenInstance = this.#applied.instance;
    this.#clients.writeChanges(this.#state);
    this.#grants.writeChanges(this.#state);
    for (const { part } of this.#singles.values()) part.writeChanges(this.#state);
    return { changes: this.#state.takeGroup(), applied: this.#applied };
  }

  /** One call for each group that is synced. Groups must be written in the order in which they were taken. */
  groupDurable(): void {
    this.#state.groupDurable();
  }

  /** The service sees neither RESOLVEs nor statements. */
  #beginBatch({ instance, timestampMs, elapsedMs, requests }: Batch): void {
    if (!this.#service.beginBatch) return;
    const ordered = requests.filter(({ kind }) => kind === "ordered");
    this.#service.beginBatch({ instance, timestampMs, elapsedMs, cluster: this.#cluster, requests: ordered });
  }

  #answer(request: Request, place: BatchPlace, context: Context, roomBytes: number): Answer {
    // Correct replicas vote for no batch with such a request. It still gets an answer, because a client's bytes must
    // never fail an assertion.
    if (request.cluster !== this.#cluster) return this.#clients.refusal("CLUSTER_MISMATCH", place.instance);
    if (request.kind === "unordered") return this.#clients.refusal("INVALID_ARGUMENT", place.instance);
    if (request.kind === "administer") {
      return this.#clients.answerOf(this.#administration.execute(request, place), place.instance);
    }
    const rights = this.#grants.rightsOf(request.client, place.timestampMs);
    if (rights === null || !this.#maySpeak(rights)) return this.#strangersAnswer(request, place.instance);
    if (request.kind === "resolve") return this.#clients.resolve(request, place);
    const judgement = this.#clients.judge(request, place);
    if (!judgement.execute) return judgement.answer;
    context.client = request.client;
    context.allRights = rights === ALL_RIGHTS || mayDoAll(rights);
    context.readPrefixes = rights.read;
    const result = this.#executeCommands(request, rights, context, Math.min(roomBytes, REQUEST_RESULTS_BYTES_MAX));
    return this.#clients.record(judgement.session, request, place, result);
  }

  /**
   * A sender without rights opens no session and uses no sequence. It still gets the result of a request that was
   * executed before.
   */
  #strangersAnswer(request: Request, instance: number): Answer {
    const known = request.kind === "ordered" ? this.#clients.lookup(request, instance) : null;
    return known ?? this.#clients.refusal("NOT_PERMITTED", instance);
  }

  #maySpeak(rights: Rights): boolean {
    return this.#service.accessRules !== undefined || mayDoAll(rights);
  }

  #refusalFor(rights: Rights, command: Uint8Array): Uint8Array | null {
    const rules = this.#service.accessRules;
    if (rights === ALL_RIGHTS || rules === undefined) return null;
    const access = rules.access(command);
    return access === null || permits(rights, access) ? null : rules.notPermitted;
  }

  #executeCommands(request: Request, rights: Rights, context: Context, roomBytes: number): Uint8Array {
    const results: Uint8Array[] = [];
    let left = roomBytes;
    let cost = COMMAND_COST * uncountedCommands(request.commands);
    for (const command of request.commands) {
      context.replyFull = left <= 0;
      context.replyBytesLeft = replyBytesLeft(roomBytes - left, request.commands.length - results.length);
      const forbidden = this.#refusalFor(rights, command);
      const result = forbidden ?? this.#service.execute(command, context);
      if (forbidden === null) cost += this.#service.executionCost ?? 0;
      left -= result.length;
      results.push(result);
    }
    if (cost > 0) {
      this.#work ??= new Map();
      this.#work.set(request.client, (this.#work.get(request.client) ?? 0) + cost);
    }
    return encodeResults(results);
  }
}
