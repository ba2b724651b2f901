/**
 * Executes decided batches (protocol section 3 and section 4 step 5). Every request gets an answer, and is executed at
 * most once, as the client table decides. The same history gives the same state, byte for byte, on every replica and
 * after every restart, however the instances were divided into groups.
 */

import { type Digest, latin1Part, utf8 } from "../../protocol/base/bytes.ts";
import { assert, decoded, Malformed, QuorateError } from "../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, LEVEL_ENTRY, LEVEL_NEWEST, SINCE } from "../../protocol/base/levels.ts";
import { BYTES_PER_COST, LARGE_RESULT_BYTES } from "../../protocol/base/limits.ts";
import type { Position } from "../../protocol/base/position.ts";
import type { Crypto } from "../../protocol/crypto/contract.ts";
import { isAcceptable } from "../../protocol/crypto/ed25519.ts";
import { RECORD_LIMITS } from "../../protocol/governance/record.ts";
import {
  administratorsOf,
  encodeAdministrationResult,
  reconfigures,
  statementDigest,
} from "../../protocol/ordering/administration.ts";
import type { Batch } from "../../protocol/ordering/batch.ts";
import type { Rights } from "../../protocol/ordering/grants.ts";
import type { Request } from "../../protocol/ordering/request.ts";
import { DEFAULT_RETENTION, type Retention } from "../../protocol/ordering/settings.ts";
import { LOW_DISK, spaceReportIn } from "../../protocol/ordering/space-report.ts";
import type { ReplicaId, View } from "../../protocol/ordering/view.ts";
import type { StoreResultOf } from "../../protocol/store/store-commands.ts";
import { ADMINISTRATION_KEY, Administration, statementOf } from "./administration.ts";
import { Charges } from "./charges.ts";
import type { Answer, BatchPlace } from "./client-records.ts";
import { CLIENT_TABLE_LIMITS, ClientTable } from "./client-table.ts";
import { CommandRunner, type Context } from "./command-runner.ts";
import type { Resource, Service } from "./contract.ts";
import type { ExecutorOptions } from "./executor-options.ts";
import { Grants, mayDoAll, mayReadAll } from "./grants.ts";
import { executeJointWrite, NO_JOINT_WRITES } from "./joint-writes.ts";
import { Level } from "./level.ts";
import { Membership, VIEW_KEY } from "./membership.ts";
import { Names } from "./names.ts";
import { Parties } from "./parties.ts";
import type { RulesReport, SharedStore } from "./party-contract.ts";
import { StatementRecord } from "./record.ts";
import { ResultRoom } from "./result-room.ts";
import { SETTINGS, Setting } from "./settings.ts";
import { SPACE_KEY, type SpaceRefusal, SpaceReports } from "./space-reports.ts";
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
import type { ServiceSpaceUse } from "./store-extension.ts";

/** The pause charged for each report of free space, which limits a faulty member to ten a second. */
const REPORT_PAUSE_MS = 100;
/** The rate at which a client's requests may add to the log while the cluster is low on disk: 1 MB/s. */
const LOW_DISK_BYTES_PER_MS = 1_000;

const NO_PREFIXES: readonly string[] = [];
const REPORTED = new Uint8Array(encodeAdministrationResult({ type: "executed" }));

export type Refusal = SpaceRefusal | "NOT_PERMITTED";

export interface OrderedReply extends Answer {
  readonly request: Request;
}

/** The changes of whole instances up to `applied`, for one atomic, synced write. */
export interface Group {
  readonly changes: Changes;
  readonly applied: Position;
}

interface MutablePlace extends BatchPlace {
  index: number;
}

/** A part of the state that is stored in a single entry, which can exist from `level` on. */
interface Single {
  readonly level: number;
  readonly part: { load(value: Uint8Array): void; writeChanges(state: ReplicatedState): void };
}

