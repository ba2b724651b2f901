/**
 * Executes decided batches deterministically (protocol section 3 and section 4 step 5). For each request of a batch, the client
 * table decides whether it must be executed. The service executes it at most once. Every request gets an answer. The same history gives the
 * same state, byte for byte, on every replica and after every restart, no matter how the instances were divided into groups.
 */

import { type Digest, latin1Part } from "../../protocol/base/bytes.ts";
import {
  assert,
  assertNever,
  decoded,
  InvariantViolation,
  Malformed,
  QuorateError,
} from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY, LEVEL_NEWEST, STORE_LEVEL } from "../../protocol/base/levels.ts";
import { BYTES_PER_COST, COMMAND_COST, FRAME_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { isAcceptable } from "../../protocol/crypto/ed25519.ts";
import type { Cluster } from "../../protocol/membership/cluster.ts";
import {
  type AdministrationResult,
  administrationRefused,
  administratorsOf,
  decodeUpgrade,
  reconfigures,
  type Statement,
} from "../../protocol/ordering/administration.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import { uncountedCommands } from "../../protocol/ordering/command-count.ts";
import { ALL_RIGHTS, type Rights } from "../../protocol/ordering/grants.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { DEFAULT_RETENTION, type Retention } from "../../protocol/ordering/settings.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { encodeResults } from "../../protocol/store/commands.ts";
import { ADMINISTRATION_KEY, Administration } from "./administration.ts";
import type { Answer, BatchPlace } from "./client-records.ts";
import { CLIENT_TABLE_LIMITS, ClientTable, type ClientTableLimits } from "./client-table.ts";
import type { Resource, Service, ServiceFactory, ServiceSpaceUse, StoredState } from "./contract.ts";
import { Grants, mayDoAll, mayReadAll, permits } from "./grants.ts";
import { Level } from "./level.ts";
import { Membership, VIEW_KEY } from "./membership.ts";
import { SETTINGS, Setting } from "./settings.ts";
import { type Changes, GRANT_SPACE, isStoreEntry, ReplicatedState, SERVICE_SPACE, ServiceSpace } from "./state.ts";
import type { StoreHistory } from "./store/contract.ts";

const MIB = 1024 * 1024;
/**
 * When the results of one request have this many bytes together, the service must refuse further commands with large results. So the reply
 * exceeds this size by at most one large result, and fits into one frame.
 */
const REQUEST_RESULTS_BYTES_MAX = 4 * MIB;
/**
 * When the results of one batch have this many bytes together, the service must refuse further commands with large results. The reason: the
 * replica computes and hashes all results of a batch in one turn of the event loop, and does nothing else during that time.
 */
export const BATCH_RESULTS_BYTES_MAX = 32 * MIB;
/**
 * If the first commands of an unordered request have caused work of this cost and more commands follow, the whole request must be ordered.
 * So one request cannot keep the event loop busy for long.
 */
const QUERY_COST_MAX = REQUEST_RESULTS_BYTES_MAX / BYTES_PER_COST;

/** The size of a result that is given although the reply is full, and of the fields of a reply around its results. */
const SMALL_RESULT_BYTES = 192;
const REPLY_FIELDS_BYTES = 128 * 1024;

function replyBytesLeft(usedBytes: number, commandsLeft: number): number {
  return FRAME_BYTES_MAX - REPLY_FIELDS_BYTES - usedBytes - SMALL_RESULT_BYTES * commandsLeft;
}

/** The answer to one ordered request. */
export interface OrderedReply extends Answer {
  readonly request: Request;
}

/** The part of the cluster file that execution needs. It describes the cluster at its founding. */
export interface Founding {
  readonly cluster: Digest;
  /** The ids of the clients with all rights, or "open" if every client has all rights. */
  readonly clients: "open" | ReadonlySet<Digest>;
  /** The first view, with the first administrators. The view in force is often a later view, which is part of the replicated state. */
  readonly view: View;
  readonly maxClients: number;
}

export function foundingOf({ id, clients, view, maxClients }: Cluster): Founding {
  return { cluster: id, clients, view, maxClients };
}

export interface ExecutorOptions extends Founding {
  readonly crypto: Crypto;
  readonly stored: StoredState;
  /** The last instance whose changes the stored state contains, with its digest and time. */
  readonly applied: Position;
  readonly service: ServiceFactory;
  /** The greatest size of the cache of values. A cache inside the service is allowed to have the same size. */
  readonly cacheBytesMax?: number | undefined;
  /** Limits that must be the same on every replica. The defaults are those of the protocol. Only tests set other values. */
  readonly limits?: Partial<Omit<ClientTableLimits, "maxClients">> | undefined;
  /** The newest level that this replica can execute. The default is the newest level of this release. Only tests set another level. */
  readonly levelNewest?: number;
}

/**
 * The changes of one or more whole instances, which are written to disk together in one atomic, synced write. `applied` contains the last
 * of these instances, with its history digest and its time.
 */
export interface Group {
  readonly changes: Changes;
  readonly applied: Position;
}

interface MutablePlace extends BatchPlace {
  index: number;
}

/**
 * The data that the service gets with each command. All commands of a batch can share one object, because a service must not keep this
 * object after the call.
 */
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
  readonly #membership: Membership;
  readonly #service: Service;
  readonly #settings: {
    readonly limit: Setting<number>;
    readonly history: Setting<Retention>;
    readonly encryption: Setting<boolean>;
  };
  /** By the name of their entry. */
  readonly #singles: ReadonlyMap<string, Single>;
  #applied: Position;
  /** The last instance whose changes `takeGroup` has returned. */
  #takenInstance: number;
  #work: Map<Digest, number> | null = null;
  #queryCost = 0;

  /** @throws QuorateError LEVEL_UNKNOWN if a later release wrote the state, with a level that this release does not know */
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
    this.#administration = new Administration({
      crypto,
      cluster,
      administrators: () => administratorsOf(this.#membership.view),
      carryOut: (statement, place) => this.#carryOut(statement, place),
      level,
    });
    this.#grants = new Grants({ crypto, clients: options.clients, maxClients, level });
    this.#service = options.service(new ServiceSpace(this.#state), level);
    this.#service.followLevel?.(level);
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

  /**
   * Loads one stored entry. The caller must load all entries, in key order, before it calls anything else.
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
    const single = this.#singles.get(key);
    if (single && this.#level.inForce >= single.level) single.part.load(value);
    else this.#clients.load(key, value);
  }

  #loadNamed(name: string, value: Uint8Array): void {
    if (!this.#service.loadNamed) throw new Malformed("STORED_KEY");
    this.#service.loadNamed(name, value);
  }

  /**
   * Returns true if this stored entry was deleted earlier and has reappeared on the disk (decision 050). The caller must not load
   * such an entry. This function compares the entry with the entries that were loaded before it.
   */
  isStray(key: string): boolean {
    if (key.startsWith(SERVICE_SPACE) || isStoreEntry(key)) return false;
    const stray = decoded(() => this.#clients.isStray(key));
    return stray === true;
  }

  /** The last executed instance, its history digest, and the time of its batch. */
  get applied(): Position {
    return this.#applied;
  }

  /** For each client, the cost of the work that its commands in the last batch caused beyond the cost of its requests. Null if there was none. */
  get work(): ReadonlyMap<Digest, number> | null {
    return this.#work;
  }

  get revision(): number {
    return this.#service.revision ?? this.#applied.instance;
  }

  /** The view in force after the last executed instance. */
  get view(): View {
    return this.#membership.view;
  }

  /** The level at which the next instance is executed. */
  get level(): number {
    return this.#level.inForce;
  }

  /** The newest level that this replica can execute. */
  get levelNewest(): number {
    return this.#level.newest;
  }

  /** Number of clients in the replicated client table. */
  get clients(): number {
    return this.#clients.size;
  }

  /** The greatest allowed number of clients. */
  get maxClients(): number {
    return this.#settings.limit.value;
  }

  /** True if administrators have decided that clients must encrypt their connections. */
  get clientsMustEncrypt(): boolean {
    return this.#settings.encryption.value;
  }

  /** The clients and their rights after the last executed instance. */
  get grants(): Grants {
    return this.#grants;
  }

  /**
   * Returns true if this client has any rights. Rights can expire, so they are checked at the time `atMs`, or at agreed time if that is
   * later. *Agreed time* is the time of the last executed batch.
   */
  permits(client: Digest, atMs = 0): boolean {
    return this.#grants.rightsOf(client, Math.max(atMs, this.#applied.timestampMs)) !== null;
  }

  /**
   * Returns true if this client may read the whole state. Rights can expire, so they are checked at the time `atMs`, or at agreed time if
   * that is later.
   */
  permitsAll(client: Digest, atMs: number): boolean {
    const rights = this.#grants.rightsOf(client, Math.max(atMs, this.#applied.timestampMs));
    return rights !== null && mayReadAll(rights);
  }

  /**
   * Executes the next decided batch. Returns one answer per request, in order. `digest` is h(instance).
   * @throws QuorateError LEVEL_UNKNOWN if the batch raises the level to one that this release does not know. In this case, nothing of the
   * batch is executed.
   */
  execute(batch: Batch, digest: Digest): OrderedReply[] {
    const { instance, timestampMs, requests, upgrade } = batch;
    if (upgrade !== undefined) this.#level.requireKnown(upgrade);
    assert(instance === this.#applied.instance + 1, "batches are executed in order, each once");
    assert(timestampMs >= this.#applied.timestampMs, "agreed time never goes back: the voters have checked it");
    this.#work = null;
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
   * Returns the answer to a request that does not need to be ordered: it was executed or cancelled before, its client does not need the
   * reply any more, its session has expired, or its sequence was used for another request. Returns null if the request must be ordered.
   * Changes nothing. The intake calls this function.
   */
  lookup(request: Request): OrderedReply | null {
    if (request.cluster !== this.#cluster) return null;
    const answer = this.#known(request);
    if (answer === null) return null;
    const { status, instance, resultDigest, result } = answer;
    return { request, status, instance, resultDigest, result };
  }

  /**
   * Returns true if the request does not need to be ordered any more. If so, the replica does not suspect a leader that leaves this request
   * out.
   */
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

  /** Returns the rights of a client at agreed time, or null if the client may not use the service at all. */
  rightsOf(client: Digest): Rights | null {
    const rights = this.#grants.rightsOf(client, this.#applied.timestampMs);
    return rights !== null && this.#maySpeak(rights) ? rights : null;
  }

  /** The changes that clients may watch, or null when there are none. */
  get history(): StoreHistory | null {
    return this.#service.history ?? null;
  }

  /**
   * Answers all commands of an unordered request from the last executed state. Returns null if the client may not use the service. Also
   * returns null if the request must be ordered instead, because a command is not a query, the results do not fit into one reply, or the
   * commands cause too much work.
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
      const result = refusal ?? this.#service.query(command);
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

  /** The cost of the work of the last `query`, also if it gave no answer, in the unit of `REQUEST_COST`. */
  get queryCost(): number {
    return this.#queryCost;
  }

  /** Returns true if the administrators in force have signed the statement in this `administer` request. */
  proven(request: Request): boolean {
    const signed = this.#administration.statementIn(request);
    return signed !== null && this.#administration.proven(signed);
  }

  /**
   * Like `proven`, but stricter: it also refuses weak signatures that only some versions of Node.js accept (protocol/crypto/ed25519.ts).
   * This check is for a statement that comes directly from the administrators who signed it.
   */
  takes(request: Request): boolean {
    const signatures = this.#administration.statementIn(request)?.signatures ?? [];
    return signatures.every(({ key, signature }) => isAcceptable(key, signature)) && this.proven(request);
  }

  /** Returns true if at least one command of this request would use more of the resource. */
  grows(request: Request, resource: Resource = "disk"): boolean {
    if (request.kind !== "ordered") return false;
    return request.commands.some((command) => this.#service.grows?.(command, resource) ?? true);
  }

  /** The agreed time at which the service wants the next batch, or null. */
  get wakeMs(): number | null {
    return this.#service.wakeMs ?? null;
  }

  /** About how many bytes the service keeps in the heap, or 0 if the service does not report this. */
  get heldBytes(): number {
    return this.#service.heldBytes ?? 0;
  }

  get space(): ServiceSpaceUse | null {
    return this.#service.space ?? null;
  }

  /** Returns all changes since the previous call, as one group, or null if nothing was executed since then. `changes` may be empty. */
  takeGroup(): Group | null {
    if (this.#takenInstance === this.#applied.instance) return null;
    this.#takenInstance = this.#applied.instance;
    this.#clients.writeChanges(this.#state);
    this.#grants.writeChanges(this.#state);
    for (const { part } of this.#singles.values()) part.writeChanges(this.#state);
    return { changes: this.#state.takeGroup(), applied: this.#applied };
  }

  /** Call this each time a group has been written to disk. The groups must be written in the order in which they were taken. */
  groupDurable(): void {
    this.#state.groupDurable();
  }

  /** Passes the batch to the service, but leaves out the requests that the service does not execute: RESOLVEs and statements. */
  #beginBatch({ instance, timestampMs, elapsedMs, requests }: Batch): void {
    if (!this.#service.beginBatch) return;
    const ordered = requests.filter(({ kind }) => kind === "ordered");
    this.#service.beginBatch({ instance, timestampMs, elapsedMs, cluster: this.#cluster, requests: ordered });
  }

  #answer(request: Request, place: BatchPlace, context: Context, roomBytes: number): Answer {
    // Correct replicas vote for no batch that contains a request for another cluster or an unordered request. If such a request is decided
    // nevertheless, it gets an answer, because bytes from a client must never make an assertion fail.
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
   * Returns the answer to a request whose sender has no rights. No session is opened and no sequence is used for it. If the request was
   * executed while the sender still had rights, the answer is the result of that execution.
   */
  #strangersAnswer(request: Request, instance: number): Answer {
    const known = request.kind === "ordered" ? this.#clients.lookup(request, instance) : null;
    return known ?? this.#clients.refusal("NOT_PERMITTED", instance);
  }

  /**
   * Returns true if a client with these rights may use the service. If the service does not say which keys a command reads and writes, only
   * clients with all rights may use it.
   */
  #maySpeak(rights: Rights): boolean {
    return this.#service.accessRules !== undefined || mayDoAll(rights);
  }

  /** Returns the result "not permitted" if the client has no right to execute this command, otherwise null. */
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

  #carryOut({ type, body }: Statement, place: BatchPlace): AdministrationResult {
    const { timestampMs: nowMs } = place;
    switch (type) {
      case "reconfigure":
        throw new InvariantViolation("a RECONFIGURE is executed by the membership");
      case "grant":
        return this.#grants.grant(body, nowMs);
      case "revoke": {
        const { result, client } = this.#grants.revoke(body);
        if (client !== null) this.#clients.forget(client, place);
        return result;
      }
      case "limit":
      case "history":
      case "encryption":
        if (type === "history" && !this.#service.retain)
          return administrationRefused("REFUSED", "this service keeps no history");
        return this.#settings[type].change(body, this.#level.inForce);
      case "list":
        return this.#grants.list(body, { nowMs, number: this.#administration.number });
      case "invite":
        return administrationRefused(
          "INVALID_ARGUMENT",
          "an invitation is not ordered: members take it at their admin ports",
        );
      case "upgrade":
        return this.#level.raise(decodeUpgrade(body));
      default:
        return assertNever(type);
    }
  }
}