export class Executor {
  readonly #crypto: Crypto;
  readonly #cluster: Digest;
  readonly #state: ReplicatedState;
  readonly #level: Level;
  readonly #clients: ClientTable;
  readonly #administration: Administration;
  readonly #grants: Grants;
  readonly #names: Names;
  readonly #parties: Parties;
  place: BatchPlace | null = null;
  readonly #shared: SharedStore | null;
  readonly #record: StatementRecord;
  readonly #membership: Membership;
  readonly #space: SpaceReports;
  readonly #service: Service;
  readonly #commands: CommandRunner;
  readonly #charges = new Charges();
  readonly #settings: Administered["settings"];
  readonly #singles: ReadonlyMap<string, Single>;
  #applied: Position;
  /** The last instance whose changes `takeGroup` has returned. */
  #takenInstance: number;
  #revoked: Digest[] = [];
  readonly #unreleased: Digest[] = [];
  #move: ReplicaId | null = null;

  /** @throws QuorateError LEVEL_UNKNOWN if the state has a level of a later release */
  constructor(options: ExecutorOptions) {
    this.#crypto = options.crypto;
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
    this.#names = new Names(this.#state, (key) => this.#shared?.renamed(key));
    this.#record = new StatementRecord({ crypto, cluster, state: this.#state, limits: limits.record ?? RECORD_LIMITS });
    this.#administration = new Administration({
      crypto,
      cluster,
      administrators: () => administratorsOf(this.#membership.view),
      carryOut: (statement, place) => carryOut(administered, statement, place),
      level,
      record: this.#record,
    });
    const rightsInForce = (client: Digest) => this.#parties.rightsOf(client, 0);
    this.#grants = new Grants({ crypto, clients: options.clients, maxClients, rightsInForce });
    const revoked = (client: Digest): void => void this.#unreleased.push(client);
    this.#parties = new Parties({
      crypto,
      grants: this.#grants,
      names: this.#names,
      view: () => this.view,
      level,
      maxClients,
      sharedPrefixes: () => this.#shared?.sharedPrefixes ?? NO_PREFIXES,
      revoked,
    });
    this.#service = options.service(new ServiceSpace(this.#state), level);
    this.#service.followLevel?.(level);
    this.#shared = this.#service.joinParties?.(this.#parties) ?? null;
    this.#commands = new CommandRunner({ service: this.#service, state: this.#state, charges: this.#charges, level });
    this.#space = new SpaceReports({ crypto, level, view: () => this.view, grows: this.grows.bind(this) });
    const administered: Administered = {
      administration: this.#administration,
      record: this.#record,
      grants: this.#grants,
      names: this.#names,
      level: this.#level,
      membership: this.#membership,
      settings: this.#settings,
      keepsHistory: this.#service.retain !== undefined,
      revoked,
      apply: (body, place) =>
        this.#shared?.takesJointWrites ? executeJointWrite(this.#service, body, place, this.level) : NO_JOINT_WRITES,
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
      [SPACE_KEY, { level: SINCE.spaceReports, part: this.#space }],
      [LEVEL_ENTRY, { level: FOUNDING_LEVEL, part: this.#level }],
    ]);
    this.#applied = options.applied;
    this.#takenInstance = options.applied.instance;
  }

  /** Call this before `load`. Returns false if the service does not report its changes. */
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
      else if (this.#level.inForce >= SINCE.store && isStoreEntry(key)) this.#loadNamed(key, value);
      else this.#loadOwn(key, value);
    } catch (cause) {
      if (!(cause instanceof Malformed)) throw cause;
      const message = "the stored state contains an invalid entry; rebuild it from the journal or from peers";
      const detail = { store: "state", key: [...key].map((byte) => byte.charCodeAt(0)) };
      throw new QuorateError("STORAGE_DAMAGED", message, detail, cause);
    }
  }

  #loadOwn(key: string, value: Uint8Array): void {
    const level = this.#level.inForce;
    const single = this.#singles.get(key);
    if (single && level >= single.level) single.part.load(value);
    else if (level >= SINCE.statementRecord && key.startsWith(RECORD_SPACE)) this.#record.load(key, value);
    else if (level >= SINCE.names && key.startsWith(NAME_SPACE)) this.#names.load(key, value);
    else this.#clients.load(key, value);
  }

  #loadNamed(name: string, value: Uint8Array): void {
    if (!this.#service.loadNamed) throw new Malformed("STORED_KEY");
    this.#service.loadNamed(name, value);
  }

  /** Whether this entry was deleted and has reappeared, judging by the entries loaded so far (decision 050). Do not load such an entry. */
  isStray(key: string): boolean {
    if (key.startsWith(SERVICE_SPACE) || isStoreEntry(key)) return false;
    const stray = decoded(() => this.#clients.isStray(key));
    return stray === true;
  }

  get applied(): Position {
    return this.#applied;
  }

  /** The last batch's extra cost per client, beyond the cost of its requests. Null if there is none. */
  get work(): ReadonlyMap<Digest, number> | null {
    return this.#charges.work;
  }

  get pausesMs(): ReadonlyMap<Digest, number> | null {
    return this.#charges.pausesMs;
  }

  /** The clients that the last batch revoked, from level 7 on. */
  get revoked(): readonly Digest[] {
    return this.#revoked;
  }

  get spaceReports(): Pick<SpaceReports, "of" | "isShort"> {
    return this.#space;
  }

  /** The leader that administrators chose in the last batch, if any. It is not part of the state. */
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

  get hasServedClients(): boolean {
    return this.#clients.isUsed;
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

  /** The client that is charged for this client's usage: its parent, or itself. */
  accountOf(client: Digest): Digest {
    return this.#parties.accountOf(client);
  }

  /** The rules, the quotas and what each party uses. Null for a service without rules. */
  get rules(): RulesReport | null {
    return this.#shared?.report() ?? null;
  }

  get successors(): StoreResultOf<"succession">["successors"] {
    return this.#shared?.succession?.().successors ?? [];
  }

  get parties(): Pick<Parties, "parties" | "isManaged" | "managedBy" | "managesClients" | "hasExpired"> {
    return this.#parties;
  }

  nameOf(client: Digest): string | null {
    return this.#names.get(client);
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
    return this.#parties.rightsOf(client, Math.max(atMs, this.#applied.timestampMs)) !== null;
  }

  /** Whether the client may read the whole state; `atMs` is as in `permits`. */
  permitsAll(client: Digest, atMs: number): boolean {
    const rights = this.#parties.rightsOf(client, Math.max(atMs, this.#applied.timestampMs));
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
    this.#charges.beginBatch();
    this.#revoked = [];
    this.#move = null;
    this.#clients.beginBatch(timestampMs);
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
    const room = new ResultRoom(this.level, (client) => this.accountOf(client));
    this.#beginBatch(batch);
    for (const request of requests) {
      if (reconfigures(request)) {
        replies.push({ request, ...this.#clients.answerOf(this.#membership.execute(batch, request), instance) });
        place.index += 1;
        continue;
      }
      const { status, instance: at, resultDigest, result } = this.#answer(request, place, context, room);
      if (this.#unreleased.length > 0) this.#release(this.#unreleased.splice(0), place);
      if (result) room.add(result.length);
      replies.push({ request, status, instance: at, resultDigest, result });
      place.index += 1;
    }
    for (const reply of replies) if (reply.request.kind !== "ordered") this.#chargeRepeatable(reply);
    if (this.#shared) {
      const { quotaOf = () => null } = this.#shared;
      const keysOf = (party: string): string[] => this.#names.keysOf(party);
      this.#clients.endBatch({ parties: this.#parties.parties, quotaOf, keysOf }, timestampMs);
    }
    this.#service.endBatch?.();
    this.#level.endBatch();
    this.#applied = { instance, digest, timestampMs };
    return replies;
  }

  /**
   * The answer to a request that need not be ordered: it was executed, cancelled or acknowledged, its session has expired, or its sequence
   * number is used. Otherwise null. Read-only.
   */
  lookup(request: Request): OrderedReply | null {
    if (request.cluster !== this.#cluster) return null;
    const answer = this.#known(request);
    if (answer === null) return null;
    const { status, instance, resultDigest, result } = answer;
    return { request, status, instance, resultDigest, result };
  }

  /** Whether the request no longer needs ordering, so that a leader that omits it is not suspected. */
  settled(request: Request): boolean {
    if (this.lookup(request) !== null || this.#clients.endsClosedSession(request)) return true;
    if (request.kind === "administer") return spaceReportIn(request) !== null && !this.#space.isNext(request);
    return !this.permits(request.client) || this.refusal(request) !== null;
  }

  /** Why execution would now refuse the whole request. Always null below level 7. */
  refusal(request: Request): Refusal | null {
    if (this.level < SINCE.requestRefusals || request.kind === "administer") return null;
    const rights = this.rightsOf(request.client);
    return rights === null ? "NOT_PERMITTED" : this.#refusalWith(rights, request);
  }

  #refusalWith(rights: Rights, request: Request): Refusal | null {
    if (this.level < SINCE.requestRefusals || request.kind !== "ordered") return null;
    return this.#commands.isForbidden(request, rights) ? "NOT_PERMITTED" : this.#space.refusal(request);
  }

  /** Whether this statement, or this RESOLVE with a large result, was executed recently. */
  isRepetition(request: Request): boolean {
    return request.kind !== "ordered" && this.#charges.wasCharged(this.#repeatableId(request));
  }

  #known(request: Request): Answer | null {
    const { instance, timestampMs } = this.#applied;
    if (request.kind === "ordered") return this.#clients.lookup(request, instance);
    if (request.kind === "resolve") return this.#clients.lookupResolution(request, instance);
    const result = reconfigures(request)
      ? (this.#membership.lookup(request) ??
        (this.level >= SINCE.replayLookups ? this.#membership.obsolete(request, timestampMs) : null))
      : this.#administration.lookup(request, timestampMs);
    return result && this.#clients.answerOf(result, instance);
  }

  /** The client's rights at agreed time. Null if it may not use the service at all. */
  rightsOf(client: Digest): Rights | null {
    const rights = this.#parties.rightsOf(client, this.#applied.timestampMs);
    return rights !== null && this.#maySpeak(rights) ? rights : null;
  }

  get history(): StoreHistory | null {
    return this.#service.history ?? null;
  }

  /**
   * Answers an unordered request from the last executed state. Null if the client may not use the service, or if the
   * request must be ordered: a command is not a query, the results do not fit into one reply, or the cost is too high.
   */
  query(request: Request): { readonly result: Uint8Array; readonly revision: number } | null {
    const result = this.#commands.query(request, this.rightsOf(request.client));
    return result && { result, revision: this.revision };
  }

  /** The cost of the last `query`, even an unanswered one, in `REQUEST_COST` units. */
  get queryCost(): number {
    return this.#commands.queryCost;
  }

  /** Whether the request is a statement signed by the current administrators, or a member's report of its free space. */
  proven(request: Request): boolean {
    if (this.#space.senderOf(request) !== null) return true;
    const signed = this.#administration.statementIn(request);
    return signed !== null && this.#administration.proven(signed);
  }

  /**
   * Like `proven`, for a statement received directly from its signers. Also rejects weak signatures, which only some Node.js versions
   * accept (protocol/crypto/ed25519.ts).
   */
  takes(request: Request): boolean {
    const signatures = this.#administration.statementIn(request)?.signatures;
    if (!signatures) return false;
    return signatures.every(({ key, signature }) => isAcceptable(key, signature)) && this.proven(request);
  }

  grows(request: Request, resource: Resource = "disk"): boolean {
    if (request.kind !== "ordered") return false;
    return request.commands.some((command) => this.#service.grows?.(command, resource) ?? true);
  }

  get wakeMs(): number | null {
    return this.#service.wakeMs ?? null;
  }

  /** Approximate heap usage. A service that does not report its usage counts as 0. */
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

  /** Call once per synced group. Groups must be written in the order in which they were taken. */
  groupDurable(): void {
    this.#state.groupDurable();
  }

  /** The service sees neither RESOLVEs nor statements. */
  #beginBatch({ instance, timestampMs, elapsedMs, requests }: Batch): void {
    if (!this.#service.beginBatch) return;
    const ordered = requests.filter(({ kind }) => kind === "ordered");
    this.#service.beginBatch({ instance, timestampMs, elapsedMs, cluster: this.#cluster, requests: ordered });
  }

  #answer(request: Request, place: BatchPlace, context: Context, room: ResultRoom): Answer {
    // Correct replicas never vote for such a request, but it gets an answer because client input must never fail an assertion.
    if (request.cluster !== this.#cluster) return this.#clients.refusal("CLUSTER_MISMATCH", place.instance);
    if (request.kind === "unordered") return this.#clients.refusal("INVALID_ARGUMENT", place.instance);
    if (request.kind === "administer") return this.#clients.answerOf(this.#administer(request, place), place.instance);
    const rights = this.#parties.rightsOf(request.client, place.timestampMs);
    if (rights === null || !this.#maySpeak(rights)) return this.#refuse(request, "NOT_PERMITTED", place.instance);
    if (request.kind === "resolve") return this.#clients.resolve(request, place, room.bytesForResolve);
    const refusal = this.#refusalWith(rights, request);
    if (refusal !== null) return this.#refuse(request, refusal, place.instance);
    const judgement = this.#clients.judge(request, place);
    if (!judgement.execute) return judgement.answer;
    if (this.#space.isShort(LOW_DISK))
      this.#charges.pause(request.client, request.bytes.length / LOW_DISK_BYTES_PER_MS);
    const result = this.#commands.execute(request, rights, context, room.bytesFor(request.client));
    room.charge(request.client, result.length);
    return this.#clients.record(judgement.session, request, place, result);
  }

  #administer(request: Request, place: BatchPlace): Uint8Array {
    if (this.#space.isNext(request)) {
      this.#space.execute(request);
      this.#charges.pause(request.client, REPORT_PAUSE_MS);
      return REPORTED;
    }
    return this.#administration.execute(request, place);
  }

  /**
   * Cleans up after revoked clients. Runs after the request, because a client may revoke itself. Clients that they added keep their
   * sessions, since they may be added again.
   */
  #release(clients: readonly Digest[], place: BatchPlace): void {
    for (const client of clients) this.#clients.forget(client, place);
    if (this.level < SINCE.revocationEndsLeases) return;
    const ended = new Set([...clients, ...clients.flatMap((client) => this.#parties.childrenOf(client))]);
    for (const client of ended) this.#revoked.push(client);
    this.#service.onClientsRevoked?.(ended);
  }

  /** Refuses a request without consuming a session or sequence number. An already executed request still gets its result. */
  #refuse(request: Request, reason: Refusal, instance: number): Answer {
    const known = request.kind === "ordered" ? this.#clients.lookup(request, instance) : null;
    return known ?? { ...this.#clients.answerOf(utf8(reason), instance), status: "REFUSED" };
  }

  #chargeRepeatable({ request, result }: OrderedReply): void {
    const bytes = result?.length ?? 0;
    if (request.kind === "resolve" && bytes <= LARGE_RESULT_BYTES) return;
    const cost = this.level >= SINCE.metering ? bytes / BYTES_PER_COST : 0;
    this.#charges.chargeOnce(this.#repeatableId(request), request.client, cost);
  }

  /** A statement is identified by its own digest, because any client can wrap it in a new request. */
  #repeatableId(request: Request): Digest {
    const statement = statementOf(request);
    return statement ? statementDigest(this.#crypto, this.#cluster, statement) : request.digest;
  }

  #maySpeak(rights: Rights): boolean {
    return this.#service.accessRules !== undefined || mayDoAll(rights);
  }
}
